package main

import (
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admintest"
	"dfs/test/harness"
	"dfs/test/must"
	"dfs/test/tier"
)

func TestCompletion_IgnoresTheVariablesOfTheShellScripts(t *testing.T) {
	for line, want := range map[string]string{
		"snap":                "snapshot\n:4\n",
		"ca issue --role a":   "account\nadmin\n:4\n",
		"join-token --role=m": "mount\n:4\n",
		"trash set /d o":      "off\n:4\n",
		"trash set /":         ":0\n",
		"node drain n1 n":     ":4\n",
		"node drain --addr 127.0.0.1:1 --timeout 1ms n": ":4\n",
	} {
		root := command([]string{"DFS_ACTIVE_HELP=0", "DFS_COMPLETION_DESCRIPTIONS=0"})
		_, out, errs := admintest.Run(root, "", append([]string{cobra.ShellCompNoDescRequestCmd}, strings.Fields(line)...)...)
		if out != want {
			t.Errorf("dfs %s: %q, %s", line, out, errs)
		}
	}
}

func TestCompletion_GetsNamesAlthoughTheFirstNodeHangs(t *testing.T) {
	tier.E2E.Test(t)
	addr, dir := admintest.StartTLSCluster(t, admintest.NewCA(t))
	admintest.MustRun(t, command(nil), "quota", "ls", "--addr", addr, "--tls-dir", dir) // waits for a leader
	silent := must.Get(net.Listen("tcp", "127.0.0.1:0"))
	defer silent.Close()
	_, out, errs := admintest.Run(command(nil), "", cobra.ShellCompNoDescRequestCmd,
		"node", "drain", "--addr", silent.Addr().String()+","+addr, "--tls-dir", dir, "")
	if out != "n1\n:4\n" {
		t.Errorf("%q, %s", out, errs)
	}
}

func TestCompletion_OffersMountsZonesClassesAndPlaces(t *testing.T) {
	tier.E2E.Test(t)
	harness.Parallel(t)
	c := harness.StartCluster(t, 1, "--zone", "attic")
	o, m := newOperator(t, c), c.Mount()
	o.awaitFiles()
	mount := must.Get(os.Hostname()) + ":" + m.Dir
	o.sh("dfs backup ./b; dfs limit set " + mount + " --calls 1000")
	for line, want := range map[string]string{
		"mount end":              mount,
		"limit rm":               mount,
		"node ok-to-stop --zone": "attic",
		"policy set / --class":   "any",
		"backup unwatch":         "/b",
	} {
		if out := o.sh("dfs " + cobra.ShellCompNoDescRequestCmd + " " + line + " ''"); !strings.Contains(out, want+"\n") {
			t.Errorf("dfs %s offers %q, and not %q", line, out, want)
		}
	}
}

// shells has, for each shell, how it starts, and how it loads the completion.
var shells = map[string][2]string{
	"bash": {"bash --norc -i", ". /usr/share/bash-completion/bash_completion; source <(dfs completion bash)"},
	"zsh":  {"zsh -f -i", "autoload -U compinit; compinit -u; source <(dfs completion zsh)"},
	"fish": {"fish --no-config -i", "dfs completion fish | source"},
}

// typeInto types lines into a shell on a terminal, each when the one before has run. It returns the
// arguments that the shell has passed on, each in brackets.
func typeInto(o *operator, shell string, lines []string) []string {
	const typist = `n=0; for line; do
		printf '%s; echo >>ran\n' "$line"; n=$((n + 1))
		until [ "$(wc -l <ran)" = $n ]; do sleep 0.05; done
	done; echo exit`
	for i := range lines { // Ctrl-A goes to the start of the line, and Ctrl-E to its end
		lines[i] += "\x01printf '[%s]' \x05 >>args; echo >>args"
	}
	o.sh(": >ran; : >args")
	script := fmt.Sprintf("(%s) | TERM=vt100 script -qec '%s' /dev/null", typist, shells[shell][0])
	if r := o.exec(append([]string{"sh", "-c", script, "sh", shells[shell][1]}, lines...)...); r.Failure() != nil {
		o.t.Fatalf("%s: %v\n%s", shell, r.Failure(), r.Out)
	}
	return strings.Split(o.sh("cat args"), "\n")
}

