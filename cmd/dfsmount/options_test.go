package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/config"
)

// parse parses a command line without mounting.
func parse(t *testing.T, env []string, args ...string) (*mounter, error) {
	t.Helper()
	m := &mounter{args: args, env: env}
	cmd := newCommand(m)
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return m.configure(cmd, args) }
	cmd.SetArgs(args)
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	return m, cmd.Execute()
}

func TestMountHelperArguments_AreUnderstood(t *testing.T) {
	for _, args := range [][]string{
		{"a,b", "/mnt/x", "-o", "ro,allow_other"},             // mount.fuse
		{"a,b", "/mnt/x", "-n", "-s", "-o", "ro,allow_other"}, // mount(8)
		{"-o", "ro", "-o", "allow_other", "a,b", "/mnt/x", "-t", "fuse.dfs"},
		{"a,b", "/mnt/x", "-o", "rw,ro,noauto,_netdev,nofail,x-systemd.automount,comment=hi,allow_other,user,defaults"},
	} {
		m, err := parse(t, nil, args...)
		if err != nil {
			t.Errorf("%q: %v", args, err)
			continue
		}
		if m.Hosts != "a,b" || m.Dir != "/mnt/x" || !m.fuse.readOnly || !m.fuse.allowOther || !m.fuse.defaultPermissions {
			t.Errorf("%q: %+v %+v", args, m.Mount, m.fuse)
		}
	}
}

func TestDirectoryAlone_IsThisMachinesCluster(t *testing.T) {
	m, err := parse(t, nil, "/mnt/x")
	if err != nil || m.Hosts != "" || m.Dir != "/mnt/x" {
		t.Errorf("%q %q %v", m.Hosts, m.Dir, err)
	}
}

func TestRelativeMountPoint_BecomesAbsolute(t *testing.T) {
	m, err := parse(t, nil, "x")
	if err != nil || !strings.HasPrefix(m.Dir, "/") || !strings.HasSuffix(m.Dir, "/x") {
		t.Errorf("%q %v", m.Dir, err)
	}
}

func TestEveryFlag_IsAMountOption(t *testing.T) {
	m, err := parse(t, nil, "/x", "-o", "insecure,read-policy=random,dirty_max=32MiB,log-file=/y")
	if err != nil {
		t.Fatal(err)
	}
	if !m.Insecure || m.ReadPolicy != "random" || m.DirtyMax != 32<<20 || m.LogFile != "/y" {
		t.Errorf("%+v", m.Mount)
	}
}

func TestFlag_BeatsMountOptionBeatsEnvironment(t *testing.T) {
	env := []string{"DFS_READ_POLICY=random", "DFS_ZONE=env"}
	m, err := parse(t, env, "/x", "-o", "read-policy=weighted,zone=option", "--zone", "flag")
	if err != nil || m.ReadPolicy != "weighted" || m.Zone != "flag" {
		t.Errorf("%q %q %v", m.ReadPolicy, m.Zone, err)
	}
}

func TestKernelOptions_HaveSafeDefaults(t *testing.T) {
	m, err := parse(t, nil, "/x")
	if err != nil || m.fuse.suid || m.fuse.dev || m.fuse.noExec || m.fuse.allowOther || m.fuse.readOnly ||
		!m.fuse.defaultPermissions {
		t.Errorf("%+v %v", m.fuse, err)
	}
	m, err = parse(t, nil, "/x", "-o", "suid,dev,noexec,no_default_permissions")
	if err != nil || !m.fuse.suid || !m.fuse.dev || !m.fuse.noExec || m.fuse.defaultPermissions {
		t.Errorf("%+v %v", m.fuse, err)
	}
	m, err = parse(t, nil, "/x", "-o", "suid,nosuid,dev,nodev,noexec,exec")
	if err != nil || m.fuse.suid || m.fuse.dev || m.fuse.noExec {
		t.Errorf("the last word does not win: %+v %v", m.fuse, err)
	}
}

func TestRubbishOption_IsAUsageErrorThatNamesIt(t *testing.T) {
	for _, option := range []string{"nosuch", "zone", "dirty-max=lots", "ready-fd=3", "options=ro", "config=/x"} {
		if _, err := parse(t, nil, "/x", "-o", option); !errors.Is(err, config.ErrUsage) ||
			!strings.Contains(err.Error(), option) {
			t.Errorf("%s: got %v", option, err)
		}
	}
}

