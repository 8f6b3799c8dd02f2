package mirror

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"dfs/cmd/dfs/internal/bulk"
	"dfs/fs"
	"dfs/fs/vfs"
)

// Each change of the work directory's content needs a new format.
const (
	formatPlain = 1
	formatHoles = 2 // the pool has holes in place of blobs that could not be read
)

// checkpoint says how far a round is. It is stored as JSON.
type checkpoint struct {
	Format      int
	Ino         fs.Ino // of the directory, so that a copy differs; version 0.2.0 leaves it out
	Moment      fs.Time
	Plan        []byte // checksum of the pool's plan
	PoolBytes   uint64 // so much of the pool is durable
	ScriptBytes uint64
	Ops         uint64 // so many operations of the script are committed
}

func (c *checkpoint) isKnown() bool { return c.Format == formatPlain || c.Format == formatHoles }

// isOriginal reports whether the directory with this checkpoint is the work directory, and no copy of one.
func (c *checkpoint) isOriginal(dir fs.Ino, m *fs.Mirror) bool {
	if c.Ino != 0 {
		return c.Ino == dir
	}
	// A moment can contain copies only from earlier rounds.
	return c.Moment != 0 && c.Moment == m.Next || !m.Applying && c.Moment > m.Moment
}

// workDir is the directory in the mirror's root that exists during a round.
type workDir struct {
	checkpoint
	fs *vfs.FS
	// name is usualName, with a random suffix if a file of the source needs that name.
	name, usualName string
	// guard is the directory's Version after our last commit. So no commit can follow one that was lost.
	guard                 vfs.Guard
	pool, script, parking fs.Ino
}

func (w *workDir) entries() []bulk.WorkEntry {
	return []bulk.WorkEntry{
		{Name: "data", Type: fs.TypeRegular, Ino: &w.pool},
		{Name: "script", Type: fs.TypeRegular, Ino: &w.script},
		{Name: "parking", Type: fs.TypeDir, Ino: &w.parking},
	}
}

// findWorkDir also returns a workDir if the directory does not exist.
func findWorkDir(ctx context.Context, f *vfs.FS, c *Cluster, m *fs.Mirror) (*workDir, error) {
	w := &workDir{fs: f, usualName: bulk.WorkPrefix + "mirror-" + c.ID}
	err := w.load(ctx, w.usualName, m)
	for after, more := fs.Cookie(0), m.Next != 0; more && err == nil && !w.exists(); {
		var l fs.Listing
		l, err = c.Data.Reader().Readdir(ctx, fs.RootIno, after, fs.ReaddirMax)
		for _, e := range l.Entries {
			if err == nil && !w.exists() && strings.HasPrefix(e.Name, w.usualName) {
				err = w.load(ctx, e.Name, m)
			}
			after = e.Cookie
		}
		more = len(l.Entries) == fs.ReaddirMax
	}
	return w, err
}

// load reads an entry of the root into w, if it is the work directory.
func (w *workDir) load(ctx context.Context, name string, m *fs.Mirror) error {
	var text []byte
	a, err := w.fs.Lookup(ctx, fs.RootIno, name)
	if err == nil && a.IsDir() {
		text, err = w.fs.Getxattr(ctx, a.Ino, bulk.CheckpointXattr)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrNoXattr) {
		return err
	}
	var c checkpoint
	if malformed := json.Unmarshal(text, &c); malformed != nil || !c.isOriginal(a.Ino, m) {
		return nil
	}
	w.checkpoint, w.name, w.guard = c, name, vfs.Guard{Ino: a.Ino, Version: a.Version}
	return bulk.FindEntries(ctx, w.fs, a.Ino, w.entries())
}

func (w *workDir) randomName() string { return w.usualName + "-" + rand.Text() }

