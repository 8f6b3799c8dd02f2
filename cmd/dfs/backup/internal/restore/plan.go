package restore

import (
	"cmp"
	"context"
	"encoding/binary"
	"slices"

	"dfs/cmd/dfs/internal/bulk"
	"dfs/cmd/dfs/internal/scratch"
	"dfs/fs"
)

// plan says which pool has each blob, and where. There is a pool for each policy, because the cluster
// stores data as the file to which it is written wants.
type plan struct {
	from     *selection
	policies map[fs.Ino]fs.Policy // of the directories that get theirs before the data
	replicas int                  // without a policy

	pools []poolPlan     // the first one has the policy of the destination
	blobs *scratch.Table // the number of each blob's pool; empty without policies
	names uint64
	// linked has the files whose other names were not met yet, and crossing those with names under
	// different policies.
	linked   map[fs.Ino]linkedFile
	crossing map[fs.Ino]bool
}

type poolPlan struct {
	*bulk.Plan
	policy fs.Policy
}

type linkedFile struct {
	tree      fs.Ino
	namesLeft uint32
}

// policyTree is the innermost directory with a policy, and the settings that apply in it.
type policyTree struct {
	root   fs.Ino
	policy fs.Policy
}

func (j *Job) makePlan(ctx context.Context, from *selection, replicas int) (_ *plan, err error) {
	p := &plan{from: from, replicas: replicas, linked: map[fs.Ino]linkedFile{}, crossing: map[fs.Ino]bool{}}
	if p.policies, err = j.earlyPolicies(from); err != nil {
		return nil, err
	}
	p.pools = []poolPlan{{policy: p.policies[from.top]}}
	delete(p.policies, from.top)
	if p.blobs, err = scratch.NewTable(j.Temp); err != nil {
		return nil, err
	}
	if err := p.layOut(ctx, j.Temp); err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

func (p *plan) close() {
	p.blobs.Close()
	for _, pool := range p.pools {
		if pool.Plan != nil {
			pool.Close()
		}
	}
}

func (p *plan) layOut(ctx context.Context, temp string) error {
	all, err := bulk.NewPlan(temp, func(add bulk.AddFunc) error {
		return p.collect(ctx, p.from.top, policyTree{policy: p.pools[0].policy}, add)
	})
	if p.linked = nil; err != nil || len(p.pools) == 1 {
		p.pools[0].Plan = all
		return err
	}
	defer all.Close()
	for i := 0; i < len(p.pools) && err == nil; i++ {
		p.pools[i].Plan, err = all.Part(temp, func(id fs.BlobID) (bool, error) {
			n, _, err := p.poolOf(id)
			return n == i, cmp.Or(err, ctx.Err())
		})
	}
	return err
}

func (p *plan) collect(ctx context.Context, dir fs.Ino, in policyTree, add bulk.AddFunc) error {
	if own, has := p.policies[dir]; has {
		in = policyTree{dir, own.Over(in.policy)}
	}
	return p.from.eachEntry(dir, func(e *fs.Dirent) error {
		if p.names++; e.Attr.IsDir() {
			return p.collect(ctx, e.Attr.Ino, in, add)
		}
		p.noteLink(&e.Attr, in.root)
		return p.from.eachExtent(&e.Attr, func(x *fs.Extent) error {
			return cmp.Or(ctx.Err(), add(e.Attr.Ino, x), p.choosePool(x, in.policy))
		})
	})
}

func (p *plan) noteLink(a *fs.Attr, tree fs.Ino) {
	if a.Nlink < 2 || len(p.policies) == 0 {
		return
	}
	f := cmp.Or(p.linked[a.Ino], linkedFile{tree, a.Nlink})
	if f.tree != tree {
		p.crossing[a.Ino] = true
	}
	f.namesLeft--
	p.linked[a.Ino] = f
	if f.namesLeft == 0 {
		delete(p.linked, a.Ino)
	}
}

// choosePool puts the blob of an extent into the pool that satisfies all of its files so far.
func (p *plan) choosePool(x *fs.Extent, policy fs.Policy) error {
	if x.Inline() || len(p.policies) == 0 {
		return nil
	}
	n, known, err := p.poolOf(x.Blob)
	if err != nil || known && p.pools[n].policy == policy {
		return err
	}
	if known {
		policy = policy.Join(p.pools[n].policy, p.replicas)
		if p.pools[0].policy.HasClasses() { // Join leaves classes empty, which the pool would inherit
			ofNew, ofOld := policy.ClassOf(false), policy.ClassOf(true)
			policy.Class, policy.OldClass = cmp.Or(ofNew, fs.PolicyAny), cmp.Or(ofOld, fs.PolicyAny)
		}
		policy = policy.Over(p.pools[0].policy)
		if policy.Validate() != nil { // the joined list of zones is too long
			policy.Placement = fs.PolicyAny
		}
	}
	if n = slices.IndexFunc(p.pools, func(pool poolPlan) bool { return pool.policy == policy }); n < 0 {
		n, p.pools = len(p.pools), append(p.pools, poolPlan{policy: policy})
	}
	return p.blobs.Set(bulk.BlobKey(x.Blob), binary.BigEndian.AppendUint32(nil, uint32(n)))
}

func (p *plan) poolOf(id fs.BlobID) (n int, known bool, err error) {
	value, err := p.blobs.Get(bulk.BlobKey(id))
	if err != nil || value == nil {
		return 0, false, err
	}
	return int(binary.BigEndian.Uint32(value)), true, nil
}

func (p *plan) bytes() (sum uint64) {
	for _, pool := range p.pools {
		sum += pool.Bytes
	}
	return sum
}
