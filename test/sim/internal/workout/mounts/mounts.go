// Package mounts has the workouts of the mount: few files on the simulated cluster, and one subject each.
package mounts

import (
	"context"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
	"dfs/test/sim/internal/supervisor"
	"dfs/test/sim/internal/workout"
)

// site is a cluster with its mounts.
type site struct {
	*workout.Run
	cluster *cluster.Cluster
	mounts  []*mount
}

const sessionTimeout = 10 * time.Second

// mount is a mount point, which one process after the other serves.
type mount struct {
	*vfs.FS
	site    *site
	cfg     vfs.Config
	link    *cluster.Link
	conn    *cluster.Conn
	ledger  *supervisor.Ledger // nil: the mount has no redo log, and no successor
	handles []*handle          // by their ids, from 1; nil: it is closed
	kernel  pageCaches
	ctx     context.Context // ends when the process dies
	cancel  context.CancelFunc
	onStart func(*vfs.FS, *cluster.Conn) // is called before a successor takes over; may be nil
}

// handle stays valid when another process takes over.
type handle struct{ *vfs.Handle }

func newSite(r *workout.Run, mounts int, cfg vfs.Config) *site {
	s := &site{Run: r, cluster: cluster.New(r.Ctx, r.Env, cluster.Config{Level: state.NewestLevel, Trash: r.OneIn(2),
		SessionTimeout: sessionTimeout, Applied: func(command.Command, *state.Reply) {}})}
	for range mounts {
		s.addMount(cfg, vfs.NewInheritable)
	}
	r.Env.Slow, r.Env.Late = workout.Pick(r, 0, 0.15), workout.Pick(r, 0, 0, 0.2)
	return s
}

// addMount starts a mount with vfs.New or vfs.NewInheritable.
func (s *site) addMount(cfg vfs.Config, open func(context.Context, vfs.Config, fs.Meta, vfs.Blobs) (*vfs.FS, error)) *mount {
	m := &mount{site: s, cfg: cfg, link: cluster.NewLink(string(rune('a' + len(s.mounts)))), kernel: pageCaches{}}
	m.cfg.Boottime = func() time.Duration { return time.Hour + s.Env.Elapsed() }
	m.cfg.Mount.Path, m.cfg.Logger, m.conn = "/"+m.link.Name, s.Env.Logger(m.link.Name), s.cluster.Connect(m.link)
	m.ctx, m.cancel = context.WithCancel(s.Ctx)
	m.FS = must.Get(open(s.Ctx, m.cfg, m.conn, m.conn))
	m.SetKernel(m.kernel)
	if m.Ledger().IsShared() {
		m.ledger = supervisor.Hold(m.FS)
	}
	s.mounts = append(s.mounts, m)
	return m
}

const plainMode = 0o755

func (s *site) create(name string) fs.Ino {
	a := must.Get(s.mounts[0].Mknod(s.Ctx, vfs.Caller{}, fs.RootIno, name, fs.TypeRegular, plainMode, 0))
	s.Must("sync", s.mounts[0].Sync(s.Ctx))
	return a.Ino
}

func (s *site) pickMount() *mount { return workout.Pick(s.Run, s.mounts...) }

// failover returns when the mounts have found the new leader.
func (s *site) failover() {
	s.cluster.Failover()
	time.Sleep(sessionTimeout / 2)
}

func (s *site) unmount() {
	for len(s.mounts) > 0 {
		s.mounts[0].unmount()
	}
	s.Must("fsck", s.cluster.Check())
}

func (m *mount) unmount() {
	m.site.Must("umount", m.Close(m.site.Ctx))
	m.forget()
}

// forget takes a closed mount from its site.
func (m *mount) forget() {
	m.ledger.Close()
	m.site.mounts = slices.DeleteFunc(m.site.mounts, func(other *mount) bool { return other == m })
}

func (m *mount) open(ino fs.Ino, flags uint32) *handle {
	_, file, _, err := m.Open(m.site.Ctx, ino, flags)
	m.site.Must("open", err)
	h := &handle{file}
	m.handles = append(m.handles, h)
	h.Keep(uint64(len(m.handles)), 0)
	return h
}

// upgrade hands the session over to a new process. No call may run.
func (m *mount) upgrade() {
	m.site.Notef("%s hands over", m.link.Name)
	m.site.Must("upgrade", m.Settle(m.site.Ctx))
	m.Ledger().Handover.Set(m.Leave())
	m.restart()
}

// expire has an operator end the session while the mount is cut off. It returns when the mount has
// a new one.
func (m *mount) expire() {
	must.Get(m.Statfs(m.site.Ctx, m.Root()))
	old := m.Session()
	m.link.CutUntil = time.Now().Add(2 * sessionTimeout)
	m.endSession()
	for m.Session() <= old {
		time.Sleep(time.Second)
	}
}

// endSession ends the mount's session as an operator does, unless it has ended.
func (m *mount) endSession() {
	if s, exists, _ := m.site.cluster.View().Session(m.Session()); exists {
		m.site.Must("expiry", m.site.cluster.Leader().EndSession(m.site.Ctx, s.Session))
	}
}

// restart ends the process at once, and starts the next one.
func (m *mount) restart() {
	m.kill()
	m.takeOver()
}

// kill does not block.
func (m *mount) kill() {
	old, process, dead := m.ledger, m.FS, m.ctx
	m.conn.Dead, m.ledger = true, old.Copy()
	m.cancel()
	go func() {
		_ = process.Close(dead) // it reaches nobody
		time.Sleep(time.Minute) // a call may still read the ledger
		old.Close()
	}()
}

func (m *mount) takeOver() {
	if len(m.cfg.RescueDirs) > 0 {
		m.cfg.RescueDirs = m.site.newDisk()
	}
	before, conn := m.ledger.Predecessor(), m.site.cluster.Connect(m.link)
	process := must.Get(vfs.Continue(m.site.Ctx, m.cfg, conn, conn, before))
	process.SetKernel(m.kernel)
	if m.onStart != nil {
		m.onStart(process, conn)
	}
	for i, kept := range process.Resume(before, 1) {
		if h := m.handles[before.Handles[i].ID-1]; h != nil {
			h.Handle = kept.File
		} else {
			kept.Release()
		}
	}
	m.FS, m.conn = process, conn
	m.ctx, m.cancel = context.WithCancel(m.site.Ctx)
}

// awaitProcess returns the connection of a process that lives.
func (m *mount) awaitProcess() *cluster.Conn {
	for m.conn.Dead {
		time.Sleep(100 * time.Microsecond)
	}
	return m.conn
}
