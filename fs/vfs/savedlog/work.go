// Package savedlog keeps entries of a mount's redo log in a file, until a mount has delivered them.
//
// The file is a line that names the format, and then records. Each record is its length, the CRC-32C
// of that length, the CRC-32C of its content, and the content: a [Record] in gob. Records are only
// appended. Applied in order, they give the [State].
//
// Caveat: the exported types are a format, also in their fields from package fs. They may only gain
// fields that an older reader can ignore.
package savedlog

import (
	"cmp"
	"maps"
	"slices"

	"dfs/fs"
)

// Work is entries of a redo log, with what they build on.
type Work struct {
	Entries []Entry
	Bases   []Base
	Paths   map[fs.Ino]string // of directories, from the root of the mount; for reports
}

// Entry is one call that a mount has accepted.
type Entry struct {
	Number  uint64   // gives the order
	Bytes   []byte   // as package redo encodes it
	Inos    []fs.Ino // that have its bases
	Subject fs.Ino   // that it creates, names, moves, removes or changes
	Tx      fs.TxID  // that may have committed it; zero: none

	GivesName bool // it renames or links Subject
}

// Base is a ledger.Base.
type Base struct {
	Ino, Stand                          fs.Ino
	Version, Size                       uint64
	WrittenAt                           fs.Time
	UID, GID, Mode                      uint32
	Type                                fs.FileType
	IsNew, IsUnnamed, IsForeign, IsCopy bool
	Name                                fs.Name

	LacksData bool         // earlier writes are lost, so the file gets no new name
	Layouts   []*fs.Layout // of the content that the entries build on; none if that is unknown
}

// Progress is what a delivery has done since its last Progress.
type Progress struct {
	Done  []uint64 // entries that are committed, or whose conflict is reported
	Bases []Base   // that have changed; LacksData and Layouts do not count
	Tx    fs.TxID  // is about to be sent, with the entries in Sent
	Sent  []uint64
}

// Record is one change of a State. The fields without news are zero.
type Record struct {
	Origin   Origin // only in the first record
	Work     Work
	Progress Progress
	Removed  fs.Ino       // a user has removed this file, so its entries are needless
	Ended    []fs.Session // that no mount uses any more
	Deaths   int          // is added to State.Deaths
}

// Origin says where a log comes from.
type Origin struct {
	Session fs.Session // of the mount, when it began the log
	Time    fs.Time
}

// Compare orders logs from the oldest to the newest.
func (o Origin) Compare(other Origin) int {
	return cmp.Or(cmp.Compare(o.Session.ID, other.Session.ID), cmp.Compare(o.Time, other.Time))
}

// State is the work in a log that is not delivered.
type State struct {
	Origin Origin
	Ended  []fs.Session
	// Deaths counts the deliveries that have begun and not ended. The work may have killed their
	// processes.
	Deaths int

	entries map[uint64]Entry
	bases   map[fs.Ino]Base
	users   map[fs.Ino]int // of each base: entries
	paths   map[fs.Ino]string

	hasHadWork bool
}

func newState() *State {
	return &State{entries: map[uint64]Entry{}, bases: map[fs.Ino]Base{}, users: map[fs.Ino]int{}, paths: map[fs.Ino]string{}}
}

// Work returns the entries in their order, and their bases.
func (s *State) Work() Work {
	w := Work{Paths: s.paths}
	for _, number := range slices.Sorted(maps.Keys(s.entries)) {
		w.Entries = append(w.Entries, s.entries[number])
	}
	for _, ino := range slices.Sorted(maps.Keys(s.bases)) {
		w.Bases = append(w.Bases, s.bases[ino])
	}
	return w
}

func (s *State) apply(r *Record) {
	s.Origin, s.Ended, s.Deaths = cmp.Or(s.Origin, r.Origin), append(s.Ended, r.Ended...), s.Deaths+r.Deaths
	s.add(r.Work)
	s.advance(r.Progress)
	if r.Removed != 0 {
		for number, e := range s.entries {
			if e.Subject == r.Removed {
				s.remove(number)
			}
		}
	}
}

func (s *State) add(w Work) {
	maps.Copy(s.paths, w.Paths)
	for _, b := range w.Bases {
		if earlier, has := s.bases[b.Ino]; has {
			// Another Version means that the mount has committed later changes, which the earlier
			// entries must not overwrite.
			earlier.IsForeign = earlier.IsForeign || b.IsForeign || b.Type != fs.TypeDir && b.Version != earlier.Version
			earlier.WrittenAt, earlier.IsUnnamed = cmp.Or(b.WrittenAt, earlier.WrittenAt), b.IsUnnamed
			b = earlier
		}
		s.bases[b.Ino] = b
	}
	for _, e := range w.Entries {
		if _, has := s.entries[e.Number]; !has {
			s.entries[e.Number], s.hasHadWork = e, true
			for _, ino := range e.Inos {
				s.users[ino]++
			}
		}
	}
}

func (s *State) advance(p Progress) {
	for _, b := range p.Bases {
		if earlier, has := s.bases[b.Ino]; has {
			b.LacksData, b.Layouts = earlier.LacksData, earlier.Layouts
			s.bases[b.Ino] = b
		}
	}
	for _, number := range p.Done {
		s.remove(number)
	}
	for _, number := range p.Sent {
		if e, has := s.entries[number]; has {
			e.Tx = p.Tx
			s.entries[number] = e
		}
	}
}

// catchUp takes in the progress that only an index has.
func (s *State) catchUp(index *State) {
	s.advance(Progress{Bases: slices.Collect(maps.Values(index.bases))})
	for number, e := range s.entries {
		if known, has := index.entries[number]; has {
			e.Tx = known.Tx
			s.entries[number] = e
		} else {
			s.remove(number)
		}
	}
}

func (s *State) remove(number uint64) {
	for _, ino := range s.entries[number].Inos {
		s.users[ino]--
		if s.users[ino] == 0 {
			delete(s.users, ino)
			delete(s.bases, ino)
		}
	}
	delete(s.entries, number)
}

// withoutContent returns a record without the bytes of entries, and without layouts.
func (r Record) withoutContent() *Record {
	r.Work.Entries, r.Work.Bases = slices.Clone(r.Work.Entries), slices.Clone(r.Work.Bases)
	for i := range r.Work.Entries {
		r.Work.Entries[i].Bytes = nil
	}
	for i := range r.Work.Bases {
		r.Work.Bases[i].Layouts = nil
	}
	return &r
}
