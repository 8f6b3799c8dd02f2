package trash

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"dfs/fs"
	"dfs/raftmeta/state"
)

// checkTries is how often a tree is checked if it changes meanwhile.
const checkTries = 4

// Gate makes the check of a tree and its removal one step, without stopping other transactions
// during the check. It notes what these change, and checks again if that was in the tree.
//
// The zero value is ready. Its methods may be called from any goroutine.
type Gate struct {
	// proposing is held shared while a transaction is proposed, and exclusively at the beginning
	// of a check and for the removal. It is taken before mu.
	proposing sync.RWMutex

	mu     sync.Mutex
	checks map[*check]struct{}
}

type check struct {
	root    bool
	changed map[fs.Ino]struct{}
}

// Pass calls propose for a transaction that removes no tree.
func (g *Gate) Pass(tx *fs.Tx, propose func()) {
	g.proposing.RLock()
	defer g.proposing.RUnlock()
	g.note(tx)
	propose()
}

func (g *Gate) note(tx *fs.Tx) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for c := range g.checks {
		for _, op := range tx.Ops {
			if !mayForbidRemoval(op, c.root) {
				continue
			}
			for _, ino := range op.Effects().Changes {
				c.changed[ino] = struct{}{}
			}
		}
	}
}

// mayForbidRemoval reports whether an operation in a tree can keep a user from removing the tree.
func mayForbidRemoval(op fs.Op, root bool) bool {
	// partial: the default clause assumes the worst of any other operation
	switch o := op.(type) {
	case *fs.CheckName, *fs.Unlink, *fs.Rmdir, *fs.Write, *fs.Allocate, *fs.Clone:
		return false
	case *fs.Create, *fs.Removexattr:
		return !root
	case *fs.Setattr:
		return !root && o.Set&(fs.SetMode|fs.SetUID|fs.SetGID) != 0
	case *fs.Setxattr:
		return o.Flags == fs.XattrSetFlags || !root && fs.IsACL(o.Name)
	default:
		return true
	}
}

// Removal is a transaction that removes a tree.
type Removal struct {
	Op    *fs.RemoveTree
	Then  []fs.Op // the later operations of the transaction
	Local Local
	// Settle has the other mounts commit what they have changed in some inodes.
	Settle  func(context.Context, []fs.Ino) error
	Propose func()
}

// NewRemoval returns the Removal for operations of which one, at an index, is an fs.RemoveTree.
// ErrInvalid: the others could change what is checked.
func NewRemoval(ops []fs.Op, at int, local Local) (*Removal, error) {
	r := &Removal{Op: ops[at].(*fs.RemoveTree), Then: ops[at+1:], Local: local}
	changes := func(op fs.Op) bool {
		_, checksVersion := op.(*fs.Check)
		_, checksName := op.(*fs.CheckName)
		return !checksVersion && !checksName
	}
	takesName := func(op fs.Op) bool {
		o, is := op.(*fs.Rename)
		return is && o.NewParent == r.Op.Parent && o.NewName == r.Op.Name
	}
	if slices.ContainsFunc(ops[:at], changes) || len(r.Then) > 1 || len(r.Then) == 1 && !takesName(r.Then[0]) {
		return nil, fmt.Errorf("the removal of a tree needs a transaction of its own: %w", fs.ErrInvalid)
	}
	return r, nil
}

// Remove calls r.Propose if the user may remove the whole tree at that moment. Otherwise it returns
// the refusal; see fs.RemoveTree. The check ends with ctx.
func (g *Gate) Remove(ctx context.Context, r *Removal) error {
	var settled []fs.Ino
	for range checkTries {
		done, err := g.tryRemove(ctx, r, &settled)
		if err != nil && ctx.Err() != nil {
			return fmt.Errorf("the check of the tree takes too long: %w", fs.ErrBusy)
		}
		if done || err != nil {
			return err
		}
	}
	return fmt.Errorf("the tree keeps changing: %w", fs.ErrBusy)
}

// tryRemove checks the tree once. settled lists the inodes whose buffered changes the last attempt made
// other mounts commit. A refusal is final only if the check has read exactly these inodes.
func (g *Gate) tryRemove(ctx context.Context, r *Removal, settled *[]fs.Ino) (done bool, err error) {
	c := g.begin(r.Op.By.Root)
	defer g.end(c)
	var top fs.Ino
	var relied []fs.Ino
	err = r.Local(func(v state.View, _ uint64) (err error) {
		top, relied, err = v.MayRemoveTree(r.Op, ctx.Err)
		return err
	})
	inDoubt := (errors.Is(err, fs.ErrAccess) || errors.Is(err, fs.ErrPermission)) && !slices.Equal(relied, *settled)
	if *settled = relied; inDoubt {
		err = nil
	}
	for part := range slices.Chunk(relied, fs.TxOpsMax) {
		if err == nil {
			err = r.Settle(ctx, part)
		}
	}
	if err != nil || inDoubt {
		return false, err
	}
	g.proposing.Lock()
	defer g.proposing.Unlock()
	changed := false
	err = r.Local(func(v state.View, _ uint64) (err error) {
		for ino := range c.changed {
			if changed, err = v.Within(ino, top); changed || err != nil {
				break
			}
		}
		return errors.Join(err, ctx.Err())
	})
	if changed || err != nil {
		return false, err
	}
	g.note(&fs.Tx{Ops: r.Then})
	r.Propose()
	return true, nil
}

// begin waits for the transactions that are being proposed, so that the check sees them.
func (g *Gate) begin(root bool) *check {
	g.proposing.Lock()
	defer g.proposing.Unlock()
	g.mu.Lock()
	defer g.mu.Unlock()
	c := &check{root: root, changed: map[fs.Ino]struct{}{}}
	if g.checks == nil {
		g.checks = map[*check]struct{}{}
	}
	g.checks[c] = struct{}{}
	return c
}

func (g *Gate) end(c *check) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.checks, c)
}
