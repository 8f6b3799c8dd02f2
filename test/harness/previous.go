package harness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"
)

// Release is a commit that counts as released. Its stored data must open in every later version.
type Release struct {
	Commit string
	Level  uint64 // its newest feature level
	build  func() (dir string, err error)
}

// Releases lists all releases, the oldest first.
var Releases = []*Release{
	// Blob store format 1.
	release("618e98d7", 0),
	// Blob store format 2; first format of backups and of the disk cache.
	release("3192d74f", 7),
	// Version 0.1.0; first format of a mount's ledger, hand-over and saved files.
	release("347aaa64", 11),
	// Version 0.2.0; first format of encrypted backups and of mirrors.
	release("854f83d1", 14),
	// Version 0.3.0; first format of the audit log.
	release("fa50665d", 15),
	// Version 0.4.0; first format of tagged fields, and of the rules of backups.
	release("e5486371", 16),
	// Version 0.5.0; backup format 2; first files of "dfs init" and "dfs join".
	release("cf23378d", 18),
}

// NewestRelease is the only release whose programs must work together with today's.
var NewestRelease = Releases[len(Releases)-1]

func release(commit string, level uint64) *Release {
	return &Release{Commit: commit, Level: level, build: sync.OnceValues(func() (string, error) {
		work, err := workDir()
		if err != nil {
			return "", err
		}
		bin := filepath.Join(work, "bin", commit)
		const script = `mkdir "$2" && git archive "$1" | tar -x -C "$2" && cd "$2" &&
			go build -trimpath -ldflags '-s -w' -o "$3/" ./cmd/dfsnode ./cmd/dfsmount ./cmd/dfs`
		cmd := exec.Command("sh", "-ec", script, "sh", commit, filepath.Join(work, commit), bin)
		cmd.Dir = moduleRoot()
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
		if out, err := cmd.CombinedOutput(); err != nil {
			return "", fmt.Errorf("build release %s: %w\n%s", commit, err, out)
		}
		return bin, nil
	})}
}

// Program returns the path of a command of the release. The first call builds the commands. It skips
// the test if the git history lacks the commit, as in a shallow clone.
func (r *Release) Program(t testing.TB, name string) string {
	t.Helper()
	check := exec.Command("git", "cat-file", "-e", r.Commit+"^{commit}")
	check.Dir = moduleRoot()
	if err := check.Run(); err != nil {
		t.Skipf("needs a git history with commit %s", r.Commit)
	}
	bin, err := r.build()
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(bin, name)
}

// Source returns a directory with the source of the release.
func (r *Release) Source(t testing.TB) string {
	t.Helper()
	return filepath.Join(r.Program(t, "dfs"), "../../..", r.Commit)
}

// StartCluster is the function StartCluster with nodes of the release. prepare may set the Flags of
// each node before it starts; it may be nil.
func (r *Release) StartCluster(t testing.TB, n int, prepare func(*Node), flags ...string) *Cluster {
	t.Helper()
	c := newCluster(t, flags)
	c.add(n)
	for _, node := range c.Nodes {
		node.program = r.Program(t, "dfsnode")
		if prepare != nil {
			prepare(node)
		}
		node.Start()
	}
	c.WaitFormed(n)
	return c
}

// MountAt is like Cluster.MountAt, but runs the release's dfsmount.
func (r *Release) MountAt(c *Cluster, host string, flags ...string) *Mount {
	c.t.Helper()
	c.net.host(host)
	return c.start(&Mount{host: host, program: r.Program(c.t, "dfsmount")}, nil, flags)
}

// UpgradeCold stops all nodes, and then starts this version on each. So no node of a release meets
// one of today.
func (c *Cluster) UpgradeCold() {
	c.t.Helper()
	for _, n := range c.Nodes {
		n.Stop(time.Minute)
	}
	for _, n := range c.Nodes {
		n.Upgrade()
	}
	c.WaitFormed(len(c.Nodes))
}

// Upgrade stops a node, as a package manager does, unless it has ended. Then it starts this version
// with the same data directory.
func (n *Node) Upgrade() { n.switchTo("") }

// Downgrade is like Upgrade, but starts a release.
func (n *Node) Downgrade(r *Release) { n.switchTo(r.Program(n.cluster.t, "dfsnode")) }

func (n *Node) switchTo(program string) {
	n.cluster.t.Helper()
	if n.Alive() {
		n.Stop(30 * time.Second)
	}
	n.program = program
	n.Start()
}
