package rules

import (
	"syscall"
	"time"

	"dfs/fs"
	"dfs/test/must"
)

// setName gives a name to a node after a call, or removes it if n is nil.
func (s *step) setName(dir *node, name string, n *node) {
	if old := dir.children[name]; old != nil {
		s.changed(old)
	}
	delete(dir.children, name)
	if n != nil {
		dir.children[name], n.parent = n, dir
		s.changed(n)
	}
	s.modified(dir)
	s.kernel.DropName(fs.Name{Dir: dir.ino, Name: name})
}

// findFreeName returns a nil directory if it finds none.
func (s *step) findFreeName() (*node, string) {
	name := s.pickName()
	dir := s.find(func(n *node) bool { return n.isDir() && n.children[name] == nil })
	if dir != nil && dir.isIn(s.top) && pick(s, true, false) {
		s.lookup(dir, name)
	}
	return dir, name
}

func (s *step) create() {
	dir, name := s.findFreeName()
	if dir == nil {
		return
	}
	mode := s.pickMode()
	s.add(dir, name, &node{mode: mode, isUnread: true}, func() (fs.Attr, error) {
		if pick(s, true, false) {
			return s.vfs.Mknod(s.ctx, s.caller, dir.ino, name, fs.TypeRegular, mode, 0)
		}
		a, h, err := s.vfs.Create(s.ctx, s.caller, dir.ino, name, mode, syscall.O_RDWR|syscall.O_EXCL)
		if err == nil {
			h.Release()
		}
		return a, err
	})
}

func (s *step) mkdir() {
	if dir, name := s.findFreeName(); dir != nil {
		s.mkdirAt(dir, name, s.pickMode()|pick[uint32](s, 0, 0, fs.ModeSticky))
	}
}

func (s *step) mkdirAt(dir *node, name string, mode uint32) *node {
	n := &node{mode: mode | dir.mode&fs.ModeSetgid, children: map[string]*node{}}
	s.add(dir, name, n, func() (fs.Attr, error) { return s.vfs.Mkdir(s.ctx, s.caller, dir.ino, name, mode) })
	return n
}

func (s *step) add(dir *node, name string, n *node, create func() (fs.Attr, error)) {
	n.parent, n.owner = dir, s.maker
	if d := dir.defaults; d == nil {
		n.mode &^= s.caller.Umask
	} else if n.acl, n.mode = d.acl, n.mode&(d.mode|^fs.ModePerm); n.isDir() {
		n.defaults = d
	}
	if dir.mode&fs.ModeSetgid != 0 {
		n.owner.gid = dir.owner.gid
	}
	if s.cfg.WriteThrough || time.Since(s.quotaSetAt) < barrierMax {
		s.mayNotReserve()
	}
	s.changesNames(dir)
	s.charges(n)
	a, err := create()
	if s.judge(err, "create %d/%s, inode %d, mode %o", dir.ino, name, a.Ino, n.mode) {
		n.ino, n.atime, n.mtime, n.btime, s.recent = a.Ino, s.during, s.during, s.during, n
		s.setName(dir, name, n)
		s.kernel.Created(s.vfs, fs.Name{Dir: dir.ino, Name: name}, a.Ino)
		s.compare(n, a)
	}
}

// link tries another directory only if that must fail.
func (s *step) link() {
	n := s.find(isFile)
	dir, name := s.findFreeName()
	if n == nil || dir == nil {
		return
	}
	s.changes(n)
	s.changesNames(dir)
	s.refuseIf(!s.as.mayUse(n, mayRead|mayWrite), notOwner)
	s.refuseIf(dir.tree() != n.parent.tree(), border)
	if dir != n.parent && len(s.reasons) == 0 {
		return
	}
	a, err := s.vfs.Link(s.ctx, n.ino, dir.ino, name)
	if s.judge(err, "link %d to %d/%s", n.ino, dir.ino, name) {
		s.setName(dir, name, n)
		s.compare(n, a)
	}
}

func (s *step) isMovable(n *node) bool { return !s.shared.isIn(n) }

func (s *step) remove() {
	if n := s.find(s.isMovable); n != nil {
		s.closeEverywhere(n)
		s.removeNode(n)
	}
}

func (s *step) removeNode(n *node) bool {
	remove := s.vfs.Unlink
	if n.isDir() {
		remove = s.vfs.Rmdir
	}
	s.removes(n)
	s.refuseIf(len(n.children) > 0, notEmpty)
	err := remove(s.ctx, n.parent.ino, n.name())
	if s.judge(err, "remove %d/%s, inode %d", n.parent.ino, n.name(), n.ino) {
		s.noteDeleted(n, n.name())
		s.setName(n.parent, n.name(), nil)
	}
	return err == nil
}

// removeFromAppendOnly makes a directory append-only, and tries to remove one of its names. It runs only at
// the end, because the other steps do not know that such a directory accepts new names.
func (s *step) removeFromAppendOnly() {
	n := s.find(func(n *node) bool { return n.parent != nil && n.flags == 0 && len(n.children) == 0 })
	if n != nil && s.judge(s.vfs.SetFlags(s.ctx, n.parent.ino, fs.AppendOnly), "chattr %d to append-only", n.parent.ino) {
		n.parent.flags = fs.AppendOnly
		s.changed(n.parent)
		s.removeNode(n)
	}
}

