package mirror

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

type policies = map[string]fs.Policy

var (
	tiered = fs.Policy{Class: "ssd", OldAfter: time.Hour, OldClass: "hdd", Code: "4+2"}
	packed = fs.Policy{Compress: fs.PolicyOn}
	fast   = fs.Policy{OldClass: "ssd"}
)

func (s *site) SetPolicy(_ context.Context, path string, p fs.Policy) error {
	return s.faulty(func() error { return s.Cluster.SetPolicy(path, p) })
}

func (s *site) setPolicies(all policies) {
	must.Do(s.user.Sync(s.t.Context()))
	for path, p := range all {
		must.Do(s.Cluster.SetPolicy(path, p))
	}
	must.Do(s.link.awaitNoQuota(s.t.Context(), func(q fs.Quota) bool { return q.State != fs.QuotaCounted }))
}

func (s *site) wantPolicies(want policies) {
	s.t.Helper()
	got := policies{}
	for _, q := range must.Get(s.link.policies(s.t.Context())) {
		got[q.Path] = q.Policy
	}
	if must.Do(s.Check()); !maps.Equal(got, want) {
		s.t.Fatalf("%s has the policies %+v, want %+v", s.link.ID, got, want)
	}
}

// logOf returns what a process logs.
func (s *site) logOf(run func(*Process)) string {
	var log strings.Builder
	p := s.process("/")
	p.Logger = slog.New(slog.NewTextHandler(&log, nil))
	run(p)
	return log.String()
}

func (s *site) promote() (log string) {
	return s.logOf(func(p *Process) { must.Get(p.Promote(s.t.Context(), s.link)) })
}

func (s *site) rename(from, to string) {
	must.Do(s.user.Rename(s.t.Context(), fs.RootIno, from, fs.RootIno, to, 0))
	must.Do(s.user.Sync(s.t.Context()))
}

func TestPolicies_FollowTheSourceThroughTrialPromotions(t *testing.T) {
	eachKind(t, func(t *testing.T, a, b *site, source func() Source) {
		try := func(want policies) {
			t.Helper()
			from := source()
			must.Get(b.round(from))
			for range 2 {
				b.wantPolicies(nil)
				b.promote()
				b.wantPolicies(want)
				b.want("", a.list("", "/"))
				time.Sleep(time.Second)
				must.Get(b.process("").Demote(t.Context(), b.link, from, true))
			}
		}
		a.mkdir(fs.RootIno, "gone")
		first := policies{"/": packed, "/top": tiered, "/top/keep": fast, "/gone": packed}
		a.setPolicies(first)
		try(first)
		a.setPolicies(policies{"/": {}, "/top": fast}) // no file changes
		try(policies{"/top": fast.Over(tiered), "/top/keep": fast, "/gone": packed})
		must.Do(a.user.Rmdir(t.Context(), fs.RootIno, "gone"))
		a.rename("top", "\xff")
		a.mkdir(fs.RootIno, "top")
		try(policies{"/\xff": fast.Over(tiered), "/\xff/keep": fast})
	})
}

func TestMirrorOfADirectory_KeepsWhatThatInherits(t *testing.T) {
	eachKind(t, func(t *testing.T, a, b *site, source func() Source) {
		a.mkdir(fs.RootIno, "topkeep")
		a.setPolicies(policies{"/": packed, "/top": tiered, "/top/keep": fast, "/topkeep": packed})
		must.Get(b.process("/top").Round(t.Context(), b.link, source()))
		b.promote()
		b.wantPolicies(policies{"/": tiered.Over(packed), "/keep": fast})
	})
}

func TestDirectoryThatMovesDuringARound_GivesNoOtherOneItsPolicy(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		a.mkdir(fs.RootIno, "other")
		a.setPolicies(policies{"/top": tiered})
		must.Get(b.round(meanwhile{a.sourceFor(b), func() { a.rename("top", "other") }}))
		b.promote()
		b.wantPolicies(nil)
	})
}

func TestInterruptedPromotion_SetsPoliciesThatADemotionRemoves(t *testing.T) {
	for steps, stopped := 0, true; stopped && !t.Failed(); steps++ {
		withSites(t, func(t *testing.T, a, b *site) {
			want := policies{"/": packed, "/top": tiered, "/top/keep": fast}
			a.setPolicies(want)
			must.Get(b.follow(a, "/"))
			stopped = b.interrupt(steps, func(ctx context.Context) error {
				_, err := b.process("").Promote(ctx, b.link)
				return err
			})
			b.promote()
			b.wantPolicies(want)
			must.Get(b.process("").Demote(t.Context(), b.link, a.sourceFor(b), true))
			b.wantPolicies(nil)
		})
	}
}

func TestDemote_RemovesNoPolicyIfTheOperatorHasMadeABorder(t *testing.T) {
	for _, quota := range []bool{false, true} {
		withSites(t, func(t *testing.T, a, b *site) {
			want := policies{"/": packed, "/top": tiered}
			a.setPolicies(want)
			must.Get(b.follow(a, "/"))
			if b.promote(); quota {
				must.Do(b.link.setLimits(t.Context(), fs.QuotaOf{Path: "/top"}, fs.Limits{}))
			} else {
				want["/top"] = fast.Over(tiered)
				b.setPolicies(want)
			}
			if _, err := b.process("").Demote(t.Context(), b.link, a.sourceFor(b), true); err == nil {
				t.Error("the cluster was demoted")
			}
			b.wantPolicies(want)
		})
	}
}

