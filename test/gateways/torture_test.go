package gateways

import (
	"flag"
	"maps"
	"regexp"
	"slices"
	"testing"
	"time"

	"dfs/test/harness"
	"dfs/test/tier"
)

var local = flag.Bool("local", false,
	"give smbtorture a local directory, to tell the faults of dfs from those of Samba; TMPDIR must be on tmpfs")

// suites are the suites of smbtorture that run, in groups that have a cluster each. The suites "base"
// and "raw" speak SMB1. Left out are benchmarks and scans, base.delaywrite, which measures time, and
// base.deny1, base.deny2 and base.createx_*, which try Samba's own tables of opens for minutes.
var suites = map[string][]string{
	"locks": {"smb2.lock", "base.lock", "raw.lock"},
	"basic": {"base.attr", "base.birthtime", "base.charset", "base.chkpath", "base.delete", "base.deny3",
		"base.denydos", "base.dir1", "base.dir2", "base.disconnect", "base.fdpass", "base.mangle", "base.ntdeny1",
		"base.ntdeny2", "base.open", "base.openattr", "base.properties", "base.rename", "base.rw1", "base.tcon",
		"base.tcondev", "base.trans2", "base.unlink", "base.vuid", "base.winattr", "base.xcopy"},
	"smb2": {"smb2.create", "smb2.delete-on-close-perms", "smb2.dir", "smb2.getinfo", "smb2.mkdir", "smb2.read",
		"smb2.rename", "smb2.rw", "smb2.sharemode", "smb2.streams", "smb2.timestamps"},
}

// failEverywhere are the cases of each suite that also fail in a local directory.
var failEverywhere = map[string][]string{
	"base.charset":               {"Testing partial surrogate"},
	"base.delete":                {"deltest16a", "deltest17a"},
	"smb2.create":                {"gentest", "blob", "open", "aclfile", "acldir", "nulldacl", "quota-fake-file"},
	"smb2.delete-on-close-perms": {"OVERWRITE_IF Existing", "CREATE_IF Existing"},
	"smb2.dir":                   {"one", "modify"},
	"smb2.getinfo":               {"complex", "fsinfo"},
	"smb2.rename":                {"simple_nodelete", "no_share_delete_no_delete_access"},
	"smb2.streams":               {"rename", "rename2"},
	// These two need an oplock. If they pass, clients may cache.
	"smb2.lock": {"replay_smb3_specification_durable", "replay_smb3_specification_multi"},
}

// failOnDfs are the cases that fail because dfs stores no time after the year 2262.
var failOnDfs = map[string][]string{"smb2.timestamps": {"time_t_10000000000", "time_t_15032385535"}}

var outcome = regexp.MustCompile(`(?m)^(success|failure|error|skip): (.*?)(?: \[)?$`)

func TestSmbtorture_FailsOnlyInKnownCases(t *testing.T) {
	tier.Soak.Test(t)
	t.Parallel()
	for _, group := range slices.Sorted(maps.Keys(suites)) {
		t.Run(group, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			if *local {
				s.a.exported = s.cluster.Dir + "/local"
				harness.Run(t, "install", "-d", "-o", userID, "-g", userID, s.a.exported)
			}
			s.a.startSamba("--option='server min protocol=NT1'")
			for _, suite := range suites[group] {
				s.a.torture(suite)
			}
		})
	}
}

func (g *gateway) torture(suite string) {
	g.t.Helper()
	r := harness.Command{Timeout: 5 * time.Minute, Argv: g.sambaTool("smbtorture", "--option", "client min protocol=NT1",
		"--target", "samba3", "--basedir", g.cluster.Dir, suite)}.Exec()
	cases := map[string][]string{}
	for _, match := range outcome.FindAllStringSubmatch(r.Out, -1) {
		cases[match[1]] = append(cases[match[1]], match[2])
	}
	want := failEverywhere[suite]
	if !*local {
		want = slices.Concat(want, failOnDfs[suite])
	}
	failed := slices.Concat(cases["failure"], cases["error"])
	slices.Sort(failed)
	if r.Hung || r.Code < 0 || len(cases["success"]) == 0 || !slices.Equal(failed, slices.Sorted(slices.Values(want))) {
		g.t.Errorf("%s: the cases %q have failed, want %q; exit code %d\n%s%s", suite, failed, want, r.Code, r.Out, r.Err)
	}
	g.t.Logf("%s: %d passed, %d failed, %d left out by smbtorture, in %s", suite, len(cases["success"]), len(failed),
		len(cases["skip"]), r.Took.Round(time.Second))
}
