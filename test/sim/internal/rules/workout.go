package rules

import (
	"slices"
	"syscall"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/test/must"
	"dfs/test/sim/internal/plan"
	"dfs/test/sim/internal/workout"
)

// workoutKinds are the steps that only Workout takes.
var workoutKinds = []kind{
	{"tmpfile", 5, (*step).tmpfile}, {"publish", 5, (*step).publish}, {"exchange", 10, (*step).exchange},
	{"shut-out", 5, (*step).shutOut}, {"guarded-name", 5, (*step).guardedName}, {"watched", 10, (*step).watched},
	{"leaseless", 4, (*step).leaseless},
}

// Workout takes few kinds of steps on few mounts, so that these meet each other often.
func Workout(d *workout.Run) {
	r := Start(d.Ctx, d.Env, Config{Trash: d.OneIn(2), WriteThrough: d.OneIn(4), NoInline: d.OneIn(2),
		ShortReplies: d.OneIn(3), Failf: d.Failf})
	callers := []int{0, 1 + d.IntN(4), 2 + d.IntN(3)}
	add := func(k kind, weight int) {
		d.Add(k.name, weight, func() {
			k.run(r.newStep(plan.Step{Caller: workout.Pick(d, callers...), Args: plan.Args{d.IntN(1 << 30)}}))
		})
	}
	for _, k := range kinds {
		if d.OneIn(6) {
			add(k, 2+k.weight)
		} else if slices.Contains([]string{"create", "mkdir", "write", "chmod", "look"}, k.name) {
			add(k, 4)
		}
	}
	for _, k := range workoutKinds {
		if d.OneIn(2) {
			add(k, k.weight)
		}
	}
	d.Repeat()
	r.End()
}

// tmpfile creates a file without a name, and links it.
func (s *step) tmpfile() {
	dir, name := s.findFreeName()
	if dir == nil {
		return
	}
	mode := s.pickMode()
	s.mayNotReserve()
	s.add(dir, name, &node{mode: mode}, func() (fs.Attr, error) {
		a, h, err := s.vfs.Tmpfile(s.ctx, s.caller, dir.ino, mode, syscall.O_RDWR)
		if err != nil {
			return a, err
		}
		defer h.Release()
		if pick(s, true, false) {
			return s.vfs.Link(s.ctx, a.Ino, dir.ino, name)
		}
		a, _, err = h.LinkWith(s.ctx, vfs.NewName{Parent: dir.ino, Name: name}, vfs.Metadata{})
		return a, err
	})
}

// publish creates a file as a gateway does. Only FUSE marks the requests of root.
func (s *step) publish() {
	if dir, name := s.findFreeName(); dir != nil && !s.isSquashedRoot() {
		op := fs.Create{Type: fs.TypeRegular, Mode: s.pickMode()}
		s.mayNotReserve()
		s.add(dir, name, &node{mode: op.Mode}, func() (fs.Attr, error) {
			a, _, err := s.vfs.CreateWith(s.ctx, vfs.NewName{Parent: dir.ino, Name: name, Maker: s.caller}, op, vfs.Metadata{})
			return a, err
		})
	}
}

// exchange renames to a name that exists. It first opens both directories, so that the rights of the
// two nodes decide.
func (s *step) exchange() {
	admin, fits := s.asAdmin(), pick(s, isAny, (*node).isDir)
	n := admin.find(s.isMovable)
	other := admin.find(func(o *node) bool { return o != n && s.isMovable(o) && fits(o) })
	if n == nil || other == nil {
		return
	}
	for _, dir := range []*node{n.parent, other.parent} {
		admin.chmodTo(dir, 0o777|pick[uint32](s, 0, 0, fs.ModeSticky))
	}
	if s.walkTo(n) && s.walkTo(other) {
		s.renameTo(n, other.parent, other.name())
	}
}

