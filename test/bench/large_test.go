package bench

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/harness"
	"dfs/test/internal/cgroup"
	"dfs/test/must"
)

var (
	largeMemory = flag.Int("large.memory", 2048, "MiB of memory for each node of BenchmarkLarge, with the kernel's cache")
	largeKeep   = flag.String("large.keep", "",
		"BenchmarkLarge copies its first node to this directory when it has made the files; a later run starts from there")
)

const (
	largeWait = 3 * time.Hour // for each step
	// userScript works in a mount, and prints how many microseconds each round took.
	userScript = `cd "$1" && mkdir -p work && for ((i = 0; ; i++)); do
		began=${EPOCHREALTIME/.} dir=$(((RANDOM << 15 | RANDOM) % ($2 - 1000) + 1000))
		[ "$(<scale$((dir / 1000))/dir$dir/file$((RANDOM % 1000)))" = "$3" ] || { echo wrong content; exit 1; }
		echo $i >work/$((i % 100)) && sync work/$((i % 100)) || exit 1
		echo $((${EPOCHREALTIME/.} - began))
		sleep 0.1
	done`
)

// BenchmarkLarge gives nodes far more metadata than memory, and times an operator's tasks beside a
// user who works. It fails if a node dies, or a call of the user fails. It needs root, and
// -scale.files of two million or more.
func BenchmarkLarge(b *testing.B) {
	for b.Loop() {
		l := &large{scale: scale{b: b, Cluster: harness.StartCluster(b, 1)}}
		first := l.Nodes[0]
		first.Stop(time.Minute)
		l.limit(first)
		l.fill(first)
		l.step("restart", func() { first.Restart(); l.caughtUp(first) })
		l.mount = l.Mount()
		l.besideUser("idle", func() { time.Sleep(20 * time.Second) })
		l.besideUser("du", func() { l.dfs("du", l.mount.Dir) })
		l.besideUser("fsck", func() { l.dfs("fsck") })
		l.removeSnapshot()
		l.besideUser("second voter", l.addVoter)
		l.step("restart after a kill", func() { first.Kill(); first.Restart(); l.caughtUp(first) })
		l.besideUser("idle with two voters", func() { time.Sleep(20 * time.Second) })
	}
	b.ReportMetric(0, "ns/op") // removes this metric from the output
}

type large struct{ scale }

// limit puts a stopped node into a control group of its own.
func (l *large) limit(n *harness.Node) {
	n.Group = must.Get(cgroup.New(*largeMemory))
	l.b.Cleanup(func() {
		n.Kill()
		must.Succeed(l.b, n.Group.Remove())
	})
}

// fill gives a stopped node its files, and leaves none of its data in the kernel's cache.
func (l *large) fill(n *harness.Node) {
	if _, err := os.Stat(*largeKeep); err == nil {
		harness.RunFor(l.b, largeWait, "rm", "-r", n.Data)
		harness.RunFor(l.b, largeWait, "cp", "-a", *largeKeep, n.Data)
	} else {
		n.Restart()
		l.WaitFormed(1)
		l.step("make the files", func() { load(l.b, l.Addrs(), *scaleFiles) })
		n.Stop(largeWait)
		if *largeKeep != "" {
			harness.RunFor(l.b, largeWait, "cp", "-a", n.Data, *largeKeep)
		}
	}
	harness.RunFor(l.b, largeWait, "sync", "--file-system", n.Data)
	harness.RunFor(l.b, largeWait, "find", n.Data, "-type", "f", "-exec",
		"dd", "if={}", "iflag=nocache", "count=0", "status=none", ";")
}

// removeSnapshot removes a snapshot that alone has a million files.
func (l *large) removeSnapshot() {
	// The history of the newest file goes last, and its blob then shows that the removal has ended.
	l.mount.Sh(time.Minute, "dd if=/dev/urandom of=scale0/newest bs=1M count=1 conv=fsync status=none")
	l.dfs("snapshot", "create", "large")
	l.besideUser("delete a million files", func() {
		l.mount.SwitchTrashOff("")
		left := l.status().Inodes - scaleTopDirs*scaleDirFiles
		l.dfs("rm", "-r", l.mount.Path("scale0"))
		must.Eventually(l.b, largeWait, func() error { return atMost("inodes", l.status().Inodes, left) })
	})
	l.besideUser("remove their snapshot", func() {
		list, _, err := harness.DialMeta(l.b, l.Addrs()).Snapshots(l.b.Context())
		must.Succeed(l.b, err)
		for _, s := range list { // automatic ones may have the files, too
			l.dfs("snapshot", "rm", s.Name)
		}
		must.Eventually(l.b, largeWait, func() error { return atMost("bytes of snapshots", l.status().Snapshots.Bytes, 0) })
	})
}

func atMost(what string, have, want uint64) error {
	if have > want {
		return fmt.Errorf("%d %s are left, and not %d", have, what, want)
	}
	return nil
}

func (l *large) addVoter() {
	n := l.Add()
	l.limit(n)
	n.Start()
	l.caughtUp(n)
	l.awaitVoters()
}

func (l *large) status() *fs.Status { return must.Get(l.Status()) }

func (l *large) dfs(args ...string) {
	harness.RunFor(l.b, largeWait, append([]string{harness.Program(l.b, "dfs"), "--addr", l.Addrs()}, args...)...)
}

// besideUser runs a step while a user reads random files and syncs small ones.
func (l *large) besideUser(name string, work func()) {
	user := l.StartProgram("user "+name, "bash", "-c", userScript, "user", l.mount.Dir,
		fmt.Sprint(*scaleFiles/scaleDirFiles), scaleData)
	l.step(name, work)
	if !user.Alive() {
		l.b.Fatalf("%s: the user has failed:\n%s", name, user.Tail(5))
	}
	user.Kill()
	var rounds, total, longest time.Duration
	for line := range strings.Lines(user.Output()) {
		if took, err := time.ParseDuration(strings.TrimSpace(line) + "us"); err == nil {
			rounds, total, longest = rounds+1, total+took, max(longest, took)
		}
	}
	fmt.Printf("%24s the user's %d rounds took %v on average, and %v at most\n", "", rounds,
		(total / max(rounds, 1)).Round(time.Millisecond), longest.Round(time.Millisecond))
}

// step prints how long some work takes, and the most memory and disk that a node uses meanwhile.
func (l *large) step(name string, work func()) {
	var memory, disk float64
	began, data, group := time.Now(), l.Nodes[0].Data, l.Nodes[0].Group
	done, sampled := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(sampled)
		for {
			memory = max(memory, float64(must.Get(group.OwnBytes())))
			disk = max(disk, size(l.b, filepath.Join(data, "meta")))
			select {
			case <-done:
				return
			case <-time.After(2 * time.Second):
			}
		}
	}()
	func() {
		defer func() { close(done); <-sampled }()
		work()
	}()
	fmt.Printf("%-24s %v; the first node used up to %.0f MiB of memory and %.1f GB of disk\n", name,
		time.Since(began).Round(time.Second/10), memory/(1<<20), disk/1e9)
}
