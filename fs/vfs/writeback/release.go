package writeback

import (
	"context"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/client"
)

// This file flushes inodes whose leases have to be released. See cache/DESIGN.md, "Releasing".

// togetherWait bounds how long the mount delays the release of a lease to flush other files, too.
// It is below the 100 ms for which the leader lets a directory listing wait for leases.
const togetherWait = 80 * time.Millisecond

// releaseSoon releases leases in the background. If the mount is being closed it does nothing,
// because all leases end with the session.
func (w *Writer) releaseSoon(inos []fs.Ino) {
	w.tasks.Go(func() {
		w.markKnown(inos)
		w.release(slices.Concat(inos, w.flushAhead(inos)))
	})
}

// markKnown must be called as soon as the release of leases has begun. It returns inos.
func (w *Writer) markKnown(inos []fs.Ino) []fs.Ino {
	for _, ino := range inos {
		w.ifInUse(ino, (*Inode).MarkKnown)
	}
	return inos
}

func (w *Writer) release(inos []fs.Ino) {
	left := w.releaseClean(inos)
	if len(left) > 0 && w.CommitJournal(Urgent(w.life), left...) == nil { // one transaction for all
		left = w.releaseClean(left)
	}
	if len(left) > 1 && w.mayFlushInBulk() {
		w.awaitBriefly(w.launchSmall(left))
		left = w.releaseClean(left)
	}
	for _, ino := range left {
		w.tasks.Go(func() { w.flushAndRelease(ino) })
	}
}

// flushAhead starts the background flush early for the files that another mount will probably need
// after those in needed. That mount would otherwise wait for a flush in each directory. flushAhead returns
// the files whose release has begun, so that one keepalive can have them and the needed ones.
func (w *Writer) flushAhead(needed []fs.Ino) []fs.Ino {
	guessed, follow := w.cache.TakeUnflushedGuesses()
	if len(guessed) == 0 || !w.mayFlushInBulk() {
		return nil
	}
	parts := slices.Concat(w.launchSmall(needed), w.launchAmong(guessed, false, (*Inode).IsUnflushed))
	if w.awaitBriefly(parts) {
		return w.markKnown(follow())
	}
	w.tasks.Go(func() {
		if _, err := w.awaitWithProgress(w.life, parts); err == nil {
			w.release(w.markKnown(follow()))
		}
	})
	return nil
}

// launchSmall lets the files that need no blob share transactions. flushAndRelease deals with the
// others, and with failures.
func (w *Writer) launchSmall(inos []fs.Ino) []*part {
	return w.launchAmong(inos, true, func(n *Inode) bool {
		dirty, inFlight, _ := n.backlog()
		return inFlight == 0 && dirty <= w.inlineSyncMax() && !n.HasHadStores()
	})
}

func (w *Writer) launchAmong(inos []fs.Ino, isAwaited bool, selects func(*Inode) bool) []*part {
	var files []*Inode
	for _, ino := range inos {
		n := w.Use(ino)
		defer n.Release()
		if selects(n) {
			files = append(files, n)
		}
	}
	return (&packer{f: w.flusher, sync: isAwaited}).launch(files, takeAll)
}

// awaitBriefly reports whether the flushes of some parts have ended within togetherWait.
func (w *Writer) awaitBriefly(parts []*part) bool {
	ctx, cancel := context.WithTimeout(w.life, togetherWait)
	defer cancel()
	_, err := awaitParts(ctx, parts)
	return err == nil
}

// mayFlushInBulk is false while a flush is likely to fail or to hang, for all files that share it.
func (w *Writer) mayFlushInBulk() bool { return !w.IsRetrying() && !w.client.Nodes.Tight() }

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
// mounts, and is 0 if no lease is being released or kept for the backlog. It counts all flushes,
// because older data uses the same link and goes first. It also grows while flushes wait for
// storage nodes or are tried again, so that the session survives while those nodes stall, restart
// or free space. Each of Steps raises it, too.
func (w *Writer) Progress() uint64 {
	if !w.cache.AnyReleasing() && !w.backlog.isDelivering.Load() {
		return 0
	}
	if w.IsRetrying() || len(w.stages) > 0 {
		w.ticks.Add(1)
	}
	return w.uplink.Progress() + w.ticks.Load()
}
