package raftmeta

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/consensus"
)

// run frees space on the disk. It hangs when the disk does.
func (t *trimmer) run() {
	n := t.n
	disk := time.NewTicker(time.Second)
	defer disk.Stop()
	consider := time.NewTicker(n.cfg.SnapshotInterval)
	defer consider.Stop()
	verify := time.NewTicker(scrubsPerVerify * n.cfg.scrubPause)
	defer verify.Stop()
	t.verifySnapshot()
	for {
		select {
		case <-disk.C:
			if err := n.store.Disk.Maintain(); err != nil {
				n.logger.Warn("cannot keep space for the metadata", "err", err)
			}
		case done := <-n.newcomers:
			if t.replayIsLong(newcomerKeysMin) && t.prepare(true) {
				t.snapshot()
			}
			close(done)
		case <-verify.C:
			began := time.Now()
			t.verifySnapshot()
			verify.Reset(scrubsPerVerify*n.cfg.scrubPause + verifyRest*time.Since(began))
		case <-consider.C:
			if t.snapshotDue() {
				t.snapshot()
			}
			if t.compactionDue() {
				t.compact()
			}
		case <-n.ctx.Done():
			return
		}
	}
}

// scrubsPerVerify is the time between two checks of the snapshot, in pauses of the scrub: an hour.
const scrubsPerVerify = 12

// verifyRest lengthens that time by a multiple of the last check's duration. A check reads the whole
// snapshot at full speed from the disk of the log, and the trimmer does nothing else meanwhile.
const verifyRest = 1000

// verifySnapshot finds damage while the state is still sound, so that a new snapshot can be taken.
func (t *trimmer) verifySnapshot() {
	n := t.n
	if err := n.store.Snapshots.Verify(); err != nil {
		n.logger.Warn("cannot verify the snapshot", "err", err)
	}
	if n.store.Snapshots.Damaged() {
		n.logger.Warn("the snapshot on this node's disk is damaged, or not encrypted yet; " +
			"a new one replaces it after the next change")
	}
}

// trimmer frees the space of old log entries and deleted data. A snapshot allows Raft to shorten
// the log. Compaction removes deleted data from the state. Both write the whole state again, so
// they only run when they free enough.
type trimmer struct {
	n         *Node
	written   int64     // bytes written to the log before the last snapshot
	kept      int64     // of these, the bytes that it has left in the log for a member
	changed   uint64    // keys of the state that were changed before it
	compacted time.Time // the last attempt to compact the state

	// These say how much of the log the next snapshot leaves.
	trailing uint64 // entries
	needed   uint64 // also the entries after this index, for a member that is behind; 0: none is
}

// catchUpLogs limits the log while a member restores the last snapshot, in sizes of that snapshot. Until
// then no new one is taken, because the member needs the entries after the last one. Otherwise it would
// have to begin again and again, if restoring a large state takes longer than the time between two
// snapshots.
const catchUpLogs = 2

func (t *trimmer) snapshotDue() bool { return t.prepare(t.replayIsLong(replayKeysMin)) }

// prepare reports whether to take a snapshot. If so, it also decides how much of the log Raft
// keeps afterwards.
func (t *trimmer) prepare(replayIsLong bool) bool {
	n := t.n
	list, err := n.store.Snapshots.List()
	if errors.Is(err, fs.ErrCorrupt) {
		n.fail(err)
	}
	if err != nil {
		n.logger.Warn("cannot list the snapshots", "err", err)
		return false
	}
	if n.store.Snapshots.Damaged() {
		t.trailing, t.needed = t.trailingEntries(0, 0), 0
		return true
	}
	var last raft.SnapshotMeta
	if len(list) > 0 {
		last = *list[0]
	}
	entries := n.raft.Load().LastIndex() - min(last.Index, n.raft.Load().LastIndex())
	bytes := n.store.Log.BytesWritten() - t.written
	frees := t.snapshotFrees(bytes, last.Size)
	if entries == 0 || !n.cfg.snapshotDue(entries, bytes, last.Size) && !frees && !replayIsLong {
		return false
	}
	if bytes < catchUpLogs*last.Size && !n.store.Disk.Low() && n.roster.CatchingUp(last.Index) {
		return false
	}
	t.trailing, t.needed = t.trailingEntries(entries, bytes), 0
	if !frees && !n.store.Disk.Low() {
		// A member that has missed two snapshots gets the new one. That is faster, and bounds the log.
		t.needed = n.roster.LeastApplied(last.Index)
	}
	return true
}

// snapshotFrees reports whether a snapshot would free much space. size is the size of the last one,
// and bytes were logged since. It would if the state is now much smaller than one of them, or if
// the disk is nearly full and there is any gain. Then half a unit is enough: a file of the log has one
// unit, but bytes is only an estimate, and without the snapshot the disk might stay full for ever.
func (t *trimmer) snapshotFrees(bytes, size int64) bool {
	state, unit := t.n.store.State.Size(), t.n.store.Disk.Unit()
	if old := max(bytes, size); old > unit && state < old/2 {
		return true
	}
	return t.n.store.Disk.Low() && (bytes+t.kept > unit/2 || state < size-unit/2)
}

