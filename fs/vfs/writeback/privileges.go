package writeback

import (
	"slices"

	"dfs/fs"
)

// Privileges are what a program file loses when its data is changed; see "Set-id bits and
// capabilities" in ../DESIGN.md.
type Privileges uint8

const (
	// SetID are the set-id bits, which a writer without CAP_FSETID clears.
	SetID Privileges = 1 << iota
	// Capabilities are removed by every write(2), but not by a store through a mapping.
	Capabilities
)

// HasLostCapabilities reports whether a file has lost its capabilities here, although the leader
// may still have them.
func (w *Writer) HasLostCapabilities(ino fs.Ino) (lost bool) {
	w.ifInUse(ino, func(n *Inode) {
		n.mu.Lock()
		defer n.mu.Unlock()
		lost = n.removes&Capabilities != 0 ||
			slices.ContainsFunc(n.flights, func(fl *flight) bool { return fl.removes&Capabilities != 0 })
	})
	return lost
}

// removePrivileges has the dirty data take privileges from the file; mu is held.
func (n *Inode) removePrivileges(p Privileges) {
	if n.removes |= p; p&SetID != 0 {
		n.clearPendingSetID()
	}
}

// updateRemoves forgets the lost privileges when nothing is dirty any more; mu is held.
func (n *Inode) updateRemoves() {
	if len(n.dirty) == 0 {
		n.removes = 0
	}
}

// clearPendingSetID removes the set-id bits from a pending mode, because a later change clears
// them; mu is held.
func (n *Inode) clearPendingSetID() {
	if n.pending != nil && n.pending.Set&fs.SetMode != 0 {
		s, a := *n.pending, fs.Attr{Type: fs.TypeRegular, Mode: n.pending.Mode}
		a.KillPriv()
		s.Mode = a.Mode
		n.pending = &s
	}
}

// losingCapabilities returns the files whose capabilities an attempt removes.
func (a *attempt) losingCapabilities() (inos []fs.Ino) {
	for i, op := range a.ops {
		if _, write := op.(*fs.Write); write && a.owners[i] != nil && a.owners[i].flight.removes&Capabilities == 0 {
			continue
		}
		if ino := fs.Changed(op); ino != 0 && !slices.Contains(inos, ino) {
			inos = append(inos, ino)
		}
	}
	return inos
}
