package metarpc

import (
	"slices"
	"sync"

	"dfs/fs"
)

// peers holds the addresses of the nodes that may be the leader.
type peers struct {
	seeds []string // configured addresses; never change

	mu      sync.Mutex
	learned []string // addresses of members, those that are alive first; at most peersMax
}

func newPeers(seeds []string) *peers { return &peers{seeds: slices.Clone(seeds)} }

// learn replaces the learned addresses by those of the current members.
func (p *peers) learn(nodes []fs.NodeInfo) {
	if len(nodes) == 0 {
		return
	}
	var alive, others []string
	for _, n := range nodes {
		switch {
		case n.Addr == "" || n.State == fs.NodeLeft:
		case n.State == fs.NodeAlive:
			alive = append(alive, n.Addr)
		default:
			others = append(others, n.Addr)
		}
	}
	learned := append(alive, others...)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.learned = learned[:min(len(learned), peersMax)]
}

// list returns every address once. Members that are alive come first.
func (p *peers) list() []string {
	p.mu.Lock()
	all := slices.Concat(p.learned, p.seeds)
	p.mu.Unlock()
	seen := make(map[string]bool, len(all))
	return slices.DeleteFunc(all, func(a string) bool {
		dup := seen[a]
		seen[a] = true
		return dup
	})
}