func TestTabKey_CompletesNamesInEachShell(t *testing.T) {
	tier.E2E.Test(t)
	harness.Parallel(t)
	harness.NeedProgram(t, "script", "bash", "zsh", "fish")
	if _, err := os.Stat("/usr/share/bash-completion/bash_completion"); err != nil {
		t.Skip("needs bash-completion")
	}
	c := harness.StartCluster(t, 1)
	o, node := newOperator(t, c), c.Nodes[0].Name
	o.awaitFiles()
	o.sh("dfs snapshot create monday; dfs snapshot create 'x $(touch hit) y'; dfs account add alice --user root")
	disk := strings.Fields(o.sh("dfs node disk ls | tail -1"))[1]
	cases := [][2]string{
		{"dfs snaps\trm mo\t", "[dfs][snapshot][rm][monday]"},
		{"dfs snapshot remove x\t", "[dfs][snapshot][remove][x $(touch hit) y]"},
		{"dfs node disk drain \t\t", "[dfs][node][disk][drain][" + node + "][" + disk + "]"},
		{"dfs account reset \t", "[dfs][account][reset][alice]"},
		{"dfs limit set --acc\t\t", "[dfs][limit][set][--account][alice]"},
		{"dfs ca issue --role mo\t", "[dfs][ca][issue][--role][mount]"},
	}
	for shell := range shells {
		var lines []string
		for _, c := range cases {
			lines = append(lines, c[0])
		}
		for i, got := range typeInto(o, shell, lines)[:len(cases)] {
			if got != cases[i][1] {
				t.Errorf("%s makes %s of %q", shell, got, cases[i][0])
			}
		}
	}
	o.sh("test ! -e hit")
}

func TestLongCommands_ShowATotalFromTheStart(t *testing.T) {
	tier.E2E.Test(t)
	harness.Parallel(t)
	harness.NeedProgram(t, "script")
	c := harness.StartCluster(t, 1)
	o, m := newOperator(t, c), c.Mount()
	o.awaitFiles()
	m.Sh(time.Minute, "mkdir d; head -c 2097152 /dev/urandom >d/big; cd d; seq 1498 | xargs touch; sync .")
	o.sh("dfs backup ./b --snapshot; dfs snapshot create s")
	for _, c := range []struct {
		before, line, total string
		countsFirst         bool
	}{
		{":", "backup verify ./b", "2.0 MiB", true},
		{":", "backup verify ./b --compare", "2.0 MiB", true},
		{":", "du", "1,501", false},
		{":", "clone dfs:/d dfs:/e", "1,500", false},
		{"dfs rm -r dfs:/d", "undelete " + m.Path("d"), "1,500", true},
		// "dfs rm -r" would delete the files in the background, so the backup could still contain them.
		{"dfs rm dfs:/d/big dfs:/e/big; dfs backup ./b", "backup prune ./b --keep 1 --yes", `\d+`, true},
	} {
		o.sh(c.before)
		out := o.sh("script -qec 'dfs " + c.line + "' /dev/null")
		_, first, _ := strings.Cut(out, "\r\x1b[K")
		if c.countsFirst {
			_, first, _ = strings.Cut(first, "counting ...\r\x1b[K")
		}
		if !regexp.MustCompile(`^[^\r]*% .* of ` + c.total + " ").MatchString(first) {
			t.Errorf("dfs %s: %q", c.line, out)
		}
	}
}

func TestProgress_NeverWrapsOnANarrowTerminal(t *testing.T) {
	tier.E2E.Test(t)
	harness.Parallel(t)
	harness.NeedProgram(t, "script")
	o := newOperator(t, harness.StartCluster(t, 1))
	o.awaitFiles()
	out := o.sh("seq 1000 >f; script -qec 'stty cols 40; dfs cp f dfs:/f' /dev/null")
	for line := range strings.SplitSeq(strings.TrimSpace(out), "\r") {
		if len(strings.TrimPrefix(line, "\x1b[K")) >= 40 || !strings.Contains(line, "% ") {
			t.Errorf("it draws %q", line)
		}
	}
}

func TestRescueApply_ShowsATotalAndErasesIt(t *testing.T) {
	tier.E2E.Test(t)
	harness.Parallel(t)
	harness.NeedProgram(t, "script")
	c := harness.StartCluster(t, 1, "--session-timeout", "2s")
	o, m, other := newOperator(t, c), c.MountThatSaves("--flush-age=1m"), c.Mount()
	m.Sh(time.Minute, "mkdir contested calm")
	o.sh("dfs sync " + m.Dir)
	m.Sh(time.Minute, "echo new | tee calm/f calm/g; mkdir contested/both")
	m.Signal(syscall.SIGSTOP)
	other.Sh(time.Minute, "mkdir contested/both; sync contested")
	m.Signal(syscall.SIGCONT)
	m.Sh(time.Minute, "until grep -q 'files are saved in' .dfs/status; do sleep 0.05; done")
	out := o.sh("script -qec 'dfs rescue apply " + m.RescueDir + "' /dev/null")
	if !regexp.MustCompile(`(?s)calm .* 50%  4 B of 8 B .*\r\x1b\[K  new `).MatchString(out) {
		t.Errorf("it prints %q", out)
	}
}
