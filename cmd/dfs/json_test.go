package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admintest"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/test/harness"
	"dfs/test/must"
	"dfs/test/tier"
)

// scripter runs commands with --json, and notes which of their forms it has seen.
type scripter struct {
	*operator
	seen map[string]bool // by formKey
}

func formKey(cmd *cobra.Command, form output.JSONForm) string {
	return fmt.Sprint(cmd.CommandPath(), ": ", form.Type)
}

// json runs a command, which must succeed, and print each of the texts in compact JSON.
func (s *scripter) json(line string, texts ...string) {
	s.t.Helper()
	s.check(line, s.exec("sh", "-c", "dfs "+line+" --json"), cli.ExitOK, texts...)
}

// check wants standard output to have nothing but a declared form of the command.
func (s *scripter) check(line string, r harness.Result, code int, texts ...string) {
	s.t.Helper()
	if r.Code != code {
		s.t.Fatalf("dfs %s: exit code %d: %s%s", line, r.Code, r.Out, r.Err)
	}
	cmd, _, err := command(nil).Find(strings.Fields(line))
	must.Succeed(s.t, err)
	forms, values := output.JSONForms(cmd), []string{r.Out}
	if forms[0].Lines {
		values = strings.Split(strings.TrimSuffix(r.Out, "\n"), "\n")
	}
	compact := &bytes.Buffer{}
	for _, text := range values {
		var value any
		if err := errors.Join(json.Unmarshal([]byte(text), &value), json.Compact(compact, []byte(text))); err != nil {
			s.t.Fatalf("dfs %s: %v in:\n%s", line, err, r.Out)
		}
		var faults []error
		for _, form := range forms {
			if err := conforms(value, form.Type); err != nil {
				faults = append(faults, err)
			} else {
				s.seen[formKey(cmd, form)] = true
			}
		}
		if len(faults) == len(forms) {
			s.t.Errorf("dfs %s: %v", line, faults)
		}
	}
	for _, text := range texts {
		if !strings.Contains(compact.String(), text) {
			s.t.Errorf("dfs %s lacks %s: %s", line, text, compact)
		}
	}
}

func TestEveryCommandWithJSON_PrintsOnlyItsDeclaredFields(t *testing.T) {
	tier.E2E.Test(t)
	harness.Parallel(t)
	c := harness.StartCluster(t, 1, "--session-timeout", "2s")
	s := &scripter{newOperator(t, c), map[string]bool{}}
	s.awaitFiles()
	scriptFiles(s)
	scriptBackups(s)
	scriptMirror(s, c)
	scriptAccess(s)
	scriptRescue(s, c)
	m := c.Mount()
	scriptMount(s, m)
	scriptCluster(s, c, m)

	s.seen["dfs watch: inspect.missingLine"] = true // it needs two nodes to fail at once
	eachCommand(command(nil), func(cmd *cobra.Command, _ []string) {
		for _, form := range output.JSONForms(cmd) {
			if !s.seen[formKey(cmd, form)] {
				t.Errorf("this test does not run %s", formKey(cmd, form))
			}
		}
	})
}

func scriptFiles(s *scripter) {
	s.sh("seq 100000 >f; echo g >g")
	s.json("version", `{"Version":"`)
	s.json("mkdir dfs:/d", `[{"Path":"dfs:/d"}]`)
	s.json("ls /d", "[]")
	s.json("snapshot create before", `"Name":"before"`)
	s.json("cp f g dfs:/d", `[{"Source":"f","Target":"dfs:/d/f","Files":1},{"Source":"g",`)
	s.json("clone dfs:/d dfs:/e", `"Target":"dfs:/e"`)
	s.json("ls /d /e/g", `{"Dir":"/d","Name":"f","Type":"file","Mode":"0`, `"Size":588895`, `{"Dir":"/e","Name":"g"`)
	s.json("du /d", `"path":"/d"`)
	s.json("explain /d/f", `"Size":588895`)
	s.json("snapshot diff before", `{"Change":"added","Path":"/e","Type":"directory"}`)
	s.json("snapshot ls", `"Name":"before"`)
	s.json("snapshot schedule --daily 3", `"Daily":3`)
	s.json("quota set /e --inodes 50", `"Path":"/e"`, `"Inodes":50`)
	s.json("quota ls", `"Path":"/e"`)
	s.json("policy set /e --compress on", `"Compress":"on"`)
	s.json("policy show /e/none", `"Exists":false`, `"CompressFrom":"/e"`)
	s.json("policy ls", `"Compress":"on"`)
	s.sh("mkdir old; echo o >old/o")
	s.json("import old dfs:/imported", `"Copied":1,`)
}

