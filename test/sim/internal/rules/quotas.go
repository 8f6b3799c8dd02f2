package rules

import (
	"context"
	"maps"
	"slices"
	"sync"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/leader"
	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
	"dfs/test/sim/internal/plan"
)

// tree returns the nearest directory with a quota, from n upwards, or nil.
func (n *node) tree() *node {
	if n == nil || n.quota != (fs.Limits{}) {
		return n
	}
	return n.parent.tree()
}

func (n *node) quotaID() fs.QuotaID { return fs.QuotaID{Number: uint64(n.ino)} }

// usage sums up what some nodes count for a quota.
func usage(id fs.QuotaID, nodes []*node) (u fs.Usage) {
	for _, n := range nodes {
		counts := id.User && id.Number == uint64(n.owner.uid) || id.Group && id.Number == uint64(n.owner.gid)
		for dir := n; dir != nil; dir = dir.parent {
			counts = counts || id == dir.quotaID()
		}
		if counts {
			u = fs.Usage{Bytes: u.Bytes + n.used(), Inodes: u.Inodes + 1}
		}
	}
	return u
}

func (r *Run) quotas(all []*node) map[fs.QuotaID]fs.Limits {
	quotas := maps.Clone(r.limits)
	for _, n := range all {
		if n.tree() == n {
			quotas[n.quotaID()] = n.quota
		}
	}
	return quotas
}

// exceeded returns the quotas that forbid replacing some nodes by others.
func (r *Run) exceeded(before []*node, after ...*node) (list []reason) {
	all := r.root.all()
	for id, limit := range r.quotas(all) {
		used, less, more := usage(id, all), usage(id, before), usage(id, after)
		over := func(limit, used, less, more uint64) bool { return limit > 0 && more > less && used+more-less > limit }
		switch {
		case !over(limit.Bytes, used.Bytes, less.Bytes, more.Bytes) && !over(limit.Inodes, used.Inodes, less.Inodes, more.Inodes):
		case id.User:
			list = append(list, userQuota)
		case id.Group:
			list = append(list, groupQuota)
		default:
			list = append(list, treeQuota)
		}
	}
	slices.Sort(list)
	return list
}

// isOverQuota reports whether a file counts for a quota whose bytes are exceeded already.
func (r *Run) isOverQuota(n *node) bool {
	all := r.root.all()
	for id, limit := range r.quotas(all) {
		if limit.Bytes > 0 && usage(id, []*node{n}).Inodes > 0 && usage(id, all).Bytes > limit.Bytes {
			return true
		}
	}
	return false
}

// recharges adds the refusals of quotas for a change of nodes, and charges those for a new node.
func (s *step) recharges(before []*node, after ...*node) {
	for _, r := range s.exceeded(before, after...) {
		s.refuseIf(true, r)
		if s.isUnreserved {
			s.syncAll()
		}
	}
}

func (s *step) charges(n *node) { s.recharges(nil, n) }

// barrierMax is for how long a mount may not know that a new limit is in force, and reserve nothing.
const barrierMax = time.Second

// setQuota sets a limit near the present usage, or removes one. It waits until the files are counted.
func (s *step) setQuota() {
	dir, u, all := s.pickNode((*node).isDir), s.pickUser(), s.root.all()
	id := pick(s, dir.quotaID(), dir.quotaID(), fs.QuotaID{User: true, Number: uint64(u.uid)},
		fs.QuotaID{Group: true, Number: uint64(u.gid)})
	used := usage(id, all)
	bytes, inodes := max(used.Bytes+s.dice.Uint64N(16)*block, 2*block)-block, max(used.Inodes+s.dice.Uint64N(6), 2)-1
	limits := pick(s, fs.Limits{Bytes: bytes}, fs.Limits{Inodes: inodes}, fs.Limits{Bytes: bytes, Inodes: inodes})
	if _, exists := s.quotas(all)[id]; exists && pick(s, true, true, false) {
		limits = fs.Limits{}
	}
	s.limit(id, dir, limits)
}

