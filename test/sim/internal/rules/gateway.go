package rules

import (
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/test/must"
)

// This file has the calls that only gateways make.

func (s *step) entryOf(n *node) vfs.Entry {
	return vfs.Entry{Parent: n.parent.ino, Name: n.name(), Attr: must.Get(s.cluster.View().Getattr(n.ino))}
}

// upload replaces a file, as a gateway does. A quota may refuse it only at the start, and only if the
// file would grow beyond the limit. An abandoned upload must not count against any quota.
func (s *step) upload() {
	s = s.asAdmin()
	n := s.find(func(n *node) bool { // the upload must get the group of the file
		return isPlainFile(n) && n.parent.flags == 0 && (n.parent.mode&fs.ModeSetgid == 0 || n.parent.owner.gid == n.owner.gid)
	})
	if n == nil {
		return
	}
	renames := n.links() == 1 && len(n.blocks) > 0
	if renames {
		s.closeEverywhere(n)
	}
	s.awaitLinks()
	time.Sleep(barrierMax)
	s.settle()
	old, after := s.entryOf(n), n.clone(n.parent)
	after.blocks = slices.Repeat([]byte{s.pickValue()}, 1+s.dice.IntN(6))
	h, err := s.vfs.TmpfileFor(s.ctx, vfs.Caller{UID: n.owner.uid, GID: n.owner.gid}, old.Parent, 0o600, n.ino)
	s.judge(err, "begin an upload for %d", n.ino)
	after.ino, after.btime = h.Ino(), s.during
	defer s.listQuotas()
	defer h.Release()
	s.recharges([]*node{n}, after)
	err = h.Announce(s.ctx, vfs.Upload{Length: int64(after.used()), Replaces: old.Attr})
	if !s.judge(err, "announce %d blocks for %d", len(after.blocks), h.Ino()) {
		return
	}
	if s.dice.IntN(6) == 0 {
		s.failover()
	}
	for off := range after.blocks {
		if s.dice.IntN(12) == 0 {
			return
		}
		_, err = h.Write(s.ctx, expand(after.blocks[off:off+1]), uint64(off)*block)
		s.judge(err, "upload block %d to %d", off, h.Ino())
	}
	a, err := h.MoveOver(s.ctx, old, "temp", vfs.Metadata{})
	s.judge(err, "move %d over %d", h.Ino(), n.ino)
	if s.isOverQuota(n) { // it may have no room for the old file, and nobody has that open
		renames = renames && a.Ino == h.Ino()
	}
	if (a.Ino == h.Ino()) != renames {
		s.cfg.Failf("an upload over inode %d with %d names has given inode %d", n.ino, n.links(), a.Ino)
	}
	if renames {
		s.noteDeleted(n, old.Name)
		s.setName(n.parent, old.Name, after)
		s.modified(after)
		s.recent = after
		return
	}
	s.checkKept(n)
	n.blocks, s.clonedAt = after.blocks, time.Now()
	s.modified(n)
}

// checkKept demands that the trash has the content of a file that an upload has just replaced.
func (s *step) checkKept(n *node) {
	if len(n.blocks) == 0 || !s.cfg.Trash {
		return
	}
	d := s.noteDeleted(n, n.name())
	if d.node, d.isLast = n.clone(n.parent), d.keep > 0; !d.isLast {
		return
	}
	a, err := s.cluster.View().Whole().Lookup(n.parent.ino.In(fs.Trash), d.as)
	if err != nil {
		s.cfg.Failf("trash: the replaced content of inode %d is missing: %v", n.ino, err)
	}
	_, d.ino = a.Ino.Snapshot()
	s.asAdmin().readDeleted(d)
}

// replaceTree moves a file or directory over a directory beside it, as WebDAV's MOVE does.
func (s *step) replaceTree() {
	s = s.asAdmin()
	top := s.find(func(n *node) bool { return n.isDir() && s.isMovable(n) })
	if top == nil {
		return
	}
	n := s.find(func(n *node) bool { return n.parent == top.parent && n != top && s.isMovable(n) })
	if n == nil {
		return
	}
	s.syncAll()
	dir, from, old := n.parent, n.name(), s.entryOf(top)
	s.removes(n)
	for _, below := range top.all() {
		s.closeEverywhere(below)
		s.refuseIf(below.flags != 0, frozen)
	}
	err := s.vfs.RenameOverAll(s.ctx, nil, fs.Name{Dir: dir.ino, Name: from}, old, fs.Remover{Root: true})
	if s.judge(err, "move %d over the tree %d", n.ino, top.ino) {
		s.noteRemovedTree(top)
		n.noteMove()
		s.setName(dir, from, nil)
		s.setName(dir, old.Name, n)
	}
}
