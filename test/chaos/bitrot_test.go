package chaos

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/test/harness"
	"dfs/test/must"
)

// fileKind is a kind of files in a node's data directory.
type fileKind struct {
	name  string
	files []string // patterns, relative to the data directory
}

var fileKinds = []fileKind{
	{"blobs", []string{"blobs/badger/*.vlog"}},
	{"index", []string{"blobs/badger/*.sst", "blobs/badger/*.mem", "blobs/badger/MANIFEST"}},
	{"log", []string{"meta/wal/*.wal"}},
	{"votes", []string{"meta/wal/wal-meta.db"}},
	{"state", []string{"meta/state/db-*/*.sst", "meta/state/db-*/*.mem", "meta/state/db-*/*.vlog", "meta/state/db-*/MANIFEST"}},
	{"small files", []string{"NODE", "scrub", "bootstrap-promise.json", "PROBE", "*/PROBE", "blobs/FORMAT", "*/LOCK",
		"*/*/LOCK", "*/*/*/LOCK", "meta/cluster",
		"meta/ballast", "meta/wal/mark", "meta/wal/seal", "meta/state/CURRENT", "*/*/KEYREGISTRY", "*/*/*/KEYREGISTRY",
		"*/*/DISCARD", "*/*/*/DISCARD"}},
	{"snapshots", []string{"meta/snapshots/*/*"}}, // last, because the first snapshot takes some time
}

// dataFlips is how many bits are flipped at once in the data of blobs. There, each flip damages one blob.
const dataFlips = 20

// bitrot is a run in which single bits flip on the nodes' disks.
type bitrot struct {
	*run
	outcomes map[string]map[string]int // kind of files → what the node did → number of flips
	replaced uint64                    // blobs that nodes have replaced after bits flipped in blobs
}

// TestBitrot_IsRepairedAndNobodyReadsIt flips single bits in all kinds of files that a node stores. The
// node must repair the damage, or exit and say what to do. Then the test does that.
func TestBitrot_IsRepairedAndNobodyReadsIt(t *testing.T) {
	t.Parallel()
	mustRun(t)
	c := harness.StartClusterOnDisks(t, 3, diskBytes, "--garbage-grace", "1s", "--session-timeout", "3s",
		"--sweep-interval", "1s")
	b := &bitrot{newRun(t, c, c.Mount(), c.Mount()), map[string]map[string]int{}, 0}
	b.provokeSnapshots()
	kinds := slices.DeleteFunc(slices.Clone(fileKinds), func(k fileKind) bool { return !strings.Contains(k.name, *only) })
	for left := cmp.Or(*cycles, 1); left > 0; left -= dataFlips {
		b.during(func() {}) // writes files in which bits can flip
		for _, k := range kinds {
			if k.name == "blobs" {
				b.flipInData(k)
				continue
			}
			for range min(left, dataFlips) {
				b.flipInStopped(k)
			}
		}
		b.readAll()
	}
	for _, k := range kinds {
		t.Logf("%-24s %v", k.name, b.outcomes[k.name])
	}
	t.Logf("%d blobs replaced; %d records acknowledged, none of them lost or wrong", b.replaced, b.acked)
}

// provokeSnapshots overwrites an extended attribute, which is stored in the metadata, until the log is
// much larger than the state. Then each node takes a snapshot.
func (b *bitrot) provokeSnapshots() {
	b.t.Helper()
	harness.NeedProgram(b.t, "python3")
	script := `
import os
f = os.open("x", os.O_CREAT | os.O_WRONLY)
for _ in range(320):
    os.setxattr(f, "user.a", os.urandom(60000))
    os.fsync(f)
`
	if err := (harness.Command{Dir: b.mounts[0].Dir, Argv: []string{"python3", "-c", script},
		Timeout: waitMax}).Exec().Failure(); err != nil {
		b.t.Fatal(err)
	}
}

// flipInData flips bits in the blobs of a node, which is running or is started again, and reads
// all files at once.
func (b *bitrot) flipInData(k fileKind) {
	b.t.Helper()
	n := b.nodes[b.chance.IntN(len(b.nodes))]
	before := b.healed(n)
	running := b.chance.IntN(2) == 0
	if !running {
		before = 0
		n.Kill()
	}
	for range dataFlips {
		b.flipOne(n, k)
	}
	if !running {
		n.Restart()
	}
	b.readAll()
	b.count(k, b.waitWhole(n), dataFlips)
	b.replaced += b.healed(n) - before
}

// healed returns how many of its own blobs a node has replaced since it was started.
func (b *bitrot) healed(n *harness.Node) uint64 {
	b.t.Helper()
	s, err := b.cluster.Status(n)
	if err != nil {
		b.t.Fatal(err)
	}
	return s.Upkeep.Healed
}

// readAll compares all files with the notes of their writers, on a new mount, which has cached nothing.
func (b *bitrot) readAll() {
	b.t.Helper()
	b.checker.Start(nil)
	for _, c := range b.old {
		b.judge(c.check(b.checker.Dir))
	}
	b.checker.Unmount()
}