// limit sets or removes a quota. dir matters for that of a tree.
func (s *step) limit(id fs.QuotaID, dir *node, limits fs.Limits) {
	used, of := usage(id, s.root.all()), id.Of(dir.path())
	s.judge(s.operator.Command(s.life, "SetQuota", func(ctx context.Context, l *leader.Leader) error {
		if limits == (fs.Limits{}) {
			return l.RemoveQuota(ctx, of)
		}
		return l.SetQuota(ctx, of, fs.LimitChange{SetBytes: true, SetInodes: true, Limits: limits})
	}), "set the quota of %v, number %d, with %+v, to %+v", of, id.Number, used, limits)
	s.quotaSetAt = time.Now()
	switch {
	case id.IsTree():
		dir.quota = limits
	case limits == fs.Limits{}:
		delete(s.limits, id)
	default:
		s.limits[id] = limits
	}
	isCounting := func(q fs.Quota) bool { return q.State != fs.QuotaCounted }
	s.await("the files of a quota are not counted", func() bool { return !slices.ContainsFunc(s.listed(true), isCounting) })
}

// await returns when the leader has done some work in the background.
func (r *Run) await(failure string, isDone func() bool) {
	for began := time.Now(); !isDone(); time.Sleep(200 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			r.cfg.Failf("hang: %s", failure)
		}
	}
}

func (r *Run) listed(all bool) []fs.Quota {
	return must.Get(r.cluster.View().Quotas(fs.QuotaID{}, fs.QuotasMax, all))
}

// settle waits until all work is committed, and the removed files are deleted.
func (r *Run) settle() {
	r.syncAll()
	r.await("removed files are not deleted", func() bool { return len(must.Get(r.cluster.View().Orphans(0, 1))) == 0 })
}

// mayNotReserve comes before calls that the leader may decide without a reservation. For such a
// call, the quota check ignores data that other mounts still buffer; see the margin in docs/quotas.md.
func (s *step) mayNotReserve() { s.isUnreserved = true }

// outlastReservation delays a write that must be refused, if a clone may have taken the space that the
// mount has reserved. Until that reservation ends, the margin in docs/quotas.md applies.
func (s *step) outlastReservation(n *node, off int, blocks []byte) {
	if max(time.Since(s.clonedAt), time.Since(s.wroteAt)) > fs.ReservationUse {
		return
	}
	after := n.clone(n.parent)
	if after.write(off, blocks); len(s.exceeded([]*node{n}, after)) > 0 {
		time.Sleep(fs.ReservationUse)
	}
}

func (s *step) listQuotas() {
	s.settle()
	all, listed := s.root.all(), s.listed(false)
	want := s.quotas(all)
	if len(listed) != len(want) {
		s.cfg.Failf("usage: the quotas are %+v, want %+v", listed, want)
	}
	for _, q := range listed {
		if q.Limits != want[q.ID] || q.Used != usage(q.ID, all) {
			s.cfg.Failf("usage: the cluster has %+v, want %+v of %+v", q, usage(q.ID, all), want[q.ID])
		}
	}
}

// statfs must show the least that the quotas of the directories above leave, or else the free space.
func (s *step) statfs() {
	dir := s.find((*node).isDir)
	if dir == nil {
		return
	}
	s.settle()
	s.refuseIf(!dir.isIn(s.top), outside)
	got, err := s.vfs.Statfs(s.ctx, dir.ino)
	if !s.judge(err, "statfs %d", dir.ino) {
		return
	}
	all, want := s.root.all(), fs.Statfs{}
	left := func(limit, used uint64) uint64 { return limit - min(limit, used) }
	for t := dir.tree(); t != nil; t = t.parent.tree() {
		used := usage(t.quotaID(), all)
		if free := left(t.quota.Bytes, used.Bytes); t.quota.Bytes > 0 && (want.TotalBytes == 0 || free < want.FreeBytes) {
			want.TotalBytes, want.FreeBytes = t.quota.Bytes, free
		}
		if t.quota.Inodes > 0 && (want.InodesLimit == 0 || left(t.quota.Inodes, used.Inodes) < left(want.InodesLimit, want.Inodes)) {
			want.InodesLimit, want.Inodes = t.quota.Inodes, used.Inodes
		}
	}
	if want.InodesLimit == 0 {
		want.Inodes = uint64(len(all))
	}
	if want.TotalBytes == 0 { // the node keeps a reserve, and deleted files count as free
		disk := s.cluster.Store.Load()
		want.TotalBytes = disk.DiskTotalBytes
		want.FreeBytes = min(max(got.FreeBytes, disk.DiskFreeBytes-disk.DiskTotalBytes/20), disk.DiskFreeBytes+1<<20)
	}
	if got != want {
		s.cfg.Failf("statfs: #%d has returned %+v, want %+v", s.Calls, got, want)
	}
}