func scriptBackups(s *scripter) {
	s.sh("echo one >key; echo two >key2; dfs backup ./b --key-file key --keep 5")
	const place = " ./b --key-file key"
	s.json("backup --snapshot --keep 4"+place, `"Complete":true`, `"CopiedBytes":0`) // other rules print a preview
	s.json("backup ls"+place, `"State":"complete"`)
	s.json("backup files"+place, `{"Path":"/d/f","Type":"file"`)
	s.json("backup files --versions"+place+" /d/f", `"File":{"Path":"/d/f"`)
	s.json("backup verify"+place, `"Intact":true`)
	s.json("backup verify --compare"+place, `"Differences":0`)
	s.json("backup prune --keep 1 --dry-run"+place, `"WouldDelete":["2`)
	s.json("backup prune --keep 1"+place, `"Deleted":["2`)
	s.json("backup key add"+place+" key2", `"Name":"`)
	s.json("backup key ls"+place, `"InUse":true`, `"InUse":false`)
	s.json("restore --path /d --to /r"+place, `"Path":"/r"`, `"Damaged":0`)
}

func scriptMirror(s *scripter, primary *harness.Cluster) {
	second := &scripter{newOperator(s.t, harness.StartCluster(s.t, 1)), s.seen}
	second.awaitFiles()
	source := " dfs://" + primary.Addrs()
	second.json("mirror follow --once"+source, `"Snapshot":"mirror-`)
	second.json("mirror promote", `"PromotedEarlier":false`)
	second.json("mirror promote", `"PromotedEarlier":true`)
	second.json("mirror demote --undo-promotion"+source, `"Snapshot":"before-mirror-`)
	second.json("mirror resync", `"Snapshot":"before-resync-`)
}

func scriptAccess(s *scripter) {
	s.json("account add alice --user nobody --read-only", `"User":"nobody"`, `"Name":"alice"`, `"ReadOnly":true`)
	var reset struct{ Secret string }
	r := s.exec("sh", "-c", "dfs account reset alice --json")
	s.check("account reset", r, cli.ExitOK)
	must.Succeed(s.t, json.Unmarshal([]byte(r.Out), &reset))
	s.sh("echo " + reset.Secret + " >secret; dfs ls --token-file secret")
	s.json("account ls", `"Name":"alice"`)
	s.json("limit set --account alice --calls 500", `"Calls":500`)
	s.json("limit ls", `"Account":"alice"`)
	s.json("limit rm --account alice", `"Calls":0`)

	s.json("ca init", `{"Dir":"dfs-ca"}`)
	s.json("ca issue --role admin --days 9", `"Role":"admin","Dir":"dfs-ca/admin","Days":9`)
	s.json("ca renew dfs-ca/admin", `"Name":"admin"`)
	addr, _ := admintest.StartTLSCluster(s.t, filepath.Join(s.dir, "dfs-ca"))
	withTLS := " --tls-dir dfs-ca/admin --addr " + addr
	s.json("join-token --uses 3"+withTLS, `"Uses":3,"Token":"`)
	s.json("join-token ls"+withTLS, `"Uses":3`)
	must.Eventually(s.t, time.Minute, func() error { return s.exec("sh", "-c", "dfs ca revoke --force thief"+withTLS).Failure() })
	s.json("ca revoked"+withTLS, `"Name":"thief"`)
	s.json("machine ls"+withTLS, `"Name":"admin","Roles":["admin"]`)
}

