package world

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/treecopy"
	"dfs/fs/vfs"
	"dfs/raftmeta/leader"
	"dfs/raftmeta/state"
	"dfs/test/must"
	"dfs/test/sim/internal/model"
)

func (c *caller) pickSnapshot() (name string, ok bool) {
	if len(c.snapshots) == 0 {
		return "", false
	}
	return slices.Sorted(maps.Keys(c.snapshots))[c.pick(len(c.snapshots))], true
}

// snapshot makes or removes a snapshot. A new one must have all earlier writes, unless a mount is away.
func (c *caller) snapshot() {
	if name, ok := c.pickSnapshot(); ok && c.pick(3) == 0 {
		delete(c.snapshots, name)
		c.operate("RemoveSnapshot", func(ctx context.Context, l *leader.Leader) error { return l.RemoveSnapshot(ctx, name) })
		return
	}
	c.makeSnapshot()
}

func (c *caller) makeSnapshot() {
	k := c.begin(0, "snapshot")
	name, now := fmt.Sprint("s", k.ID), fs.TimeOf(c.now())
	c.end(k, c.operator.Command(k.ctx, "CreateSnapshot", func(ctx context.Context, l *leader.Leader) error {
		return l.CreateSnapshot(ctx, name, now)
	}))
	if top := c.snapshots[name]; k.OK() && top != nil && !c.excuse("snapshot", k.missesMount) {
		for _, im := range top.all() {
			c.sawCommitted(&k.Call, im)
		}
	}
}

// noteSnapshot is called when the log makes a snapshot.
func (w *world) noteSnapshot(name string, at fs.Time) {
	w.snapshots[name] = w.image(fs.RootIno)
	w.checkMoment(w.stamps[at])
}

// writersPauseMax is how long a snapshot waits for the last changes of a mount; see docs/snapshots.md.
const writersPauseMax = time.Second

const oneMoment = "route snapshot of one moment"

// checkMoment demands that the snapshot of a call has each change that has been acknowledged until now.
func (w *world) checkMoment(k *call) {
	if k == nil {
		return
	}
	k.missesMount = slices.ContainsFunc(w.mounts, func(m *mount) bool { return m.mayBeSilent(k.began) })
	if w.excuse("moment of a snapshot", k.missesMount || time.Since(k.began) >= writersPauseMax) {
		return
	}
	w.Reached[oneMoment]++
	w.sawTree(w.observer("is a snapshot"), w.image(fs.RootIno))
}

// checkSnapshots demands that each snapshot still has all that the tree had at its log entry.
func (w *world) checkSnapshots() {
	same := func(a, b *image) bool {
		return a.Ctime == b.Ctime && a.Nlink == b.Nlink && a.Used == b.Used && a.capability == b.capability
	}
	for _, name := range slices.Sorted(maps.Keys(w.snapshots)) {
		top, err := w.View().Whole().Lookup(fs.RootIno.In(fs.SnapshotList), name)
		w.must("snapshot", err)
		if got, want := w.image(top.Ino), w.snapshots[name]; !got.isCopyOf(want) || !slices.EqualFunc(got.all(), want.all(), same) {
			w.failf("snapshot: %s differs from the tree of its moment", name)
		}
	}
}

// readSnapshot reads a file of a snapshot, which must never change.
func (c *caller) readSnapshot() {
	name, ok := c.pickSnapshot()
	if !ok {
		return
	}
	files := slices.DeleteFunc(c.snapshots[name].all(), func(im *image) bool { return im.Type != fs.TypeRegular })
	top, err := c.View().Whole().Lookup(fs.RootIno.In(fs.SnapshotList), name)
	if len(files) == 0 || err != nil {
		return
	}
	id, _ := top.Ino.Snapshot()
	want := files[c.pick(len(files))]
	isHidden := c.isSubtree() && !slices.ContainsFunc(c.snapshots[name].children, func(top *image) bool {
		return top.name.Name == sharedDir && slices.ContainsFunc(top.all(), func(im *image) bool { return im.Ino == want.Ino })
	})
	k := c.begin(want.Ino.In(id), "read %d in snapshot %s", want.Ino, name)
	data, err := c.readWhole(k, k.ino)
	if isHidden && err == nil || !isHidden && fs.CodeOf(err) == fs.CodeAccess && c.snapshots[name] != nil {
		c.failf("snapshot: #%d has returned %v; is the file outside the subtree: %t", k.ID, err, isHidden)
	}
	if c.end(k, err); c.snapshots[name] != nil && (k.Refusal == model.NotExist || k.OK() && !slices.Equal(c.blocks.decode(data), want.content)) {
		c.failf("snapshot: #%d has read %v, want %v", k.ID, c.blocks.decode(data), want.content)
	}
}

