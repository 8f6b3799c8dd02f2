package coherence

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
)

// All tools use the same cluster and mount. What one tool leaves must not disturb the next one.
func TestOrdinaryTools_WorkOnAMount(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3)
	m := c.Mount()
	local := t.TempDir()

	t.Run("tar", func(t *testing.T) {
		c.In(t)
		rig.MakeTree(t, filepath.Join(local, "tree"), 300)
		harness.Shell(t, time.Minute, local, "tar cf tree.tar tree")
		m.Sh(3*time.Minute, fmt.Sprintf("tar xf %[1]s/tree.tar && diff -r --no-dereference -x fifo tree %[1]s/tree && test -p tree/fifo", local))
		// This also compares modes, owners and times.
		m.Sh(time.Minute, fmt.Sprintf("tar df %s/tree.tar", local))
	})
	t.Run("git", func(t *testing.T) {
		c.In(t)
		harness.NeedProgram(t, "git")
		makeRepository(t, filepath.Join(local, "repo"))
		out := m.Sh(3*time.Minute, fmt.Sprintf("git clone -q %s/repo clone && git -C clone fsck --full && git -C clone status --porcelain", local))
		if strings.TrimSpace(out) != "" {
			t.Errorf("git status is not clean:\n%s", out)
		}
		m.Sh(time.Minute, `cd clone && git checkout -q -b work && echo more >> f1 &&
			git -c user.name=n -c user.email=e commit -qam more && git gc -q && git fsck --full`)
	})
	for _, mode := range []string{"delete", "truncate", "persist", "memory", "wal"} {
		t.Run("sqlite "+mode, func(t *testing.T) {
			c.In(t)
			harness.NeedProgram(t, "sqlite3")
			const commits = 60
			sql := &strings.Builder{}
			fmt.Fprintf(sql, "pragma journal_mode=%s; create table t(n integer primary key, s text);\n", mode)
			for i := range commits {
				fmt.Fprintf(sql, "begin; insert into t(s) values('%s'); commit;\n", strings.Repeat("x", 10*i))
			}
			db := mode + ".db"
			r := harness.Command{Dir: m.Dir, Argv: []string{"sqlite3", "-bail", db}, Stdin: sql.String(),
				Timeout: 3 * time.Minute}.Exec()
			if err := r.Failure(); err != nil {
				t.Fatal(err)
			}
			got := m.Sh(time.Minute, fmt.Sprintf("sqlite3 %s 'pragma integrity_check; select count(*) from t'", db))
			if want := fmt.Sprintf("ok\n%d\n", commits); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
	t.Run("large file", func(t *testing.T) {
		c.In(t)
		harness.Shell(t, time.Minute, local, "head -c 200M /dev/urandom > large")
		m.Sh(5*time.Minute, fmt.Sprintf("cp %[1]s/large large && cmp %[1]s/large large && cp large %[1]s/back && cmp %[1]s/large %[1]s/back", local))
	})
	t.Run("rm", func(t *testing.T) {
		c.In(t)
		m.Sh(3*time.Minute, "rm -rf ./* && test -z \"$(ls -A)\"")
	})
	m.Unmount()
	for _, n := range c.Nodes {
		n.Stop(15 * time.Second)
	}
}

func makeRepository(t *testing.T, dir string) {
	t.Helper()
	harness.Shell(t, time.Minute, filepath.Dir(dir), fmt.Sprintf(`git init -q %[1]s && cd %[1]s
		i=0; while [ $i -lt 60 ]; do
			seq $((i * 10)) > f$i; mkdir -p d$((i %% 5)); seq $i > d$((i %% 5))/g$i
			if [ $((i %% 6)) = 0 ]; then git add -A; git -c user.name=n -c user.email=e commit -qm "change $i"; fi
			i=$((i + 1))
		done
		git add -A; git -c user.name=n -c user.email=e commit -qm last`, dir))
}
