package model

import (
	"hash/maphash"
	"slices"
)

// Kind is the kind of an inode.
type Kind uint8

const (
	Plain Kind = iota // anything but the following
	Directory
	Temporary // made with O_TMPFILE
)

// Errors is a set of reasons to refuse a call. If several apply, POSIX allows any of them.
type Errors uint8

const (
	NotExist Errors = 1 << iota
	Exist
	NotDir
	IsDir
	NotEmpty
	Loop
	Other // a reason that the tree does not know, such as a quota
)

// Name is a name in a directory.
type Name struct {
	Dir  Ino
	Name string
}

// Tree is all names, as one call sees them. Its operations collect the reasons to refuse the call.
type Tree struct {
	kinds   map[Ino]Kind
	entries []entry // never changed in place; a later entry hides an earlier one

	mount     Mount
	doomed    *doomed // the call, if its changes are never committed
	must, may Errors  // the call must fail, or may fail, for these reasons
	wrong     bool    // the call's result is impossible
}

type entry struct {
	Name
	ino    Ino     // 0: a doomed call has removed the name
	doomed *doomed // nil: the entry is committed at some time
}

// doomed is a call whose changes only its own mount ever sees.
type doomed struct {
	mount Mount
	from  Moment // from when on they may be gone
}

var hashSeed = maphash.MakeSeed()

func (t Tree) hash() (sum uint64) {
	for i, e := range t.entries {
		h := maphash.Comparable(hashSeed, e)
		if e.doomed != nil { // their order matters
			h *= uint64(2*i + 1)
		}
		sum += h
	}
	return sum
}

func (t *Tree) find(n Name) entry {
	for _, e := range slices.Backward(t.entries) {
		if e.Name == n && (e.doomed == nil || e.doomed.mount == t.mount) {
			return e
		}
	}
	return entry{}
}

// where returns the visible entries that pass a test.
func (t *Tree) where(test func(entry) bool) (list []entry) {
	for _, e := range t.entries {
		if e.ino != 0 && test(e) && t.find(e.Name) == e {
			list = append(list, e)
		}
	}
	return list
}

func (t *Tree) namesOf(ino Ino) []entry  { return t.where(func(e entry) bool { return e.ino == ino }) }
func (t *Tree) children(dir Ino) []entry { return t.where(func(e entry) bool { return e.Dir == dir }) }
func (t *Tree) isNamed(ino Ino) bool     { return ino == Root || len(t.namesOf(ino)) > 0 }
func (t *Tree) isDir(ino Ino) bool       { return t.kinds[ino] == Directory }

// Set makes a name mean an inode, or removes the name if ino is 0. It checks no rule of POSIX.
func (t *Tree) Set(n Name, ino Ino) {
	if t.must != 0 {
		return
	}
	// A committed call must not build on a lost one: it would hit another file than its caller meant.
	t.wrong = t.wrong || t.doomed == nil && t.find(n).doomed != nil
	t.entries = slices.DeleteFunc(slices.Clone(t.entries), func(e entry) bool { return e.Name == n && e.doomed == t.doomed })
	if t.doomed != nil {
		t.entries = append(t.entries, entry{n, ino, t.doomed})
	} else if ino != 0 {
		t.entries = slices.Insert(t.entries, 0, entry{n, ino, nil})
	}
}

// replace is Set for a name whose inode loses a link. A committed call must not remove the last
// committed name of a file while its caller sees another name.
func (t *Tree) replace(n Name, ino Ino) {
	old := t.find(n).ino
	if t.Set(n, ino); t.doomed == nil && t.must == 0 && t.isNamed(old) {
		t.expect(slices.ContainsFunc(t.entries, func(e entry) bool { return e.ino == old && e.doomed == nil }))
	}
}

func (t *Tree) expect(fact bool) { t.wrong = t.wrong || !fact }

func (t *Tree) refuse(condition bool, reason Errors) {
	if condition {
		t.must |= reason
	}
}

// slot returns the inode that a name means, or 0.
func (t *Tree) slot(n Name) Ino {
	t.refuse(!t.isNamed(n.Dir), NotExist)
	return t.find(n).ino
}

func (t *Tree) existing(n Name) Ino {
	ino := t.slot(n)
	t.refuse(ino == 0, NotExist)
	return ino
}

// Check is the precondition that a name means an inode, or nothing if ino is 0.
func (t *Tree) Check(n Name, ino Ino) { t.refuse(t.slot(n) != ino, NotExist) }

