package rules

import (
	"slices"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/test/knob"
)

// open returns nil after a refusal.
func (s *step) open(n *node, flags uint32) *vfs.Handle {
	want := map[uint32]uint32{syscall.O_RDONLY: mayRead, syscall.O_WRONLY: mayWrite, syscall.O_RDWR: mayRead | mayWrite}[flags]
	if want&mayWrite != 0 {
		s.changes(n)
	}
	s.refuseIf(!n.isIn(s.top), outside)
	s.refuseIf(!s.as.mayOpen(n, want), forbidden)
	_, _, isCached := s.vfs.Known(n.ino)
	a, h, _, err := s.vfs.Open(s.ctx, n.ino, flags)
	if isCached && n.isCarried && err == nil { // no lease covers the directories above; a write must still fail
		s.reasons = slices.DeleteFunc(s.reasons, func(r reason) bool { return r == outside })
	}
	if s.judge(err, "open %d, flags %d", n.ino, flags) {
		s.compare(n, a)
	}
	return h
}

// hold makes sure that the mount has a file open for writing, and adds the refusals of a write. The
// file may have been opened under other permissions. It returns nil if there is none.
func (s *step) hold() *node {
	if s.held == nil || !s.reaches(s.held) && s.users != nil || pick(s, true, false) {
		s.release()
		n := s.find(isFile)
		if n == nil {
			return nil
		}
		if s.handle = s.open(n, pick[uint32](s, syscall.O_WRONLY, syscall.O_RDWR)); s.handle == nil {
			return nil
		}
		s.held = n
	}
	s.changes(s.held)
	s.refuseIf(!s.users.mayUse(s.held, mayWrite), forbidden)
	return s.held
}

func (m *mount) release() {
	if m.held != nil {
		m.handle.Release()
		m.held = nil
	}
}

// closeEverywhere comes before a removal, because the tree has no place for an open file without a name.
func (r *Run) closeEverywhere(n *node) {
	r.closeLockers(n)
	for _, m := range r.mounts {
		if m.held == n {
			m.release()
		}
	}
}

// write may be short, if the whole of it would exceed a quota.
func (s *step) write() {
	n := s.hold()
	if n == nil {
		return
	}
	off, blocks := s.dice.IntN(len(n.blocks)+2), slices.Repeat([]byte{s.pickValue()}, 1+s.dice.IntN(4))
	s.outlastReservation(n, off, blocks)
	done, err := s.handle.Write(s.ctx, expand(blocks), uint64(off)*block)
	s.endWrite("write", n, off, blocks, done, err)
}

func (s *step) endWrite(verb string, n *node, off int, blocks []byte, done int, err error) bool {
	with := func(blocks []byte) *node {
		after := n.clone(n.parent)
		after.write(off, blocks)
		return after
	}
	if err == nil && done != len(blocks)*block {
		if done == 0 || done%block != 0 || len(s.exceeded([]*node{n}, with(blocks))) == 0 {
			s.cfg.Failf("wrongly refused: a %s of %d blocks to inode %d has ended after %d bytes", verb, len(blocks), n.ino, done)
		}
		blocks = blocks[:done/block]
	}
	s.recharges([]*node{n}, with(blocks))
	if s.judge(err, "%s %d at %d+%d", verb, n.ino, off, len(blocks)) {
		n.write(off, blocks)
		s.modified(n)
		if verb == "copy" {
			s.clonedAt = time.Now()
		} else {
			s.wroteAt = time.Now()
		}
	}
	return err == nil
}

// copy appends a whole file to another. The source has no holes, which a copy may keep or fill.
func (s *step) copy() {
	s.mayNotReserve()
	src := s.find(func(n *node) bool { return len(n.blocks) > 0 && len(n.blocks) < 16 && !slices.Contains(n.blocks, 0) })
	if src == nil || !src.isIn(s.top) {
		return
	}
	h := s.open(src, syscall.O_RDONLY)
	if h == nil {
		return
	}
	defer h.Release()
	if n := s.hold(); n != nil && n != src && !s.isSquashedRoot() {
		s.appends(n)
		longer := n.clone(n.parent)
		longer.write(len(n.blocks), src.blocks)
		if len(s.exceeded([]*node{n}, longer)) > 0 { // see mayNotReserve
			s.syncAll()
		}
		done, err := h.CopyTo(s.ctx, s.handle, fs.Clone{DstOff: uint64(len(n.blocks)) * block, Len: 1 << 30})
		s.endWrite("copy", n, len(n.blocks), src.blocks, int(done), err)
		s.accessed(src)
	}
}