// isNamedBy reports whether an operation gives the directory's name to a file.
func (w *workDir) isNamedBy(op fs.Op) bool {
	// partial: the other operations of a script make no names
	switch o := op.(type) {
	case *fs.Create:
		return o.Parent == fs.RootIno && o.Name == w.name
	case *fs.Link:
		return o.Parent == fs.RootIno && o.Name == w.name
	case *fs.Rename:
		return o.NewParent == fs.RootIno && o.NewName == w.name
	}
	return false
}

// moveAside gives the directory another name.
func (w *workDir) moveAside(ctx context.Context) error {
	move := &fs.Rename{Parent: fs.RootIno, Name: w.name, NewParent: fs.RootIno, NewName: w.randomName(), Time: now()}
	ops, err := w.keepingRoot(ctx, []fs.Op{move})
	if err != nil {
		return err
	}
	w.name = move.NewName
	return w.commit(ctx, ops...)
}

func (w *workDir) exists() bool { return w.guard.Version != 0 }

// prepare makes the directory, unless an earlier attempt has made it for the same pool.
func (w *workDir) prepare(ctx context.Context, moment fs.Time, plan []byte) (err error) {
	if w.exists() && w.isKnown() && w.Moment == moment && bytes.Equal(w.Plan, plan) {
		return nil
	}
	if err := w.remove(ctx); err != nil {
		return err
	}
	switch _, err := w.fs.Lookup(ctx, fs.RootIno, w.usualName); {
	case errors.Is(err, fs.ErrNotExist):
		w.name = w.usualName
	case err != nil:
		return err
	default:
		w.name = w.randomName()
	}
	dir, ops, err := bulk.CreateWorkDir(ctx, w.fs, fs.Name{Dir: fs.RootIno, Name: w.name}, w.entries(), now())
	if err != nil {
		return err
	}
	w.guard.Ino = dir
	if ops, err = w.keepingRoot(ctx, ops); err != nil {
		return err
	}
	w.checkpoint = checkpoint{Format: formatPlain, Moment: moment, Plan: plan}
	return w.commit(ctx, ops...)
}

// remove removes the directory, if it exists.
func (w *workDir) remove(ctx context.Context) error {
	if !w.exists() {
		return nil
	}
	ops := bulk.RemoveEntries(w.guard.Ino, w.entries(), now())
	ops, err := w.keepingRoot(ctx, append(ops, &fs.Rmdir{Parent: fs.RootIno, Name: w.name, Time: now()}))
	if err == nil {
		err = bulk.Commit(ctx, w.fs, &w.guard, ops)
	}
	w.guard = vfs.Guard{}
	return err
}

// keepingRoot completes operations on the root's entries, so that its flags allow them, and its mtime stays.
func (w *workDir) keepingRoot(ctx context.Context, ops []fs.Op) ([]fs.Op, error) {
	a, err := w.fs.Getattr(ctx, fs.RootIno)
	if err != nil {
		return nil, err
	}
	flags, err := w.fs.Flags(ctx, fs.RootIno)
	set := func(f fs.InodeFlags) fs.Op {
		return &fs.Setxattr{Ino: a.Ino, Name: fs.XattrInodeFlags, Value: f.Encode(), Flags: fs.XattrSetFlags, Time: now()}
	}
	return slices.Concat([]fs.Op{set(0)}, ops,
		[]fs.Op{&fs.Setattr{Ino: a.Ino, Set: fs.SetMtime, Mtime: a.Mtime, Time: now()}, set(flags)}), err
}

func (w *workDir) notePool(ctx context.Context, written uint64) error {
	if written == w.PoolBytes {
		return nil
	}
	w.PoolBytes = written
	return w.commit(ctx)
}

// commit makes operations durable together with the checkpoint.
func (w *workDir) commit(ctx context.Context, ops ...fs.Op) error {
	w.Ino = w.guard.Ino
	text, err := json.Marshal(w.checkpoint)
	if err != nil {
		return err
	}
	return bulk.Commit(ctx, w.fs, &w.guard,
		append(ops, &fs.Setxattr{Ino: w.guard.Ino, Name: bulk.CheckpointXattr, Value: text, Time: now()}))
}
