// Package mounts has the workouts of the mount: few files on the simulated cluster, and one subject each.
package mounts

import (
	"context"
	"errors"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/fs/vfs/vfstest"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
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
	ledger  int
	handles []*handle // by their ids, from 1
	kernel  pageCaches
}

// handle stays valid when another process takes over.
type handle struct{ *vfs.Handle }

func newSite(r *workout.Run, mounts int, cfg vfs.Config) *site {
	s := &site{Run: r, cluster: cluster.New(r.Ctx, r.Env, cluster.Config{Level: state.NewestLevel, Trash: r.OneIn(2),
		SessionTimeout: sessionTimeout, Applied: func(command.Command, *state.Reply) {}})}
	cfg.Boottime = func() time.Duration { return time.Hour + r.Env.Elapsed() }
	for i := range mounts {
		m := &mount{site: s, cfg: cfg, link: cluster.NewLink(string(rune('a' + i))), kernel: pageCaches{}}
		m.cfg.Mount.Path, m.cfg.Logger, m.conn = "/"+m.link.Name, r.Env.Logger(m.link.Name), s.cluster.Connect(m.link)
		m.FS = must.Get(vfs.NewInheritable(r.Ctx, m.cfg, m.conn, m.conn))
		m.SetKernel(m.kernel)
		m.ledger = must.Get(syscall.Dup(m.Ledger().Descriptor()))
		s.mounts = append(s.mounts, m)
	}
	r.Env.Slow, r.Env.Late = workout.Pick(r, 0, 0.15), workout.Pick(r, 0, 0, 0.2)
	return s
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
	for _, m := range s.mounts {
		s.Must("umount", errors.Join(m.Close(s.Ctx), syscall.Close(m.ledger)))
	}
	s.Must("fsck", s.cluster.Check())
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

// restart ends the process at once, and starts the next one.
func (m *mount) restart() {
	m.conn.Dead = true
	m.Ledger().Close()
	dead, kill := context.WithCancel(m.site.Ctx)
	kill()
	go m.Close(dead) // it reaches nobody
	before := must.Get(vfstest.Predecessor(must.Get(syscall.Dup(m.ledger))))
	m.conn = m.site.cluster.Connect(m.link)
	m.FS = must.Get(vfs.Continue(m.site.Ctx, m.cfg, m.conn, m.conn, before))
	m.SetKernel(m.kernel)
	for i, kept := range m.Resume(before, 1) {
		m.handles[before.Handles[i].ID-1].Handle = kept.File
	}
}
