package arch

import (
	"regexp"
	"strings"
	"testing"
)

// A failed leadership transfer of hashicorp/raft can block all later terms of its node. raft-autopilot
// starts one if its promoter names a leader.
func TestSources_DoNotUseTheLeadershipTransferOfRaft(t *testing.T) {
	transfer := regexp.MustCompile(`\.LeadershipTransfer(ToServer)?\(|changes\.Leader\b`)
	forbid(t, transfer, "use raftmeta/internal/succession", func(name string) bool {
		return !strings.HasSuffix(name, "_test.go") && !strings.HasPrefix(name, "test/planted/")
	})
}