// flipInStopped flips a bit in a file of a stopped node.
func (b *bitrot) flipInStopped(k fileKind) {
	b.t.Helper()
	n := b.nodes[b.chance.IntN(len(b.nodes))]
	must.Eventually(b.t, time.Minute, func() error { // a stopped node would never take its first snapshot
		if k.name == "snapshots" && len(b.files(n, k)) == 0 {
			return fmt.Errorf("%s has no snapshot", n.Name)
		}
		return nil
	})
	if b.chance.IntN(2) == 0 {
		n.Kill()
	} else {
		n.Stop(30 * time.Second)
	}
	b.flipOne(n, k)
	n.Restart()
	b.count(k, b.waitWhole(n), 1)
}

func (b *bitrot) count(k fileKind, outcome string, flips int) {
	if b.outcomes[k.name] == nil {
		b.outcomes[k.name] = map[string]int{}
	}
	b.outcomes[k.name][outcome] += flips
}

// flipOne flips a random bit in a random file, but not in the empty space behind its content.
func (b *bitrot) flipOne(n *harness.Node, k fileKind) {
	b.t.Helper()
	var content []byte
	var path string
	must.Eventually(b.t, time.Minute, func() error { // for the first snapshot
		files := b.files(n, k)
		if len(files) == 0 {
			return fmt.Errorf("%s has no files of the kind %q", n.Name, k.name)
		}
		path = files[b.chance.IntN(len(files))]
		var err error
		content, err = os.ReadFile(path)
		return err
	})
	content = content[:min(len(bytes.TrimRight(content, "\x00"))+8, len(content))]
	at := b.chance.IntN(len(content))
	b.t.Logf("%s %s: flip a bit of byte %d of %d in %s", time.Now().Format("05.0"), n.Name, at, len(content),
		strings.TrimPrefix(path, n.Data+"/"))
	b.flip(path, int64(at), 1<<b.chance.IntN(8))
}

// files returns the files of a kind that are not empty.
func (b *bitrot) files(n *harness.Node, k fileKind) (list []string) {
	b.t.Helper()
	err := filepath.WalkDir(n.Data, func(path string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) || err == nil && d.IsDir() {
			return nil
		}
		if err != nil {
			return err
		}
		if info, err := d.Info(); err != nil || info.Size() == 0 {
			return nil // removed meanwhile
		}
		for _, pattern := range k.files {
			if ok, _ := filepath.Match(filepath.Join(n.Data, pattern), path); ok {
				list = append(list, path)
				break
			}
		}
		return nil
	})
	if err != nil {
		b.t.Fatal(err)
	}
	return list
}

var advice = regexp.MustCompile(`must not serve from (\S+): .*delete that directory|move the directory (\S+)|(\S+) cannot be used. .* delete this file and start`)

// restored matches the advice to replace a small file by a command.
var restored = regexp.MustCompile(`replace it: (printf .* >\S+NODE)`)

// waitWhole waits until a node has its vote, the newest metadata and all its blobs. If the node exits, it
// must say what to do, and waitWhole does that. It returns what was necessary.
func (b *bitrot) waitWhole(n *harness.Node) (outcome string) {
	b.t.Helper()
	outcome = "repaired or harmless"
	began := time.Now()
	must.Eventually(b.t, waitMax, func() error {
		if !n.Alive() {
			text := n.Tail(2)
			switch found := advice.FindStringSubmatch(text); {
			case found != nil:
				path := cmp.Or(found[1], found[2], found[3])
				if err := os.RemoveAll(path); err != nil {
					b.t.Fatal(err)
				}
				outcome = filepath.Base(path) + " deleted as the error says"
			case restored.MatchString(text):
				harness.Run(b.t, "sh", "-c", restored.FindStringSubmatch(text)[1])
				outcome = "file replaced as the error says"
			case strings.Contains(text, "start the node again"):
				outcome = "started again as the error says"
			default:
				b.t.Fatalf("%s has exited and does not say what to do:\n%s", n.Name, n.Tail(5))
			}
			n.Restart()
		}
		s, err := b.cluster.Status(n)
		if err != nil {
			return err
		}
		if voters, alive := s.Electorate(); !s.Quorum || voters < 3 || alive < 3 {
			return fmt.Errorf("%d of %d voters are alive", alive, voters)
		}
		if s.Upkeep.ScrubBegan.Std().Before(began) {
			return errors.Join(errors.New("the check of all blobs has not begun"),
				b.cluster.Dfs(n.RPC, "scrub", "--now").Failure())
		}
		if u := s.Upkeep; u.Missing > 0 || u.ScrubDone < 1 {
			return fmt.Errorf("%s lacks %d blobs; it has checked %.0f%%", n.Name, u.Missing, 100*u.ScrubDone)
		}
		return nil
	})
	return outcome
}
