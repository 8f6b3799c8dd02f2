package torture

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"golang.org/x/sys/unix"
)

// The shape of a tree: these directories, each with treeFiles files.
var treeDirs = []string{"", "/a", "/b", "/a/c"}

const (
	treeFiles = 4
	forest    = "t" // the directory of a round that has its trees
)

// walker carries out one operation on a tree, and records each of its steps. It ends at the first
// step whose outcome is unknown.
type walker struct {
	*worker
	of     *Record
	failed bool
}

func (w *worker) doTree(r *Record) error {
	t := &walker{worker: w, of: r}
	switch r.Kind {
	case Build:
		t.build()
	case Add:
		t.appendTo(r.Path, Create, r.Value)
	case Grow:
		t.appendTo(r.Path, lookup, r.Value)
	case Prune:
		t.unlink(r.Path)
	case Walk, Grep, Remove:
		t.visit(r.Path)
	default:
		return fmt.Errorf("no operation on trees: %s", r.Kind)
	}
	return nil
}

// step records one step, and reports whether it has succeeded.
func (t *walker) step(op Op, do func(*Record) error) bool {
	if t.failed {
		return false
	}
	op.File = t.of.File
	r := t.record(op, do)
	t.of.Steps = append(t.of.Steps, r)
	t.failed = r.Wrong != "" || !r.outcomeKnown()
	return !t.failed && r.Errno == 0
}

func (t *walker) build() {
	value := t.of.Value
	for _, dir := range treeDirs {
		dir = t.of.Path + dir
		t.step(Op{Kind: Mkdir, Path: dir}, func(*Record) error { return unix.Mkdirat(t.top, dir, 0o755) })
		for f := range treeFiles {
			t.appendTo(path.Join(dir, fileName(f)), Create, value)
			value++
		}
	}
}

// appendTo opens a file, by Create or by lookup, and appends a slot.
func (t *walker) appendTo(name string, open Kind, value uint32) {
	flags := unix.O_WRONLY | unix.O_APPEND
	if open == Create {
		flags |= unix.O_CREAT | unix.O_EXCL
	}
	t.with(open, flags, Op{Kind: Append, Path: name, Value: value}, func(fd int, r *Record) error {
		return t.write(fd, r, atTheEnd)
	})
}

// with opens a file in one step, and uses and closes it in another.
func (t *walker) with(open Kind, flags int, use Op, do func(fd int, r *Record) error) {
	var fd int
	if t.step(Op{Kind: open, Path: use.Path}, func(*Record) (err error) {
		fd, err = unix.Openat(t.top, use.Path, flags, 0o644)
		return err
	}) {
		t.step(use, func(r *Record) error { return errors.Join(do(fd, r), unix.Close(fd)) })
	}
}

func (t *walker) unlink(name string) {
	t.step(Op{Kind: Unlink, Path: name}, func(*Record) error { return unix.Unlinkat(t.top, name, 0) })
}

// visit goes through a directory like ls -lR, grep -r or rm -r.
func (t *walker) visit(dir string) {
	var entries []Entry
	if !t.step(Op{Kind: List, Path: dir}, func(r *Record) error {
		err := r.list(t.top, dir)
		entries = slices.Clone(r.Names)
		return err
	}) {
		return
	}
	for _, e := range entries {
		switch name := path.Join(dir, e.Name); {
		case isConflictName(e.Name): // it stays for the check at the end of the round
		case e.IsDir:
			t.visit(name)
		case t.of.Kind == Walk:
			t.step(Op{Kind: Stat, Path: name}, func(r *Record) error { return r.stat(t.top, name) })
		case t.of.Kind == Grep:
			t.with(lookup, unix.O_RDONLY, Op{Kind: ReadAll, Path: name}, t.readAll)
		default:
			t.unlink(name)
		}
	}
	if t.of.Kind == Remove {
		t.step(Op{Kind: Rmdir, Path: dir}, func(*Record) error { return unix.Unlinkat(t.top, dir, unix.AT_REMOVEDIR) })
	}
}
