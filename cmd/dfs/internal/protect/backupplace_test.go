package protect

import (
	"os"
	"testing"

	"dfs/cmd/dfs/internal/admin"
	"dfs/test/must"
)

func TestMistypedSubcommand_IsNoPlace(t *testing.T) {
	t.Chdir(t.TempDir())
	must.Succeed(t, os.Mkdir("check", 0o700))
	cmd := BackupCommand(&admin.Options{})
	for place, refused := range map[string]bool{"status": true, "LIST": true, "verfy": true, "vreify": true, "prunes": true,
		"lss": true, "check": false, "./status": false, "verify/": false, "b": false, "backups": false, "place": false} {
		if err := checkPlaceArg(cmd, place); (err != nil) != refused {
			t.Errorf("%q: %v", place, err)
		}
	}
}
