package vfs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sort"
	"sync"
	"sync/atomic"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs/cache"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/writeback"
	"dfs/raftmeta/state"
)

// How many entries to ask for at once: few at first, because many callers read only the start of a
// directory.
const (
	listMin = 128
	listMax = 1024
)

// DirHandle is an open directory.
type DirHandle struct {
	f        *FS
	n        *writeback.Inode
	errs     writeback.ErrorCursor
	released atomic.Bool
	record   *ledger.Handle // nil until Keep
	// NoAtime is O_NOATIME: listings do not change the access time. Set it before the first Read.
	NoAtime bool

	mu    sync.Mutex
	read  bool        // the access time has been recorded
	ahead []fs.Dirent // listed but not emitted yet; they follow after
	after fs.Cookie
	until fs.Cookie   // where the listing ends, as the first reply since the last open or rewind said; 0 before that
	end   bool        // nothing follows the entries in ahead
	began cache.Stamp // when the first entries were asked for
	all   []fs.Dirent // all entries listed since then; nil once there are too many to cache
	limit int
}

// OpenDir opens a directory. If it is removed, the handle lists it as empty.
func (f *FS) OpenDir(ctx context.Context, ino fs.Ino) (*DirHandle, error) {
	n, a, errs, err := f.hold(ctx, ino, false)
	if err != nil {
		return nil, fmt.Errorf("open directory %d: %w", ino, err)
	}
	if !a.IsDir() {
		f.unhold(n)
		return nil, fmt.Errorf("open inode %d as a directory: %w", ino, fs.ErrNotDir)
	}
	if err := f.writer.PermitOpen(ctx, ino, state.PermList); err != nil {
		f.unhold(n)
		return nil, fmt.Errorf("open directory %d: %w", ino, err)
	}
	return &DirHandle{f: f, n: n, limit: listMin, errs: errs}, nil
}

// Ino returns the inode that the handle is open on.
func (d *DirHandle) Ino() fs.Ino { return d.n.Ino() }

// Read emits the entries behind after, by rising cookie, until emit returns false or there are no
// more. "." and ".." are not among them. If emit refuses an entry, the next Read emits it again.
//
// An entry that is created or renamed after the listing began gets a cookie behind its end. So a
// listing always ends, and has no entry twice, even if each one is renamed as it is read.
func (d *DirHandle) Read(ctx context.Context, after fs.Cookie, emit func(fs.Dirent) bool) error {
	if d.released.Load() {
		return fs.ErrClosed
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	defer d.recordEnd()
	if !d.read && !d.NoAtime {
		d.read = true
		d.f.noteRead(d.n.Attr())
	}
	if after != d.after || after == 0 {
		d.ahead, d.after, d.end, d.limit, d.all = nil, after, false, listMin, nil
	}
	if after == 0 { // the caller of rewinddir(3) wants to see the directory as it is now
		d.until = 0
	}
	for {
		for len(d.ahead) > 0 {
			e := d.ahead[0]
			if !emit(e) {
				return nil
			}
			d.ahead, d.after = d.ahead[1:], e.Cookie
		}
		if d.end {
			return nil
		}
		if err := d.list(ctx); err != nil {
			return err
		}
	}
}

// list reads the next page, from the cache or else from the leader.
func (d *DirHandle) list(ctx context.Context) error {
	if page, end, ok := d.f.cache.ListAfter(d.Ino(), d.after, fs.ReaddirMax); ok {
		d.until = cmp.Or(d.until, end)
		d.ahead, d.all = before(page, d.until), nil
		d.end = len(d.ahead) < fs.ReaddirMax
		return nil
	}
	if d.until == 0 {
		if err := d.f.writer.CommitForRead(ctx, d.Ino()); err != nil { // the commit changes the directory, so it must come first
			return err
		}
		d.began = d.f.cache.Now()
	}
	var walk fs.Walk
	if d.after == 0 {
		if walk = d.f.cache.GuessWalk(d.Ino()); walk.Entries > 0 { // a walk reads whole directories
			d.limit = listMax
		}
	}
	l, err := d.f.client.Walk(ctx, d.Ino(), d.after, d.limit, walk)
	if err != nil {
		return fmt.Errorf("list directory %d: %w", d.Ino(), fs.StaleIfGone(err))
	}
	d.until = cmp.Or(d.until, l.End)
	d.ahead = before(l.Entries, d.until)
	d.end = len(d.ahead) < d.limit
	d.limit = min(2*d.limit, listMax)
	d.collect(d.f.cache.ListingLimit())
	return nil
}

// collect gathers the entries from the beginning of the directory to its end. It stops if they are
// too many to cache.
func (d *DirHandle) collect(limit int) {
	if d.after > 0 && len(d.all) == 0 {
		return
	}
	d.all = append(d.all, d.ahead...)
	if d.end {
		d.f.cache.LearnListing(d.Ino(), d.began, d.all)
	}
	if d.end || len(d.all) > limit {
		d.all = nil
	}
}

// List returns at most limit entries of a directory behind a cookie; see fs.Reader.Readdir. It is
// for callers that keep no handle between two calls.
func (f *FS) List(ctx context.Context, dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error) {
	var kept []fs.Dirent
	for {
		l, err := f.client.Readdir(ctx, dir, after, limit-len(kept))
		if err != nil {
			return fs.Listing{}, err
		}
		full := len(l.Entries) == limit-len(kept)
		for _, e := range l.Entries {
			after = e.Cookie
			e.Attr, err = f.GetattrOfEntry(ctx, dir, &e)
			if errors.Is(err, fs.ErrNotExist) { // it has been removed since
				continue
			}
			if err != nil {
				return fs.Listing{}, err
			}
			kept = append(kept, e)
		}
		if !full || len(kept) == limit { // fewer than limit tell the caller that there are no more
			l.Entries = kept
			return l, nil
		}
	}
}

// GetattrOfEntry returns the present attributes of a listed entry. If its file is gone, or has left the
// mount's subtree, it returns those of the file that has the name now, or ErrNotExist.
func (f *FS) GetattrOfEntry(ctx context.Context, dir fs.Ino, e *fs.Dirent) (fs.Attr, error) {
	a, err := f.Getattr(ctx, e.Attr.Ino)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrAccess) {
		return f.Lookup(ctx, dir, e.Name)
	}
	return a, err
}

