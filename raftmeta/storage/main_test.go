package storage

import (
	"testing"

	"dfs/raftmeta/storage/internal/storagetest"
)

func TestMain(m *testing.M) { storagetest.Main(m) }
