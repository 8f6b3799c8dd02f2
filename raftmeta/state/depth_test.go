package state_test

import (
	"slices"
	"strings"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/raftmeta/state/internal/record"
	growth "dfs/test/size"
	"dfs/test/tier"
)

// withChain returns a cluster with /top/d/d/…, in which the directory at depth n has inode n+1.
func withChain(t *testing.T, depth int) *cluster {
	c := withQuotas(t, state.NewestLevel)
	var ops []fs.Op
	for ino := fs.Ino(3); ino <= fs.Ino(depth+1); ino++ {
		ops = append(ops, &fs.Create{Parent: ino - 1, Name: "d", Ino: ino, Type: fs.TypeDir})
		if len(ops) == fs.TxOpsMax || ino == fs.Ino(depth+1) {
			c.do(&command.AllocInos{Session: c.s.ID, Epoch: c.s.Epoch, N: fs.TxOpsMax})
			c.do(c.newTx(ops...))
			ops = nil
		}
	}
	return c
}

func TestSize_LogEntriesInADeepTree(t *testing.T) {
	tier.Slow.Test(t)
	growth.Flat(t, record.AncestorsMax*5/8, "levels", func(n int) growth.Costs {
		c, bottom := withChain(t, n), fs.Ino(n+1)
		c.do(c.newTx(&fs.Create{Parent: 2, Name: "m", Ino: bottom + 1, Type: fs.TypeDir}))
		move := c.recordsOf(c.newTx(&fs.Rename{Parent: 2, Name: "m", NewParent: bottom, NewName: "m"}))
		c.do(c.newTx(&fs.RemoveTree{Parent: 1, Name: "top"}))
		prune := c.recordsOf(&command.PruneTree{Top: 2, Names: []fs.Name{{Dir: bottom, Name: "m"}}})
		return growth.Costs{"records read to move a directory": move, "records read by one PruneTree": prune}
	})
}

func TestRename_LimitsItsLoopChecks(t *testing.T) {
	tier.Slow.Test(t)
	const deepest = record.AncestorsMax + 1
	c := withChain(t, deepest)
	move := func(from, to fs.Ino) fs.Op { return &fs.Rename{Parent: from, Name: "m", NewParent: to, NewName: "m"} }
	var many []fs.Op
	for range 100 {
		many = append(many, move(2, deepest), move(deepest, 2))
	}
	for _, step := range []struct {
		ops  []fs.Op
		want fs.Code
	}{
		{[]fs.Op{&fs.Create{Parent: deepest + 1, Name: "m", Ino: deepest + 2, Type: fs.TypeDir}, move(deepest+1, 2)}, fs.CodeOK},
		{many[:2], fs.CodeOK},
		{many, fs.CodeTooManyExtents},
		{[]fs.Op{move(2, deepest+1)}, fs.CodeCrossDevice},
	} {
		if got := c.do(c.newTx(step.ops...)).Tx.Err; got != step.want {
			t.Errorf("%d operations: %v, want %v", len(step.ops), got, step.want)
		}
	}
}

// Only SetQuota and SetPolicy, which need an administrator, put one quota tree into another.
func TestSize_NestedQuotas(t *testing.T) {
	levels := growth.N(20, 200)
	c, bottom := withChain(t, levels), fs.Ino(levels+1)
	for n := range levels {
		c.do(&command.SetQuota{Of: fs.QuotaOf{Path: "/top" + strings.Repeat("/d", n)}})
		c.recordsOfQuotaScan()
	}
	c.dir(bottom+1, "other")
	c.limit(fs.QuotaOf{Path: "/other"}, 0, 0)
	c.refused(fs.CodeCrossDevice, &fs.Rename{Parent: 1, Name: "other", NewParent: bottom, NewName: "other"})
	create := func(dir, first fs.Ino) float64 {
		var ops []fs.Op
		for n := range 100 {
			ops = append(ops, &fs.Create{Parent: dir, Name: strings.Repeat("f", n+1), Ino: first + fs.Ino(n), Type: fs.TypeRegular})
		}
		return c.recordsOf(c.newTx(ops...))
	}
	more := create(bottom, 1000) - create(2, 2000)
	growth.AtMost(t, "records read by 100 creates, for each enclosing quota", more/float64(levels-1), 1.1)
}

// Older nodes have no limit, and all nodes must decide alike.
func TestRename_HasNoLimitOfTheDepthBelowItsLevel(t *testing.T) {
	tier.Slow.Test(t)
	const bottom = record.AncestorsMax + 3
	c := withQuotas(t, record.LevelBoundedDepth-1)
	ops := []fs.Op{&fs.Create{Parent: 2, Name: "m", Ino: bottom + 1, Type: fs.TypeDir}}
	for ino := fs.Ino(3); ino <= bottom; ino++ {
		ops = append(ops, &fs.Create{Parent: ino - 1, Name: "d", Ino: ino, Type: fs.TypeDir})
	}
	for some := range slices.Chunk(ops, fs.TxOpsMax) {
		c.do(&command.AllocInos{Session: c.s.ID, Epoch: c.s.Epoch, N: fs.TxOpsMax})
		c.ok(some...)
	}
	c.ok(&fs.Rename{Parent: 2, Name: "m", NewParent: bottom, NewName: "m"})
}
