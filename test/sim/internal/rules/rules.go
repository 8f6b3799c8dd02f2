// Package rules carries out the plans in which calls take turns. Six mounts with different
// certificates work on one tree, and no work is lost. So a plain tree predicts each result exactly:
// which calls a quota, a subtree or a permission must refuse, which must succeed, and all attributes.
//
// Only the calls take turns. The mounts keep their leases, reservations and unsynced work meanwhile.
package rules

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/fs/vfs"
	"dfs/raftmeta/state"
	"dfs/test/knob"
	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
	"dfs/test/sim/internal/kernel"
	"dfs/test/sim/internal/plan"
)

// Config is the surroundings of a run.
type Config struct {
	Trash        bool
	WriteThrough bool                             // of the mounts with a restricted certificate
	NoInline     bool                             // all data is in blobs
	ShortReplies bool                             // layouts and listings take several replies
	Failf        func(format string, args ...any) // ends the process
}

// Run is the state of one run.
type Run struct {
	Calls int

	cfg       Config
	cluster   *cluster.Cluster
	life      context.Context
	operator  *cluster.Conn
	mounts    []*mount
	wall      time.Time
	root      *node
	shared    *node                    // the top of the subtree
	recent    *node                    // what the last step was about
	limits    map[fs.QuotaID]fs.Limits // of users and groups
	snapshots []*node

	deleted []*deleted
	lockers []*locker

	quotaSetAt, electedAt, cutAt, clonedAt time.Time
}

// mount is a machine with its certificate.
type mount struct {
	vfs      *vfs.FS
	name     string
	network  *cluster.Link
	conn     *cluster.Conn
	kernel   kernel.Cache
	top      *node
	users    users
	readOnly bool

	held   *node // the file that stays open between steps, or nil
	handle *vfs.Handle

	wroteAt time.Time
}

// Start forms a cluster that runs until ctx ends, and mounts it once for each caller of a plan.
func Start(ctx context.Context, env *cluster.Env, cfg Config) *Run {
	r := &Run{cfg: cfg, life: ctx, limits: map[fs.QuotaID]fs.Limits{}}
	if knob.Limits == nil {
		knob.Limits = map[string]int{}
	}
	if d := env.Dice("replies"); cfg.ShortReplies {
		knob.Limits["fs.LayoutMax"], knob.Limits["listMin"] = 1+d.IntN(3), 1+d.IntN(2)
	}
	r.cluster = cluster.New(ctx, env, cluster.Config{Level: state.NewestLevel, Trash: cfg.Trash,
		SessionTimeout: 10 * time.Second, Applied: r.applied})
	go retry.Every(ctx, 10*time.Second, func() { _ = r.cluster.Store.Collect() }) // transactions may be running
	r.operator = r.cluster.Connect(&cluster.Link{Name: "op"})
	formed := period{1, 1}
	r.root = &node{ino: fs.RootIno, children: map[string]*node{}, atime: formed, mtime: formed, btime: formed}
	r.addMount(fs.Scope{}, r.root, nil)
	first := r.newStep(plan.Step{})
	first.chmodTo(r.root, 0o777)
	r.shared = first.mkdirAt(r.root, "s", 0o777)
	r.recent = r.shared
	if cfg.Trash && env.Dice("trash").IntN(3) == 0 {
		first.setTrashOf(r.root, "1m")
	}
	r.addMount(fs.Scope{}, r.root, nil)
	r.addMount(fs.Scope{Subtree: "/s"}, r.shared, nil)
	r.addMount(fs.Scope{Squash: fs.Squash{All: true, UID: uids[0], GID: gids[0]}}, r.root, users{{uids[0], gids[0]}})
	r.addMount(fs.Scope{Squash: fs.Squash{UID: fs.Nobody, GID: fs.Nobody}}, r.root, allButRoot())
	r.addMount(fs.Scope{ReadOnly: true}, r.root, nil)
	return r
}

func (r *Run) addMount(scope fs.Scope, top *node, as users) {
	m := &mount{name: plan.CallerName(len(r.mounts)), top: top, users: as, readOnly: scope.ReadOnly}
	m.network = newLink(m.name, scope)
	m.conn = r.cluster.Connect(m.network)
	inlineMax := 0
	if r.cfg.NoInline {
		inlineMax = -1
	}
	m.vfs = must.Get(vfs.New(r.life, vfs.Config{Mount: fs.Mount{Path: "/" + m.name, Courteous: true}, InlineMax: inlineMax,
		WriteThrough: r.cfg.WriteThrough && scope != fs.Scope{}, Now: r.now, Logger: r.cluster.Logger(m.name),
		Boottime: func() time.Duration { return time.Hour + r.cluster.Elapsed() }}, m.conn, m.conn))
	m.vfs.SetKernel(&m.kernel)
	m.vfs.OnLoss(func(ino fs.Ino, err error) {
		r.cfg.Failf("late refusal: %s has accepted a change of inode %d, and lost it: %v", m.name, ino, err)
	})
	r.mounts = append(r.mounts, m)
}

