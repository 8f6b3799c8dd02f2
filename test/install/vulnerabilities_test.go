package install

import (
	"debug/buildinfo"
	"fmt"
	goversion "go/version"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"dfs/test/harness"
	"dfs/test/must"
)

// toolchain returns the oldest Go that may build the programs, such as "go1.26.12".
func toolchain(t *testing.T) string {
	t.Helper()
	line := regexp.MustCompile(`(?m)^toolchain (\S+)$`).FindSubmatch(must.Get(os.ReadFile(repository + "/go.mod")))
	if line == nil {
		t.Fatal("go.mod names no toolchain")
	}
	return string(line[1])
}

// checkToolchain checks that a program was built with the toolchain of go.mod, or a later one.
func checkToolchain(t *testing.T, program string) {
	t.Helper()
	info, err := buildinfo.ReadFile(program)
	must.Succeed(t, err)
	if goversion.Compare(info.GoVersion, toolchain(t)) < 0 {
		t.Errorf("%s was built with %s, which is older than %s", program, info.GoVersion, toolchain(t))
	}
}

// newDatabase returns the URL of a database with one invented vulnerability. It is in a function
// that the node calls, in all versions of Go before fixed. https://go.dev/security/vuln/database has
// the format.
func newDatabase(t *testing.T, fixed string) string {
	dir := t.TempDir()
	must.Succeed(t, os.Mkdir(dir+"/index", 0o755), os.Mkdir(dir+"/ID", 0o755))
	const modified = `"modified": "2020-01-01T00:00:00Z"`
	for name, text := range map[string]string{
		"index/db.json":      `{` + modified + `}`,
		"index/modules.json": fmt.Sprintf(`[{"path": "stdlib", "vulns": [{"id": "GO-2020-9999", %s, "fixed": %q}]}]`, modified, fixed),
		"ID/GO-2020-9999.json": fmt.Sprintf(`{"id": "GO-2020-9999", %s, "summary": "invented", "affected": [{
			"package": {"name": "stdlib", "ecosystem": "Go"},
			"ranges": [{"type": "SEMVER", "events": [{"introduced": "0"}, {"fixed": %q}]}],
			"ecosystem_specific": {"imports": [{"path": "os", "symbols": ["Rename"]}]}}],
			"database_specific": {"url": "https://example.com"}}`, modified, fixed),
	} {
		write(t, filepath.Join(dir, name), text)
	}
	return "file://" + dir
}

func TestMakeVulnerabilities_PassesOnlyIfItHasCheckedAndFoundNothing(t *testing.T) {
	t.Parallel()
	harness.NeedProgram(t, "make")
	for _, c := range []struct {
		name, database, says string
		passes               bool
	}{
		{"mended in the toolchain", newDatabase(t, strings.TrimPrefix(toolchain(t), "go")), "No vulnerabilities found", true},
		{"not mended", newDatabase(t, "1.999.0"), "GO-2020-9999", false},
		{"missing database", "file://" + t.TempDir() + "/missing", "Nothing was checked", false},
		{"empty database", "file://" + t.TempDir(), "Nothing was checked", false},
		{"server that is down", "http://" + harness.FreeAddr(t), "Nothing was checked", false},
	} {
		// The analysis of all programs is slow, and one package shows the same.
		r := harness.Command{Timeout: 10 * time.Minute, Argv: []string{"make", "-sC", repository, "vulnerabilities",
			"VULNDB=" + c.database, "PROGRAMS=./fs/durable"}}.Exec()
		if (r.Code == 0) != c.passes || !strings.Contains(r.Out+r.Err, c.says) {
			t.Errorf("%s: want %q, and success %t; got %+v", c.name, c.says, c.passes, r)
		}
	}
}
