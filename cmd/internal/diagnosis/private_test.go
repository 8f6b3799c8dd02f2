package diagnosis

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"dfs/fs"
	"dfs/test/must"
)

func TestPrivatePaths_AreOnlyInTheOperatorsEvidence(t *testing.T) {
	const private = "/users/ann/divorce"
	x := healthy("a", "b", "c")
	x.Policies = []fs.Quota{{Path: private, Policy: fs.Policy{Replicas: 5, Code: "9+4", OldClass: "hdd"}}}
	x.FullQuotas = []fs.Quota{{Path: private, Used: fs.Usage{Bytes: 1}, Limits: fs.Limits{Bytes: 1}}}
	s := x.Status
	s.Restores, x.answer("b").Status.CutOffMounts = []string{private}, []string{"laptop:" + private}
	s.Standing = fs.Standing{{Kind: fs.HistoryBegan, Name: "policy-code", Subject: private}}
	s.Sessions = []fs.SessionStatus{{Mount: fs.Mount{Host: "laptop", Path: private, Subtree: private},
		Activity: fs.Activity{LostFiles: 1}}, {Mount: fs.Mount{Path: fs.S3Path}}}
	s.Mirror = fs.Mirror{Role: fs.MirrorFollowing, Path: private, Moment: s.Time}
	s.Mirror.SetDamagedFiles([]fs.UncopiedFile{{Path: private}})
	s.Mirror.SetSourcePolicies([]fs.SourcePolicy{{Path: private}})
	text := func(x *Examination) string {
		return string(must.Get(json.Marshal(struct {
			Evidence *Examination
			Findings []Finding
		}{x, x.Judge()})))
	}
	before, public := text(x), x.WithoutPaths()
	if got := text(public); strings.Contains(got, "divorce") {
		t.Errorf("others see %s", got)
	}
	if text(x) != before {
		t.Error("the operator's evidence has changed")
	}
	for _, name := range []string{"mount-cut-off", "mount-lost-changes", "mirror-lacks-data"} {
		public.finding(t, name)
	}
	if !slices.ContainsFunc(public.Status.Sessions, func(s fs.SessionStatus) bool { return s.Mount.IsGateway() }) {
		t.Errorf("the gateway has lost its name: %+v", public.Status.Sessions)
	}
	for _, name := range []string{"policy-replicas", "policy-code", "policy-class", "restore-unfinished", "mount-cut-off"} {
		if f := x.finding(t, name); !strings.Contains(f.Subject, private) || f.PublicSubject() != "" {
			t.Errorf("%s has the subject %q, and for others %q", name, f.Subject, f.PublicSubject())
		}
	}
}

func TestPolicyOfTheRoot_CountsForOthersToo(t *testing.T) {
	x := healthy("a")
	x.Policies = []fs.Quota{{Path: "/", Policy: fs.Policy{Replicas: 1}}}
	if got, want := names(x.WithoutPaths().Findings()), names(x.Findings()); !slices.Equal(got, want) {
		t.Errorf("others see %q, operators %q", got, want)
	}
}
