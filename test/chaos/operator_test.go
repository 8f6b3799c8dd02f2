package chaos

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/cmd/dfs/fsck"
	"dfs/fs"
	"dfs/test/harness"
	"dfs/test/must"
)

// operator is a run in which an operator does several things at once in each round.
type operator struct {
	*run
	tree *tree

	diskNode *harness.Node // has its file data on disks, and is never replaced
	disks    []*harness.Disk
	free     []*harness.Node // that no task of this round has taken, apart from diskNode

	policies  map[string]fs.Policy // by path
	snapshots snapshots
	backups   backups

	took     map[string][]time.Duration // by the name of the task
	findings int                        // how often fsck has found something
}

// task is something that an operator does. Other tasks begin before it ends.
type task struct {
	name  string
	begin func(*operator) (end func())
	long  bool // a short run leaves it out
}

// chores keep all copies of the data. A round has choresPerRound of them.
var chores = []task{
	{name: "drain a node", begin: (*operator).drainNode},
	{name: "replace a node", begin: (*operator).replaceNode},
	{name: "drain a disk", begin: (*operator).drainDisk},
	{name: "policy", begin: (*operator).changePolicy},
	{name: "quota", begin: (*operator).setQuota},
	{name: "snapshot", begin: (*operator).makeSnapshot},
	{name: "schedule", begin: (*operator).changeSchedule},
	{name: "undelete", begin: (*operator).undelete},
	{name: "trash", begin: (*operator).useTrash},
	{name: "clone and remove a tree", begin: (*operator).cloneTree},
	{name: "compaction", begin: (*operator).compact},
	{name: "erasure coding", begin: (*operator).code},
	{name: "backup", begin: (*operator).backUp},
	{name: "restore", begin: (*operator).restore},
}

const choresPerRound = 3

// risks take copies away. A round has only one of them, because two could lose data by right.
var risks = []task{
	{name: "disk goes and comes", begin: (*operator).interruptDisk},
	{name: "disk is replaced", begin: (*operator).replaceDisk},
	{name: "new addresses for all nodes", begin: (*operator).moveAll},
	{name: "one replica", begin: (*operator).lowerReplicas},
	{name: "new address for a node", begin: (*operator).moveNode, long: true},
	{name: "replace a dead node", begin: (*operator).replaceDeadNode, long: true},
}

// TestChaos_OperatorLosesNothing does what operators do, at random and together, while users write.
func TestChaos_OperatorLosesNothing(t *testing.T) {
	t.Parallel()
	mustRun(t)
	if *only != "" && !slices.ContainsFunc(slices.Concat(chores, risks), func(k task) bool {
		return strings.Contains(k.name, *only)
	}) {
		if len(chosenFaults()) == 0 {
			t.Fatalf("no fault or task has %q in its name", *only)
		}
		return
	}
	x := newOperator(t)
	var choreDeck, riskDeck []task
	for range cmp.Or(*cycles, len(chores)/choresPerRound) {
		risk, others := x.draw(&riskDeck, risks, 1), x.draw(&choreDeck, chores, choresPerRound)
		began := time.Now()
		x.during(func() { x.work(risk, others) })
		x.awaitHealth()
		x.checkRound()
		t.Logf("round %d took %.1fs", x.round, time.Since(began).Seconds())
	}
	x.checkAll()
	if x.took["new addresses for all nodes"] != nil && x.findings == 0 {
		t.Error("fsck has found nothing while a node was down, so doctor was not tested")
	}
	for _, k := range slices.Concat(chores, risks) {
		if took := x.took[k.name]; took != nil {
			slices.Sort(took)
			t.Logf("%-28s %3d times, median %.1fs, at most %.1fs", k.name, len(took), took[len(took)/2].Seconds(),
				slices.Max(took).Seconds())
		}
	}
	t.Logf("%d records acknowledged and %d changes of the tree, none of them lost; %d snapshots and %d restored backups compared; fsck found something %d times, and so did doctor",
		x.acked, x.tree.version(), x.snapshots.compared, x.backups.compared, x.findings)
}