// appends takes back the refusal of an append-only file, for bytes that the leader adds at its end.
func (s *step) appends(n *node) {
	s.reasons = slices.DeleteFunc(s.reasons, func(r reason) bool { return r == frozen && n.flags == fs.AppendOnly })
}

// isSquashedRoot reports whether the caller has fewer rights than its mount.
func (s *step) isSquashedRoot() bool { return len(s.as) < len(s.users) }

func (s *step) punch() {
	n := s.hold()
	if n == nil || len(n.blocks) == 0 || s.isSquashedRoot() {
		return
	}
	off := s.dice.IntN(len(n.blocks))
	err := s.handle.Allocate(s.ctx, fs.Allocate{Off: uint64(off) * block, Len: block, Mode: fs.AllocatePunch, KeepSize: true})
	if s.judge(err, "punch %d at %d", n.ino, off) {
		n.blocks[off] = 0
		s.modified(n)
	}
}

// setattr makes a call, and runs apply if it succeeds.
func (s *step) setattr(n *node, what string, set fs.Setattr, apply func()) {
	a, err := s.vfs.Setattr(s.ctx, n.ino, set)
	if s.judge(err, "%s %d (mode %o, owner %d:%d, size %d)", what, n.ino, set.Mode, set.UID, set.GID, set.Size/block) {
		s.changed(n)
		apply()
		s.compare(n, a)
	}
}

func (s *step) truncate() {
	if n, size := s.find(isFile), s.dice.IntN(5); n != nil {
		s.writes(n)
		s.setattr(n, "truncate", fs.Setattr{Set: fs.SetSize, Size: uint64(size) * block}, func() {
			n.resize(size)
			s.modified(n)
		})
	}
}

func (s *step) isBelowRoot(n *node) bool { return n != s.root }

func (s *step) chmod() {
	switch n := s.find(s.isBelowRoot); {
	case n == nil:
	case n.isDir():
		s.chmodTo(n, s.pickMode()|pick[uint32](s, 0, fs.ModeSticky, fs.ModeSetgid))
	default:
		s.chmodTo(n, s.pickMode())
	}
}

func (s *step) chmodTo(n *node, mode uint32) {
	s.changesAsOwner(n)
	s.setattr(n, "chmod", fs.Setattr{Set: fs.SetMode, Mode: mode}, func() { n.mode = mode })
}

func (s *step) chown() {
	s.mayNotReserve()
	n, to := s.find(isAny), s.pickUser()
	if n == nil {
		return
	}
	set := fs.Setattr{Set: pick(s, fs.SetUID, fs.SetGID, fs.SetUID|fs.SetGID), UID: to.uid, GID: to.gid}
	if set.Set == fs.SetUID {
		to.gid = n.owner.gid
	} else if set.Set == fs.SetGID {
		to.uid = n.owner.uid
	}
	after := *n
	after.owner = to
	s.changesAsOwner(n)
	s.refuseIf(s.as != nil && to != n.owner && (to.uid != n.owner.uid || !slices.Contains(s.as, to)), onlyRoot)
	s.recharges([]*node{n}, &after)
	s.setattr(n, "chown", set, func() { n.owner = to })
}

func (s *step) utimes() {
	n, t := s.find(isAny), fs.TimeOf(s.now().Add(-time.Duration(s.pickValue())*time.Hour))
	if n == nil || n.flags == fs.AppendOnly { // only the kernel can tell this call from touch(1)
		return
	}
	set := fs.Setattr{Set: pick(s, fs.SetAtime, fs.SetMtime, fs.SetAtime|fs.SetMtime), Atime: t + 1, Mtime: t}
	s.writes(n)
	s.setattr(n, "utimes", set, func() {
		if set.Set&fs.SetAtime != 0 {
			n.atime = period{set.Atime, set.Atime}
		}
		if set.Set&fs.SetMtime != 0 {
			n.mtime = period{t, t}
		}
	})
}

