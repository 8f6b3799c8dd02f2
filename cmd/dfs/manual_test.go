package main

import (
	"testing"

	"dfs/cmd/internal/cli/clitest"
	"dfs/test/tier"
)

func TestManuals_KnowEveryCommandAndFlag(t *testing.T) {
	tier.Slow.Test(t)
	clitest.CheckFiles(t, command(nil), "1")
}
