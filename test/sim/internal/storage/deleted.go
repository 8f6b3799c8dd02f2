package storage

import (
	"cmp"
	"fmt"
	"slices"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/space"
	"dfs/raftmeta/state"
	"dfs/test/must"
	"dfs/test/sim/internal/workout"
)

// This file has the scenes in which deleted data must give way. They follow the faults of a workout.

// put writes and syncs a new file, which takes no part in the other steps.
func (u *upkeep) put(name string, size int) (fs.Ino, error) {
	_, h, err := u.mount.Create(u.Ctx, vfs.Caller{}, fs.RootIno, name, 0o644, syscall.O_WRONLY)
	u.Must("error", err)
	defer h.Release()
	_, err = h.Write(u.Ctx, u.Bytes(size), 0)
	return h.Ino(), cmp.Or(err, h.Fsync(u.Ctx, false))
}

// putDeleted returns a new file in the trash.
func (u *upkeep) putDeleted(name string, size int) fs.Ino {
	ino, err := u.put(name, size)
	u.Must("error", cmp.Or(err, u.mount.Unlink(u.Ctx, fs.RootIno, name), u.mount.Sync(u.Ctx)))
	u.nodes.eventually(func() error {
		_, err := u.nodes.View().Whole().Getattr(ino.In(fs.Trash))
		return err
	})
	return ino.In(fs.Trash)
}

// blobsOf returns the records of a file's blobs, or nil if the file is gone.
func (u *upkeep) blobsOf(ino fs.Ino) (list []*state.BlobRecord) {
	v := u.nodes.View()
	if layout, err := v.Whole().Layout(ino, 0, fs.SizeMax); err == nil {
		for _, e := range layout.Extents {
			list = append(list, recordOf(v, e.Blob))
		}
	}
	return list
}

// fill lets data of others take the space of a drive, so that only free bytes are left.
func (s *Nodes) fill(d *drive, free uint64) (end func()) {
	d.taken = must.Get(d.blobs.Usage(s.life)).FreeBytes - free
	return func() { d.taken, d.freedAt = 0, time.Now() }
}

// fillWitness checks that the trash gives way on a full witness only for a write, and only if that helps.
func (w *witnessed) fillWitness() {
	w.nodes.eventually(w.nodes.unhealthy)
	elsewhere := w.putDeleted("elsewhere", 1000)
	w.nodes.eventually(w.dataOnWitness)
	witness := w.nodes.members[slices.IndexFunc(w.nodes.members, func(n *node) bool { return n.heard.Witness })]
	server := w.nodes.members[slices.IndexFunc(w.nodes.members, func(n *node) bool { return !n.heard.Witness })]
	server.stop()
	defer server.start()
	time.Sleep(2 * replaceAfter)

	size := workout.Pick(w.Run, 1000, fs.BlobMax/2, fs.BlobMax+1000, fs.BlobMax+1000)
	helps, deleted := size > fs.BlobMax, w.putDeleted("deleted", size)
	total := must.Get(witness.proc.store.Usage(w.Ctx)).TotalBytes
	for _, d := range witness.drives {
		defer w.nodes.fill(d, space.Writes.Bytes(total)/uint64(len(witness.drives)))()
	}
	time.Sleep(2 * absenceMax)
	if w.blobsOf(deleted) == nil {
		w.Failf("trash: a file has left the trash for a full witness, although nobody writes")
	}
	if w.OneIn(2) {
		w.nodes.Failover()
	}
	_, err := w.put("wanted", fs.BlobMax/2)
	switch isGone := w.blobsOf(deleted) == nil; {
	case helps && (err != nil || !isGone):
		w.Failf("trash: it has not given way on the full witness: %v", err)
	case !helps && (fs.CodeOf(err) != fs.CodeNoSpace || isGone):
		w.Failf("trash: it cannot make room on the witness, but the write has returned %v; purged: %t", err, isGone)
	case w.blobsOf(elsewhere) == nil:
		w.Failf("trash: a file that is not on the witness has given way")
	}
}

// fillFastClass checks that deleted data leaves a tight fast class, while the data of files stays.
func (u *upkeep) fillFastClass() {
	for _, s := range backups(u.nodes.View()) { // they never attach, so a new leader keeps deleted files open for them
		u.endBackup(s)
	}
	u.nodes.eventually(u.nodes.unhealthy)
	u.nodes.commit(&command.SetPolicy{Remove: true})
	u.nodes.eventually(func() error { // the log refuses a policy while it still removes the old one
		if p := must.Get(u.nodes.View().FilePolicy(fs.RootIno)); p.Class != fs.ClassSSD {
			u.nodes.commit(&command.SetPolicy{Policy: fs.Policy{Class: fs.ClassSSD, Code: fs.PolicyOff}})
			return fmt.Errorf("class: the root has the policy %+v", p)
		}
		return nil
	})
	kept, err := u.put("kept", 1000)
	u.Must("error", err)
	deleted := u.putDeleted("deleted", 1000)
	u.nodes.eventually(u.nodes.wrongClass)
	for _, n := range u.nodes.members {
		if d := n.drives[0]; d.class == fs.ClassSSD {
			defer u.nodes.fill(d, must.Get(d.blobs.Usage(u.Ctx)).TotalBytes/8)()
		}
	}
	if u.OneIn(2) {
		u.nodes.Failover()
	}
	tightAt := time.Now()
	u.nodes.eventually(func() error {
		if r := u.blobsOf(deleted)[0]; r.Class() != fs.ClassHDD || !u.nodes.isOnItsClass(r) {
			return fmt.Errorf("class: deleted data stays on a tight class: %+v", r)
		}
		return nil
	})
	if time.Since(tightAt) > calmMax/4 {
		u.Failf("class: deleted data has left a tight class only after %v", time.Since(tightAt))
	}
	if r := u.blobsOf(kept)[0]; r.Class() != fs.ClassSSD {
		u.Failf("class: the data of a file has left its class with the deleted data: %+v", r)
	}
}