func newOperator(t *testing.T) *operator {
	disks := []*harness.Disk{harness.NewDisk(t, diskBytes), harness.NewDisk(t, diskBytes)}
	c := harness.StartClusterWith(t, []string{"DFS_FAILPOINTS=schedule.hurry=error"}, 3,
		"--garbage-grace", "1s", "--sweep-interval", "1s", "--compact-every", "1s", "--code-after", "1s",
		"--disk-class", "hdd")
	plain, diskNode := c.Add(), c.Add()
	diskNode.Flags = []string{"--store", disks[0].Dir, "--store", disks[1].Dir, "--disk-class", disks[0].Dir + "=ssd"}
	plain.Start()
	diskNode.Start()
	c.WaitFormed(len(c.Nodes))
	x := &operator{run: newRun(t, c, c.Mount(), c.Mount()), diskNode: diskNode, disks: disks,
		policies: map[string]fs.Policy{}, took: map[string][]time.Duration{}}
	x.pause = 300 * time.Millisecond // snapshots and backups keep what the writers write
	x.tree = newTree(t, x.chance, x.mounts)
	x.backups.place = filepath.Join(c.Dir, "backups")
	x.snapshots = snapshots{manual: map[string]*moment{}, least: fs.DefaultSnapshotSchedule}
	for _, s := range show[[]fs.Snapshot](x, "snapshot", "ls") {
		x.snapshots.early = max(x.snapshots.early, s.ID)
	}
	x.changeSchedule()()
	x.setPolicy(userDirs[0], ageing)
	return x
}

// draw takes up to n different tasks from a deck. The deck is shuffled like cards, so that each task
// occurs equally often.
func (x *operator) draw(deck *[]task, all []task, n int) []task {
	if len(*deck) == 0 {
		*deck = slices.DeleteFunc(slices.Clone(all), func(k task) bool {
			return k.long && *cycles == 0 || !strings.Contains(k.name, *only)
		})
		x.shuffle(*deck)
	}
	n = min(n, len(*deck))
	drawn := (*deck)[:n]
	*deck = (*deck)[n:]
	return drawn
}

func (x *operator) shuffle(list []task) {
	x.chance.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
}

// work begins tasks in any order, and ends them. The risk ends first, because chores may wait for a node
// that is down. Users change the tree between any two steps.
func (x *operator) work(risk, chores []task) {
	x.t.Helper()
	x.free = slices.DeleteFunc(slices.Clone(x.nodes), func(n *harness.Node) bool { return n == x.diskNode })
	ends, took := map[string]func(){}, map[string]time.Duration{}
	step := func(name string, do func()) {
		began := time.Now()
		do()
		took[name] += time.Since(began)
		x.tree.changeAtRandom()
	}
	order := slices.Concat(risk, chores)
	x.shuffle(order)
	for _, k := range order {
		x.t.Logf("round %d: %s", x.round, k.name)
		step(k.name, func() { ends[k.name] = k.begin(x) })
	}
	_ = x.examine() // it may find something now
	for _, k := range slices.Concat(risk, chores) {
		step(k.name, ends[k.name])
		x.took[k.name] = append(x.took[k.name], took[k.name])
	}
}

// command returns a call of dfs for the present members.
func (x *operator) command(args ...string) harness.Command {
	argv := []string{harness.Program(x.t, "dfs"), "--addr", x.addrs(), "--timeout", waitMax.String()}
	return harness.Command{Argv: append(argv, args...), Timeout: waitMax}
}

func (x *operator) addrs() string {
	var addrs []string
	for _, n := range x.nodes {
		addrs = append(addrs, n.RPC)
	}
	return strings.Join(addrs, ",")
}

