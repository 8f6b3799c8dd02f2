package raftmeta

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"

	"dfs/fs/durable"
	"dfs/raftmeta/storage"
)

// divergence stops a node whose state or log differs from that of the others, and remembers the
// reason across restarts. See consensus/DESIGN.md, "Comparing states" and "Old copies of a voter".
type divergence struct {
	n        *Node
	verdicts chan storage.Checkpoint // states of a majority; see queueVerdict
	// rebuilt is the log entry after which the state was wrong before it was rebuilt; 0 if the state
	// is not suspected.
	rebuilt atomic.Uint64
}

// rebuiltFile exists in the directory of the state databases while the state is suspected: from the
// time when it differed from that of a majority until the rebuilt state agrees with theirs.
//
// The file contains the index of the log entry after which the state was wrong. The rebuilt state
// may have the same error, and still agree after older entries. Then follows the name of the wrong
// database. As long as that one is in use, the state has not been rebuilt. Older versions of dfs
// omit the name, or both.
const rebuiltFile = "REBUILT"

func (d *divergence) rebuiltPath() string { return filepath.Join(d.n.cfg.Dir, "state", rebuiltFile) }

// queueVerdict makes handleVerdicts compare this node's state with the majority's. It does not
// block, because heartbeats and votes wait for the caller. If one comparison runs and another one
// waits, it drops the new one, which the next round repeats. It wakes nobody if the states are
// equal, because each heartbeat repeats the verdict.
func (d *divergence) queueVerdict(majority storage.Checkpoint) {
	if own, ok := d.n.checkpoints.After(majority.Index); ok && own == majority && d.rebuilt.Load() == 0 {
		return
	}
	select {
	case d.verdicts <- majority:
	default:
	}
}

// handleVerdicts calls compare until the node stops.
func (d *divergence) handleVerdicts() {
	for {
		select {
		case majority := <-d.verdicts:
			d.compare(majority)
		case <-d.n.ctx.Done():
			return
		}
	}
}

// compare compares this node's state with the one that a majority of the nodes has after the same
// log entry. If they differ, the node stops, and rebuilds the state from its own snapshot and log
// at the next start. If it has already done so, or if the log itself differs, it has applied other
// entries than the majority, and keeps them.
//
// compare may be called repeatedly. It writes to the disk.
func (d *divergence) compare(majority storage.Checkpoint) {
	own, ok := d.n.checkpoints.After(majority.Index)
	if !ok || d.n.ctx.Err() != nil {
		return
	}
	if own == majority {
		d.agrees(majority.Index)
		return
	}
	cause := fmt.Errorf("after log entry %d it is not what a majority of the nodes has", majority.Index)
	switch {
	case own.Term != majority.Term:
		d.keepDropped(fmt.Errorf("log entry %d is of term %d here, and of term %d on a majority of the nodes", own.Index,
			own.Term, majority.Term))
	case d.rebuilt.Load() > 0:
		d.keepDropped(fmt.Errorf("the state was rebuilt from this node's snapshot and log, and %w", cause))
	default:
		note := append(binary.BigEndian.AppendUint64(nil, majority.Index), d.n.store.State.DatabaseName()...)
		if err := durable.WriteFile(d.rebuiltPath(), note, 0o600); err != nil {
			d.n.logger.Warn("cannot record that the state must be rebuilt", "err", err)
		}
		d.n.store.State.MarkDamaged(cause)
	}
}

// agrees ends the suspicion against a rebuilt state that agrees with the majority after the entry
// at index. An entry before the one after which the state was wrong proves nothing.
func (d *divergence) agrees(index uint64) {
	wrong := d.rebuilt.Load()
	if wrong == 0 || index < wrong || !d.rebuilt.CompareAndSwap(wrong, 0) {
		return
	}
	if err := os.Remove(d.rebuiltPath()); err != nil {
		d.n.logger.Warn("cannot record that the rebuilt state is right", "err", err)
		return
	}
	d.n.logger.Info("the rebuilt state agrees with that of a majority of the nodes")
}

// suspected reads whether the state was rebuilt and has not been compared since.
func (d *divergence) suspected() error {
	b, err := os.ReadFile(d.rebuiltPath())
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", rebuiltFile, err)
	}
	wrong := uint64(1) // written by an older version
	if len(b) >= 8 {
		wrong = binary.BigEndian.Uint64(b)
		if string(b[8:]) == d.n.store.State.DatabaseName() {
			return nil // the node was killed before it marked the state as damaged
		}
	}
	d.rebuilt.Store(wrong)
	return nil
}
