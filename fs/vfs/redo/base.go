package redo

import (
	"cmp"
	"maps"
	"slices"

	"dfs/fs"
	"dfs/fs/internal/ledger"
)

// base is what the entries about an inode build on. Log.mu guards it.
type base struct {
	*ledger.Base
	users int // entries
}

// use adds a base to an entry. A new base gets the attributes. mu is held.
func (l *Log) use(e *Entry, a *fs.Attr) *base {
	b := l.bases[a.Ino]
	if b == nil {
		b = &base{Base: l.ledger.Bases.Reserve()}
		b.Stand, b.IsCopy, b.IsChecked, b.WrittenAt, b.Type = 0, false, false, 0, a.Type
		b.IsNew, b.IsLeased, b.IsForeign, b.IsUnnamed = false, false, false, a.Nlink == 0 && a.Version > 0
		b.learn(a)
		l.ledger.Name(a.Ino, &b.Name)
		l.ledger.Bases.Publish(b.Base, uint64(a.Ino))
		l.bases[a.Ino] = b
	} else if b.Version == 0 && a.Version > 0 && !b.IsNew {
		b.learn(a)
	}
	b.users++
	e.bases, l.isActive = append(e.bases, b), true
	return b
}

func (l *Log) removeIfUnused(b *base) {
	if b.users == 0 {
		delete(l.bases, b.Ino)
		l.ledger.Bases.Remove(b.Base)
	}
}

// learn takes in the attributes of a state that the cluster has.
func (b *base) learn(a *fs.Attr) {
	b.Size, b.Mode, b.UID, b.GID, b.Version = a.Size, a.Mode, a.UID, a.GID, a.Version
}

// noteAccepted takes in a step of the journal, and the attributes that the inode has after it.
func (b *base) noteAccepted(s Step, after *fs.Attr) {
	b.IsLeased = true
	e := s.Op.Effects()
	if e.Creates == b.Ino {
		b.IsNew = true
		b.setName(e.Names[0])
	}
	if i := slices.Index(s.Was[:], b.Ino); i >= 0 {
		b.IsUnnamed = after.Nlink == 0
		if b.Name.Dir == 0 {
			b.setName(e.Names[i])
		}
	}
}

func (b *base) setName(n fs.Name) { b.Name.Set(n.Dir, n.Name, b.Type == fs.TypeDir) }

func (b *base) name() fs.Name { return fs.Name{Dir: b.Name.Dir, Name: b.Name.String()} }

// Observe takes in a transaction that the mount has committed, so that its own changes do not look
// like those of others.
func (l *Log) Observe(ops []fs.Op, results []fs.Result) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range results {
		if len(ops[i].Effects().Changes) == 0 { // such as an atime, which needs no lease
			continue
		}
		for _, a := range attrsOf(&results[i]) {
			if b := l.bases[a.Ino]; b != nil && a.Version >= b.Version {
				b.learn(a)
				b.IsNew, b.IsUnnamed = false, b.IsUnnamed || a.Nlink == 0
			}
		}
	}
}

// Decided is Observe for operations that are not in the log.
func (l *Log) Decided(ops []fs.Op, results []fs.Result) {
	if l == nil || len(results) == 0 {
		return
	}
	l.Observe(ops, results)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range stepsOf(ops, results) {
		l.followName(s)
	}
}

func attrsOf(r *fs.Result) [3]*fs.Attr { return [...]*fs.Attr{&r.Attr, &r.Replaced, &r.Parent} }

// followName records the name that a committed step has given; mu is held.
func (l *Log) followName(s Step) {
	set := func(ino, dir fs.Ino, name string) {
		if b := l.bases[ino]; b != nil {
			b.setName(fs.Name{Dir: dir, Name: name})
		}
	}
	// partial: no other operation gives a name to an existing inode
	switch op := s.Op.(type) {
	case *fs.Link:
		set(op.Ino, op.Parent, op.Name)
	case *fs.Rename:
		set(s.Was[0], op.NewParent, op.NewName)
		if op.Flags&fs.RenameExchange != 0 {
			set(s.Was[1], op.Parent, op.Name)
		}
	}
}

// Leases returns the exclusive leases that the backlog was accepted under, unless its session has
// ended.
func (l *Log) Leases() (list []fs.Base) {
	if !l.IsDue() || l.ledger.IsLate.Load() {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, b := range l.bases {
		if b.IsLeased {
			list = append(list, fs.Base{Ino: b.Ino, Mode: fs.LeaseExclusive, Version: b.Version, IsNew: b.IsNew})
		}
	}
	slices.SortFunc(list, func(a, b fs.Base) int { return cmp.Compare(a.Ino, b.Ino) })
	return list
}

// Unnamed returns the files with entries that the mount has removed.
func (l *Log) Unnamed() []fs.Ino {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(l.bases)), func(ino fs.Ino) bool { return !l.bases[ino].IsUnnamed })
}

// Guard is called before the mount loses its locks on some files. Others may then rely on these
// files and on their neighbours as they are: a database would roll back by a journal that arrives
// late. So a late delivery changes nothing in their directories, and makes conflict copies instead.
func (l *Log) Guard(locked []fs.Ino) {
	if l == nil {
		return
	}
	dirs := l.directoriesOf(locked)
	l.mu.Lock()
	defer l.mu.Unlock()
	for ino := range l.guardedBy(locked, dirs) {
		l.bases[ino].IsForeign = true
	}
}

// nearTo returns a function that reports whether Guard would mark an inode.
func (l *Log) nearTo(locked []fs.Ino) func(fs.Ino) bool {
	dirs := l.directoriesOf(locked)
	l.mu.Lock()
	defer l.mu.Unlock()
	guarded := l.guardedBy(locked, dirs)
	return func(ino fs.Ino) bool { return guarded[ino] }
}

// directoriesOf returns the directories through which programs have reached some files.
func (l *Log) directoriesOf(files []fs.Ino) map[fs.Ino]bool {
	dirs := map[fs.Ino]bool{}
	for _, ino := range files {
		var name ledger.Name
		l.ledger.Name(ino, &name)
		if name.Dir != 0 {
			dirs[name.Dir] = true
		}
	}
	return dirs
}

// guardedBy returns the bases that Guard marks. It adds to dirs; mu is held.
func (l *Log) guardedBy(locked []fs.Ino, dirs map[fs.Ino]bool) map[fs.Ino]bool {
	guarded := map[fs.Ino]bool{}
	for _, ino := range locked {
		if b := l.bases[ino]; b != nil && b.Name.Dir != 0 {
			dirs[b.Name.Dir] = true
		} else if b != nil && !b.IsNew {
			guarded[ino] = true
		}
	}
	if len(dirs) == 0 {
		return guarded
	}
	for ino, b := range l.bases {
		if !b.IsNew && (dirs[ino] || b.Type != fs.TypeDir && dirs[b.Name.Dir]) {
			guarded[ino] = true
		}
	}
	return guarded
}
