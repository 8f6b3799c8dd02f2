package mounts

import (
	"context"
	"os"
	"time"

	"dfs/fs/vfs"
	"dfs/test/must"
)

// This file has the absences of the workout "accepted" that end with an unmount. The worker saves its
// work, and the next mounts of its machine deliver that.

// replaceWorker unmounts the worker, which is cut off. It returns the mount that has finished the
// delivery.
func (a *accepted) replaceWorker() *mount {
	old := a.worker
	a.Notef("the worker is unmounted")
	a.isUnmounting = true
	ctx, cancel := context.WithTimeout(a.Ctx, time.Second)
	defer cancel()
	a.Notef("umount: %v", old.Close(ctx))
	a.isUnmounting = false
	old.cancel()
	old.forget()
	clear(a.handles)

	var postman *mount
	kill := func() error {
		if !postman.conn.Dead {
			a.Notef("FAULT crash of the delivering mount")
			a.crashes++
			postman.conn.Dead, old.cfg.RescueDirs = true, a.copyOfDisk(postman.cfg.RescueDirs)
			postman.cancel()
		}
		return errNoReply
	}
	traps := a.drawDeliveryTraps(kill, kill, a.loseReply)
	for postman == nil || postman.conn.Dead {
		postman = a.addMount(old.cfg, vfs.New)
		a.serve(postman.FS, postman.conn)
		a.arm(traps)
		a.deliverSaved(postman)
		traps = a.traps
		a.arm(nil)
		if postman.conn.Dead {
			_ = postman.Close(postman.ctx) // it reaches nobody
			postman.forget()
		}
	}
	old.cfg.RescueDirs = a.newDisk()
	a.startWorker(old.cfg)
	return postman
}

// deliverSaved returns when a mount has no saved work left, or has died.
func (a *accepted) deliverSaved(m *mount) {
	ctx, cancel := context.WithTimeout(m.ctx, 10*time.Minute)
	defer cancel()
	m.DeliverSaved(ctx, func() {
		if len(must.Get(os.ReadDir(m.cfg.RescueDirs[0]))) == 0 {
			cancel()
		}
	})
	if ctx.Err() == context.DeadlineExceeded {
		a.Failf("accepted work: saved work is not delivered: %+v", m.SavedStatus())
	}
}

// newDisk returns vfs.Config.RescueDirs for a process. Each has its own, because a dead one goes on
// for a while.
func (s *site) newDisk() []string { return []string{must.Get(os.MkdirTemp(s.Dir, ""))} }

func (s *site) copyOfDisk(dirs []string) []string {
	disk := s.newDisk()
	s.Must("copy the local disk", os.CopyFS(disk[0], os.DirFS(dirs[0])))
	for _, job := range must.Get(os.ReadDir(disk[0])) {
		s.Must("chmod", os.Chmod(disk[0]+"/"+job.Name(), 0o755))
	}
	return disk
}
