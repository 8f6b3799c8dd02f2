package rules

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/test/sim/internal/cluster"
	"dfs/test/sim/internal/plan"
)

// reason is why a call must fail.
type reason string

const (
	outside       reason = "the subtree"
	readOnly      reason = "a read-only certificate"
	forbidden     reason = "permissions"
	notOwner      reason = "ownership"
	onlyRoot      reason = "a privilege of root"
	sticky        reason = "a sticky directory"
	frozen        reason = "a flag"
	treeQuota     reason = "the quota of a tree"
	userQuota     reason = "the quota of a user"
	groupQuota    reason = "the quota of a group"
	border        reason = "the border of a quota"
	missing       reason = "a missing name"
	notEmpty      reason = "entries"
	hasXattr      reason = "an attribute that exists"
	noXattr       reason = "a missing attribute"
	notItsSession reason = "the session of another certificate"
	revoked       reason = "a revoked certificate"
	fenced        reason = "the end of a session"
	outdated      reason = "a precondition"
	aborted       reason = "an abort"
	forgotten     reason = "a transaction that is done"
)

var codes = map[reason]fs.Code{outside: fs.CodeAccess, readOnly: fs.CodeReadOnly, forbidden: fs.CodeAccess,
	notOwner: fs.CodePermission, onlyRoot: fs.CodePermission, sticky: fs.CodePermission, frozen: fs.CodePermission,
	treeQuota: fs.CodeQuota, userQuota: fs.CodeQuota, groupQuota: fs.CodeQuota, border: fs.CodeCrossDevice,
	missing: fs.CodeNotExist, notEmpty: fs.CodeNotEmpty, hasXattr: fs.CodeExist, noXattr: fs.CodeNoXattr,
	notItsSession: fs.CodePermission, revoked: fs.CodePermission, fenced: fs.CodeFenced, aborted: fs.CodeAborted,
	forgotten: fs.CodeStale, outdated: fs.CodeConflict}

func (r reason) key() string { return "refusal because of " + string(r) }

// step is one turn of a user on a mount. It collects the reasons against each call, makes the call,
// and passes the result to judge.
type step struct {
	*Run
	*mount
	ctx     context.Context
	dice    *rand.Rand
	caller  vfs.Caller
	maker   user // owns what the caller creates
	as      users
	reasons []reason
	during  period // of the last call

	isUnreserved bool // see mayNotReserve
}

func (r *Run) newStep(of plan.Step) *step {
	m := r.mounts[of.Caller]
	s := &step{Run: r, mount: m, ctx: r.life, as: m.users, dice: rand.New(rand.NewPCG(uint64(of.Args[0]), 0))}
	s.maker, s.during.to = s.pickUser(), fs.TimeOf(r.now())
	s.caller = vfs.Caller{UID: s.maker.uid, GID: s.maker.gid, Umask: pick[uint32](s, 0, 0, 0o022)}
	switch {
	case len(m.users) == 1:
		s.maker = m.users[0]
	case m.users != nil && s.maker.uid == 0:
		s.ctx, s.as, s.maker = vfs.FromRoot(s.ctx), users{nobody}, nobody
	case m.users != nil && s.maker.gid == 0:
		s.maker.gid = nobody.gid
	}
	return s
}

// on returns a step on another mount. The first two mounts may do everything.
func (s *step) on(mount int) *step {
	return s.newStep(plan.Step{Caller: mount, Args: plan.Args{s.dice.IntN(1 << 30)}})
}

func (s *step) asAdmin() *step { return s.on(s.dice.IntN(2)) }

var allNames = []string{"v", "w", "x", "y", "z"}

func pick[T any](s *step, among ...T) T { return among[s.dice.IntN(len(among))] }

func (s *step) pickUser() user { return user{pick(s, uids...), pick(s, gids...)} }

func (s *step) pickName() string { return pick(s, allNames...) }

func (s *step) pickValue() byte { return byte(1 + s.dice.IntN(255)) }

func (s *step) pickMode() uint32 {
	return pick(s, 0o777, 0o777, 0o775, 0o755, 0o711|s.dice.Uint32N(0o100), s.dice.Uint32N(0o1000))
}

func isAny(*node) bool    { return true }
func isFile(n *node) bool { return !n.isDir() }

func isPlainFile(n *node) bool { return isFile(n) && n.flags == 0 }

// pickNode prefers the node of the last step and its directory, and the mount's subtree. It returns nil
// if no node fits.
func (s *step) pickNode(fits func(*node) bool) *node {
	list := slices.DeleteFunc(pick(s, s.top, s.top, s.root).all(), func(n *node) bool { return !fits(n) })
	if len(list) == 0 {
		return nil
	}
	if s.recent = pick(s, s.recent, s.recent.parent, nil, nil); !slices.Contains(list, s.recent) {
		s.recent = pick(s, list...)
	}
	return s.recent
}

// find is pickNode that also resolves the path. It returns nil if that is refused.
func (s *step) find(fits func(*node) bool) *node {
	if n := s.pickNode(fits); n != nil && s.walkTo(n) {
		return n
	}
	return nil
}

// walkTo leaves out a node outside the subtree: a program may still have its number from earlier.
func (s *step) walkTo(n *node) bool {
	return n == s.top || !n.isIn(s.top) || s.walkTo(n.parent) && s.lookup(n.parent, n.name())
}

func (s *step) refuseIf(applies bool, r reason) {
	if applies && !slices.Contains(s.reasons, r) {
		s.reasons = append(s.reasons, r)
	}
}

// judge demands the error of one of the reasons, or success if there are none. It reports success.
func (s *step) judge(err error, format string, args ...any) bool {
	s.Calls++
	text := cluster.Lazy(func() string { return fmt.Sprintf("#%d, %s as %v", s.Calls, fmt.Sprintf(format, args...), s.maker) })
	s.cluster.Notef(s.name, "%v → %v", text, cluster.Verdict(err))
	switch {
	case err == nil && len(s.reasons) > 0:
		s.cfg.Failf("not refused: on %s, %v must fail because of %s", s.name, text, s.reasons[0])
	case err != nil && !slices.ContainsFunc(s.reasons, func(r reason) bool { return codes[r] == fs.CodeOf(err) }):
		s.cfg.Failf("wrongly refused: on %s, %v: %v; the reasons against it are %q", s.name, text, err, s.reasons)
	case len(s.reasons) == 1:
		s.cluster.Reached[s.reasons[0].key()]++
	}
	s.reasons, s.during = nil, period{s.during.to, fs.TimeOf(s.now())}
	return err == nil
}

// changed sets the ctime of nodes after a call. As in Linux, the caller's kernel drops their attributes.
func (s *step) changed(nodes ...*node) {
	for _, n := range nodes {
		n.ctime = s.during
		s.kernel.DropAttr(n.ino)
	}
}

// modified also sets the mtime.
func (s *step) modified(n *node) {
	n.mtime = s.during
	s.changed(n)
}
