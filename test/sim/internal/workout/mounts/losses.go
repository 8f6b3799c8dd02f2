package mounts

import (
	"fmt"
	"slices"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/test/must"
	"dfs/test/sim/internal/workout"
)

// duty says whether the next call of some kind has to report a loss.
type duty int

const (
	mustSucceed duty = iota
	mayFail          // the mount cannot know whether its last changes were committed
	mustFail
)

func (d *duty) raise(to duty) { *d = max(*d, to) }

type ledgerFile struct {
	ino           fs.Ino
	name          string
	writer        *handle // may be nil
	rename, fsync duty
}

// change is acknowledged, and may not be committed.
type change struct {
	of          *ledgerFile
	isData      bool
	isCommitted func(fs.Attr) bool // gets the attributes of the file in the cluster
}

type losses struct {
	*site
	mount    *mount
	dir      *ledgerFile
	files    []*ledgerFile
	unsynced []change
	sync     duty
	count    int // rises with each change
}

// Losses lets one mount lose its work again and again: with its session if it has no redo log, and
// otherwise by refusals of the cluster. The cluster's state shows what is lost, and each reader
// must be told, whatever crashes and upgrades come in between.
func Losses(r *workout.Run) {
	l, hasLog := &losses{site: newSite(r, 0, vfs.Config{}), dir: &ledgerFile{ino: fs.RootIno}}, !r.OneIn(3)
	cfg := vfs.Config{InlineMax: workout.Pick(r, 0, -1), FlushAge: workout.Pick(r, 0, 20*time.Millisecond),
		WriteThrough: r.OneIn(5)}
	if hasLog {
		l.mount = l.addMount(cfg, vfs.NewInheritable)
		r.Add("refusal", 4, l.refuse)
		r.Add("crash", 4, func() { l.mount.restart(); l.checkDelivered() })
		r.MayAdd("upgrade", 2, l.mount.upgrade)
		r.MayAdd("expiry", 1, func() { l.mount.expire(); l.checkDelivered() })
	} else {
		l.mount = l.addMount(cfg, vfs.New)
		r.Add("expiry", 4, func() { l.mount.expire(); l.assess() })
	}
	for i := range 1 + r.IntN(3) {
		name := fmt.Sprint("f", i)
		l.files = append(l.files, &ledgerFile{ino: l.create(name), name: name})
	}
	on := func(step func(*ledgerFile)) func() { return func() { step(workout.Pick(r, l.files...)) } }
	r.Add("write", 12, on(l.write))
	r.MayAdd("chown", 8, on(l.chown))
	r.MayAdd("mkdir", 4, l.mkdir)
	r.MayAdd("close", 3, on(l.close))
	r.MayAdd("fsync", 3, on(l.fsync))
	r.MayAdd("rename", 4, on(l.rename))
	r.MayAdd("sync", 1, l.syncAll)
	r.MayAdd("pause", 3, func() { r.Pause(time.Second) })
	r.Repeat()
	l.syncAll()
	l.unmount()
}

// judge compares the result of a call with its duty, which ends with that call.
func (l *losses) judge(what string, d *duty, err error) {
	l.Notef("%s: %v", what, err)
	if err == nil && *d == mustFail {
		l.Failf("silent loss: %s has succeeded", what)
	} else if err != nil && *d == mustSucceed {
		l.Failf("false loss: %s: %v", what, err)
	}
	*d = mustSucceed
}

// try makes a change, which no earlier loss may fail.
func (l *losses) try(c change, call func() error) {
	l.count++
	l.judge(fmt.Sprint("a change of inode ", c.of.ino), new(mustSucceed), call())
	l.unsynced = append(l.unsynced, c)
}

func (l *losses) write(f *ledgerFile) {
	if f.writer == nil {
		f.writer = l.mount.open(f.ino, syscall.O_WRONLY)
	}
	off := uint64(l.count)
	l.try(change{f, true, func(a fs.Attr) bool { return a.Size > off }}, func() error {
		_, err := f.writer.Write(l.Ctx, []byte{1}, off)
		return err
	})
}

