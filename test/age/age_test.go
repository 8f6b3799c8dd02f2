package age

import (
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	"dfs/test/age/internal/curve"
	"dfs/test/age/internal/team"
	"dfs/test/harness"
	"dfs/test/must"
)

const (
	dayLength = 30 * time.Second
	// filledAfter is the number of days after which the snapshots and the trash have stopped growing.
	filledAfter = 12
	growthMax   = 1.3
	// On a disk below 4 GiB, Raft's segments and Badger's memtables have their least size.
	diskBytes   = 4000 << 20
	taskTimeout = 5 * time.Minute
	// smallCache is full before the young days. The default would take half the run.
	smallCache = "--cache-memory=16MiB"
	// hurry makes each hour of the snapshots' schedule take five seconds.
	hurry = "DFS_FAILPOINTS=schedule.hurry=error"
)

var shortTimes = []string{"--compact-every", "20s", "--scrub-interval", "2m", "--garbage-grace", "5s"}

// life is a cluster, and what it has cost so far.
type life struct {
	*testing.T
	cluster *harness.Cluster
	a, b    *harness.Mount
	copies
	costs curve.Set
	pace  pace
	day   int
}

func TestOldCluster_CostsNoMoreThanAYoungOne(t *testing.T) {
	tenth := *days / 10
	if tenth < 6 { // the trash expires only under a leader that stays for a minute
		t.Fatalf("-days is %d, and must be at least 60", *days)
	}
	l := begin(t)
	l.costs = curve.Set{GrowthMax: growthMax,
		Young: curve.Span{From: filledAfter, To: filledAfter + tenth}, Old: curve.Span{From: *days - tenth, To: *days}}
	for ; l.day < *days; l.day++ {
		l.liveOneDay()
		if *plot != "" {
			must.Succeed(t, os.WriteFile(*plot, l.costs.Plot(), 0o644))
		}
		if l.isCompared() {
			l.measureNewVoter()
		}
		switch (l.day + 1) % tenth { // so both spans have one of each
		case 0:
			l.restart(l.cluster.Nodes[2])
		case tenth / 2:
			l.forceElection()
		}
	}
	fmt.Print(l.costs.Table())
	for _, name := range l.costs.Grown() {
		t.Errorf("%s: this has grown by more than %v", name, growthMax)
	}
	l.checkContent()
	l.checkCopies()
}

func begin(t *testing.T) *life {
	c := harness.StartClusterOnDisks(t, 3, diskBytes, shortTimes...)
	l := &life{T: t, cluster: c, pace: pace{}}
	for _, n := range c.Nodes {
		n.Stop(time.Minute)
		l.separateState(n)
		n.Restart(hurry)
		c.WaitFormed(3)
	}
	l.a, l.b = c.Mount(smallCache), c.Mount(smallCache)
	l.dfs("snapshot", "schedule", "--hourly", "24", "--daily", "2")
	l.dfs("trash", "set", l.a.Dir, "1m")
	l.beginCopies()
	return l
}

func (l *life) isCompared() bool { return l.costs.Young.Contains(l.day) || l.costs.Old.Contains(l.day) }

func (l *life) liveOneDay() {
	began := time.Now()
	l.measureDay(func() {
		for i, task := range team.Tasks {
			l.measureTask(task)
			if done := i + 1; done == len(team.Tasks) || l.isCompared() && done%2 == 0 {
				l.measureCommand("looking around", l.lookAround)
				l.measureCopy("backup", l.backUp)
				l.measureCopy("mirror", l.updateMirror)
			}
		}
		l.Logf("day %d: the work took %v, at a slowness of %.2f", l.day,
			time.Since(began).Round(time.Second/10), l.pace.today())
		time.Sleep(dayLength - time.Since(began)) // the night
	})
	l.measureSizes()
	l.measureCopies()
}

// lookAround does what an administrator and a user do who only want to know something.
func (l *life) lookAround() {
	l.dfs("status")
	l.dfs("snapshot", "ls")
	l.dfs("du", l.b.Dir)
	l.dfs("trash", "ls", l.b.Path("mail/cur"))
	l.b.Sh(taskTimeout, "ls -lR >/dev/null")
}

func (l *life) run(job string, task team.Task, day int, a, b string) {
	argv := []string{must.Get(os.Executable()), task.Name, fmt.Sprint(day), a, b}
	if err := (harness.Command{Argv: argv, Env: []string{jobEnv + "=" + job}, Timeout: taskTimeout}).Exec().Failure(); err != nil {
		l.Fatalf("day %d, %s: %v", day, task.Name, err)
	}
}

func (l *life) dfs(args ...string) {
	if err := l.cluster.Dfs(l.cluster.Addrs(), args...).Failure(); err != nil {
		l.Fatalf("day %d, dfs %v: %v", l.day, args, err)
	}
}

func (l *life) restart(n *harness.Node) {
	n.Stop(time.Minute)
	n.Restart(hurry)
	l.cluster.WaitFormed(3)
}

// forceElection pauses the leader until another node leads. It does not restart the leader, because
// that would hide a leak of memory or descriptors.
func (l *life) forceElection() {
	old := l.cluster.Leader()
	old.Signal(syscall.SIGSTOP)
	must.Happen(l, time.Minute, "an election", func() bool {
		s, err := l.cluster.Status(l.cluster.After(old))
		return err == nil && s.Quorum && s.Leader != "" && string(s.Leader) != old.Name
	})
	old.Signal(syscall.SIGCONT)
	l.cluster.WaitFormed(3)
}

// checkContent reads everything through a mount that has nothing in its caches.
func (l *life) checkContent() {
	l.b = l.cluster.Mount()
	for _, task := range team.Tasks {
		l.run("check", task, l.day-1, l.a.Dir, l.b.Dir)
	}
	l.dfs("fsck")
}