func (t *trimmer) snapshot() {
	n := t.n
	written, changed := n.store.Log.BytesWritten(), n.store.State.KeysChanged()
	t.setTrailing()
	// Raft counts from the end of the log, which moves on while a large snapshot is written.
	writing, end := context.WithCancel(n.ctx)
	var following sync.WaitGroup
	following.Go(func() { retry.Every(writing, trailingEvery, t.setTrailing) })
	err := consensus.Await(n.ctx, n.raft.Load().Snapshot())
	end()
	following.Wait()
	if err == nil {
		t.written, t.changed, t.kept = written, changed, 0
		if t.needed != 0 {
			t.kept = n.store.Log.BytesAfter(t.needed)
		}
	} else if !errors.Is(err, raft.ErrNothingNewToSnapshot) && n.ctx.Err() == nil {
		n.logger.Warn("cannot take a snapshot", "err", err)
	}
}

// compactPause is the minimal time between two compactions.
const compactPause = time.Minute

// compactionDue reports whether the files of the state are much larger than the data in them. A new
// state may need up to two units (see space.Disk.Unit).
func (t *trimmer) compactionDue() bool {
	if time.Since(t.compacted) < compactPause {
		return false
	}
	used, err := t.n.store.State.DiskUsage()
	if err != nil {
		t.n.logger.Warn("cannot measure the state", "err", err)
		return false
	}
	return used > 2*t.n.store.State.Size()+2*t.n.store.Disk.Unit()
}

func (t *trimmer) compact() {
	n, began := t.n, time.Now()
	before, _ := n.store.State.DiskUsage() // only for the log message
	err := n.store.State.Compact(n.ctx)
	t.compacted = time.Now()
	if err != nil && n.ctx.Err() == nil {
		n.logger.Warn("cannot compact the state", "err", err)
	}
	if err != nil {
		return
	}
	n.logger.Info("the state was compacted", "beforeMiB", before>>20, "liveMiB", n.store.State.Size()>>20,
		"took", time.Since(began).Round(time.Millisecond))
}

// snapshotDue reports whether this many log entries, with this many bytes, justify a snapshot. size
// is the size of the last one. The log must have half that size, so all snapshots together write at most
// about twice as many bytes as the log does, however large the state is.
func (c *Config) snapshotDue(entries uint64, bytes, size int64) bool {
	if entries < c.SnapshotEntries && bytes < c.SnapshotBytes {
		return false
	}
	return bytes >= size/2
}

const (
	// No snapshot is due for fewer than replayKeysMin changed keys. A node replays that many in
	// about a second.
	replayKeysMin = 1 << 17
	// newcomerKeysMin takes its place when a new member is about to get the metadata.
	newcomerKeysMin = 1 << 13
	// bytesPerKey is how many bytes of large values take as long in a snapshot as one more key.
	bytesPerKey = 128
	// logBytesPerKey estimates the changes from before the start. Small files take 5 to 20.
	logBytesPerKey = 8
)

// replayIsLong reports whether a new or rebuilt node would spend much longer on the log than on
// loading a new snapshot. The log's bytes do not tell: a short entry may remove a thousand files.
func (t *trimmer) replayIsLong(keysMin uint64) bool {
	state := t.n.store.State
	keys := max(state.Checkpoint().Keys, uint64(max(state.Size(), 0))/bytesPerKey)
	changed := state.KeysChanged() - t.changed
	if t.written == 0 { // no snapshot since the start
		changed += uint64(t.n.store.Log.BytesAtOpen()) / logBytesPerKey
	}
	return changed >= max(keysMin, keys/2)
}

// trailingMin is the least number of entries that Raft keeps after a snapshot. Followers that need more
// get the snapshot.
const trailingMin = 16

// trailingEntries returns how many entries Raft should keep after a snapshot, so that they have at
// most about TrailingBytes: as few as possible if the disk is nearly full. entries and bytes are
// those since the last snapshot.
func (t *trimmer) trailingEntries(entries uint64, bytes int64) uint64 {
	n := t.n
	keep := n.cfg.TrailingEntries
	if entries > 0 && bytes > 0 {
		each := max(uint64(bytes)/entries, 1)
		keep = min(keep, max(uint64(n.cfg.TrailingBytes)/each, trailingMin))
	}
	if n.store.Disk.Low() {
		keep = min(keep, trailingMin)
	}
	return keep
}

const trailingEvery = 100 * time.Millisecond

// setTrailing tells Raft how many entries to keep at the end of the log.
func (t *trimmer) setTrailing() {
	rf := t.n.raft.Load()
	last, keep := max(rf.LastIndex(), 1), t.trailing
	if t.needed != 0 {
		keep += last - min(t.needed, last)
	}
	keep = min(keep, last-1) // as long as the first entry exists, Raft sends a new member the whole log
	if err := rf.Reload(func(rc *raft.ReloadableConfig) { rc.TrailingLogs = keep }); err != nil {
		t.n.logger.Warn("cannot set how much of the log is kept", "err", err)
	}
}

// shortenReplay lets the trimmer take a snapshot if that saves a new member time. It waits only as
// long as a small state takes. For a large one, the regular snapshots are frequent enough.
func (n *Node) shortenReplay(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.Timings.Operation/2)
	defer cancel()
	done := make(chan struct{})
	select {
	case n.newcomers <- done:
	case <-ctx.Done():
	}
	select {
	case <-done:
	case <-ctx.Done():
	}
}
