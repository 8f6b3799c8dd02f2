package rules

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
	"dfs/raftmeta/leader"
	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
)

// The steps in this file use a mount's certificate without the mount, whose own checks would hide a gap in
// those of the cluster.

// program is a session without a mount.
type program struct {
	fs.Session
	conn *cluster.Conn
	ctx  context.Context
}

// withProgram commits all work, and runs use with a new session.
func (s *step) withProgram(use func(program)) {
	s.awaitLinks()
	s.syncAll()
	session, err := s.conn.OpenSession(s.life, fs.Mount{Path: "/program"})
	s.must("session", err)
	s.as = s.users
	use(program{session, s.conn, fs.WithSession(s.life, &session)})
	s.must("session", s.conn.CloseSession(s.life, session))
}

func (p program) commit(seq uint64, ops ...fs.Op) (*fs.TxResult, error) {
	result, err := p.conn.Commit(fs.WithLeases(p.ctx, &fs.LeaseCall{}),
		&fs.Tx{ID: fs.TxID{Session: p.ID, Seq: seq}, Done: seq, Epoch: p.Epoch, Ops: ops})
	if err == nil {
		err = fs.FromCode(result.Err)
	}
	return result, err
}

func (s *step) needs(n *node, want uint32) {
	s.refuseIf(!s.reaches(n) || !s.users.mayUse(n, want), forbidden)
}

func (s *step) isBound() bool { return s.top != s.root || s.users != nil }

func (s *step) askLeader() {
	s.withProgram(func(p program) {
		n := s.pickNode(s.isBelowRoot)
		s.askToRead(p, n, n.ino, func(want uint32) { s.needs(n, want) })
		if isFile(n) {
			lock := fs.Lock{Ino: n.ino, Kind: fs.LockFlock, Owner: 1, Type: fs.LockRead, End: fs.LockEnd}
			s.refuseIf(true, forbidden)
			s.judge(errorOf(p.conn.Lock(p.ctx, p.Session, &fs.LockCall{Seq: 1, Action: fs.LockTry, Lock: lock})), "lock %d without a pin", n.ino)
			s.refuseIf(!s.reaches(n) || !s.users.mayUse(n, mayRead) && !s.users.mayUse(n, mayWrite), forbidden)
			_, err := p.conn.Pin(p.ctx, p.Session, n.ino)
			s.judge(err, "ask the leader to pin %d", n.ino)
		}
		for seq := range uint64(4) {
			s.needs(n, 0)
			if op := s.pickChange(p, n); len(s.reasons) > 0 { // the tree stays as it is
				_, err := p.commit(1+seq, op)
				s.judge(err, "ask the leader to %s", op.Describe())
			}
		}
	})
}

// askToRead makes each kind of read. needs adds the refusals for a lack of permissions.
func (s *step) askToRead(p program, n *node, ino fs.Ino, needs func(want uint32)) {
	needs(0)
	_, err := p.conn.Getattr(p.ctx, ino)
	s.judge(err, "ask the leader for the attributes of %d", ino)
	needs(mayRead)
	value, err := p.conn.Getxattr(p.ctx, ino, xattrName)
	s.compareXattr(n, value, err)
	needs(0)
	names, err := p.conn.Listxattr(p.ctx, ino)
	if s.judge(err, "ask the leader for the names of the attributes of %d", ino); s.users != nil && slices.Contains(names, trustedName) {
		s.cfg.Failf("not refused: #%d has returned %q", s.Calls, names)
	}
	if s.users != nil {
		s.refuseIf(true, noXattr)
		_, err = p.conn.Getxattr(p.ctx, ino, trustedName)
		s.judge(err, "ask the leader for %s of %d", trustedName, ino)
	}
	if isFile(n) {
		needs(mayRead)
		_, err = p.conn.Layout(p.ctx, ino, 0, fs.SizeMax)
		s.judge(err, "ask the leader for the content of %d", ino)
		return
	}
	needs(mayRead | maySearch)
	list, err := p.conn.Readdir(p.ctx, ino, 0, fs.ReaddirMax)
	s.compareNames(n, list.Entries, err)
	if names := n.names(); len(names) > 0 {
		needs(maySearch)
		_, err = p.conn.Lookup(p.ctx, ino, names[0])
		s.judge(err, "ask the leader for %d/%s", ino, names[0])
	}
}