func TestWayBack_ReturnsThePolicies(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		want := policies{"/": tiered, "/top": fast}
		a.setPolicies(want)
		must.Get(b.follow(a, "/"))
		b.promote()
		a.setPolicies(policies{"/top": {}})
		must.Get(a.process("").Demote(t.Context(), a.link, b.sourceFor(a), false))
		must.Get(a.follow(b, "/"))
		a.promote()
		must.Get(b.process("").Demote(t.Context(), b.link, a.sourceFor(b), false))
		a.wantPolicies(want)
		b.wantPolicies(nil)
	})
}

func TestPromotion_LeavesOutAndNamesWhatCouldDoHarm(t *testing.T) {
	for name, c := range map[string]struct {
		zones             string // a letter for each node
		own, source, want policies
		leftOut           string
	}{
		"all fits": {zones: "xyzz", source: policies{"/": {Replicas: 4}, "/top": {Replicas: 2, Placement: "x,y"}},
			want: policies{"/": {Replicas: 4}, "/top": {Replicas: 2, Placement: "x,y"}}},
		"fewer replicas": {zones: "xyz", source: policies{"/": {Replicas: 3}, "/top": {Replicas: 1, Class: "ssd"}},
			want: policies{"/": {Replicas: 3}, "/top": {Replicas: 2, Class: "ssd"}}, leftOut: "--replicas 1"},
		"fewer nodes": {zones: "xyz", source: policies{"/top": {Replicas: 4}}, leftOut: "--replicas 4"},
		"other zones": {zones: "xyz", source: policies{"/top": {Placement: "a,x,y"}}, leftOut: "--placement a,x,y"},
		"fewer zones": {zones: "xyzz", source: policies{"/": {Placement: "x,y"}, "/top": {Placement: "z"}},
			want: policies{"/": {Placement: "x,y"}, "/top": {Placement: "any"}}, leftOut: "--placement z"},
		"operator's root": {zones: "xy", own: policies{"/": fast}, source: policies{"/": packed},
			want: policies{"/": fast}, leftOut: "--compress on"},
		"operator's setting": {zones: "xy", own: policies{"/": {Class: "hdd"}}, source: policies{"/top": {Class: "ssd", Code: "2+1"}},
			want: policies{"/": {Class: "hdd"}, "/top": {Code: "2+1"}}, leftOut: "--class ssd"},
	} {
		t.Run(name, func(t *testing.T) {
			withSites(t, func(t *testing.T, a, b *site) {
				status := &fs.Status{Replicas: 2}
				for _, zone := range c.zones {
					status.Nodes = append(status.Nodes, fs.NodeStatus{NodeInfo: fs.NodeInfo{Zone: string(zone)}, Member: true})
				}
				b.link.Status = func(context.Context) (*fs.Status, error) { return status, nil }
				a.setPolicies(c.source)
				b.setPolicies(c.own)
				must.Get(b.follow(a, "/"))
				_, rest, warned := strings.Cut(b.promote(), "settings=")
				if warned != (c.leftOut != "") || warned && !strings.HasPrefix(rest, fmt.Sprintf("%q", c.leftOut)) {
					t.Errorf("the log names %s, want %q", rest, c.leftOut)
				}
				b.wantPolicies(c.want)
				must.Get(b.process("").Demote(t.Context(), b.link, a.sourceFor(b), true))
				b.wantPolicies(c.own)
			})
		})
	}
}

func TestMirrorOfAnOlderLevel_SaysOnceThatItLacksPolicies(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		a.setPolicies(policies{"/top": tiered})
		b.link.Level = state.LevelClasses - 1
		log := b.logOf(func(p *Process) {
			must.Get(p.Round(t.Context(), b.link, a.sourceFor(b)))
			must.Get(p.Round(t.Context(), b.link, a.sourceFor(b)))
		})
		if strings.Count(log, "does not keep") != 1 || b.state().Policies != nil {
			t.Errorf("the record is %+v, and the log\n%s", b.state(), log)
		}
		b.link.Level++
		must.Get(b.follow(a, "/"))
		b.promote()
		b.wantPolicies(policies{"/top": tiered})
	})
}

func TestOlderLevel_RefusesARecordWithPolicies(t *testing.T) {
	c := must.Get(memleader.New(memleader.Config{Level: state.LevelClasses - 1}))
	defer c.Close()
	m := fs.Mirror{Version: 1, Policies: &[]fs.SourcePolicy{{Path: "/", Policy: packed}}}
	if err := c.SetMirror(t.Context(), m); !errors.Is(err, fs.ErrNotSupported) {
		t.Errorf("the cluster replies %v", err)
	}
}

func TestPromotionWithoutPolicies_SetsNone(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		a.setPolicies(policies{"/top": tiered})
		must.Get(b.follow(a, "/"))
		p := b.process("")
		p.NoPolicies = true
		must.Get(p.Promote(t.Context(), b.link))
		b.wantPolicies(nil)
	})
}
