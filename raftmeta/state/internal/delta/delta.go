// Package delta computes the operations that turn a copy of one tree into a copy of another tree of
// the same cluster, like "btrfs send". An inode is kept if both trees have it, under whichever names.
//
//  1. Names that differ are removed. A kept inode moves to the parking directory.
//  2. The new names are made, from the top down. Only final names exist by now, so no move makes a loop.
//  3. Kept inodes get their new data and attributes.
//
// The time grows with the changed inodes, their extents, and their depth in the tree; but see find.
// The memory grows with the changed inodes and the new files that have hard links.
package delta

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// delta is one call of Write. After the first error nothing is read or written any more.
type delta struct {
	failure       failure
	before, after *tree
	changes       Changes
	out           *output

	opened map[fs.Ino]bool // kept inodes that wait for step 3
	parked map[fs.Ino]bool
	linked map[fs.Ino]bool // new files with several names, whose flags wait for step 3
}

// failure has the first error.
type failure struct{ err error }

// ok notes an error, and reports whether there has been none so far.
func (f *failure) ok(err error) bool {
	f.err = cmp.Or(f.err, err)
	return f.err == nil
}

// Write writes the frames for the directory at a path. A nil Reader has an empty directory there.
func Write(to io.Writer, before, after record.Reader, path string, changes Changes) error {
	d := &delta{changes: changes, opened: map[fs.Ino]bool{}, parked: map[fs.Ino]bool{}, linked: map[fs.Ino]bool{}}
	d.before, d.after = openTree(before, path, &d.failure), openTree(after, path, &d.failure)
	top := cmp.Or(d.after.top, d.before.top)
	switch {
	case d.failure.err != nil:
		return d.failure.err
	case top == 0 || after != nil && d.after.top == 0:
		return fmt.Errorf("the source has no directory %q: %w", path, fs.ErrNotExist)
	case before != nil && d.before.top != top:
		return fmt.Errorf("%q was another directory before: %w", path, fs.ErrStale)
	}
	d.before.top, d.after.top = top, top
	d.out = newOutput(to, d.before)
	kept := slices.AppendSeq(slices.Clone(changes.Again), maps.Keys(changes.Inodes))
	slices.Sort(kept)
	kept = slices.DeleteFunc(slices.Compact(kept), func(ino fs.Ino) bool {
		return !d.before.has(ino) || !d.after.has(ino)
	})
	if before == nil || after == nil {
		kept = []fs.Ino{top}
	}
	d.run(kept)
	d.out.end(d.after.isEmpty())
	return d.failure.err
}

func (d *delta) run(kept []fs.Ino) {
	d.out.expect(kept)
	var dirs []fs.Ino
	for _, ino := range kept {
		if d.open(ino); ino == d.before.top || d.before.inode(ino).IsDir() {
			dirs = append(dirs, ino)
		}
	}
	for _, dir := range dirs {
		d.changedEntries(d.before, d.after, dir, d.remove)
	}
	for _, dir := range dirs {
		d.changedEntries(d.after, d.before, dir, d.add)
	}
	for _, ino := range slices.Sorted(maps.Keys(d.parked)) {
		d.out.add(&fs.Unlink{Parent: command.DeltaParking, Name: parkedName(ino)})
	}
	for _, ino := range slices.Sorted(maps.Keys(d.opened)) {
		d.update(ino)
	}
	for _, ino := range slices.Sorted(maps.Keys(d.linked)) {
		d.setFlags(d.after.file(ino))
	}
}

func parkedName(ino fs.Ino) string { return strconv.FormatUint(uint64(ino), 10) }

// remove takes a name away, and the names below it unless the inode is kept.
func (d *delta) remove(at fs.Name, e record.Dentry) {
	dir, kept := d.out.number(at.Dir), d.after.has(e.Ino)
	if kept {
		d.out.found(e.Ino, at)
		d.open(e.Ino)
	} else if old := d.before.file(e.Ino); old.IsDir() || old.flags != nil {
		d.out.found(e.Ino, at)
		d.clearFlags(old)
	}
	switch {
	case kept && !d.parked[e.Ino]:
		d.parked[e.Ino] = true
		d.out.add(&fs.Rename{Parent: dir, Name: at.Name, NewParent: command.DeltaParking, NewName: parkedName(e.Ino)})
	case e.Type == fs.TypeDir:
		d.before.entriesNotIn(nil, e.Ino, d.remove)
		d.out.add(&fs.Rmdir{Parent: dir, Name: at.Name})
	default:
		d.out.add(&fs.Unlink{Parent: dir, Name: at.Name})
	}
}

// add makes a name, and the inode unless the copy has it.
func (d *delta) add(at fs.Name, e record.Dentry) {
	switch dir := d.out.number(at.Dir); {
	case d.parked[e.Ino]:
		delete(d.parked, e.Ino)
		d.out.add(&fs.Rename{Parent: command.DeltaParking, Name: parkedName(e.Ino), NewParent: dir, NewName: at.Name})
	case d.before.has(e.Ino):
		d.open(e.Ino)
		fallthrough
	case d.linked[e.Ino]:
		d.out.add(&fs.Link{Ino: e.Ino, Parent: dir, Name: at.Name})
	default:
		d.create(dir, at.Name, d.after.file(e.Ino))
	}
}

// create makes an inode and all below it. It has no permissions until it is complete.
func (d *delta) create(dir fs.Ino, name string, f file) {
	d.out.add(&fs.Create{Parent: dir, Name: name, Ino: f.Ino, Type: f.Type, UID: f.UID, GID: f.GID, Rdev: f.Rdev,
		Target: f.Target})
	if f.IsDir() {
		d.after.entriesNotIn(nil, f.Ino, d.add)
	} else if f.Used > 0 {
		d.writeAll(f.Ino)
	}
	d.setAttributes(file{}, f)
	if !f.IsDir() && f.Nlink > 1 {
		d.linked[f.Ino] = true
	} else {
		d.setFlags(f)
	}
}