// pickChange returns an operation on n, and adds its refusals.
func (s *step) pickChange(p program, n *node) fs.Op {
	dir, other := n.parent, pick(s, slices.DeleteFunc(s.root.all(), func(o *node) bool { return o.isDir() != n.isDir() })...)
	switch way := s.dice.IntN(14); {
	case way == 0 && n.flags != fs.AppendOnly:
		s.writes(n)
		return &fs.Setattr{Ino: n.ino, Set: fs.SetMtime}
	case way == 1:
		s.removes(n)
		return &fs.Rename{Parent: dir.ino, Name: n.name(), NewParent: dir.ino, NewName: newName}
	case way == 2:
		s.changesAsOwner(n)
		s.refuseIf(s.as != nil, onlyRoot)
		return &fs.Setattr{Ino: n.ino, Set: fs.SetUID, UID: n.owner.uid + 1}
	case way == 3:
		s.writes(n)
		s.refuseIf(s.as != nil, onlyRoot)
		return &fs.Setxattr{Ino: n.ino, Name: pick(s, trustedName, fs.CapabilityXattr, fs.XattrEmptyTrash), Value: []byte{1}}
	case way == 4 && n.xattr != 0:
		s.writes(n)
		s.refuseIf(n.mode&fs.ModeSticky != 0 && !s.as.own(n), sticky)
		return &fs.Removexattr{Ino: n.ino, Name: xattrName}
	case way == 5:
		s.changesAsOwner(n)
		return &fs.Setxattr{Ino: n.ino, Name: fs.XattrACLAccess, Value: s.pickACL().encode(0o777)}
	case way == 6:
		s.changesAsOwner(n)
		s.refuseIf(isFile(n) && !s.as.hasGroup(n.owner.gid), onlyRoot)
		return &fs.Setattr{Ino: n.ino, Set: fs.SetMode, Mode: fs.ModeSetgid | 0o777}
	case way == 7 && n.isDir():
		s.changes(n)
		s.changesNames(dir)
		s.refuseIf(true, notOwner) // nobody may link a directory
		return &fs.Link{Ino: n.ino, Parent: dir.ino, Name: newName}
	case n.isDir():
		return s.pickCreate(p, n)
	}
	return s.pickFileChange(n, other)
}

// newName is a name that no directory has.
const newName = "new"

func (s *step) pickCreate(p program, dir *node) fs.Op {
	by := s.pickUser()
	op := &fs.Create{Parent: dir.ino, Name: newName, Type: pick(s, fs.TypeRegular, fs.TypeDir, fs.TypeBlock), UID: by.uid, GID: by.gid}
	if !s.readOnly {
		op.Ino = must.Get(p.conn.AllocInos(p.ctx, p.Session, 1)).From
	}
	if s.isBound() && pick(s, true, false, false) {
		s.refuseIf(true, forbidden)
		op.Ino = must.Get(s.operator.AllocInos(s.life, s.sessionOf(s.mounts[0]), 1)).From
	}
	s.changesNames(dir)
	s.refuseIf(!s.as.own(&node{owner: by}) || dir.mode&fs.ModeSetgid == 0 && !s.as.hasGroup(by.gid), onlyRoot)
	s.refuseIf(s.as != nil && op.Type == fs.TypeBlock, onlyRoot)
	return op
}