func TestLogFile_IsNamedForTheMountPoint(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", "/state")
	name, err := defaultLogFile("/mnt/a/b")
	if err != nil || !strings.HasSuffix(name, "/dfs/mount-mnt-a-b.log") {
		t.Errorf("%q %v", name, err)
	}
}

func TestAtimeOptions_SelectWhichReadsAreRecorded(t *testing.T) {
	for options, want := range map[string]fuseOptions{
		"rw": {}, "relatime": {}, "noatime": {noAtime: true}, "noatime,atime": {}, "noatime,relatime": {},
		"nodiratime":          {noDirAtime: true},
		"nodiratime,diratime": {}, "noatime,nodiratime,acl": {noAtime: true, noDirAtime: true},
	} {
		m, err := parse(t, nil, "/x", "-o", options)
		want.defaultPermissions = true
		if err != nil || m.fuse != want {
			t.Errorf("%s: %+v, %v", options, m.fuse, err)
		}
	}
	for _, option := range []string{"strictatime", "norelatime"} {
		if _, err := parse(t, nil, "/x", "-o", option); !errors.Is(err, config.ErrUsage) ||
			!strings.Contains(err.Error(), "relatime is the default") {
			t.Errorf("%s: %v", option, err)
		}
	}
}

func TestSwitchWithAValue_IsNotTakenForItsOpposite(t *testing.T) {
	for _, option := range []string{"allow_other=0", "suid=no", "ro=false"} {
		if _, err := parse(t, nil, "/x", "-o", option); !errors.Is(err, config.ErrUsage) {
			t.Errorf("%s: %v", option, err)
		}
	}
}

func TestHardAndSoft_TheLastOneCounts(t *testing.T) {
	for args, want := range map[string]bool{"": true, "-o soft": false, "-o hard": true, "-o hard,soft": false, "-o soft,hard": true,
		"--hard -o soft": true} {
		if m, err := parse(t, nil, append(strings.Fields(args), "/x")...); err != nil || m.Hard != want {
			t.Errorf("%s: %t, %v", args, m.Hard, err)
		}
	}
}

func TestSubtree_MayBeTypedInManyWays(t *testing.T) {
	for line, hosts := range map[string]string{
		"a:/www /x": "a", "a,b:7410:/www/ /x": "a,b:7410", "[::1]:/www /x": "[::1]", ":/www /x": "", "a:/www /x --subtree www": "a",
		"a /x --subtree /www/": "a", "a /x --subtree ./www": "a", "a /x -o subtree=dfs:/www": "a",
	} {
		w := workerAfter(t, line)
		if err := w.validate(); err != nil || w.Hosts != hosts || w.Subtree != "/www" || w.source != strings.Fields(line)[0] {
			t.Errorf("%s: nodes %q, subtree %q, source %q, %v", line, w.Hosts, w.Subtree, w.source, err)
		}
	}
	for _, line := range []string{"a:/www /x --subtree /other", "a:/www/.. /x", "a /x --subtree .", "a /x --subtree dfs:",
		"a /x --subtree /www/../..", "http://a /x"} {
		m, err := parse(t, nil, strings.Fields(line)...)
		if err == nil {
			err = m.validate()
		}
		if !errors.Is(err, config.ErrUsage) {
			t.Errorf("%s: %v", line, err)
		}
	}
}

func TestMountOptions_AreReadAsTyped(t *testing.T) {
	w := workerAfter(t, "a /x -o allow_other=yes,hard=on,block_device=off,op-timeout=1d")
	if !w.fuse.allowOther || !w.Hard || w.BlockDevice || w.OpTimeout.Hours() != 24 {
		t.Errorf("%+v %+v", w.Mount, w.fuse)
	}
}

func TestMount_WarnsOfAnOptionWithoutEffect(t *testing.T) {
	for options, want := range map[string]string{
		"cache-size=1GiB": "without --cache-dir", "foreground,log-file=/l": "--log-file", "cache-dir=/c,cache-size=1GiB": "",
	} {
		cmd, errs := newCommand(&mounter{fake: true}), &strings.Builder{}
		cmd.SetArgs([]string{"a", t.TempDir(), "-o", options})
		cmd.SetErr(errs)
		if err := cmd.Execute(); err != nil || !strings.Contains(errs.String(), want) || (errs.Len() == 0) != (want == "") {
			t.Errorf("%s: %q, %v", options, errs, err)
		}
	}
}
