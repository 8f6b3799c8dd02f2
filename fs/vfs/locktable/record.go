package locktable

import (
	"fmt"
	"maps"
	"slices"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/wire"
)

// This file keeps the locks in the ledger, for the process after a crash. That one serves all lock
// requests without a reply again. So a downgrade counts as done from its request on, and a new lock
// only from its grant on.

// record brings the ledger up to date with an owner; mu is held.
func (t *Table) record(o *Owner) {
	if t.heap == nil {
		return
	}
	old := o.record
	o.record = nil
	if len(o.held) > 0 && len(o.handles) > 0 {
		var saved ledger.LockOwner
		held := o.held
		for l := range o.downgrades {
			held, _ = held.Lowered(l.Start, l.End)
		}
		for _, r := range held {
			saved.Held = append(saved.Held, o.lock(r))
		}
		for h := range o.handles {
			saved.Handles = append(saved.Handles, h.LedgerID())
		}
		c := wire.Encoder(make([]byte, 0, 64))
		wireOwner(c, &saved)
		o.record = t.heap.Add(ledger.KindLocks, c.Bytes(), nil)
	}
	t.heap.Remove(old)
}

func wireOwner(c *wire.Coder, o *ledger.LockOwner) {
	wire.Slice(c, &o.Handles, wire.Uint)
	wire.Slice(c, &o.Held, func(c *wire.Coder, l *fs.Lock) {
		wire.Uint(c, &l.Ino)
		wire.Uint(c, &l.Kind)
		wire.Uint(c, &l.Owner)
		wire.Uint(c, &l.PID)
		wire.Uint(c, &l.Type)
		wire.Uint(c, &l.Start)
		wire.Uint(c, &l.End)
	})
}

// Recorded returns the locks that a process which has died has held through some handles, for
// Restore.
func Recorded(items []*ledger.Item, handles []*ledger.Handle) (owners []ledger.LockOwner, _ error) {
	isOpen := map[uint64]bool{}
	for _, h := range handles {
		isOpen[h.ID] = isOpen[h.ID] || !h.IsDir
	}
	newest := map[key]int{}
	for _, item := range items {
		o, c := ledger.LockOwner{Shared: true, FdClosed: true}, wire.Decoder(item.Bytes())
		wireOwner(c, &o)
		if err := c.End(); err != nil {
			return nil, fmt.Errorf("read the locks of the mount: %w", err)
		}
		newest[keyOf(&o.Held[0])], owners = len(owners), append(owners, o)
	}
	var current []ledger.LockOwner
	for _, i := range slices.Sorted(maps.Values(newest)) {
		if slices.ContainsFunc(owners[i].Handles, func(id uint64) bool { return isOpen[id] }) {
			current = append(current, owners[i])
		}
	}
	return current, nil
}
