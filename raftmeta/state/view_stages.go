package state

import (
	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// Stages returns at most limit stages; see DESIGN.md, "Stages".
func (v clusterView) Stages(limit int) ([]fs.Ino, error) {
	return record.TrashDirs(v.r, record.TrashStage, limit)
}
