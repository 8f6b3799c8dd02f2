package record

import (
	"dfs/fs"
	"dfs/fs/wire"
)

// Policies says how far the policies of trees have reached the blobs. The record exists from the
// first policy on. All fields but trees are Raft indexes.
type Policies struct {
	Trees uint64 // trees that have a policy
	// After this entry, files may want more than the policies of their blobs say. The results of a
	// policy scan that began before are worthless.
	Raised uint64
	// After this entry, the policies of some blobs may say more than files want.
	Lowered uint64
	Scanned uint64 // where the last complete policy scan began
	Placed  uint64 // the last entry with results of a scan that changed the zones of blobs
	// The last entry that changed the compression or the class of blobs that nodes had already.
	Compressed uint64
	// Moved is like Lowered, but only for the blobs of inodes that have an UnscannedKey.
	Moved uint64
}

func (r *Policies) wire(c *wire.Coder) {
	for _, n := range []*uint64{&r.Trees, &r.Raised, &r.Lowered, &r.Scanned, &r.Placed, &r.Compressed} {
		c.Uint64(n)
	}
	wire.Required(c, 1, &r.Moved, wire.Uint)
}

// Settled reports whether no policy scan is due.
func (r *Policies) Settled() bool { return r.Scanned >= max(r.Raised, r.Lowered, r.Moved) }

// Matter reports whether any tree or blob may have a policy.
func (r *Policies) Matter() bool { return r.Trees > 0 || !r.Settled() }

// ResultingPolicy returns the policy that results from those of a tree and of all trees around it.
// each calls a function for them, the innermost first.
func ResultingPolicy(each func(func(*Account) error) error) (p fs.Policy, err error) {
	err = each(func(a *Account) error {
		p = p.Over(a.Policy)
		return nil
	})
	return p.Resolved(), err
}

// PolicyOf returns the policy of a file, with everything that it inherits.
func PolicyOf(r Reader, ino fs.Ino) (fs.Policy, error) {
	i, err := FindInode(r, ino)
	if err != nil {
		return fs.Policy{}, err
	}
	return InheritedPolicy(r, i)
}

// InheritedPolicy is PolicyOf for an inode that has been read.
func InheritedPolicy(r Reader, i *Inode) (fs.Policy, error) {
	return ResultingPolicy(func(fn func(*Account) error) error {
		for tree := i.Tree; tree != 0; {
			a, err := ReadAccount(r, TreeKey(tree))
			if err == nil {
				err = fn(a)
			}
			if err != nil {
				return err
			}
			tree = a.Outer
		}
		return nil
	})
}