// race is the only step with concurrent calls: two mounts extend two files. Either may get the rest of
// a quota, but not both.
func (s *step) race() {
	var writers sync.WaitGroup
	defer writers.Wait()
	var last *node
	for caller := range 2 {
		n := s.pickNode(func(n *node) bool { return isFile(n) && n.flags == 0 && n != last })
		if last = n; n != nil {
			writers.Go(func() { s.newStep(plan.Step{Caller: caller}).extend(n) })
		}
	}
}

func (s *step) extend(n *node) {
	s.walkTo(n)
	h := s.open(n, syscall.O_WRONLY)
	defer h.Release()
	for range 6 {
		blocks := []byte{s.pickValue()}
		done, err := h.Write(s.ctx, expand(blocks), uint64(len(n.blocks))*block)
		if fs.CodeOf(err) == fs.CodeQuota { // the reply to the other mount may be in flight
			return
		}
		s.endWrite("write", n, len(n.blocks), blocks, done, err)
	}
}

// cutMax is for how long a mount may be cut off. It keeps its session and its leases for longer.
const cutMax = 6 * time.Second

// cut makes the step's mount silent for some seconds.
func (s *step) cut() {
	s.network.CutUntil, s.cutAt = time.Now().Add(cluster.Between(s.dice, 1500*time.Millisecond, cutMax)), time.Now()
	s.cluster.Notef(s.name, "is cut off for %v", time.Until(s.network.CutUntil))
}

// awaitLinks returns when all mounts have recovered from the last cut.
func (r *Run) awaitLinks() { time.Sleep(time.Until(r.cutAt.Add(2 * cutMax))) }

// slowMount fills a quota while another mount does not answer. The space that this mount has reserved must
// stay its own, and the space of a deleted file must be there nevertheless.
func (s *step) slowMount() {
	side := s.dice.IntN(2)
	writer, slow := s.on(side), s.on(1-side)
	n := writer.find(isPlainFile)
	other := slow.find(func(o *node) bool { return isPlainFile(o) && o != n && o.links() == 1 })
	if n == nil || other == nil {
		return
	}
	s.awaitLinks()
	id, before := s.root.quotaID(), s.root.quota
	s.limit(id, s.root, fs.Limits{Bytes: usage(id, s.root.all()).Bytes + (1+s.dice.Uint64N(6))*block})
	defer s.limit(id, s.root, before)
	defer s.awaitLinks()
	time.Sleep(barrierMax)
	h := writer.open(n, syscall.O_WRONLY)
	defer h.Release()
	if pick(s, true, false) {
		own := slow.open(other, syscall.O_WRONLY)
		defer own.Release()
		for range 1 + s.dice.IntN(2) {
			slow.appendBlock(other, own)
		}
		slow.cut()
	} else {
		s.closeEverywhere(other)
		for writer.appendBlock(n, h) {
		}
		s.syncAll()
		writer.walkTo(other)
		writer.removeNode(other)
		s.on(2 + s.dice.IntN(4)).cut()
	}
	for left := 8; left > 0 && writer.appendBlock(n, h); left-- {
	}
}

func (s *step) appendBlock(n *node, h *vfs.Handle) bool {
	blocks := []byte{s.pickValue()}
	s.outlastReservation(n, len(n.blocks), blocks)
	done, err := h.Write(s.ctx, expand(blocks), uint64(len(n.blocks))*block)
	return s.endWrite("write", n, len(n.blocks), blocks, done, err)
}