// removeTree is dfs rm -r. The cluster must refuse it unless the user could remove each name.
func (s *step) removeTree() {
	top := s.find(func(n *node) bool { return n.isDir() && s.isMovable(n) && len(n.children) > 0 })
	if top == nil {
		return
	}
	by := s.pickUser()
	s.changes(top.parent)
	s.refuseIf(s.users != nil, forbidden)
	for _, n := range top.all() {
		s.closeEverywhere(n)
		s.refuseIf(n.flags != 0, frozen)
		if dir := n.parent; by.uid != 0 {
			s.refuseIf(!by.may(dir, mayWrite|maySearch) || n != top && !by.may(dir, mayRead), forbidden)
			s.refuseIf(dir.mode&fs.ModeSticky != 0 && by.uid != dir.owner.uid && by.uid != n.owner.uid, sticky)
		}
	}
	err := s.vfs.RemoveTree(s.ctx, nil, top.parent.ino, top.name(), fs.Remover{Root: by.uid == 0, UID: by.uid, Groups: []uint32{by.gid}})
	if s.judge(err, "remove the tree %d for %v", top.ino, by) {
		s.noteRemovedTree(top)
	}
}

// noteRemovedTree also waits until the leader has removed the entries.
func (s *step) noteRemovedTree(top *node) {
	for _, n := range top.all() {
		s.noteDeleted(n, n.name()).isLast = isFile(n)
	}
	s.setName(top.parent, top.name(), nil)
	s.await("a removed tree is not taken apart", func() bool { return len(must.Get(s.cluster.View().Removals(1))) == 0 })
}

// orphan removes a file that a program has open. It must stay whole for that program, through the rounds of
// the leader's reaper and an election.
func (s *step) orphan() {
	holder := s.asAdmin()
	n := holder.find(func(n *node) bool { return isPlainFile(n) && n.links() == 1 && n.used() > 0 })
	if n == nil {
		return
	}
	s.closeEverywhere(n)
	h := holder.open(n, syscall.O_RDONLY)
	defer h.Release()
	if remover := s.asAdmin(); !remover.walkTo(n) || !remover.removeNode(n) {
		return
	}
	if pick(s, true, false, false) {
		s.failover()
	}
	time.Sleep(pick[time.Duration](s, 5, 5, 5, 50) * time.Second)
	holder.vfs.Probe().Cache.ForgetLayout(n.ino)
	holder.compareData(n, h.Read)
	if _, err := s.cluster.View().Getattr(n.ino); err != nil {
		s.cfg.Failf("pin: inode %d is open on %s, but the cluster says: %v", n.ino, holder.name, err)
	}
}

func (s *step) rename() {
	s.renameTo(s.find(s.isMovable), s.find((*node).isDir), s.pickName())
}

func (s *step) renameTo(n, to *node, name string) {
	s.mayNotReserve()
	if n == nil || to == nil || to.isIn(n) {
		return
	}
	from, oldName, other := n.parent, n.name(), to.children[name]
	staysPut := func(n *node) bool { return from != to && isFile(n) && n.links() > 1 }
	if other == n || staysPut(n) || other != nil && (n.isIn(other) || staysPut(other)) {
		return
	}
	if from != to && (n.isDir() || other != nil) && s.hasTrashTimes() { // the commit of a deletion decides its time
		s.syncAll()
	}
	var flags fs.RenameFlags
	var back *node // gets the old name
	s.changesNames(to)
	switch moved := s.moves(n, to); {
	case other == nil:
		s.recharges([]*node{n}, moved)
	case other.isDir() != n.isDir() || pick(s, true, false):
		flags, back = fs.RenameExchange, other
		s.recharges([]*node{n, other}, moved, s.moves(other, from))
	default:
		s.closeEverywhere(other)
		s.removes(other)
		s.refuseIf(len(other.children) > 0, notEmpty)
		s.recharges([]*node{n}, moved) // the replaced file counts until it is deleted
	}
	err := s.vfs.Rename(s.ctx, from.ino, oldName, to.ino, name, flags)
	if s.judge(err, "rename %d/%s, inode %d, to %d/%s, flags %d", from.ino, oldName, n.ino, to.ino, name, flags) {
		n.noteMove()
		if back != nil {
			back.noteMove()
		} else if other != nil {
			s.noteDeleted(other, name)
		}
		s.setName(from, oldName, back)
		s.setName(to, name, n)
		s.recent = n
	}
}

func (n *node) noteMove() {
	for _, moved := range n.all() {
		moved.isCarried = moved != n
	}
}

// moves adds the refusals of a move, and returns a copy of the node in its new place.
func (s *step) moves(n, to *node) *node {
	s.removes(n)
	if n.isDir() && n.parent != to {
		s.refuseIf(!s.as.mayOpen(n, mayWrite), forbidden)
		s.refuseIf(n.parent.tree() != to.tree(), border)
	}
	return n.clone(to)
}
