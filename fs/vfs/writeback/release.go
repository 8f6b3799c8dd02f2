package writeback

import (
	"context"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/client"
)

// This file flushes inodes whose leases have to be released. See cache/DESIGN.md, "Releasing".

// releaseSoon releases leases in the background. If the mount is being closed it does nothing,
// because all leases end with the session.
func (w *Writer) releaseSoon(inos []fs.Ino) {
	w.tasks.Go(func() {
		for _, ino := range inos {
			w.ifInUse(ino, (*Inode).MarkKnown)
		}
		left := w.releaseClean(inos)
		if len(left) > 0 && w.CommitJournal(Urgent(w.life), left...) == nil { // one transaction for all
			left = w.releaseClean(left)
		}
		if len(left) > 1 {
			w.flushTogether(left)
			left = w.releaseClean(left)
		}
		for _, ino := range left {
			w.tasks.Go(func() { w.flushAndRelease(ino) })
		}
	})
}

// togetherWait is how long the files of one revocation wait for each other's flushes. A listing waits
// twice as long for their leases.
const togetherWait = 50 * time.Millisecond

// flushTogether lets files share flushes, so that one keepalive can release all their leases.
// flushAndRelease deals with failures, and with files that take longer.
func (w *Writer) flushTogether(inos []fs.Ino) {
	files := make([]*Inode, len(inos))
	for i, ino := range inos {
		files[i] = w.Use(ino)
		defer files[i].Release()
	}
	ctx, cancel := context.WithTimeout(w.life, togetherWait)
	defer cancel()
	_, _ = awaitParts(ctx, w.launchFor(ctx, files...))
}

// releaseClean releases the leases that are unused and need no flush. It returns the others.
func (w *Writer) releaseClean(inos []fs.Ino) (left []fs.Ino) {
	var closed []fs.Ino
	for _, ino := range inos {
		if w.cache.TryClose(ino, w.isClean) {
			closed = append(closed, ino)
		} else {
			left = append(left, ino)
		}
	}
	if len(closed) > 0 {
		w.cache.FinishReleaseAndEvict(closed)
	}
	return left
}

// flushAndRelease releases a lease after waiting for changes in progress and for a flush.
func (w *Writer) flushAndRelease(ino fs.Ino) {
	n := w.Use(ino)
	defer n.Release()
	for wait := client.Backoff(); w.life.Err() == nil; {
		if unused, retry := w.cache.IsUnused(ino); !unused {
			select {
			case <-retry:
			case <-w.life.Done():
			}
			continue
		}
		if _, err := n.flushWithLoss(Urgent(w.life)); err != nil {
			w.log.Warn("what another mount waits for cannot be flushed yet", "ino", ino, "err", err)
			_ = wait.Sleep(w.life)
		} else if w.cache.TryClose(ino, w.isClean) {
			w.cache.FinishReleaseAndEvict([]fs.Ino{ino})
			return
		}
	}
}

func (w *Writer) isClean(ino fs.Ino) bool { return !w.IsUnflushed(ino) }

// Progress implements client.Hooks.Flushed. The number grows while data is flushed for other
// mounts, and is 0 if no lease is being released. It counts all flushes, because older data uses
// the same link and goes first. It also grows while flushes are tried again, so that the leader
// does not end the session while storage nodes stall, restart or free space, and with each of Steps.
func (w *Writer) Progress() uint64 {
	if !w.cache.AnyReleasing() {
		return 0
	}
	if w.IsRetrying() {
		w.ticks.Add(1)
	}
	return w.uplink.Progress() + w.ticks.Load()
}
