package statetest

import (
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// scanAll is more inodes than any test has, so that one QuotaScan counts everything.
const scanAll = 4096

func (g *Generator) quota() command.Command {
	if !g.accounting {
		g.accounting, g.scanNext = true, g.QuotaScanInodes == 0
		return &command.EnableQuotas{}
	}
	if g.QuotaScanInodes > 0 && g.choose(3) == 0 {
		return &command.QuotaScan{Inodes: g.QuotaScanInodes}
	}
	g.scanNext = g.QuotaScanInodes == 0
	if g.level >= state.LevelPolicies && g.choose(3) == 0 {
		return g.Policy()
	}
	q := &command.SetQuota{Remove: g.choose(3) == 0}
	if g.choose(4) == 0 {
		q.Of = fs.QuotaOf{User: true, UID: uint32(g.choose(3))}
		if g.level >= state.LevelGroupQuotas && g.step%2 == 0 {
			q.Of = fs.QuotaOf{Group: true, GID: q.Of.UID}
		}
	} else {
		q.Of.Path = g.subtree()
	}
	if q.Remove {
		return q
	}
	q.Change = fs.LimitChange{SetBytes: g.choose(2) == 0, SetInodes: g.choose(2) == 0,
		Limits: fs.Limits{Bytes: uint64(g.choose(3) * sizeMax), Inodes: uint64(g.choose(3) * 4)}}
	return q
}

// Policy returns a command about a policy. Next returns one from time to time.
func (g *Generator) Policy() command.Command {
	p := &command.SetPolicy{Path: g.subtree(), Remove: g.choose(3) == 0}
	if p.Remove {
		return p
	}
	p.Policy = fs.Policy{Compress: []string{"", "on", "off"}[g.choose(3)], Replicas: g.choose(fs.PolicyReplicasMax + 1),
		Code:      []string{"", "", "off", "2+1", "4+2"}[g.choose(5)],
		Placement: []string{"", "", "any", "z", "y,z"}[g.choose(5)]}
	return p
}

// trackBlobs remembers which new blobs a transaction has mapped.
func (g *Generator) trackBlobs(tx *fs.Tx, r *fs.TxResult) {
	if r == nil || r.Err != fs.CodeOK {
		return
	}
	for _, op := range tx.Ops {
		o, ok := op.(*fs.Write)
		for _, b := range tx.Blobs {
			if ok && slices.ContainsFunc(o.Extents, func(e fs.Extent) bool { return e.Blob == b.ID }) {
				g.mapped = append(g.mapped, b)
			}
		}
	}
	g.mapped = g.mapped[max(0, len(g.mapped)-4):]
}

// makeStripe codes one or two blobs, and leaves each on one node. Most of the time that is
// possible.
func (g *Generator) makeStripe() command.Command {
	nodes := slices.Clone(g.nodes)
	for i := range nodes {
		k := i + g.choose(len(nodes)-i)
		nodes[i], nodes[k] = nodes[k], nodes[i]
	}
	next := func() fs.NodeID {
		id := nodes[0]
		nodes = nodes[1:]
		return id
	}
	c := &command.MakeStripe{}
	length := uint32(0)
	for range 1 + g.choose(2) {
		b := g.blob()
		if len(g.mapped) > 0 && g.choose(8) > 0 {
			b = g.mapped[g.choose(len(g.mapped))]
		}
		home := next()
		others := slices.DeleteFunc(append(slices.Clone(g.nodes), g.removedNode),
			func(id fs.NodeID) bool { return id == home || id == "" })
		if g.choose(8) == 0 {
			others = nil
		}
		c.Data = append(c.Data, command.SetReplicas{Blob: b.ID, Add: []fs.NodeID{home}, Remove: others})
		c.Sums = append(c.Sums, []byte{byte(b.Sum)})
		length = max(length, b.Length)
	}
	for i := range 1 + g.choose(2) {
		id := fs.BlobID{Session: fs.ParitySession, Counter: uint64(2*g.step + i)}
		if len(g.stripes) > 0 && g.choose(8) == 0 {
			id = g.stripes[g.choose(len(g.stripes))]
		}
		c.Parity = append(c.Parity, fs.BlobInfo{ID: id, Length: length, Sum: 1, Replicas: []fs.NodeID{next()}})
	}
	return c
}
