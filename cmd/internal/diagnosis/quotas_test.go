package diagnosis

import (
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
	full, err := FullQuotas(func(after fs.QuotaID, limit int, _ bool) ([]fs.Quota, error) {
		return all[after.Number:min(len(all), int(after.Number)+limit)], nil
	})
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