func newLink(name string, scope fs.Scope) *cluster.Link {
	link := cluster.NewLink(name)
	link.Owner = fs.Owner{Name: name, Role: "mount", Scope: scope}
	return link
}

// now never returns a time twice.
func (r *Run) now() time.Time {
	r.wall = r.wall.Add(1)
	if time.Now().After(r.wall) {
		r.wall = time.Now()
	}
	return r.wall
}

// Take carries out a step, whose kind must pass IsKind.
func (r *Run) Take(s plan.Step) {
	r.cluster.Reached["turn "+s.Kind]++
	kinds[slices.IndexFunc(kinds, func(k kind) bool { return k.name == s.Kind })].run(r.newStep(s))
}

// End compares everything once more, and unmounts.
func (r *Run) End() {
	s := r.newStep(plan.Step{Caller: 1})
	for _, n := range r.root.all() {
		s.inspect(n)
	}
	for i := range r.snapshots {
		s.compareSnapshot(i)
	}
	s.listQuotas()
	s.inspectTrashAfter(commitMax + fs.TrashTimeMin + cluster.TrashLag + time.Second)
	s.listLocks()
	r.closeLockers(nil)
	s.lockAfterCloses()
	s.removeFromAppendOnly()
	for _, m := range r.mounts {
		m.release()
		r.must("umount", m.vfs.Close(r.life))
	}
	r.must("fsck", r.cluster.Check())
}

func (r *Run) must(what string, err error) {
	if err != nil {
		r.cfg.Failf("%s: %v", what, err)
	}
}

func (r *Run) syncAll() {
	for _, m := range r.mounts {
		r.must("sync", m.vfs.Sync(r.life))
	}
}

// failover syncs first, because a new leader does not know the reservations.
func (s *step) failover() {
	s.syncAll()
	s.awaitLinks()
	s.cluster.Failover()
	s.electedAt = time.Now()
	time.Sleep(2 * fs.ReservationUse)
}

type kind struct {
	name   string
	weight int
	run    func(*step)
}

var kinds = []kind{
	{"create", 20, (*step).create}, {"mkdir", 10, (*step).mkdir}, {"link", 6, (*step).link}, {"remove", 10, (*step).remove},
	{"rename", 15, (*step).rename}, {"write", 30, (*step).write}, {"truncate", 5, (*step).truncate}, {"punch", 4, (*step).punch},
	{"copy", 5, (*step).copy}, {"chmod", 12, (*step).chmod}, {"chown", 10, (*step).chown}, {"utimes", 4, (*step).utimes},
	{"setfacl", 5, (*step).setfacl}, {"setxattr", 5, (*step).setxattr}, {"chattr", 3, (*step).chattr}, {"look", 20, (*step).look},
	{"quota", 6, (*step).setQuota}, {"list-quotas", 1, (*step).listQuotas}, {"statfs", 4, (*step).statfs},
	{"race", 2, (*step).race}, {"snapshot", 2, (*step).snapshot}, {"ask-leader", 12, (*step).askLeader},
	{"failover", 1, (*step).failover}, {"default-acl", 2, (*step).defaultACL}, {"set-id", 2, (*step).setID},
	{"remove-tree", 3, (*step).removeTree}, {"orphan", 1, (*step).orphan}, {"shred", 1, (*step).shred},
	{"set-trash", 2, (*step).setTrash}, {"empty-trash", 1, (*step).emptyTrash}, {"look-in-trash", 4, (*step).lookInTrash},
	{"wait", 1, (*step).wait}, {"locks", 3, (*step).locks}, {"slow-mount", 1, (*step).slowMount},
	{"ask-past", 2, (*step).askPast}, {"sessions", 1, (*step).sessions}, {"guarded", 2, (*step).guarded},
	{"upload", 3, (*step).upload}, {"replace-tree", 1, (*step).replaceTree},
}

// IsKind reports whether Take knows a kind of step.
func IsKind(name string) bool {
	return slices.ContainsFunc(kinds, func(k kind) bool { return k.name == name })
}

// Expected lists what a long search must reach.
func Expected() (list []string) {
	for _, k := range kinds {
		list = append(list, "turn "+k.name)
	}
	list = append(list, expired, takesSteps, queuedLock, deadlock)
	for r := range codes {
		list = append(list, r.key())
	}
	return list
}

// Draw returns the steps of a plan. A mount often takes several in a row, so that its work piles up.
func Draw(d *rand.Rand) (steps []plan.Step) {
	var urn []string
	for _, k := range kinds {
		urn = append(urn, slices.Repeat([]string{k.name}, d.IntN(2*k.weight+1))...)
	}
	caller, stay := 0, 1+d.IntN(5)
	for range 150 + d.IntN(250) {
		if d.IntN(stay) == 0 {
			caller = d.IntN(2*plan.Callers-1) / 2 // the last mount only reads
		}
		s := plan.Step{Caller: caller, Kind: urn[d.IntN(len(urn))]}
		if d.IntN(10) == 0 {
			s.Pause = cluster.Between(d, time.Millisecond, 3*time.Second).Round(time.Millisecond)
		}
		s.Args[0] = d.IntN(1 << 30)
		steps = append(steps, s)
	}
	return steps
}
