package membership

import (
	"fmt"
	"testing"

	"dfs/fs"
)

func TestSuccessors_AreFastServersWithSpace(t *testing.T) {
	best, lastResort := rankSuccessors([]fs.NodeInfo{
		{ID: "small", Load: fs.Load{MetaFreeBytes: 1}},
		{ID: "witness", Witness: true, Draining: true, Load: fs.Load{MetaFreeBytes: 8}},
		{ID: "slow", Load: fs.Load{MetaFreeBytes: 9, Slow: true}},
		{ID: "full", Load: fs.Load{MetaFull: true}},
		{ID: "drained", Draining: true, Load: fs.Load{MetaFreeBytes: 2}},
	})
	if got, want := fmt.Sprint(best, lastResort), "[drained small] [slow witness]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
