package main

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/test/harness"
	"dfs/test/tier"
)

func TestListAndRemove_WorkWhereverLsAndRmDo(t *testing.T) {
	other, tried := map[string]string{"ls": "list", "list": "ls", "rm": "remove", "remove": "rm"}, 0
	eachCommand(command(nil), func(cmd *cobra.Command, words []string) {
		if other[cmd.Name()] == "" {
			return
		}
		words[len(words)-1] = other[cmd.Name()]
		for cmd.ValidateArgs(words[len(strings.Fields(cmd.CommandPath()))-1:]) != nil {
			words = append(words, "x")
		}
		if ran, _, errs := dryRun(words...); ran != cmd.CommandPath() {
			t.Errorf("dfs %q runs %q: %s", words, ran, errs)
		}
		tried++
	})
	if tried < 20 {
		t.Errorf("only %d commands were tried", tried)
	}
}

func TestBackup_StillTakesAPlaceCalledRemove(t *testing.T) {
	for _, place := range []string{"rm", "remove"} {
		if ran, _, errs := dryRun("backup", place); ran != "dfs backup" {
			t.Errorf("dfs backup %s runs %q: %s", place, ran, errs)
		}
	}
}

func TestBooleanFlag_MayComeBeforeItsCommand(t *testing.T) {
	for line, want := range map[string]string{
		"--json status":                       "dfs status",
		"--json snapshot ls":                  "dfs snapshot ls",
		"snapshot --json ls":                  "dfs snapshot ls",
		"--json --addr ls --insecure node ls": "dfs node ls",
		"--addr=a --json backup ls /b":        "dfs backup ls",
		"--json no status":                    "dfs status",
		"--for 1h node maintenance b":         "dfs node maintenance",
	} {
		if ran, _, errs := dryRun(strings.Fields(line)...); ran != want {
			t.Errorf("dfs %s runs %q: %s", line, ran, errs)
		}
	}
}

func TestEveryMistypedCommandAndFlag_GetsItsName(t *testing.T) {
	eachCommand(command(nil), func(cmd *cobra.Command, words []string) {
		want := func(name string, args ...string) {
			if _, code, errs := dryRun(args...); code != cli.ExitUsage || !strings.Contains(errs, `(did you mean "`+name+`"?)`) {
				t.Errorf("dfs %q: exit code %d, %s", args, code, errs)
			}
		}
		want("--addr", append(slices.Clone(words), "--adr", "x")...)
		if name := cmd.Name(); cmd.HasParent() {
			words[len(words)-1] = name[1:2] + name[:1] + name[2:]
			want(name, append(words, "x", "--json")...)
		}
	})
}

func TestSlips_GetTheWordThatLeadsOn(t *testing.T) {
	for line, want := range map[string]string{
		"stauts":                   `did you mean "status"?`,
		"snapshots ls":             `did you mean "snapshot"?`,
		"snapshot restore monday":  "it has create,",
		"node restore b":           "it has disk,",
		"backup prun /b":           `did you mean "prune"?`,
		"snap ls":                  `did you mean "snapshot"?`,
		"account create x":         `did you mean "add"?`,
		"snapshot delete x":        `did you mean "rm"?`,
		"join-token rm x":          `did you mean "revoke"?`,
		"drain n1":                 `did you mean "dfs node drain" or "dfs node disk drain"?`,
		"lock frobnicate":          `unknown command "frobnicate" for "dfs lock"; it has ls`,
		"backup verfy /b --sample": `did you mean "verify"?`,
		"backup create /b":         `did you mean "dfs backup PLACE"?`,
		"help snapshot craete":     `did you mean "create"?`,
		"completion bsah":          `did you mean "bash"?`,
		"status -json":             `did you mean "--json"?`,
		"status --jsno":            `did you mean "--json"?`,
		"ca issue --rol=node":      `did you mean "--role"?`,
		"mount a,b,c /mnt/x":       "run: dfsmount a,b,c /mnt/x",
		"mount /mnt/x -o ro":       "run: dfsmount /mnt/x [OPTIONS]",
		"umount /mnt/x":            "run: umount /mnt/x",
		"mount a /mnt/x":           "use dfsmount",
		"mount upgarde /mnt/x":     `did you mean "upgrade"?`,
		"backup":                   "missing PLACE; the command is: dfs backup PLACE",
		"node disk drain":          "missing NODE and DISK;",
		"node disk drain n1":       "missing DISK;",
		"cp f":                     "missing TARGET;",
		"trash set /d":             "missing {TIME | off | inherit};",
		"join-token revoke 1 dfs1abcdefghijklmnopqrstuvwxyz": "unexpected argument number 2;",

		"node drain n1 n2": `unexpected argument "n2"; the command is: dfs node drain NODE`,
		"mount ls x":       `"x": dfs mount ls takes no arguments`,
	} {
		if _, code, errs := dryRun(strings.Fields(line)...); code != cli.ExitUsage || !strings.Contains(errs, want) {
			t.Errorf("dfs %s: exit code %d, %s", line, code, errs)
		}
	}
}

