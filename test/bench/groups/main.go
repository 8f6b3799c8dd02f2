// Command groups simulates a cluster whose metadata is divided over several Raft groups, as
// raftmeta/DESIGN.md plans it: how evenly the load is spread, and what happens when nodes fail.
//
// It does not run dfs. It calculates in steps of 10 ms how many calls wait at each leader.
// Command-line flags set the processor time of a call and the disk space of a file.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"text/tabwriter"
	"time"
)

// params describe the cluster and its load.
type params struct {
	files    float64
	subtrees int     // that can be moved between groups
	skew     float64 // of sizes and of load: the i-th subtree has a share proportional to 1/i^skew
	groups   int
	nodes    int
	zones    int
	calls    float64 // for each second
	writes   float64 // share of the calls that change something
	cores    float64 // of each node, for metadata
	seed     uint64

	leaderCPU   time.Duration // of a call at the leader
	followerCPU time.Duration // of a change at each other voter
	stateBytes  float64       // for each file
	failover    time.Duration // from the failure of a leader until the next one serves, on average
}

func main() {
	var p params
	flag.Float64Var(&p.files, "files", 1e9, "files in the cluster")
	flag.IntVar(&p.subtrees, "subtrees", 20000, "subtrees that can be moved between groups")
	flag.Float64Var(&p.skew, "skew", 0.8, "how uneven the subtrees are; 0: all have the same size and load")
	flag.IntVar(&p.groups, "groups", 32, "Raft groups")
	flag.IntVar(&p.nodes, "nodes", 100, "nodes")
	flag.IntVar(&p.zones, "zones", 5, "zones")
	flag.Float64Var(&p.calls, "calls", 100_000, "calls of mounts for each second")
	flag.Float64Var(&p.writes, "writes", 0.3, "share of calls that change something")
	flag.Float64Var(&p.cores, "cores", 2, "processors of each node that serve metadata")
	flag.Uint64Var(&p.seed, "seed", 1, "for the random choices")
	flag.DurationVar(&p.leaderCPU, "leader-cpu", 100*time.Microsecond, "processor time of a call at the leader")
	flag.DurationVar(&p.followerCPU, "follower-cpu", 100*time.Microsecond, "processor time of a change at each other voter")
	flag.Float64Var(&p.stateBytes, "state-bytes", 400, "disk space of a node for the metadata of a file, in bytes")
	flag.DurationVar(&p.failover, "failover", 1200*time.Millisecond, "average time until a dead leader is replaced")
	flag.Parse()
	if err := run(&p, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "groups:", err)
		os.Exit(1)
	}
}

func (p *params) validate() error {
	switch {
	case p.groups < 1 || p.subtrees < p.groups:
		return errors.New("-groups must be at least 1, and -subtrees at least as many")
	case p.nodes < voters || p.zones < 1 || p.zones > p.nodes:
		return fmt.Errorf("-nodes must be at least %d, and -zones between 1 and that", voters)
	case !(p.files > 0 && p.calls > 0 && p.cores > 0) || !(p.writes >= 0 && p.writes <= 1) || !(p.skew >= 0):
		return errors.New("a number is out of its range")
	}
	return nil
}

func run(p *params, out io.Writer) error {
	if err := p.validate(); err != nil {
		return err
	}
	t := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	c := newCluster(p)
	fmt.Fprintf(t, "largest group\t%.0f million files, %.1f times the average\n", c.largest().files/1e6,
		c.largest().files/p.files*float64(p.groups))
	fmt.Fprintf(t, "metadata on a node\t%.1f GB on average, at most %.1f GB\n",
		p.files*p.stateBytes*voters/float64(p.nodes)/1e9, c.mostState()/1e9)
	fmt.Fprintf(t, "processors in use\t%.0f %% on average, at most %.0f %% on one node\n", 100*c.averageLoad(),
		100*c.highestLoad())
	fmt.Fprintln(t, "\nwhat fails\tcalls that wait\tlongest wait\tall is normal after\tbusiest node then")
	for _, f := range []struct {
		name string
		fail func(*cluster)
	}{
		{"nothing", func(*cluster) {}},
		{"the node with the most load", func(c *cluster) { c.fail(c.busiest()) }},
		{"its whole zone", func(c *cluster) { c.failZone() }},
	} {
		c := newCluster(p)
		f.fail(c)
		r := c.play(2 * time.Minute)
		normal := fmt.Sprintf("%.1f s", r.normal.Seconds())
		if r.normal == 0 {
			normal = "at once"
		} else if r.normal < 0 {
			normal = "never: too little processor time is left"
		}
		fmt.Fprintf(t, "%s\t%.1f %% of one second's\t%.1f s\t%s\t%.0f %%\n", f.name, 100*r.delayed/p.calls,
			r.longest.Seconds(), normal, 100*math.Min(c.highestLoad(), 9.99))
	}
	return t.Flush()
}
