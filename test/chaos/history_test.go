package chaos

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"dfs/fs"
	"dfs/test/harness"
)

// The operator's tasks with snapshots and backups, and their model.

// moment is what a snapshot or a backup must have.
type moment struct {
	span                // of the tree
	notes map[*crew]int // the length of the writers' notes just before
}

func (x *operator) now() *moment {
	x.t.Helper()
	m := &moment{span: span{x.tree.version(), x.tree.version()}, notes: map[*crew]int{}}
	for _, c := range x.crews {
		info, err := os.Stat(c.notes)
		x.must(err)
		m.notes[c] = int(info.Size())
	}
	return m
}

// compareMoment ends the test unless root has everything that was synced before a moment.
func (x *operator) compareMoment(root string, m *moment) {
	x.t.Helper()
	x.must(x.tree.compare(root, m.span))
	for c, length := range m.notes {
		all, err := os.ReadFile(c.notes)
		x.must(err)
		length = bytes.LastIndexByte(all[:length], '\n') + 1
		then := all[:length:length]
		for line := range bytes.Lines(all[length:]) {
			if bytes.HasPrefix(line, []byte("failed ")) { // fsync may report a loss later
				then = append(then, line...)
			}
		}
		earlier := &crew{t: x.t, notes: filepath.Join(x.cluster.Dir, filepath.Base(c.notes))}
		x.must(os.WriteFile(earlier.notes, then, 0o600))
		x.judge(earlier.check(root))
	}
}

// snapshots is the model of the snapshots.
type snapshots struct {
	manual    map[string]*moment // by name
	automatic map[string]automatic
	schedule  fs.SnapshotSchedule
	least     fs.SnapshotSchedule // the lowest numbers that were set since the last listing
	early     fs.SnapshotID       // the snapshots up to this one may be older than the tree
	listed    int                 // the version of the tree at the last listing
	compared  int
}

// automatic is a snapshot that the schedule has made.
type automatic struct {
	fs.Snapshot
	span
}

// snapshot makes one, and returns its name.
func (x *operator) snapshot(prefix string) string {
	x.t.Helper()
	name, m := fmt.Sprintf("%s-%d", prefix, x.tree.version()), x.now()
	x.dfs("snapshot", "create", name)
	x.snapshots.manual[name] = m
	return name
}

func (x *operator) makeSnapshot() func() {
	x.snapshot(pick(x.chance, []string{"monday", "daily-before-upgrade", "hourly-by-hand"}))
	return func() {}
}

// manualMax is how many snapshots the operator keeps after a round.
const manualMax = 4

func (x *operator) removeOldSnapshots() {
	x.t.Helper()
	for len(x.snapshots.manual) > manualMax {
		name := pick(x.chance, slices.Sorted(maps.Keys(x.snapshots.manual)))
		x.compareMoment(x.mounts[0].Path(path.Join(fs.SnapshotDir, name)), x.snapshots.manual[name])
		x.snapshots.compared++
		x.dfs("snapshot", "rm", name)
		delete(x.snapshots.manual, name)
	}
}

// changeSchedule sets how many automatic snapshots are kept. For the nodes' schedule, an hour takes some
// seconds.
func (x *operator) changeSchedule() func() {
	s := &x.snapshots
	s.schedule = fs.SnapshotSchedule{Hourly: 2 + x.chance.IntN(5), Daily: 1 + x.chance.IntN(2)}
	s.least = fs.SnapshotSchedule{Hourly: min(s.least.Hourly, s.schedule.Hourly), Daily: min(s.least.Daily, s.schedule.Daily)}
	x.dfs("snapshot", "schedule", "--hourly", strconv.Itoa(s.schedule.Hourly), "--daily", strconv.Itoa(s.schedule.Daily))
	return func() {}
}

// listSnapshots returns the names of all snapshots. It ends the test if one has gone without a reason.
func (x *operator) listSnapshots() (names []string) {
	x.t.Helper()
	s, present := &x.snapshots, map[string]automatic{}
	for _, one := range show[[]fs.Snapshot](x, "snapshot", "ls") {
		names = append(names, one.Name)
		if old, ok := s.automatic[one.Name]; ok {
			present[one.Name] = old
		} else if s.manual[one.Name] == nil {
			present[one.Name] = automatic{one, span{s.listed, x.tree.version()}}
		}
	}
	for name := range s.manual {
		if !slices.Contains(names, name) {
			x.t.Fatalf("round %d: the operator's snapshot %s is gone", x.round, name)
		}
	}
	for name, old := range s.automatic {
		successors := 0
		for _, other := range present {
			if other.Origin == old.Origin && other.ID > old.ID {
				successors++
			}
		}
		keep := map[fs.SnapshotOrigin]int{fs.OriginHourly: s.least.Hourly, fs.OriginDaily: s.least.Daily}[old.Origin]
		if _, ok := present[name]; !ok && (keep == 0 || successors < keep) {
			x.t.Fatalf("round %d: the snapshot %s is gone, although %d are to be kept; there are %q", x.round, name, keep, names)
		}
	}
	s.automatic, s.least, s.listed = present, s.schedule, x.tree.version()
	return names
}