// ListSorted returns at most limit entries of a directory, also in a snapshot; see fs.LeaseCall.Sorted.
// Their attributes may be old. Unless Listing.Sorted is set, the caller must list and sort the whole
// directory. That is so for small ones, too, because their listings are cached.
func (f *FS) ListSorted(ctx context.Context, dir fs.Ino, from string, limit int) (fs.Listing, error) {
	n, err := cache.Read(f.cache, dir, func(v state.View) (uint64, error) { return v.EntryCount(dir) })
	if s, _ := dir.Snapshot(); s == fs.SnapshotList || err == nil && n <= listMax {
		return fs.Listing{}, nil
	}
	return f.client.ReaddirSorted(ctx, dir, from, limit)
}

func before(entries []fs.Dirent, end fs.Cookie) []fs.Dirent {
	n := sort.Search(len(entries), func(i int) bool { return entries[i].Cookie >= end })
	return entries[:n]
}

// Fsync makes the directory's entries durable, with all that this mount has done before the last
// change of them.
func (d *DirHandle) Fsync(ctx context.Context) error {
	if err := d.f.writer.CommitJournal(ctx, d.Ino()); err != nil {
		return fmt.Errorf("fsync directory %d: %w", d.Ino(), fs.UnavailableIfUnknown(err))
	}
	return d.n.LateError(&d.errs)
}

// Release closes the handle.
func (d *DirHandle) Release() {
	if d.released.Swap(true) {
		return
	}
	if a, _, ok := d.f.cache.Attr(d.Ino()); ok && a.Nlink == 0 {
		d.f.cache.ReleaseIfCommitted(a.Ino)
	}
	d.f.unkeep(d.record)
	d.f.unhold(d.n)
}

// NameOf returns the name that an inode has in a directory, or ErrNotExist. It is used for
// directories that were moved a moment ago, so it searches from the newest entries to the oldest.
func (f *FS) NameOf(ctx context.Context, dir, ino fs.Ino) (string, error) {
	page := func(after fs.Cookie) (l fs.Listing, name string, err error) {
		l, err = client.Read(ctx, f.client, func(ctx context.Context, m fs.Meta) (fs.Listing, error) {
			return m.Readdir(ctx, dir, after, listMax)
		})
		for _, e := range l.Entries {
			if e.Attr.Ino == ino {
				name = e.Name
			}
		}
		return l, name, err
	}
	if err := f.writer.CommitForRead(ctx, dir, ino); err != nil {
		return "", err
	}
	l, name, err := page(0)
	first, last := l.End, l.End // the cookies in (first, last] are still to be searched
	if len(l.Entries) == listMax {
		first = l.Entries[listMax-1].Cookie
	}
	for span := fs.Cookie(listMax); err == nil && name == "" && first < last; span *= 2 {
		after := last - min(span, last-first)
		l, name, err = page(after)
		for err == nil && name == "" && len(l.Entries) == listMax && l.Entries[listMax-1].Cookie < last {
			l, name, err = page(l.Entries[listMax-1].Cookie)
		}
		last = after
	}
	if err == nil && name == "" {
		err = fs.ErrNotExist
	}
	if err != nil {
		return "", fmt.Errorf("find the name of inode %d in directory %d: %w", ino, dir, err)
	}
	return name, nil
}
