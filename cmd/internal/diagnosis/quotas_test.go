package diagnosis

import (
	"fmt"
	"slices"
	"testing"

	"dfs/fs"
)

func TestQuotasAbove90Percent_AreAlarmsAndTheFullestComeFirst(t *testing.T) {
	var all []fs.Quota
	add := func(path, state string, used fs.Usage, limits fs.Limits) {
		all = append(all, fs.Quota{ID: fs.QuotaID{Number: uint64(len(all) + 1)}, Path: path, State: state, Used: used, Limits: limits})
	}
	for range fs.QuotasMax { // the first page has no alarm
		add("/at-90", fs.QuotaCounted, fs.Usage{Bytes: 90, Inodes: 5000}, fs.Limits{Bytes: 100})
	}
	add("/bytes", fs.QuotaCounting, fs.Usage{Bytes: 91, Inodes: 1}, fs.Limits{Bytes: 100, Inodes: 10})
	add("/in\x1bodes", fs.QuotaCounted, fs.Usage{Bytes: 95, Inodes: 12}, fs.Limits{Bytes: 100, Inodes: 10})
	add("/removed", fs.QuotaLeaving, fs.Usage{Bytes: 100}, fs.Limits{Bytes: 100})
	var x Examination
	err := x.ReadQuotas(func(after fs.QuotaID, limit int, _ bool) ([]fs.Quota, error) {
		return all[after.Number:min(len(all), int(after.Number)+limit)], nil
	})
	full := x.FullQuotas
	var got []string
	for _, f := range QuotaAlarms(full) {
		got = append(got, f.Name+" "+f.Cause)
	}
	if want := []string{`quota-full QUOTA FULL: "/in\x1bodes" uses 12 of 10 inodes (120%)`,
		"quota-nearly-full QUOTA NEARLY FULL: /bytes uses 91 B of 100 B (91%)"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%q, %v; want %q", got, err, want)
	}
	many := QuotaAlarms(slices.Repeat(full, 10))
	if len(many) != quotasNamed+1 || many[quotasNamed].Cause != `QUOTAS NEARLY FULL: 15 more; "dfs quota ls" lists all` {
		t.Errorf("%v", many)
	}
}

func TestQuotaOwner_TellsGroupsFromUsersAndDirectories(t *testing.T) {
	for id, want := range map[fs.QuotaID]string{{User: true}: "user 0 (root)", {Group: true, Number: 3999999}: "group 3999999",
		{Number: 9}: "removed directory, inode 9"} {
		if got := QuotaOwner(&fs.Quota{ID: id}); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestFullQuota_IsNotHiddenBehindFullerOnes(t *testing.T) {
	full := slices.Repeat([]fs.Quota{{Used: fs.Usage{Bytes: 1}, Limits: fs.Limits{Bytes: 1}}}, quotasNamed+1)
	if got := QuotaAlarms(full)[quotasNamed]; got.Name != "quota-full" {
		t.Errorf("%+v", got)
	}
}

func TestReadQuotas_ReadsEachOnce(t *testing.T) {
	var all []fs.Quota
	for i := range uint64(20_000) {
		all = append(all, fs.Quota{ID: fs.QuotaID{Number: i + 1, User: i >= 19_000}, Used: fs.Usage{Bytes: i % 2}, Limits: fs.Limits{Bytes: 1}})
		if q := &all[i]; q.ID.IsTree() {
			q.Path, q.Policy.Replicas = fmt.Sprint("/users/", i), 3
		}
	}
	x, read := healthy("a", "b", "c"), 0
	err := x.ReadQuotas(func(after fs.QuotaID, limit int, _ bool) ([]fs.Quota, error) {
		page := all[after.Number:min(len(all), int(after.Number)+limit)]
		read += len(page)
		return page, nil
	})
	if err != nil || read != len(all) || len(x.Policies) != 19_000 || len(x.FullQuotas) != 10_000 {
		t.Errorf("%d were read, %d have a policy, %d are full, %v", read, len(x.Policies), len(x.FullQuotas), err)
	}
	if got := x.Judge(); len(got) != quotasNamed+1 {
		t.Errorf("the findings are %q", names(got))
	}
}