// dfs runs a command, which must succeed.
func (x *operator) dfs(args ...string) string {
	x.t.Helper()
	r := x.command(args...).Exec()
	if err := r.Failure(); err != nil {
		x.t.Fatalf("round %d: dfs %s: %v", x.round, strings.Join(args, " "), err)
	}
	return r.Out
}

// decode returns what a command has printed with --json.
func decode[T any](t *testing.T, r harness.Result) (value T) {
	t.Helper()
	if err := json.Unmarshal([]byte(r.Out), &value); err != nil {
		t.Fatalf("%v: %v", err, r.Failure())
	}
	return value
}

// show returns what a command prints with --json.
func show[T any](x *operator, args ...string) T {
	x.t.Helper()
	return decode[T](x.t, x.command(append(args, "--json")...).Exec())
}

// finding is a problem that doctor has found.
type finding struct{ Name, Cause string }

// aboutCopies lists the findings of doctor that say that copies are missing, or cannot be reached.
var aboutCopies = []string{"under-replicated", "no-place", "node-down", "node-suspect", "node-silent",
	"disk-failed", "disk-hangs",
	"no-disk", "replicas-missing", "replica-lost", "data-unavailable"}

// examine returns an error if fsck finds something. Then doctor must name a cause, just before or just
// after it. What a node has repaired counts only if that is news.
func (x *operator) examine() error {
	x.t.Helper()
	doctor := func() []finding {
		return decode[[]finding](x.t, x.cluster.Dfs(x.addrs(), "doctor", "--json"))
	}
	before, args := doctor(), []string{"fsck", "--json"}
	if slices.ContainsFunc(before, func(f finding) bool { return slices.Contains(aboutCopies, f.Name) }) {
		args = append(args, "--timeout", "2s") // it waits that long for a node that is down, but also for a busy one
	}
	r := x.command(args...).Exec()
	if r.Out == "" {
		return fmt.Errorf("fsck has no result: %w", r.Failure())
	}
	if report := decode[fsck.Report](x.t, r); report.Clean() {
		return nil
	}
	x.findings++
	said := slices.Concat(before, doctor())
	if !slices.ContainsFunc(said, func(f finding) bool {
		return slices.Contains(aboutCopies, f.Name) || f.Name == "replica-damaged" && !slices.Contains(before, f)
	}) {
		x.t.Fatalf("round %d: fsck finds\n%s\nbut doctor says only %v", x.round, r.Out, said)
	}
	return fmt.Errorf("fsck finds %s", r.Out)
}

// awaitHealth waits until all data has all its copies again.
func (x *operator) awaitHealth() {
	x.t.Helper()
	must.Eventually(x.t, waitMax, x.examine)
}

func (x *operator) must(err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatalf("round %d: %v", x.round, err)
	}
}

// checkRound compares the tree, the policies and one snapshot with the model.
func (x *operator) checkRound() {
	x.t.Helper()
	m := pick(x.chance, x.mounts)
	x.must(x.tree.compare(m.Dir, x.now().span))
	x.must(samePolicies(show[[]fs.Quota](x, "policy", "ls"), x.policies))
	if list := x.listSnapshots(); len(list) > 0 {
		x.compareSnapshot(m, pick(x.chance, list))
	}
	x.removeOldSnapshots()
}

// checkAll compares the tree and all snapshots with the model on a new mount, and the newest backup in
// a new cluster.
func (x *operator) checkAll() {
	x.t.Helper()
	x.checker.Start(nil)
	x.must(x.tree.compare(x.checker.Dir, x.now().span))
	must.Eventually(x.t, waitMax, func() error {
		if x.listSnapshots(); len(x.snapshots.automatic) == 0 {
			return errors.New("the schedule has made no snapshot")
		}
		return nil
	})
	for _, s := range x.listSnapshots() {
		x.compareSnapshot(x.checker, s)
	}
	x.checker.Unmount()
	x.restore()()
}
