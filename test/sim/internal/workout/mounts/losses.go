package mounts

import (
	"context"
	"errors"
	"fmt"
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

type job struct {
	id            vfs.Job
	ctx           context.Context
	change, fsync duty
	toldAt        time.Time // of the first report of its last loss; zero: there was none
}

type ledgerFile struct {
	ino           fs.Ino
	name          string
	writer        *handle // may be nil
	rename, fsync duty
}

// change is acknowledged, and may not be committed.
type change struct {
	by          *job
	of          *ledgerFile
	isData      bool
	isCommitted func(fs.Attr) bool // gets the attributes of the file in the cluster
}

type losses struct {
	*site
	mount    *mount
	dir      *ledgerFile
	files    []*ledgerFile
	jobs     []*job
	unsynced []change
	sync     duty
	count    int // rises with each change
}

// Losses lets one mount lose its work again and again. The cluster's state shows what is lost, and
// each reader must be told, whatever crashes and upgrades come in between.
func Losses(r *workout.Run) {
	l := &losses{site: newSite(r, 1, vfs.Config{InlineMax: workout.Pick(r, 0, -1), FlushAge: workout.Pick(r, 0, 20*time.Millisecond),
		WriteThrough: r.OneIn(5)}), dir: &ledgerFile{ino: fs.RootIno}}
	l.mount = l.mounts[0]
	for i := range 1 + r.IntN(3) {
		name := fmt.Sprint("f", i)
		l.files = append(l.files, &ledgerFile{ino: l.create(name), name: name})
		l.jobs = append(l.jobs, &job{id: vfs.Job(i + 1), ctx: vfs.WithJob(r.Ctx, vfs.Job(i+1))})
	}
	on := func(step func(*ledgerFile, *job)) func() {
		return func() { step(workout.Pick(r, l.files...), workout.Pick(r, l.jobs...)) }
	}
	r.Add("write", 12, on(l.write))
	r.Add("crash", 4, func() { l.mount.restart(); l.assess() })
	r.Add("wait", 2, func() { time.Sleep(workout.Pick(r, jobFailsFor/2, jobFailsFor+2*time.Second)) })
	r.MayAdd("chown", 8, on(l.chown))
	r.MayAdd("mkdir", 4, on(l.mkdir))
	r.MayAdd("close", 3, on(func(f *ledgerFile, _ *job) { l.close(f) }))
	r.MayAdd("fsync", 3, on(l.fsync))
	r.MayAdd("rename", 4, on(l.rename))
	r.MayAdd("sync", 1, l.syncAll)
	r.MayAdd("pause", 3, func() { r.Pause(time.Second) })
	r.MayAdd("upgrade", 2, l.mount.upgrade)
	r.MayAdd("expiry", 1, l.expire)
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

// jobFailsFor is for how long all changes of a job fail, from the first report.
const jobFailsFor = 10 * time.Second

// try makes a change, unless its job is told of a loss.
func (l *losses) try(c change, call func() error) {
	j, want := c.by, c.by.change
	if since := time.Since(j.toldAt); since < jobFailsFor-time.Second {
		want = mustFail
	} else if since < jobFailsFor+time.Second {
		want.raise(mayFail)
	}
	l.count++
	err := call()
	l.judge(fmt.Sprintf("a change of inode %d by job %d", c.of.ino, j.id), &want, err)
	if err == nil {
		l.unsynced, j.change = append(l.unsynced, c), mustSucceed
	} else {
		j.noteReport()
	}
}

func (j *job) noteReport() {
	if j.change == mustFail {
		j.change, j.toldAt = mustSucceed, time.Now()
	}
}

func (l *losses) write(f *ledgerFile, j *job) {
	if f.writer == nil {
		f.writer = l.mount.open(f.ino, syscall.O_WRONLY)
	}
	off := uint64(l.count)
	l.try(change{j, f, true, func(a fs.Attr) bool { return a.Size > off }}, func() error {
		_, err := f.writer.Write(j.ctx, []byte{1}, off)
		return err
	})
}

func (l *losses) chown(f *ledgerFile, j *job) {
	op := fs.Setattr{Set: fs.SetUID, UID: uint32(l.count + 1)}
	l.try(change{j, f, false, func(a fs.Attr) bool { return a.UID >= op.UID }}, func() error {
		_, err := l.mount.Setattr(j.ctx, f.ino, op)
		return err
	})
}

func (l *losses) mkdir(_ *ledgerFile, j *job) {
	name := fmt.Sprint("d", l.count)
	exists := func(fs.Attr) bool {
		_, err := l.cluster.View().Lookup(fs.RootIno, name)
		return err == nil
	}
	l.try(change{j, l.dir, false, exists}, func() error {
		_, err := l.mount.Mkdir(j.ctx, vfs.Caller{}, fs.RootIno, name, plainMode)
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

// fsync uses a new descriptor: first without a job, and then perhaps for one.
func (l *losses) fsync(f *ledgerFile, j *job) {
	h := l.mount.open(f.ino, syscall.O_RDONLY)
	defer h.Release()
	l.judge(fmt.Sprint("an fsync of inode ", f.ino), &f.fsync, h.Fsync(l.Ctx, false))
	if f.rename = mustSucceed; l.OneIn(2) {
		err := h.Fsync(j.ctx, false)
		if l.judge(fmt.Sprint("an fsync by job ", j.id), &j.fsync, err); errors.Is(err, vfs.ErrJobLost) {
			j.noteReport()
		}
	}
}

func (l *losses) rename(f *ledgerFile, _ *job) {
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

// expire has an operator end the session while the mount is cut off.
func (l *losses) expire() {
	must.Get(l.mount.Statfs(l.Ctx, fs.RootIno))
	s, _, _ := l.cluster.View().Session(l.mount.Session())
	l.mount.link.CutUntil = time.Now().Add(2 * sessionTimeout)
	l.Must("expiry", l.cluster.Leader().EndSession(l.Ctx, s.Session))
	for l.mount.Session() <= s.ID {
		time.Sleep(time.Second)
	}
	l.assess()
}

// assess finds out what is lost, once the old session can commit nothing more.
func (l *losses) assess() {
	time.Sleep(time.Second)
	must.Get(l.mount.Statfs(l.Ctx, fs.RootIno))
	for _, c := range l.unsynced {
		d := mayFail
		if l.isLost(c) {
			d = mustFail
		}
		l.Notef("inode %d, data: %t, lost: %t", c.of.ino, c.isData, d == mustFail)
		for _, reader := range []*duty{&l.sync, &c.by.change, &c.by.fsync, &c.of.fsync} {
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
