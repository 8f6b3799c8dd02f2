// Package kernel stands in for the kernel's caches of names and attributes. It keeps each reply of a
// mount for as long as its vfs.Validity allows, or until the mount or a local change invalidates it.
//
// As Linux does, it ignores a reply that an invalidation has overtaken. It has no locks, because it
// runs under package seeded.
package kernel

import (
	"context"
	"errors"
	"maps"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
)

// Cache belongs to a mount point, and outlives its processes. The zero value is empty.
type Cache struct {
	names table[fs.Name, fs.Ino] // 0: the name does not exist
	attrs table[fs.Ino, fs.Attr]
}

// table counts its invalidations. A request notes that count when it begins.
type table[K comparable, V any] struct {
	entries        map[K]entry[V]
	count, cleared int
}

type entry[V any] struct {
	value   V
	until   time.Time
	dropped int
}

func (t *table[K, V]) get(key K) (V, bool) {
	e := t.entries[key]
	return e.value, time.Now().Before(e.until)
}

func (t *table[K, V]) set(key K, e entry[V]) {
	if t.entries == nil {
		t.entries = map[K]entry[V]{}
	}
	t.entries[key] = e
}

func (t *table[K, V]) put(began int, key K, value V, valid time.Duration) {
	if dropped := t.entries[key].dropped; max(dropped, t.cleared) <= began {
		t.set(key, entry[V]{value, time.Now().Add(valid), dropped})
	}
}

func (t *table[K, V]) drop(key K) {
	t.count++
	t.set(key, entry[V]{dropped: t.count})
}

func (t *table[K, V]) dropAll() {
	t.count++
	t.cleared = t.count
	clear(t.entries)
}

// DropNames, DropAttr and DropPages implement vfs.Kernel.
func (c *Cache) DropNames()          { c.names.dropAll() }
func (c *Cache) DropAttr(ino fs.Ino) { c.attrs.drop(ino) }
func (c *Cache) DropPages(ino fs.Ino) bool {
	c.attrs.drop(ino)
	return true
}

// DropNamesIn drops the names of one directory, and the replies on their way.
func (c *Cache) DropNamesIn(dir fs.Ino) {
	c.names.count++
	c.names.cleared = c.names.count
	maps.DeleteFunc(c.names.entries, func(n fs.Name, _ entry[fs.Ino]) bool { return n.Dir == dir })
}

// DropName and DropAttrs are for the changes that pass through this kernel.
func (c *Cache) DropName(n fs.Name) { c.names.drop(n) }
func (c *Cache) DropAttrs()         { c.attrs.dropAll() }

// Name returns what a cached name means; 0 if it is known to be missing.
func (c *Cache) Name(n fs.Name) (fs.Ino, bool) { return c.names.get(n) }

// Attr returns cached attributes.
func (c *Cache) Attr(ino fs.Ino) (fs.Attr, bool) { return c.attrs.get(ino) }

// Getattr asks the mount unless the attributes are cached.
func (c *Cache) Getattr(ctx context.Context, f *vfs.FS, ino fs.Ino) (fs.Attr, error) {
	if a, ok := c.Attr(ino); ok {
		return a, nil
	}
	began := c.attrs.count
	a, valid, err := f.GetattrFor(ctx, ino)
	if err == nil {
		c.attrs.put(began, ino, a, valid)
	}
	return a, err
}

// Lookup asks the mount unless the name is cached. It also asks if the cached inode fails, as Linux
// does after ESTALE.
func (c *Cache) Lookup(ctx context.Context, f *vfs.FS, n fs.Name) (fs.Attr, error) {
	if ino, ok := c.Name(n); ok && ino == 0 {
		return fs.Attr{}, fs.ErrNotExist
	} else if ok {
		if a, err := c.Getattr(ctx, f, ino); err == nil {
			return a, nil
		}
	}
	names, attrs := c.names.count, c.attrs.count
	a, valid, err := f.LookupFor(ctx, n.Dir, n.Name)
	if err == nil {
		c.attrs.put(attrs, a.Ino, a, valid.Attr)
	}
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		c.names.put(names, n, a.Ino, valid.Entry)
	}
	return a, err
}

// Created caches the name that a call has just given to an inode.
func (c *Cache) Created(f *vfs.FS, n fs.Name, ino fs.Ino) {
	began := c.names.count
	c.names.put(began, n, ino, f.NameValid(n.Dir, n.Name, ino))
}