// leaseless has a program without leases change a file. So only the leader revokes those of the mounts.
func (s *step) leaseless() {
	s = s.asAdmin()
	n, name := s.find(func(n *node) bool { return isPlainFile(n) && n.parent.flags == 0 }), s.pickName()
	if n == nil {
		return
	}
	s.withProgram(func(p program) {
		s.watch(n)
		guard := &fs.Check{Ino: n.ino, Version: must.Get(s.cluster.View().Getattr(n.ino)).Version}
		commit := func(op fs.Op) {
			s.judge(errorOf(p.commit(1, []fs.Op{guard, op}[s.dice.IntN(2):]...)), "ask the leader to %s", op.Describe())
		}
		switch dir, old, now := n.parent, n.name(), fs.TimeOf(s.now()); {
		case dir.children[name] != nil:
			n.xattr = s.pickValue()
			commit(&fs.Setxattr{Ino: n.ino, Name: xattrName, Value: []byte{n.xattr}, Time: now})
			s.changed(n)
		case pick(s, true, false):
			commit(&fs.Link{Ino: n.ino, Parent: dir.ino, Name: name, Time: now})
			s.setName(dir, name, n)
		default:
			commit(&fs.Rename{Parent: dir.ino, Name: old, NewParent: dir.ino, NewName: name, Time: now})
			s.setName(dir, name, n)
			s.setName(dir, old, nil)
		}
		s.watch(n)
	})
}

// shutOut closes a directory above a file that the mount has just written. The write must survive.
func (s *step) shutOut() {
	if s.write(); s.held == nil {
		return
	}
	n, admin := s.held, s.asAdmin()
	if dir := admin.find(func(dir *node) bool { return dir != s.root && n.parent.isIn(dir) }); dir != nil {
		mode := dir.mode
		admin.chmodTo(dir, 0o700)
		s.syncAll()
		admin.chmodTo(dir, mode)
	}
}

// guardedName renames or removes a file with a precondition, while other mounts have it cached.
func (s *step) guardedName() {
	s = s.on(pick(s, 0, 1, 2))
	n, name := s.find(func(n *node) bool { return isPlainFile(n) && n.isIn(s.top) && n.parent.flags == 0 }), s.pickName()
	if n == nil {
		return
	}
	r, err := s.vfs.OpenReader(s.ctx, n.ino)
	s.judge(err, "read one version of %d", n.ino)
	guards, dir, old := vfs.Guards{{Ino: n.ino, Version: r.Attr().Version}}, n.parent, n.name()
	r.Release()
	s.watch(n)
	if dir.children[name] == nil {
		s.judge(s.vfs.RenameIf(s.ctx, guards, dir.ino, old, dir.ino, name, 0), "rename %v to %s", guards, name)
		s.setName(dir, name, n)
	} else {
		s.closeEverywhere(n)
		s.judge(s.vfs.UnlinkIf(s.ctx, guards, dir.ino, old), "remove %v", guards)
		s.noteDeleted(n, old)
	}
	s.setName(dir, old, nil)
	s.watch(n)
}

// watched makes a change while other mounts and their kernels have its likely subject cached.
func (s *step) watched() {
	n := s.pickNode(s.isBelowRoot)
	if s.watch(n); pick(s, true, false) { // as after a transaction with an unknown outcome
		s.syncAll()
		s.asAdmin().vfs.Probe().Cache.Invalidate([]fs.Ino{n.ino, n.parent.ino})
	}
	pick(s, s.create, s.link, s.remove, s.rename, s.truncate, s.chown, s.setfacl, s.setxattr, s.removeTree)()
	s.watch(n)
}

// watch has the mounts that may do everything look at a node, and at the names beside it.
func (s *step) watch(n *node) {
	for _, other := range []*step{s.on(0), s.on(1)} {
		if n.parent.isLinked() && other.walkTo(n.parent) {
			for _, name := range allNames {
				other.lookup(n.parent, name)
			}
		}
		if n.isLinked() {
			a, err := other.kernel.Getattr(other.ctx, other.vfs, n.ino)
			other.judge(err, "stat %d", n.ino)
			other.compare(n, a)
		}
	}
}