func (l *losses) chown(f *ledgerFile) {
	op := fs.Setattr{Set: fs.SetUID, UID: uint32(l.count + 1)}
	l.try(change{f, false, func(a fs.Attr) bool { return a.UID >= op.UID }}, func() error {
		_, err := l.mount.Setattr(l.Ctx, f.ino, op)
		return err
	})
}

func (l *losses) mkdir() {
	name := fmt.Sprint("d", l.count)
	exists := func(fs.Attr) bool {
		_, err := l.cluster.View().Lookup(fs.RootIno, name)
		return err == nil
	}
	l.try(change{l.dir, false, exists}, func() error {
		_, err := l.mount.Mkdir(l.Ctx, vfs.Caller{}, fs.RootIno, name, plainMode)
		return err
	})
}

// close ignores the result, as most programs do. So it ends no duty.
func (l *losses) close(f *ledgerFile) {
	if f.writer != nil {
		_ = f.writer.Flush(l.Ctx)
		f.writer.Release()
		f.writer = nil
	}
}

// fsync uses a new descriptor.
func (l *losses) fsync(f *ledgerFile) {
	h := l.mount.open(f.ino, syscall.O_RDONLY)
	defer h.Release()
	l.judge(fmt.Sprint("an fsync of inode ", f.ino), &f.fsync, h.Fsync(l.Ctx, false))
	f.rename = mustSucceed
}

func (l *losses) rename(f *ledgerFile) {
	l.count++
	name := fmt.Sprint("r", l.count)
	var err error
	if l.OneIn(3) {
		_, err = l.mount.Link(l.Ctx, f.ino, fs.RootIno, name)
	} else {
		err = l.mount.Rename(l.Ctx, fs.RootIno, f.name, fs.RootIno, name, 0)
	}
	if l.judge(fmt.Sprint("a new name for inode ", f.ino), &f.rename, err); err == nil {
		l.Must("sync", l.mount.Settle(l.Ctx))
		f.name = name
	}
}

func (l *losses) syncAll() {
	l.judge("a sync", &l.sync, l.mount.Sync(l.Ctx))
	for _, c := range l.unsynced {
		if l.isLost(c) {
			l.Failf("durability: a change of inode %d is missing after a sync", c.of.ino)
		}
	}
	l.Must("sync", l.mount.Settle(l.Ctx))
	l.unsynced = nil
}

func (l *losses) isLost(c change) bool {
	return !c.isCommitted(must.Get(l.cluster.View().Getattr(c.of.ino)))
}

// refuse has the cluster refuse all writes and new names that the mount has not committed yet.
func (l *losses) refuse() {
	l.cluster.Denials = 1
	_ = l.mount.Commit(l.Ctx) // assess finds out what has failed
	l.Must("sync", l.mount.Settle(l.Ctx))
	l.cluster.Denials = 0
	l.assess()
}

// checkDelivered demands that the redo log has delivered all changes. No reader has a new duty.
func (l *losses) checkDelivered() {
	must.Get(l.mount.Statfs(l.Ctx, fs.RootIno))
	if i := slices.IndexFunc(l.unsynced, l.isLost); i >= 0 {
		l.Failf("accepted work: a change of inode %d is missing after its delivery", l.unsynced[i].of.ino)
	}
	l.unsynced = nil
}

// assess finds out what is lost, once the mount can commit nothing more of it.
func (l *losses) assess() {
	time.Sleep(time.Second)
	must.Get(l.mount.Statfs(l.Ctx, fs.RootIno))
	for _, c := range l.unsynced {
		d := mayFail
		if l.isLost(c) {
			d = mustFail
		}
		l.Notef("inode %d, data: %t, lost: %t", c.of.ino, c.isData, d == mustFail)
		for _, reader := range []*duty{&l.sync, &c.of.fsync} {
			reader.raise(d)
		}
		if c.isData {
			c.of.rename.raise(d)
		}
		if h := c.of.writer; h != nil && c.isData && d == mustFail {
			l.judge("a close", &d, h.Flush(l.Ctx))
			l.close(c.of)
		}
	}
	for _, f := range l.files {
		l.close(f)
	}
	l.unsynced = nil
}
