// Package votewatch tells the removal of a node whether transactions have given that node new blobs
// while its blobs were counted. It works for mounts of all versions and at all feature levels.
package votewatch

import (
	"fmt"
	"slices"
	"sync"

	"dfs/fs"
)

// Table has the transactions and the removals in progress in one leader term. Its zero value is empty.
type Table struct {
	mu       sync.Mutex
	inFlight []*fs.Tx
	watches  []*Watch
}

// Watch observes one node.
type Watch struct {
	table          *Table
	node           fs.NodeID
	gained, sealed bool
}

// Begin is called before tx is proposed. Unless it fails, End must follow when the outcome is known.
func (t *Table) Begin(tx *fs.Tx) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, w := range t.watches {
		if w.sealed && w.votedIn(tx) {
			return fmt.Errorf("node %s is being removed: %w", w.node, fs.ErrUnavailable)
		}
	}
	t.inFlight = append(t.inFlight, tx)
	return nil
}

// End records whether tx may have been applied.
func (t *Table) End(tx *fs.Tx, applied bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := slices.Index(t.inFlight, tx); i >= 0 {
		t.inFlight = slices.Delete(t.inFlight, i, i+1)
	}
	for _, w := range t.watches {
		w.gained = w.gained || applied && w.votedIn(tx)
	}
}

// Watch begins to observe a node. The caller closes the result.
func (t *Table) Watch(node fs.NodeID) *Watch {
	t.mu.Lock()
	defer t.mu.Unlock()
	w := &Watch{table: t, node: node}
	t.watches = append(t.watches, w)
	return w
}

// Seal returns ErrBusy if the node has gained a blob since Watch, or is about to. Otherwise it gains
// none until Close.
func (w *Watch) Seal() error {
	w.table.mu.Lock()
	defer w.table.mu.Unlock()
	if w.gained || slices.ContainsFunc(w.table.inFlight, w.votedIn) {
		return fmt.Errorf("a mount has written to node %s while its blobs were counted; "+
			"make sure that the node is stopped, and try again: %w", w.node, fs.ErrBusy)
	}
	w.sealed = true
	return nil
}

// Close ends the watch.
func (w *Watch) Close() {
	w.table.mu.Lock()
	defer w.table.mu.Unlock()
	w.table.watches = slices.DeleteFunc(w.table.watches, func(other *Watch) bool { return other == w })
}

func (w *Watch) votedIn(tx *fs.Tx) bool {
	return slices.ContainsFunc(tx.Blobs, func(b fs.BlobInfo) bool { return slices.Contains(b.Replicas, w.node) })
}