func (s *step) pickFileChange(n, other *node) fs.Op {
	switch way := s.dice.IntN(7); {
	case way == 0:
		s.removes(n)
		return &fs.Unlink{Parent: n.parent.ino, Name: n.name()}
	case way == 1:
		s.changes(n)
		s.changesNames(n.parent)
		s.refuseIf(!s.as.mayUse(n, mayRead|mayWrite), notOwner)
		return &fs.Link{Ino: n.ino, Parent: n.parent.ino, Name: newName}
	case way == 2 && len(n.blocks) > 0:
		s.writes(n)
		return &fs.Allocate{Ino: n.ino, Len: block, Mode: fs.AllocatePunch, KeepSize: true}
	case way == 3 && other != n && len(n.blocks) > 0 && len(other.blocks) > 0:
		s.writes(n)
		s.needs(other, mayRead)
		return &fs.Clone{Src: other.ino, Dst: n.ino, Len: block}
	case way == 4 && s.isBound(): // the blob of another session could have the data of any file
		s.refuseIf(true, forbidden)
		blob := fs.BlobID{Session: s.sessionOf(s.mounts[0]).ID, Counter: 1}
		return pick[fs.Op](s, &fs.Write{Ino: n.ino, Extents: []fs.Extent{{Len: 1, Blob: blob}}},
			&fs.Remap{Ino: n.ino, From: []fs.Extent{{Len: 1, Blob: blob}}, Blob: blob})
	case way == 5:
		s.writes(n)
		return &fs.Setattr{Ino: n.ino, Set: fs.SetSize, Size: uint64(len(n.blocks)+1) * block}
	}
	if s.writes(n); len(n.blocks) == 0 {
		s.appends(n)
	}
	return &fs.Write{Ino: n.ino, Extents: []fs.Extent{{Len: 1, Data: []byte{1}}}}
}

func (r *Run) sessionOf(m *mount) fs.Session {
	record, _, _ := r.cluster.View().Session(m.vfs.Session()) // no mount loses its session
	return record.Session
}

// askPast reads in a snapshot or in the trash. A snapshot needs the permissions of then and of today.
func (s *step) askPast() {
	s.withProgram(func(p program) {
		for _, d := range s.deleted[max(0, len(s.deleted)-3):] {
			if d.mustBeKept() && d.keep > time.Hour && d.parent.isLinked() {
				s.askToRead(p, d.node, d.ino.In(fs.Trash), func(want uint32) {
					s.needs(d.node, want)
					s.needsForContent(d.node, d.node, want)
				})
			}
		}
		for i, then := range s.snapshots {
			top := must.Get(s.cluster.View().Whole().Lookup(fs.RootIno.In(fs.SnapshotList), fmt.Sprint("s", i)))
			id, _ := top.Ino.Snapshot()
			n := pick(s, then.all()...)
			last := s.lastSeen(n)
			if last == nil && !s.users.own(n) {
				continue // the trash may or may not know its last permissions
			}
			needs := func(want uint32) {
				s.refuseIf(!s.reachedThen(n) || !s.mayUseThen(n, want), forbidden)
				s.needsForContent(n, last, want)
			}
			s.askToRead(p, n, n.ino.In(id), needs)
			dst := s.pickNode(func(o *node) bool { return isPlainFile(o) && s.reaches(o) && s.users.mayUse(o, mayWrite) })
			if dst == nil || n.isDir() || s.readOnly {
				continue
			}
			if needs(mayRead); len(s.reasons) > 0 {
				_, err := p.commit(uint64(1+i), &fs.Clone{Src: n.ino.In(id), Dst: dst.ino, Len: block})
				s.judge(err, "ask the leader to clone %d of s%d", n.ino, i)
			}
		}
	})
}

// needsForContent adds the refusal of old content to those who neither owned the file nor may write it.
func (s *step) needsForContent(then, last *node, want uint32) {
	s.refuseIf(want&mayRead != 0 && !s.users.own(then) && !s.users.mayUse(last, mayRead|mayWrite), forbidden)
}

// lastSeen returns what a node of a snapshot is today, or in the trash. It is nil if that may be gone.
func (s *step) lastSeen(then *node) *node {
	for _, now := range s.root.all() {
		if now.ino == then.ino {
			return now
		}
	}
	for _, d := range s.deleted {
		if d.ino == then.ino && d.mustBeKept() && d.keep > time.Hour && d.parent.isLinked() {
			return d.node
		}
	}
	return nil
}

func (s *step) mayUseThen(n *node, want uint32) bool {
	return s.users.mayUse(n, want) && !slices.ContainsFunc(s.root.all(), func(now *node) bool {
		return now.ino == n.ino && !s.users.mayUse(now, want)
	})
}

func (s *step) reachedThen(n *node) bool {
	return n.ino == s.top.ino || n.parent != nil && s.mayUseThen(n.parent, maySearch) && s.reachedThen(n.parent)
}

