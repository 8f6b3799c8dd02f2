package locktable

import (
	"context"

	"dfs/fs"
)

// DescriptorClosed records that a program has closed one of the descriptors of a handle.
func (t *Table) DescriptorClosed(h Handle) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, o := range t.owners[h.Ino()] {
		if _, ok := o.handles[h]; ok {
			o.fdClosed = true
		}
	}
}

// MayBeClosed reports whether a lock on an inode may belong to a handle whose last descriptor is
// closed, although Close has not been called yet.
func (t *Table) MayBeClosed(ino fs.Ino) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, o := range t.owners[ino] {
		if o.fdClosed && len(o.held) > 0 {
			return true
		}
	}
	return false
}

// Closing makes AwaitClosed wait until the caller has called Closed.
func (t *Table) Closing(ino fs.Ino) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closing[ino]++
}

// Close removes a handle after its last descriptor was closed. It returns the owners that have no
// other handle. The caller releases their locks, calls Release for each, and then calls Closed.
func (t *Table) Close(h Handle) (owners []*Owner) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, o := range t.owners[h.Ino()] {
		if _, ok := o.handles[h]; !ok {
			continue
		}
		delete(o.handles, h)
		countOwners(h, -min(len(o.held), 1))
		t.record(o)
		if len(o.handles) == 0 && len(o.held) > 0 {
			o.users++
			owners = append(owners, o)
		}
	}
	if owners != nil {
		t.closing[h.Ino()]++
	}
	return owners
}

// Closed is called when the locks of a closed handle are released.
func (t *Table) Closed(ino fs.Ino) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closing[ino]--; t.closing[ino] == 0 {
		delete(t.closing, ino)
	}
	t.closed.Announce()
}

// AwaitClosed waits until the locks of all closed handles of an inode are released. Programs expect
// that close(2) has released them.
func (t *Table) AwaitClosed(ctx context.Context, ino fs.Ino) error {
	for {
		t.mu.Lock()
		n, closed := t.closing[ino], t.closed.Next()
		t.mu.Unlock()
		if n == 0 {
			return nil
		}
		select {
		case <-closed:
		case <-ctx.Done():
			return fs.Unavailable(ctx.Err())
		}
	}
}