// cloneInodesMax keeps clones of clones from growing exponentially.
const cloneInodesMax = 8

// cloneTree is dfs clone. The copy must equal the source at the moment of its temporary snapshot.
func (c *caller) cloneTree() {
	src, to := c.pickDir(), c.pickName()
	if im := c.image(src); im == nil || im.Nlink == 0 || len(im.all()) > cloneInodesMax {
		return
	}
	k := c.begin(0, "clone the tree %d to %s", src, show(to)).changing()
	var frozen, made *image
	k.contested, k.applied = true, func(op fs.Op) {
		if _, ok := op.(*fs.HoldSnapshot); ok {
			frozen = c.image(src)
			c.checkMoment(k)
		} else if _, ok := op.(*fs.Rename); ok {
			k.Committed, made = c.tick(), c.image(must.Get(c.View().Child(to.Dir, to.Name)))
			c.adopt(k, made, frozen)
		}
	}
	c.end(k, c.proc.WithStage(k.ctx, user, to.Dir, func(ctx context.Context, s *vfs.Stage) error {
		return c.buildClone(ctx, s, src, to)
	}))
	c.history.Names(&k.Call, func(t *model.Tree) {
		if t.Use(model.Ino(src)); made == nil {
			t.UseTree(model.Ino(to.Dir))
			t.Create(nameOf(to), 0)
			return
		}
		t.Create(nameOf(to), model.Ino(made.Ino))
		for _, im := range made.all()[1:] {
			t.Set(nameOf(im.name), model.Ino(im.Ino))
		}
	}, model.Ino(to.Dir))
}

func (c *caller) buildClone(ctx context.Context, s *vfs.Stage, src fs.Ino, to fs.Name) error {
	id, err := s.Snapshot(ctx)
	if err != nil {
		return err
	}
	top, err := vfs.ReadPast(ctx, c.proc.FS, src.In(id), func(ctx context.Context, r fs.Reader) (fs.Attr, error) {
		return r.Getattr(ctx, src.In(id))
	})
	if err != nil {
		return err
	}
	cloner := treecopy.Cloner{From: treecopy.Past{FS: c.proc.FS}, Admit: func(context.Context, *treecopy.Entry) error { return nil }}
	if err := cloner.Clone(ctx, top, s); err != nil {
		return err
	}
	return s.Publish(ctx, treecopy.StagedName, to)
}

// adopt tells the model the content of a clone.
func (w *world) adopt(k *call, made, source *image) {
	if !made.isCopyOf(source) {
		w.failf("clone: the result of #%d differs from its source", k.ID)
	}
	at := w.observer("publishes the clone")
	for _, im := range made.all() {
		w.stamps[im.Btime], w.stamps[im.Ctime] = k, k // other goroutines have read these times
		w.touch(k, maySetAll, im.Ino)
		w.takeContent(at, im)
	}
}

// takeContent tells the model what an inode has, which no call of a program has filled.
func (w *world) takeContent(at *model.Call, im *image) {
	w.history.Change(at, model.Ino(im.Ino), func(f *model.File) {
		f.Truncate(0)
		f.Write(0, values(im.content))
		f.Set(model.Mode, model.Is(modeOf(im.Attr)))
		f.Set(model.Setuid, model.IsTrue(im.Mode&fs.ModeSetuid != 0))
		f.Set(model.Capability, model.Is(im.capability))
		f.Set(model.Owner, model.Is(int(im.UID%user.UID)))
		f.Set(model.Mtime, model.Is(mtimeOf(im.Attr)))
		f.Set(model.Xattr, model.Is(im.xattr))
	})
}

// compact moves some extents to a new blob, which no program may notice.
func (c *caller) compact() {
	if c.isSubtree() || !must.Get(c.View().CanRemap()) {
		return
	}
	extents := []func(fs.Ino, uint64, int) ([]state.MappedExtent, error){c.View().MovableExtents, c.View().MovableExtentsOfFile}
	list := must.Get(extents[c.pick(2)](c.pickFile(), 0, 12))
	if list = slices.DeleteFunc(list, func(state.MappedExtent) bool { return c.pick(4) == 3 }); len(list) > 0 {
		k := c.begin(0, "compact %d extents, from inode %d on", len(list), list[0].Ino)
		k.allCopies = true
		_, err := c.proc.Repack(k.ctx, list)
		k.contested = fs.CodeOf(err) == fs.CodeConflict && c.Store.HasVoidVotes // the next round of compaction stages again
		c.end(k, err)
	}
}
