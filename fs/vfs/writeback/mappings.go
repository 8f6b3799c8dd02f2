package writeback

import (
	"context"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/session"
)

// Stores through writable mappings reach this mount only when the kernel writes pages back. The
// kernel must do so before a lease on the file is released, and before a write lock is released.
// See locks/DESIGN.md, "Stores through mappings".

// WriteStores takes what programs have stored in a mapping into memory. changed returns that, with
// the operation lock held: the bytes of the file from off on, and the ranges of the file to take
// from them. Its argument reports an exclusive lease.
//
// WriteStores waits for no other mount's lease: the kernel holds the pages locked, and others may
// wait for them. Without an exclusive lease, one is acquired afterwards, in the background. It does
// not wait for free space either; the flush reports if there was none.
func (n *Inode) WriteStores(ctx context.Context, off uint64, changed func(alone bool) ([]byte, []fs.Range, error)) error {
	w := n.w
	n.mu.Lock()
	n.hadStores = true
	n.mu.Unlock()
	change, _, _ := w.cache.BeginChange([]fs.Ino{n.ino}, nil)
	defer w.cache.EndChange(change)
	if err := n.writeChanged(ctx, off, change != nil, changed); err != nil {
		return err
	}
	switch {
	case w.client.Nodes.Limited():
		n.unreserved.Store(true)
		w.launch([]*Inode{n}, takeAll)
	case change == nil && !w.cache.AllExclusive(n.ino) && !w.cache.IsReleasing(n.ino): // otherwise the data is flushed before the lease is released
		n.WriteBackSoon()
	}
	return nil
}

func (n *Inode) writeChanged(ctx context.Context, off uint64, alone bool, changed func(bool) ([]byte, []fs.Range, error)) error {
	if err := n.Lock(ctx); err != nil {
		return err
	}
	defer n.Unlock()
	wr := write{n: n, origin: session.OriginOf(n.w.client.Begin(ctx)), yielded: true}
	p, ranges, err := changed(alone)
	if err != nil {
		return fmt.Errorf("write back a mapping of inode %d: %w", n.ino, err)
	}
	for _, r := range ranges {
		if _, err := wr.writeLocked(ctx, p[r.From-off:r.To-off], r.From); err != nil {
			return err
		}
	}
	return nil
}

// WriteBackSoon has the kernel write back the file's mappings, in the background.
func (n *Inode) WriteBackSoon() {
	w := n.w
	if !w.cfg.Mappings.BeginWriteBack(n.ino) {
		return
	}
	started := w.tasks.Go(func() {
		defer w.cfg.Mappings.EndWriteBack(n.ino)
		ctx, cancel := context.WithTimeout(w.life, w.cfg.OpTimeout)
		defer cancel()
		if err := w.writeBack(ctx, n.ino); err != nil {
			w.log.Warn("stores through a mapping are not visible to other mounts yet", "ino", n.ino, "err", err)
		}
	})
	if !started {
		w.cfg.Mappings.EndWriteBack(n.ino)
	}
}

// FlushMappings makes durable what programs have stored in mappings of a file. Lost data is
// reported by fsync.
func (w *Writer) FlushMappings(ctx context.Context, ino fs.Ino) (err error) {
	w.ifInUse(ino, func(n *Inode) {
		if err = w.writeBack(ctx, ino); err == nil {
			err = n.flushAfterOthers(ctx)
		}
	})
	return err
}

// writeBack has the kernel write back and drop its pages of a file while the mount has an exclusive
// lease on it. So other mounts see all of the stores or none, and have dropped their own pages
// before they see any.
func (w *Writer) writeBack(ctx context.Context, ino fs.Ino) error {
	for {
		done, err := w.client.AwaitExclusive(ctx, ino)
		if err == nil {
			dropped := w.cache.DropPages(ino)
			if done(); dropped {
				return nil
			}
			err = fs.Unavailable(ctx.Err())
		}
		if err != nil {
			return fmt.Errorf("write back mappings of inode %d: %w", ino, err)
		}
	}
}

// flushStores flushes what the kernel wrote back of a file's mappings while its lease was being
// released. The next holder of the lease must find it.
func (w *Writer) flushStores(ino fs.Ino) {
	w.ifInUse(ino, func(n *Inode) {
		for wait := client.Backoff(); n.IsUnflushed() && w.life.Err() == nil; _ = wait.Sleep(w.life) {
			err := n.flushAfterOthers(w.life)
			if err == nil {
				return
			}
			w.log.Warn("what programs have stored in a mapping cannot be flushed yet, and another mount waits for it", "ino", ino, "err", err)
		}
	})
}

// flushAfterOthers flushes first what this mount has written to other files, and then n. Programs
// use a mapping to tell others what they have written elsewhere: SQLite's says how much of the log
// is valid. If this mount dies in between, others must not find the second without the first. Lost
// data is reported by fsync.
func (n *Inode) flushAfterOthers(ctx context.Context) error {
	others := slices.DeleteFunc(n.w.dirty.all(), func(other *Inode) bool { return other == n })
	ctx, cancel := context.WithTimeout(ctx, n.w.cfg.OpTimeout)
	defer cancel()
	if _, err := awaitParts(ctx, n.w.launchFor(ctx, others...)); err != nil {
		return err
	}
	_, err := n.flush(ctx)
	return err
}

// AwaitStrayPages waits until no other mount caches pages that flushed stores have replaced.
func (n *Inode) AwaitStrayPages(ctx context.Context) error {
	if !n.stalePages.Swap(false) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, n.w.cfg.OpTimeout)
	defer cancel()
	done, err := n.w.client.AwaitExclusive(ctx, n.ino)
	if err != nil {
		n.stalePages.Store(true)
		return fmt.Errorf("wait for others to drop what was mapped: %w", fs.StaleIfGone(err))
	}
	done()
	return nil
}

// IsFlushedForOthers reports whether Flush and AwaitStrayPages have nothing to do. It never waits.
func (n *Inode) IsFlushedForOthers() bool {
	if n.w.cache.Pending(n.ino) != nil {
		return false
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return !n.unflushed() && !n.stalePages.Load()
}

// ForgetMappings drops the records of the file's mmap(2) pages if the file is no longer open,
// because the kernel has then written all of them back. Call it after closing a handle and
// releasing its locks.
func (n *Inode) ForgetMappings() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.handles == 0 {
		n.hadStores = false
		n.w.cfg.Mappings.Forget(n.ino)
	}
}

// HasHadStores reports whether the kernel has written back pages of a mapping since the file was
// opened.
func (n *Inode) HasHadStores() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.hadStores
}