// sessions checks who may use a session, and what becomes of its transactions.
func (s *step) sessions() {
	s.awaitLinks()
	if s.isBound() {
		s.refuseIf(true, forbidden)
		_, err := s.conn.Getattr(s.life, s.top.ino)
		s.judge(err, "ask the leader without a session")
	}
	if dir := s.pickNode((*node).isDir); s.users != nil {
		s.syncAll()
		s.needs(dir, 0)
		if session, err := s.conn.OpenSession(s.life, fs.Mount{Path: "/program", Subtree: dir.path()}); s.judge(err, "mount %s", dir.path()) {
			s.must("session", s.conn.CloseSession(s.life, session))
		}
	}
	link := newLink(fmt.Sprint("program", s.Calls), fs.Scope{Subtree: "/s"})
	conn := s.cluster.Connect(link)
	session := must.Get(conn.OpenSession(s.life, fs.Mount{Path: "/program"}))
	p := program{session, conn, fs.WithSession(s.life, &session)}
	s.decideOnce(p)
	s.refuseAll(program{session, s.conn, p.ctx}, notItsSession)
	if pick(s, true, false) {
		s.must("session", conn.CloseSession(s.life, session))
	} else {
		s.must("revoke", s.operator.Command(s.life, "RevokeCertificate", func(ctx context.Context, l *leader.Leader) error {
			return l.RevokeCertificate(ctx, link.Name)
		}))
		s.refuseIf(true, revoked)
		_, err := conn.OpenSession(s.life, fs.Mount{Path: "/program"})
		s.judge(err, "open a session")
	}
	s.refuseAll(p, fenced)
}

// harmless changes nothing.
var harmless = &fs.UpdateAtime{Ino: fs.RootIno, Seen: -1}

// decideOnce demands that the first decision about a transaction stays.
func (s *step) decideOnce(p program) {
	first, err := p.commit(1, harmless)
	s.judge(err, "commit")
	again, err1 := p.commit(1, harmless)
	late, err2 := p.conn.Abort(p.ctx, p.Epoch, fs.TxID{Session: p.ID, Seq: 1})
	if s.judge(cmp.Or(err1, err2), "commit again, and abort"); again.Index != first.Index || late.Index != first.Index || late.Err != fs.CodeOK {
		s.cfg.Failf("transaction: the results are %+v, %+v and %+v", first, again, late)
	}
	_, err = p.conn.Abort(p.ctx, p.Epoch, fs.TxID{Session: p.ID, Seq: 2})
	s.judge(err, "abort")
	s.refuseIf(true, aborted)
	_, err = p.commit(2, harmless)
	s.judge(err, "commit after the abort")
	_, err = p.commit(3, harmless)
	s.judge(err, "commit")
	s.refuseIf(true, forgotten)
	_, err = p.commit(2, harmless)
	s.judge(err, "commit after the result is deleted")
}

// refuseAll makes each call that needs a session.
func (s *step) refuseAll(p program, why reason) {
	refuse := func(what string, err error) {
		s.refuseIf(true, why)
		s.judge(err, "%s in session %d", what, p.ID)
	}
	refuse("getattr", errorOf(p.conn.Getattr(p.ctx, s.shared.ino)))
	refuse("commit", errorOf(p.commit(4, harmless)))
	refuse("abort", errorOf(p.conn.Abort(p.ctx, p.Epoch, fs.TxID{Session: p.ID, Seq: 4})))
	refuse("allocate", errorOf(p.conn.AllocInos(p.ctx, p.Session, 1)))
	refuse("pin", errorOf(p.conn.Pin(p.ctx, p.Session, s.shared.ino)))
	refuse("reserve", errorOf(p.conn.Reserve(p.ctx, p.Session, fs.Addition{Ino: s.shared.ino}, fs.Return{})))
	refuse("lock", errorOf(p.conn.Lock(p.ctx, p.Session, &fs.LockCall{Seq: 1, Action: fs.LockUnlock,
		Lock: fs.Lock{Ino: s.shared.ino, Kind: fs.LockFlock, End: fs.LockEnd}})))
	refuse("attach", errorOf(p.conn.Attach(p.ctx, p.Session, fs.Held{})))
	if why != fenced { // to close twice is no error
		refuse("close", p.conn.CloseSession(p.ctx, p.Session))
	}
}

func errorOf[T any](_ T, err error) error { return err }
