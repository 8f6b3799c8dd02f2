package age

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"dfs/test/age/internal/curve"
	"dfs/test/age/internal/team"
	"dfs/test/harness"
	"dfs/test/must"
)

const (
	// On a disk below 4 GiB, Raft's segments and Badger's memtables have their least size.
	diskBytes   = 4000 << 20
	taskTimeout = 5 * time.Minute
	// smallCache is full before the compared days. The default would take half the run.
	smallCache = "--cache-memory=16MiB"
	// hurry makes each hour of the snapshots' schedule take five seconds.
	hurry = "DFS_FAILPOINTS=schedule.hurry=error"
)

var shortTimes = []string{"--compact-every", "20s", "--scrub-interval", "2m", "--garbage-grace", "5s"}

// life is one of the two compared clusters, with its mounts, its backups and its mirror.
type life struct {
	*trial
	role     curve.Role
	firstDay int
	cluster  *harness.Cluster
	a, b     *harness.Mount
	copies
	commandsCPU time.Duration // of the commands that have ended
}

// begin adds a cluster to the trial.
func (r *trial) begin(role curve.Role) {
	var logDisks [3]*harness.Disk
	for i := range logDisks { // before the cluster, so that they are removed after it
		logDisks[i] = harness.NewDisk(r.T, diskBytes)
	}
	c := harness.StartClusterOnDisks(r.T, len(logDisks), diskBytes, shortTimes...)
	l := &life{trial: r, role: role, firstDay: r.day, cluster: c}
	for i, n := range c.Nodes {
		n.Stop(time.Minute)
		l.separateFiles(n, logDisks[i])
		n.Restart(hurry)
		c.WaitFormed(3)
	}
	l.letFirstNodeLead()
	l.a, l.b = c.Mount(smallCache), c.Mount(smallCache)
	must.Succeed(l, l.dfs("snapshot", "schedule", "--hourly", "24", "--daily", "2"), l.dfs("trash", "set", l.a.Dir, "1m"))
	l.beginCopies()
	r.lives = append(r.lives, l)
	r.alignMirrors()
}

// age returns the number of days that the cluster has completed.
func (l *life) age() int { return l.day - l.firstDay }

// record notes a cost of today.
func (l *life) record(name string, summary curve.Summary, value float64) {
	l.costs.Add(l.role, name, summary, l.day, value)
}

// work does today's task.
func (l *life) work(task team.Task) error {
	if err := l.run("do", task, l.age(), l.a.Dir, l.b.Dir); err != nil {
		return err
	}
	return l.dfs("sync", l.a.Dir) // otherwise the next task would pay for unsynced files
}

// lookAround runs read-only commands: the status, the disk usage, and listings of snapshots, the
// trash and all files.
func (l *life) lookAround() error {
	list := harness.Command{Argv: []string{"sh", "-c", "ls -lR >/dev/null"}, Dir: l.b.Dir, Timeout: taskTimeout}
	return errors.Join(
		l.dfs("status"),
		l.dfs("snapshot", "ls"),
		l.dfs("du", l.b.Dir),
		l.dfs("trash", "ls", l.b.Path("mail/cur")),
		l.ended("ls", list.Exec()))
}

func (l *life) run(job string, task team.Task, day int, a, b string) error {
	argv := []string{must.Get(os.Executable()), task.Name, fmt.Sprint(day), a, b}
	return l.ended(task.Name, harness.Command{Argv: argv, Env: []string{jobEnv + "=" + job}, Timeout: taskTimeout}.Exec())
}

func (l *life) dfs(args ...string) error {
	return l.ended(fmt.Sprint("dfs ", args), l.cluster.Dfs(l.cluster.Addrs(), args...))
}

// ended counts the processor time of a command, and returns its failure.
func (l *life) ended(what string, result harness.Result) error {
	l.commandsCPU += result.CPU
	if err := result.Failure(); err != nil {
		return fmt.Errorf("day %d, the %s cluster, %s: %w", l.day, l.role, what, err)
	}
	return nil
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
	must.Happen(l, time.Minute, fmt.Sprintf("an election in the %s cluster", l.role), func() bool {
		s, err := l.cluster.Status(l.cluster.After(old))
		return err == nil && s.Quorum && s.Leader != "" && string(s.Leader) != old.Name
	})
	old.Signal(syscall.SIGCONT)
	l.cluster.WaitFormed(3)
}

// letFirstNodeLead forces elections until the first node leads. That node computes the changes for the
// mirror, whichever address the command is given. As a follower it would wait for news of commits, and
// the background work of that time would count as the mirror's.
func (l *life) letFirstNodeLead() {
	for began := time.Now(); l.cluster.Leader() != l.cluster.Nodes[0]; l.forceElection() {
		if time.Since(began) > taskTimeout {
			l.Fatalf("the first node of the %s cluster wins no election", l.role)
		}
	}
}

// checkContent reads everything through a mount that has nothing in its caches.
func (l *life) checkContent() {
	l.b = l.cluster.Mount()
	for _, task := range team.Tasks {
		must.Succeed(l, l.run("check", task, l.age()-1, l.a.Dir, l.b.Dir))
	}
	must.Succeed(l, l.dfs("fsck"))
}
