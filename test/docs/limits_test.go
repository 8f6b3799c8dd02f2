package docs

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"dfs/fs"
	"dfs/test/must"
)

func TestLimitsInTheManual_AreThoseOfTheCode(t *testing.T) {
	page := strings.ReplaceAll(string(must.Get(os.ReadFile(root+"/docs/sizing.md"))), ",", "")
	for row, limit := range map[string]int{
		"name; target of a symlink":               fs.NameMax,
		"one extended attribute; all of an inode": fs.XattrMax >> 10,
		"snapshots":                           fs.SnapshotsMax,
		"hourly and daily snapshots together": fs.SnapshotsMax / 2,
		"clones that run at a time":           fs.TemporarySnapshotsMax,
		"accounts":                            fs.AccountsMax,
		"groups of an account's user":         fs.AccountGroupsMax,
		"join tokens":                         fs.TokensMax,
		"bytes in the name of a zone":         fs.ZoneMax,
		"revoked names":                       fs.RevokedMax,
		"locked ranges of one mount":          fs.LocksMax - fs.LocksHereMax,
		"locked ranges of a cluster":          fs.LocksTotalMax,
	} {
		if !strings.Contains(page, fmt.Sprintf("| %s | %d ", row, limit)) {
			t.Errorf("docs/sizing.md does not give %d for %q", limit, row)
		}
	}
}