func (x *operator) compareSnapshot(m *harness.Mount, name string) {
	x.t.Helper()
	root := m.Path(path.Join(fs.SnapshotDir, name))
	if then := x.snapshots.manual[name]; then != nil {
		x.compareMoment(root, then)
	} else if a, ok := x.snapshots.automatic[name]; !ok {
		return // the schedule has removed it
	} else if a.ID <= x.snapshots.early {
		return
	} else if err := x.tree.compare(root, a.span); err != nil {
		if slices.Contains(x.listSnapshots(), name) {
			x.must(err)
		}
		return
	}
	x.snapshots.compared++
}

// undelete deletes a private directory, and later brings back one file in it.
func (x *operator) undelete() func() {
	dir := x.tree.newName("a", "private")
	name := dir + "/diary"
	x.tree.files[dir] = file{mode: 0o700, dir: true}
	x.tree.change("mkdir -m 700 "+dir+"; sync a", nil, dir)
	x.tree.create(name, 1+x.chance.IntN(1<<20))
	x.snapshot("before-accident")
	was := maps.Clone(x.tree.files)
	x.tree.remove(dir)
	return func() {
		x.tree.files[dir], x.tree.files[name] = was[dir], was[name]
		x.tree.change(fmt.Sprintf("%s undelete %[2]s; sync %[2]s a", harness.Program(x.t, "dfs"), name), nil, "a") // it makes a temporary directory there
		x.must(x.tree.compare(pick(x.chance, x.mounts).Dir, x.now().span))
		x.tree.remove(dir)
	}
}

// backups is the model of the backups.
type backups struct {
	place     string
	newest    *moment // nil: there is none
	begun     *moment // of the one that is being made
	ended     chan harness.Result
	disturbed bool // a node was killed since it has begun
	compared  int
}

// backUp makes a backup while the other tasks go on.
func (x *operator) backUp() func() {
	b, command := &x.backups, x.command("backup", x.backups.place, "--keep", "2")
	x.awaitBackup()
	b.begun, b.disturbed, b.ended = x.now(), false, make(chan harness.Result, 1)
	go func(ended chan<- harness.Result) { ended <- command.Exec() }(b.ended)
	return x.awaitBackup
}

// awaitBackup waits for a backup that is being made. It may fail if its node was killed; then the next
// one must work.
func (x *operator) awaitBackup() {
	x.t.Helper()
	b := &x.backups
	begun := b.begun
	if begun == nil {
		return
	}
	b.begun = nil
	if err := (<-b.ended).Failure(); err != nil && b.disturbed {
		x.t.Logf("round %d: the backup has failed with a node: %v", x.round, err)
		x.backUp()()
	} else if err != nil {
		x.t.Fatalf("round %d: backup: %v", x.round, err)
	} else {
		begun.last, b.newest = x.tree.version(), begun
	}
}

// restore brings the tree of the newest backup back beside the present one, and the whole backup into
// a new cluster. Both are compared with the model.
func (x *operator) restore() func() {
	return func() {
		if x.awaitBackup(); x.backups.newest == nil {
			x.backUp()()
		}
		x.dfs("backup", "verify", x.backups.place)
		m := pick(x.chance, x.mounts)
		m.Sh(waitMax, "mkdir restored")
		x.dfs("restore", x.backups.place, "--path", fromRoot(""), "--to", "/restored/"+treeDir)
		x.must(x.tree.compare(m.Path("restored"), x.backups.newest.span))
		m.Sh(waitMax, "rm -r restored")
		x.awaitReapedPolicies()
		outer := x.t
		ok := outer.Run("restore", func(t *testing.T) { // the cluster ends with it
			x.t = t
			defer func() { x.t = outer }()
			c := harness.StartClusterNamed(t, "r", 1)
			x.dfs("restore", x.backups.place, "--addr", c.Addrs())
			x.compareMoment(c.Mount().Dir, x.backups.newest)
		})
		if !ok {
			outer.FailNow()
		}
		x.backups.compared++
	}
}