func scriptMount(s *scripter, m *harness.Mount) {
	dir := m.Path("d")
	s.json("warm "+dir, `"Files":2`)
	s.json("trash set "+dir+" 2d", `{"keep_seconds":172800}`)
	s.sh("dfs rm dfs:/d/g")
	s.json("trash ls "+dir, `"name":"g"`)
	s.json("undelete "+dir+"/g", `{"Path":"`+dir+`/g"`)
	s.json("bench --only sync --time 10ms --files 1 --size 1MiB "+s.dir, `"Group":"sync"`)
	s.json("mount ls", `"Path":"`+m.Dir)
	s.json("mount upgrade "+m.Dir, `"Error":""`)
	s.check("lock ls", s.exec("flock", dir+"/f", "dfs", "lock", "ls", "--json"), cli.ExitOK, `"Locks":[`)
	// The loop ends with the command, which SIGTERM ends after its first line or its time.
	const busy = `dfs %s --json >out & pid=$!; while kill -0 $pid; do touch %s/f; sync %[2]s/f; %s; sleep 0.1; done; wait $pid; cat out`
	for line, end := range map[string]string{"trace --duration 1s " + dir: ":", "trace --summary --duration 1s " + dir: ":",
		"watch /d": "[ -s out ] && kill $pid && break"} {
		s.check(line, s.exec("bash", "-c", "rm -f out; "+fmt.Sprintf(busy, line, dir, end)), cli.ExitOK, "d/f")
	}
}

func scriptCluster(s *scripter, c *harness.Cluster, m *harness.Mount) {
	node := `"` + c.Nodes[0].Name + `"`
	for _, line := range []string{"status", "node ls", "node disk ls", "raft status", "scrub", "scrub --now", "fsck",
		"top --once --interval 100ms", "recover", "node maintenance " + c.Nodes[0].Name, "events"} {
		s.json(line, node)
	}
	s.json("repair set --pause 1h", `"Paused":true`)
	s.json("repair", `"Paused":true`)
	s.sh("dfs quota set /e --inodes 1")
	must.Eventually(s.t, time.Minute, func() error { return s.exec("sh", "-c", "dfs accept | grep quota-").Failure() })
	finding := strings.Fields(s.sh("dfs accept | grep quota-"))[0]
	s.check("doctor", c.Dfs(c.Addrs(), "doctor", "--json"), cli.ExitFailed, finding)
	s.json("accept --for 1h "+finding, finding)
	s.json("accept", `"Accepted":true`)
	s.check("node ok-to-stop", c.Dfs(c.Addrs(), "node", "ok-to-stop", "--each", "--json"), cli.ExitFailed, `"Safe":false`)
	s.json("growth", "[]")
	s.sh("dfs alerts add hook http://127.0.0.1:1/hidden")
	s.json("alerts ls", `{"Name":"hook","Format":"json","Target":"http://127.0.0.1:1/…"`)
	s.sh("dfs alerts rm hook")
	s.json("tx ls", `"State":"committed"`)
	s.json("tx show "+strings.Fields(s.sh("dfs tx ls | grep committed"))[0], `"State":"committed"`)
	s.json("debug profile", m.Dir)
	metrics, bundle := strings.TrimPrefix(c.Nodes[0].MetricsURL(""), "http://"), s.dir+"/bundle.tgz"
	s.check("debug bundle", c.Dfs(c.Addrs(), "debug", "bundle", bundle, "--metrics", metrics, "--json"), cli.ExitOK, bundle)
	s.sh(`echo '[{"id": "a", "disk_total": 1000000000, "disk_free": 900000000}]' >nodes`)
	s.json("lb simulate --nodes nodes --picks 10", `"a"`)
}

// scriptRescue makes a mount lose a file: another mount changes its directory while it is stopped.
func scriptRescue(s *scripter, c *harness.Cluster) {
	m, other := c.MountThatSaves("--flush-age=1m"), c.Mount()
	m.Sh(time.Minute, "mkdir contested calm")
	s.sh("dfs sync " + m.Dir)
	m.Sh(time.Minute, "echo new >calm/f; mkdir contested/both")
	m.Signal(syscall.SIGSTOP)
	other.Sh(time.Minute, "mkdir contested/both; sync contested")
	m.Signal(syscall.SIGCONT)
	m.Sh(time.Minute, "until grep -q 'files are saved in' .dfs/status; do sleep 0.05; done")
	s.json("rescue ls "+m.RescueDir, `{"Path":"calm/f","Size":4,"State":"new`)
	s.json("rescue apply "+m.RescueDir, `"Dir":"calm","InPlace":true`)
}
