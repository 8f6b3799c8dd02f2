package diagnosis

import (
	"testing"

	"dfs/fs"
)

func TestMountThatLostChanges_IsPartOfTheJudgement(t *testing.T) {
	x := healthy("a", "b", "c")
	x.Status.Sessions = make([]fs.SessionStatus, 2)
	x.Status.Sessions[1].Activity.LostFiles = 3
	if got := x.Findings(); len(got) != 1 || got[0].Name != "mount-lost-changes" || got[0].Severity != Critical {
		t.Errorf("the findings are %+v", got)
	}
}
