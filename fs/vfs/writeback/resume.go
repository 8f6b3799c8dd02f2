package writeback

import (
	"context"
	"maps"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/fs/vfs/journal"
)

// The leader has taken all leases of a suspended session. The mount releases those without work,
// and names the Versions on which the rest is based. See client/DESIGN.md, "Suspension".

const (
	// releaseCleanMax bounds the wait for the release of releaseCleanStep leases. A lease that is
	// left counts as one with work.
	releaseCleanStep = 8192
	releaseCleanMax  = 3 * time.Second
	releaseCleanPoll = 5 * time.Millisecond
	// baseNamesBytesMax bounds the fs.Base.Names of one Attach. Each counts with nameOverhead, so
	// they are not more than fs.BaseNamesMax.
	baseNamesBytesMax = 1 << 20
	nameOverhead      = baseNamesBytesMax / fs.BaseNamesMax
)

// ReleaseClean implements client.Hooks.ReleaseClean.
func (w *Writer) ReleaseClean(ctx context.Context) {
	inos := w.cache.Leased()
	for _, ino := range inos {
		w.ifInUse(ino, (*Inode).MarkKnown)
	}
	for step := range slices.Chunk(inos, releaseCleanStep) {
		w.releaseWithoutWork(ctx, step)
	}
	w.cache.InvalidateDirectories(slices.Sorted(maps.Keys(w.journal.namesByDirectory())))
}

func (w *Writer) releaseWithoutWork(ctx context.Context, inos []fs.Ino) {
	ctx, cancel := context.WithTimeout(ctx, releaseCleanMax)
	defer cancel()
	inos = slices.DeleteFunc(inos, w.hasWork)
	w.cache.Release(inos, false)
	isDone := func(ino fs.Ino) bool { return !w.cache.IsReleasing(ino) || w.hasWork(ino) }
	for len(inos) > 0 && retry.Sleep(ctx, releaseCleanPoll) == nil {
		inos = slices.DeleteFunc(inos, isDone)
	}
}

// hasWork reports whether an inode has uncommitted changes, or may have some in the kernel's pages.
func (w *Writer) hasWork(ino fs.Ino) bool {
	unused, _ := w.cache.IsUnused(ino)
	changing := !unused && !w.cache.IsClosed(ino)
	return changing || w.IsUnflushed(ino) || w.cache.Pending(ino) != nil || w.cfg.Mappings.Has(ino)
}

// Bases implements client.Hooks.Bases.
func (w *Writer) Bases(leases []fs.Lease) (list []fs.Base) {
	modes, changes := map[fs.Ino]fs.LeaseMode{}, w.journal.changes()
	for _, n := range w.dirty.all() { // stores to a mapping need no lease
		modes[n.ino] = fs.LeaseNone
	}
	for _, l := range leases {
		modes[l.Ino] = l.Mode
	}
	names, room := w.journal.namesByDirectory(), baseNamesBytesMax
	for _, ino := range slices.Sorted(maps.Keys(modes)) {
		b := fs.Base{Ino: ino, Mode: modes[ino], IsNew: changes[ino].created}
		if !b.IsNew {
			b.Version = w.cache.LastVersion(ino)
			w.ifInUse(ino, func(n *Inode) { b.Version = max(b.Version, n.Attr().Version) })
		}
		for _, name := range names[ino] {
			room -= len(name) + nameOverhead
		}
		if rules := w.cache.RulesBefore(ino); rules != 0 && room >= 0 {
			b.Names, b.Rules = names[ino], rules
		}
		list = append(list, b)
	}
	return list
}

func (q *journalFlushes) namesByDirectory() map[fs.Ino][]string {
	q.mu.Lock()
	defer q.mu.Unlock()
	return journal.NamesByDirectory(q.batchesLocked())
}