func (s *step) setfacl() {
	n, mode := s.find(s.isBelowRoot), s.pickMode()
	if n == nil {
		return
	}
	list := s.pickACL()
	s.changesAsOwner(n)
	if n.acl != nil && pick(s, true, false, false) {
		if s.judge(s.vfs.Removexattr(s.ctx, n.ino, fs.XattrACLAccess), "remove the ACL of %d", n.ino) {
			n.acl = nil
			s.changed(n)
		}
		return
	}
	err := s.vfs.Setxattr(s.ctx, n.ino, fs.XattrACLAccess, list.encode(mode), 0)
	if s.judge(err, "setfacl %d to %o, %+v", n.ino, mode, *list) {
		n.acl, n.mode = list, n.mode&^fs.ModePerm|mode
		s.changed(n)
	}
}

func (s *step) pickACL() *acl {
	return &acl{pick(s, s.pickUser(), nobody), s.dice.Uint32N(8), s.dice.Uint32N(8), s.dice.Uint32N(8)}
}

func (s *step) defaultACL() {
	dir, d := s.find((*node).isDir), &defaults{s.pickACL(), s.pickMode()}
	if dir == nil {
		return
	}
	s.changesAsOwner(dir)
	err := s.vfs.Setxattr(s.ctx, dir.ino, fs.XattrACLDefault, d.encode(d.mode), 0)
	if s.judge(err, "set the default ACL of %d to %o, %+v", dir.ino, d.mode, *d.acl) {
		dir.defaults = d
		s.changed(dir)
	}
}

// setID gives the set-id bits to a file that the mount has open, and has the mount change its data. The
// bits must go if the writer may not keep them.
func (s *step) setID() {
	n := s.hold()
	if isRefused := len(s.reasons) > 0; n == nil || isRefused || s.isSquashedRoot() {
		return
	}
	admin, plain := s.asAdmin(), n.mode
	admin.walkTo(n)
	admin.chmodTo(n, plain|fs.ModeSetuid|fs.ModeSetgid)
	runsAsGroup, killed := plain&0o010 != 0, plain
	if !runsAsGroup {
		killed |= fs.ModeSetgid
	}
	s.during.to = fs.TimeOf(s.now())
	isForeign := !s.users.own(n) || runsAsGroup && !s.users.hasGroup(n.owner.gid)
	asUser, kills := pick(s, true, false), false
	if pick(s, true, false) && len(n.blocks) > 0 {
		err := s.handle.Allocate(s.ctx, fs.Allocate{Len: block, Mode: fs.AllocatePunch, KeepSize: true, KillPriv: asUser})
		s.judge(err, "punch %d at 0, without privileges: %t", n.ino, asUser)
		n.blocks[0], kills = 0, asUser || isForeign
		s.modified(n)
	} else {
		write, blocks := s.handle.Write, []byte{s.pickValue()}
		if asUser {
			write = s.handle.WriteKillPriv
		}
		s.outlastReservation(n, 0, blocks)
		done, err := write(s.ctx, expand(blocks), 0)
		kills = s.endWrite("write", n, 0, blocks, done, err) && (asUser || s.users != nil)
	}
	if kills {
		n.mode = killed
	}
	admin = s.asAdmin()
	admin.walkTo(n)
	admin.inspect(n)
	admin.setACLsOfSetgid(n)
	admin.chmodTo(n, plain)
}

// setACLsOfSetgid gives a set-gid file another ACL, and then its own again. The kernel asks for the removal
// of the bit if the caller is not in the file's group.
func (s *step) setACLsOfSetgid(n *node) {
	for _, list := range []*acl{pick(s, nil, s.pickACL()), n.acl} {
		s.chmodTo(n, n.mode|fs.ModeSetgid)
		op := fs.Setxattr{Ino: n.ino, Name: fs.XattrACLAccess, Value: list.encode(n.mode), KillSetgid: pick(s, true, false)}
		if s.judge(s.vfs.SetxattrOp(s.ctx, op), "setfacl %d to %+v, without set-gid: %t", n.ino, list, op.KillSetgid) {
			if n.acl = list; op.KillSetgid {
				n.mode &^= fs.ModeSetgid
			}
			s.changed(n)
		}
		s.inspect(n)
	}
}

const takesSteps = "route change of more extents than one operation may touch"

