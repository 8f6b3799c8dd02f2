package knownnodes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/test/must"
)

func TestWith_AddsTheLatestMembersOnlyForTheSameCluster(t *testing.T) {
	dir := t.TempDir()
	want := func(named, all string) {
		t.Helper()
		if got := strings.Join(With(dir, strings.Fields(named)), " "); got != all {
			t.Errorf("for %s: got %s, want %s", named, got, all)
		}
	}
	want("a:1", "a:1")
	must.Succeed(t, Save(dir, []string{"b:1", "a:1"}, []string{"a:1"}))
	want("a:1", "a:1 b:1")
	must.Succeed(t, Save(dir, []string{"d:1", "c:1"}, []string{"a:1"}))
	want("a:1 e:1", "c:1 d:1 a:1 e:1")
	want("other:1", "other:1")

	must.Succeed(t, os.WriteFile(filepath.Join(dir, File), []byte("\ufeffc:1\r\n\r\na:1"), 0o644))
	want("a:1", "c:1 a:1")
	must.Succeed(t, os.WriteFile(filepath.Join(dir, File), []byte("a:1\nhttp://[\n"), 0o644))
	want("a:1", "a:1")
}
