package placement

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"dfs/fs"
)

// Policy picks one of several equally suitable nodes.
type Policy interface {
	// Name returns the name that Parse accepts.
	Name() string
	// Pick returns the index of one of nodes. nodes is ordered by id and not empty. Pick may change
	// d.
	Pick(d *Draw, use Use, nodes []Candidate) int
}

// Draw is the state of a series of picks: the random source and the round-robin position.
type Draw struct {
	Rand *rand.Rand
	// Turn is the node that round-robin picked last.
	Turn fs.NodeID
}

// NewDraw starts a series of picks. The same seed gives the same series.
func NewDraw(seed uint64) *Draw { return &Draw{Rand: rand.New(rand.NewPCG(seed, 0x9e3779b97f4a7c15))} }

// policies returns all policies in the order in which users see them.
func policies() []Policy { return []Policy{Random{}, RoundRobin{}, Weighted{}, P2C{}} }

// Names returns the names that Parse accepts.
func Names() []string {
	var names []string
	for _, p := range policies() {
		names = append(names, p.Name())
	}
	return names
}

// Parse returns the policy with this name. If there is none, the error is fs.ErrInvalid and lists
// all names.
func Parse(name string) (Policy, error) {
	for _, p := range policies() {
		if p.Name() == name {
			return p, nil
		}
	}
	return nil, fmt.Errorf("unknown placement policy %q; the policies are %s: %w",
		name, strings.Join(Names(), ", "), fs.ErrInvalid)
}

// Random picks every node with the same probability.
type Random struct{}

// Name is "random".
func (Random) Name() string { return "random" }

// Pick implements Policy.
func (Random) Pick(d *Draw, _ Use, nodes []Candidate) int { return d.Rand.IntN(len(nodes)) }

// RoundRobin picks the nodes in turn, ordered by id. It continues after the last one even if nodes
// have come or gone.
type RoundRobin struct{}

// Name is "round-robin".
func (RoundRobin) Name() string { return "round-robin" }

// Pick implements Policy.
func (RoundRobin) Pick(d *Draw, _ Use, nodes []Candidate) int {
	next := max(slices.IndexFunc(nodes, func(c Candidate) bool { return c.ID > d.Turn }), 0)
	d.Turn = nodes[next].ID
	return next
}

// Weighted picks each node with a probability proportional to its weight; see [Weights].
type Weighted struct{}

// Name is "weighted".
func (Weighted) Name() string { return "weighted" }

// Pick implements Policy.
func (Weighted) Pick(d *Draw, use Use, nodes []Candidate) int {
	weights := Weights(use, nodes)
	sum := 0.0
	for _, w := range weights {
		sum += w
	}
	x := d.Rand.Float64() * sum
	for i, w := range weights {
		if x < w {
			return i
		}
		x -= w
	}
	return len(nodes) - 1 // reached only through rounding errors
}

// P2C is the power of two choices (Mitzenmacher 1996): it takes two random nodes and picks the one
// with the greater weight. It works with outdated loads, because it only has to avoid the worse of
// the two.
type P2C struct{}

// exploration is the share of picks in which P2C takes any random node. Otherwise the node with the
// lowest weight would never be picked.
const exploration = weightFloor

// Name is "p2c".
func (P2C) Name() string { return "p2c" }

// Pick implements Policy.
func (P2C) Pick(d *Draw, use Use, nodes []Candidate) int {
	n := len(nodes)
	if n == 1 {
		return 0
	}
	if d.Rand.Float64() < exploration {
		return d.Rand.IntN(n)
	}
	a := d.Rand.IntN(n)
	b := (a + 1 + d.Rand.IntN(n-1)) % n
	weights := Weights(use, nodes)
	if weights[b] > weights[a] {
		return b
	}
	return a
}
