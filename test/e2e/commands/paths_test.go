package commands

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/test/harness"
	"dfs/test/must"
)

// pathCommand is a command line with a path. {name/} is a directory and {name} a file below the
// test's directory, as the user types them. In the other fields, TOP is that directory from the
// root of the filesystem.
type pathCommand struct {
	line  string
	says  string
	code  int
	then  string // a script that must succeed afterwards in the directory
	local bool   // a path without the prefix is one on this machine
}

// pathCommands run in this order. Those that would not end, or take long, get a missing directory.
var pathCommands = []pathCommand{
	{line: "ls {d/}", says: "needle"},
	{line: "cat {d/needle}", says: "content"},
	{line: "explain {d/}", says: "TOP/d: directory"},
	{line: "du {d/}", says: "TOP/d"},
	{line: "lock ls {d/needle}", says: "INODE"},
	{line: "watch {missing/}", says: "TOP/missing:", code: 1},
	{line: "bench {missing/}", says: "TOP/missing", code: 1, local: true},
	{line: "sync {d/}", local: true},
	{line: "warm {d/}"},
	{line: "trace {d/} --duration 1ms", says: "tracing"},
	{line: "mkdir {new/}", then: "test -d new"},
	{line: "cp /etc/passwd {new/}", then: "cmp new/passwd /etc/passwd", local: true},
	{line: "clone {new/} {copy/}", then: "test -f copy/passwd"},
	{line: "import WORK/ca {imported/}", then: "test -f imported/ca.crt"},
	{line: "mv {copy/} {d/}", then: "test -f d/copy/passwd"},
	{line: "trash set {d/} 2w", says: "14d"},
	{line: "rm -r {d/copy/}", then: "test ! -e d/copy"},
	{line: "trash ls {d/}", says: "copy/"},
	{line: "undelete {d/copy/}", then: "test -f d/copy/passwd"},
	{line: "rm {d/copy/passwd}"},
	{line: "undelete --to {d/other} {d/copy/passwd}", then: "test -f d/other"},
	{line: "trash empty {missing/}", says: "TOP/missing", code: 1},
	{line: "quota set {missing/} --inodes 9", says: "TOP/missing", code: 1},
	{line: "quota rm {d/}", says: "TOP/d", code: 1},
	{line: "policy set {missing/} --compress yes", says: "TOP/missing", code: 1},
	{line: "policy rm {d/}", says: "TOP/d does not exist or has no policy", code: 1},
	{line: "policy show {missing/}", says: "TOP/missing does not exist"},
	{line: "account add NAME --user root --directory {d/} --days 2w"},
	{line: "account ls", says: "TOP/d "},
	{line: "ca issue --dir WORK/ca --role mount --name NAME --subtree {d/}", says: "TOP/d"},
	{line: "restore WORK/backup --path {d/} --to {restored/}", then: "test -f restored/needle"},
}

func TestEveryCommand_TakesPathsAsPeopleTypeThem(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	m, work := c.Mount(), t.TempDir()
	must.Eventually(t, time.Minute, func() error {
		return harness.Command{Argv: []string{"ls", m.Path(".snapshots/.trash")}}.Exec().Failure()
	})
	spellings := []struct {
		cwd, prefix string
		fromRoot    bool // and without dfs:
	}{{work, "/", true}, {work, "./", true}, {work, "dfs:/", false}, {work, m.Dir + "/", false}, {m.Dir, "./", false}}
	run := func(cwd string, args ...string) harness.Result {
		return harness.Command{Argv: append([]string{harness.Program(t, "dfs")}, args...), Dir: cwd,
			Env: []string{"DFS_ADDR=" + c.Addrs(), "DFS_HTTP=" + c.Nodes[0].URL("")}}.Exec()
	}
	for i := range spellings {
		m.Sh(time.Minute, fmt.Sprintf("mkdir -p typed%d/d; cd typed%[1]d/d; echo content >needle; sync needle", i))
	}
	for _, args := range [][]string{{"ca", "init", "--dir", "ca"}, {"backup", "backup"}} {
		if err := run(work, args...).Failure(); err != nil {
			t.Fatal(err)
		}
	}
	for i, s := range spellings {
		name := fmt.Sprint("typed", i)
		fill := strings.NewReplacer("{", s.prefix+name+"/", "}", "", "TOP", "/"+name, "NAME", name, "WORK", work).Replace
		for _, command := range pathCommands {
			line := command.line
			if command.local && s.fromRoot {
				line = strings.ReplaceAll(line, "{", "dfs:{")
			}
			args := strings.Fields(line)
			for n := range args {
				args[n] = fill(args[n])
			}
			r := run(s.cwd, args...)
			if r.Code != command.code || !strings.Contains(r.Out+r.Err, fill(command.says)) {
				t.Errorf("in %s, dfs %q: exit code %d\n%s%s", s.cwd, args, r.Code, r.Out, r.Err)
			} else if command.then != "" {
				m.Sh(time.Minute, "cd "+name+"; "+command.then+"; sync .")
			}
		}
	}
	// The directory of this path exists on the machine, too.
	m.Sh(time.Minute, "echo content >top; rm top")
	if err := run(work, "undelete", "/top").Failure(); err != nil {
		t.Fatal(err)
	}
	if r := run(work, "rm", "--token-file", "token", m.Path("top")); !strings.Contains(r.Err, "an account has a root of its own") {
		t.Errorf("an account removes through the mount: exit code %d\n%s", r.Code, r.Err)
	}
	m.Sh(time.Minute, "grep -q content top")
}

func TestEveryCommandWithAPath_IsInTheTable(t *testing.T) {
	harness.Parallel(t)
	reference, err := os.ReadFile("../../../docs/reference/commands.md")
	if err != nil {
		t.Fatal(err)
	}
	usages := regexp.MustCompile(`(?m)^  dfs ([a-z -]+) [\[{]?(PATH|DIR|SOURCE)`).FindAllStringSubmatch(string(reference), -1)
	if len(usages) == 0 {
		t.Fatal("the reference has no usage lines")
	}
	for _, usage := range usages {
		notInTheCluster := slices.Contains([]string{"ca renew", "mount upgrade", "mirror follow"}, usage[1]) ||
			strings.HasPrefix(usage[1], "rescue ")
		if !notInTheCluster && !slices.ContainsFunc(pathCommands, func(c pathCommand) bool {
			return strings.HasPrefix(c.line, usage[1]+" ")
		}) {
			t.Errorf("pathCommands lacks dfs %s", usage[1])
		}
	}
}

func TestSubtree_MayLeadIntoAnotherMount(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	m := c.Mount()
	m.Sh(time.Minute, "mkdir www; touch www/needle; sync .")
	c.Mount("--subtree", m.Path("www")+"/").Sh(time.Minute, "test -f needle")
	// The same path exists in the filesystem now, and means that.
	m.Sh(time.Minute, fmt.Sprintf("mkdir -p .%q; touch .%[1]q/literal; sync .", m.Path("www")))
	c.Mount("--subtree", m.Path("www")).Sh(time.Minute, "test -f literal")
}
