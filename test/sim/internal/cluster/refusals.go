package cluster

import (
	"math"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/test/must"
)

// A leader of an earlier release refuses acknowledged work when a limit appears. Today's leader does so
// only after an absence, which is too rare to test how a mount handles it.

// Denied counts the refused transactions, in Env.Reached.
const Denied = "fault transaction refused"

// deny makes random transactions fail as if the cluster were full. It replaces a write, create or
// link with a precondition that never holds.
func (c *Cluster) deny(cmd command.Command) {
	tx, ok := cmd.(*command.Tx)
	if !ok || c.Denials == 0 {
		return
	}
	if _, seen := c.denied[tx.ID]; seen { // the state machine repeats its first result
		return
	}
	c.denied[tx.ID] = -1
	for i, op := range tx.Ops {
		// partial: the other operations need little or no space
		switch op.(type) {
		case *fs.Write, *fs.Create, *fs.Link:
			if c.Dice("denial").Float64() < c.Denials {
				c.Reached[Denied]++
				c.Notef("log", "FAULT no space for %v", Lazy(op.Describe))
				c.denied[tx.ID], tx.Ops[i] = i, &fs.Check{Ino: fs.RootIno, Version: math.MaxUint64}
				return
			}
		}
	}
}

// receive returns the mount's copy of a result. A refusal that deny has caused becomes ErrNoSpace.
func (n *Conn) receive(id fs.TxID, result *fs.TxResult) *fs.TxResult {
	result = must.Get(command.DecodeResult(command.EncodeResult(result)))
	ofCheck := result.Err == fs.CodeConflict || result.Err == fs.CodeAccess // a subtree hides the root
	if at, ok := n.c.denied[id]; ok && at == result.Failed && ofCheck {
		result.Err, n.link.NoSpaceAt = fs.CodeNoSpace, time.Now()
	}
	return result
}