// shred makes a file of many extents, and then changes more of them than one operation may touch.
func (s *step) shred() {
	s = s.asAdmin()
	n := s.find(func(n *node) bool { return isPlainFile(n) && len(n.blocks) < 8 })
	if n == nil {
		return
	}
	h := s.open(n, syscall.O_RDWR)
	defer h.Release()
	for range 6 {
		if !s.appendBlock(n, h) {
			return
		}
		s.must("fsync", h.Fsync(s.ctx, false))
	}
	s.syncAll()
	s.cluster.Reached[takesSteps]++
	s.vfs.Probe().Cache.ForgetLayout(n.ino)
	knob.Limits["fs.ExtentsMax"], knob.Limits["tailStepExtents"] = 3, 2
	from := s.dice.IntN(3)
	if pick(s, true, false) {
		s.setattr(n, "truncate", fs.Setattr{Set: fs.SetSize, Size: uint64(from) * block}, func() {
			n.resize(from)
			s.modified(n)
		})
	} else {
		to := len(n.blocks) - s.dice.IntN(2)
		op := fs.Allocate{Off: uint64(from) * block, Len: uint64(to-from) * block, Mode: fs.AllocatePunch, KeepSize: true}
		s.judge(h.Allocate(s.ctx, op), "punch %d from %d to %d", n.ino, from, to)
		clear(n.blocks[from:to])
		s.modified(n)
	}
	delete(knob.Limits, "fs.ExtentsMax")
	s.asAdmin().inspect(n)
}

const xattrName, trustedName = "user.sim", "trusted.sim"

func (s *step) setxattr() {
	n, name, value := s.find(isAny), pick(s, xattrName, xattrName, trustedName), s.pickValue()
	if n == nil {
		return
	}
	s.writes(n)
	s.refuseIf(s.as != nil && name != xattrName, onlyRoot)
	s.refuseIf(n.mode&fs.ModeSticky != 0 && !s.as.own(n), sticky)
	var err error
	if name == xattrName && n.xattr != 0 && pick(s, true, false) {
		value, err = 0, s.vfs.Removexattr(s.ctx, n.ino, name)
	} else {
		flags := pick(s, 0, 0, fs.XattrCreate, fs.XattrReplace)
		if name != xattrName {
			flags = 0
		}
		s.refuseIf(flags == fs.XattrCreate && n.xattr != 0, hasXattr)
		s.refuseIf(flags == fs.XattrReplace && n.xattr == 0, noXattr)
		err = s.vfs.Setxattr(s.ctx, n.ino, name, []byte{value}, flags)
	}
	if s.judge(err, "set %s of %d to %d", name, n.ino, value) {
		s.changed(n)
		if name == xattrName {
			n.xattr = value
		}
	}
}

// guarded makes a change with a precondition, as a gateway does. It must fail if the file has changed since
// it was read, even if that change is still in the memory of a mount.
func (s *step) guarded() {
	s = s.asAdmin()
	n := s.find(isPlainFile)
	if n == nil {
		return
	}
	r, err := s.vfs.OpenReader(s.ctx, n.ino)
	s.judge(err, "read one version of %d", n.ino)
	guard := vfs.Guard{Ino: n.ino, Version: r.Attr().Version}
	r.Release()
	other := s.asAdmin()
	switch other.walkTo(n); s.dice.IntN(3) {
	case 0:
		h := other.open(n, syscall.O_WRONLY)
		s.refuseIf(other.appendBlock(n, h), outdated)
		h.Release()
	case 1:
		other.chmodTo(n, n.mode^0o001)
		s.refuseIf(true, outdated)
	}
	value := s.pickValue()
	s.during.to = fs.TimeOf(s.now())
	if s.judge(s.vfs.ChangeXattrIf(s.ctx, guard, vfs.Xattr{Name: xattrName, Value: []byte{value}}), "change %v", guard) {
		n.xattr = value
		s.changed(n)
	}
}

// chattr keeps one node frozen at most. No step uses O_APPEND, so both flags forbid write(2).
func (s *step) chattr() {
	n, flags := s.pickNode(func(n *node) bool { return n.flags != 0 }), fs.InodeFlags(0)
	if n == nil {
		n, flags = s.pickNode(s.isMovable), fs.Immutable
	}
	if n == nil || !s.walkTo(n) {
		return
	}
	if flags != 0 && isFile(n) {
		flags = pick(s, fs.Immutable, fs.AppendOnly)
	}
	s.refuseIf(!n.isIn(s.top), outside)
	s.refuseIf(s.readOnly, readOnly)
	s.refuseIf(s.as != nil, onlyRoot)
	err := s.vfs.SetFlags(s.ctx, n.ino, flags)
	if s.judge(err, "chattr %d to %v", n.ino, flags) {
		n.flags = flags
		s.changed(n)
	}
}