func TestWrongNumberOfArguments_IsExplainedByEveryCommand(t *testing.T) {
	explained := regexp.MustCompile(`missing [A-Z{d]|unexpected argument "arg\d"|takes no arguments|unknown command "arg1"`)
	eachCommand(command(nil), func(cmd *cobra.Command, _ []string) {
		for args := []string{}; len(args) < 5; args = append(args, fmt.Sprint("arg", len(args)+1)) {
			if err := cmd.ValidateArgs(args); err != nil && (!explained.MatchString(err.Error()) || !errors.Is(err, config.ErrUsage)) {
				t.Errorf("%s %q: %v", cmd.CommandPath(), args, err)
			}
		}
	})
}

func TestWhatIsMissing_IsNamedInTheUsersWords(t *testing.T) {
	tier.E2E.Test(t)
	harness.Parallel(t)
	c := harness.StartCluster(t, 1, "--store", t.TempDir())
	o, node := newOperator(t, c), c.Nodes[0].Name
	o.awaitFiles()
	o.sh("dfs mkdir dfs:/d; dfs snapshot create monday; echo secret >key; dfs backup ./b --key-file key")
	for want, lines := range map[string][]string{
		`there is no node "n9"`: {"node drain n9", "node drain n9 --background", "node undrain n9", "node replace n9", "node rm n9",
			"node maintenance n9", "node ok-to-stop n9", "node disk ls n9", "node disk drain n9 /x"},
		`has no disk "/x"`: {"node disk drain " + node + " /x", "node disk undrain " + node + " /x", "node disk open " + node + " /x"},
		`there is no snapshot "mondya" (did you mean "monday"?)`: {"snapshot rm mondya", "snapshot hold mondya",
			"snapshot release mondya", "snapshot diff mondya", "snapshot diff monday mondya"},
		`there is a snapshot "monday" already`: {"snapshot create monday"},
		"must not contain a slash":             {"snapshot create 2027/01/02", "snapshot create .."},
		"there is no account":                  {"account rm bob", "account reset bob", "limit set --account bob --calls 1"},
		"there is no join token":               {"join-token revoke 0123456789abcdef"},
		"is the id of a join token":            {"join-token revoke 3"},
		"has no quota":                         {"quota rm /d", "quota rm --user 4321", "quota rm --group 4321"},
		"/none does not exist":                 {"lock ls /none"},
		"has no policy":                        {"policy rm /d"},
		"there is no mount":                    {"mount end 99", "limit set a:/b --calls 1"},
		`has no backup "x"`:                    {"backup verify ./b --backup x --key-file key"},
		`has no key "x"`:                       {"backup key rm ./b x --key-file key"},
		`dfs:/d is a directory; "dfs ls"`:      {"cat /d"},
	} {
		for _, line := range lines {
			r := o.exec("sh", "-c", "dfs "+line)
			misleads := strings.Contains(r.Err, "no such file") || strings.Contains(r.Err, "invalid argument")
			if r.Code != cli.ExitFailed || !strings.Contains(r.Err, want) || misleads {
				t.Errorf("dfs %s: exit code %d, %s", line, r.Code, r.Err)
			}
		}
	}
}