// Create adds the first name of an inode.
func (t *Tree) Create(n Name, ino Ino) {
	t.refuse(t.slot(n) != 0, Exist)
	t.Set(n, ino)
}

// Link is link(2).
func (t *Tree) Link(ino Ino, n Name) {
	t.Use(ino)
	t.refuse(!t.isNamed(ino) && t.kinds[ino] != Temporary, NotExist)
	t.Create(n, ino)
}

// Unlink is unlink(2).
func (t *Tree) Unlink(n Name) {
	t.refuse(t.isDir(t.existing(n)), IsDir)
	t.replace(n, 0)
}

// Rmdir is rmdir(2).
func (t *Tree) Rmdir(n Name) {
	t.refuse(len(t.children(t.find(n).ino)) > 0, NotEmpty)
	t.RemoveTree(n)
}

// RemoveTree removes the name of a directory, whatever it contains.
func (t *Tree) RemoveTree(n Name) {
	ino := t.existing(n)
	t.refuse(ino != 0 && !t.isDir(ino), NotDir)
	t.Set(n, 0)
}

// Rename is rename(2).
func (t *Tree) Rename(from, to Name) {
	moved, old := t.existing(from), t.slot(to)
	if moved == old || moved == 0 {
		return
	}
	t.checkLoop(moved, to.Dir)
	t.refuse(old != 0 && t.isDir(moved) && !t.isDir(old), NotDir)
	t.refuse(!t.isDir(moved) && t.isDir(old), IsDir)
	t.refuse(len(t.children(old)) > 0, NotEmpty)
	t.Set(from, 0)
	t.replace(to, moved)
}

// RenameNoReplace is renameat2(2) with RENAME_NOREPLACE.
func (t *Tree) RenameNoReplace(from, to Name) {
	t.refuse(t.slot(to) != 0, Exist)
	t.Rename(from, to)
}

// Exchange is renameat2(2) with RENAME_EXCHANGE.
func (t *Tree) Exchange(a, b Name) {
	first, second := t.existing(a), t.existing(b)
	t.checkLoop(first, b.Dir)
	t.checkLoop(second, a.Dir)
	t.Set(a, second)
	t.Set(b, first)
}

// path returns a directory and those above it.
func (t *Tree) path(dir Ino) []Ino {
	list := []Ino{dir}
	for up := t.namesOf(dir); len(up) > 0 && len(list) <= len(t.entries); up = t.namesOf(up[0].Dir) {
		list = append(list, up[0].Dir)
	}
	return list
}

func (t *Tree) checkLoop(moved, into Ino) {
	if t.isDir(moved) {
		t.refuse(slices.Contains(t.path(into), moved), Loop)
		t.UseTree(into)
	}
}

// UseTree is a call that may fail if a directory is in a tree that is being removed.
func (t *Tree) UseTree(dir Ino) {
	for _, up := range t.path(dir) {
		t.Use(up)
	}
}

// Use is a call that names an inode by its number. Without a name, the inode may be deleted.
func (t *Tree) Use(ino Ino) {
	if !t.isNamed(ino) {
		t.may |= NotExist
	}
}

// Lookup is a call that has found an inode under a name, unless it has failed.
func (t *Tree) Lookup(n Name, found Ino) {
	ino := t.find(n).ino
	t.Use(n.Dir)
	t.refuse(ino == 0, NotExist)
	t.expect(ino == found)
}

// List is a call that has listed a directory.
func (t *Tree) List(dir Ino, found map[string]Ino) {
	if t.Use(dir); !t.isNamed(dir) && len(found) == 0 {
		return
	}
	children := t.children(dir)
	t.expect(len(children) == len(found))
	for _, e := range children {
		t.expect(found[e.Name.Name] == e.ino)
	}
}

// Links is a call that has seen the link count of an inode.
func (t *Tree) Links(ino Ino, count int) {
	want := len(t.namesOf(ino))
	if t.isDir(ino) && t.isNamed(ino) {
		want = 2 + len(t.where(func(e entry) bool { return e.Dir == ino && t.isDir(e.ino) }))
	}
	t.expect(count == want)
}

// Prune removes a name in a tree that RemoveTree has cut off.
func (t *Tree) Prune(n Name) {
	t.expect(!slices.Contains(t.path(n.Dir), Root))
	t.Set(n, 0)
}
