package main

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

// voters is how many nodes hold the metadata of a group. Stand-bys are left out.
const voters = 5

// group is a Raft group.
type group struct {
	files, calls float64 // calls for each second
	nodes        []int   // the voters
	leader       int     // a node
	down         time.Duration
	waiting      float64 // calls that wait at the leader
}

type cluster struct {
	p      *params
	rand   *rand.Rand
	groups []*group
	dead   []bool // by node
}

// newCluster divides the subtrees over the groups, and the groups over the nodes.
func newCluster(p *params) *cluster {
	c := &cluster{p: p, rand: rand.New(rand.NewPCG(p.seed, 0)), dead: make([]bool, p.nodes)}
	for range p.groups {
		c.groups = append(c.groups, &group{})
	}
	c.divide()
	for _, g := range c.groups {
		c.place(g)
	}
	for _, g := range c.groups {
		g.leader = -1
	}
	for _, g := range c.groups {
		g.leader = slices.MinFunc(g.nodes, func(a, b int) int { return cmp.Compare(c.load(a), c.load(b)) })
	}
	return c
}

// divide gives each subtree, the largest ones first, to the group with the smallest share of files or
// of calls, whichever is larger.
func (c *cluster) divide() {
	files, calls := shares(c.p), shares(c.p)
	c.rand.Shuffle(len(calls), func(i, j int) { calls[i], calls[j] = calls[j], calls[i] }) // large subtrees are not the busy ones
	order := make([]int, len(files))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Compare(max(files[b], calls[b]), max(files[a], calls[a])) })
	for _, i := range order {
		g := slices.MinFunc(c.groups, func(a, b *group) int {
			return cmp.Compare(max(a.files/c.p.files, a.calls/c.p.calls), max(b.files/c.p.files, b.calls/c.p.calls))
		})
		g.files += files[i] * c.p.files
		g.calls += calls[i] * c.p.calls
	}
}

// shares returns the shares of the subtrees, largest first.
func shares(p *params) []float64 {
	list := make([]float64, p.subtrees)
	sum := 0.0
	for i := range list {
		list[i] = math.Pow(float64(i+1), -p.skew)
		sum += list[i]
	}
	for i := range list {
		list[i] /= sum
	}
	return list
}

// place chooses the voters of a group: nodes with little metadata, in as many zones as possible.
func (c *cluster) place(g *group) {
	for range voters {
		zones := map[int]int{}
		for _, n := range g.nodes {
			zones[c.zone(n)]++
		}
		best := -1
		for n := range c.p.nodes {
			if slices.Contains(g.nodes, n) {
				continue
			}
			if best < 0 || cmp.Or(cmp.Compare(zones[c.zone(n)], zones[c.zone(best)]),
				cmp.Compare(c.state(n), c.state(best))) < 0 {
				best = n
			}
		}
		g.nodes = append(g.nodes, best)
	}
}

func (c *cluster) zone(node int) int { return node % c.p.zones }

// state returns the bytes of metadata on a node.
func (c *cluster) state(node int) (bytes float64) {
	for _, g := range c.groups {
		if slices.Contains(g.nodes, node) {
			bytes += g.files * c.p.stateBytes
		}
	}
	return bytes
}

// load returns the share of its processors that a node needs.
func (c *cluster) load(node int) float64 {
	cpu := 0.0
	for _, g := range c.groups {
		switch {
		case g.leader == node:
			cpu += g.calls * c.p.leaderCPU.Seconds()
		case slices.Contains(g.nodes, node) && !c.dead[node]:
			cpu += g.calls * c.p.writes * c.p.followerCPU.Seconds()
		}
	}
	return cpu / c.p.cores
}

// busiest returns the node with the highest load.
func (c *cluster) busiest() int {
	best := 0
	for n := range c.p.nodes {
		if c.load(n) > c.load(best) {
			best = n
		}
	}
	return best
}

func (c *cluster) highestLoad() float64 { return c.load(c.busiest()) }

func (c *cluster) averageLoad() (sum float64) {
	for n := range c.p.nodes {
		sum += c.load(n) / float64(c.p.nodes)
	}
	return sum
}

func (c *cluster) largest() *group {
	return slices.MaxFunc(c.groups, func(a, b *group) int { return cmp.Compare(a.files, b.files) })
}

func (c *cluster) mostState() (most float64) {
	for n := range c.p.nodes {
		most = max(most, c.state(n))
	}
	return most
}

// fail makes nodes fail at the same time. After a while, each group that they led elects any of its other
// voters.
func (c *cluster) fail(nodes ...int) {
	for _, n := range nodes {
		c.dead[n] = true
	}
	for _, g := range c.groups {
		if !c.dead[g.leader] {
			continue
		}
		g.down = time.Duration((0.7 + 0.6*c.rand.Float64()) * float64(c.p.failover))
		if left := slices.DeleteFunc(slices.Clone(g.nodes), func(n int) bool { return c.dead[n] }); len(left) > voters/2 {
			g.leader = left[c.rand.IntN(len(left))]
		}
	}
}

// failZone makes all nodes in the zone of the busiest node fail.
func (c *cluster) failZone() {
	zone := c.zone(c.busiest())
	var nodes []int
	for n := range c.p.nodes {
		if c.zone(n) == zone {
			nodes = append(nodes, n)
		}
	}
	c.fail(nodes...)
}
