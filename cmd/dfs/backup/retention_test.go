package backup

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"dfs/test/must"
)

// backupsAt takes times of 1999, the year before that of the fake clock. "!" marks an incomplete backup.
func backupsAt(times string) (all []Backup) {
	for _, text := range strings.Fields(times) {
		text, incomplete := strings.CutSuffix(text, "!")
		all = append(all, Backup{Name: NameAt(must.Get(time.Parse("2006-01-02T15", "1999-"+text))), Incomplete: incomplete})
	}
	return all
}

func TestRetention_KeepsTheNewestBackupOfEachPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			why       string
			keep      Retention
			all, want string
		}{
			{"only days with a backup count", Retention{Daily: 2}, "09-05T11 09-12T11 09-19T10 09-19T11", "09-12T11 09-19T11"},
			{"weeks end on Sunday", Retention{Weekly: 2}, "09-04T11 09-05T23 09-06T00 09-07T00", "09-05T23 09-07T00"},
			{"a spare count keeps the oldest", Retention{Monthly: 4}, "01-02T13 01-03T01 01-04T20", "01-02T13 01-04T20"},
			{"rules overlap", Retention{Last: 2, Monthly: 2}, "01-09T00 02-09T00 03-01T00 03-02T00 03-03T00",
				"02-09T00 03-02T00 03-03T00"},
			{"an incomplete backup displaces no other", Retention{Daily: 2}, "01-01T01 01-01T02! 01-02T01! 01-03T01",
				"01-01T01 01-03T01"},
			{"the newest ones always stay", Retention{}, "01-01T01 01-02T01 01-03T01! 01-04T01!", "01-02T01 01-04T01!"},
			{"no limit", Retention{Hourly: Unlimited}, "01-01T01 01-01T02 01-02T02", "01-01T01 01-01T02 01-02T02"},
			{"no backups", Retention{Last: 1, Yearly: 1}, "", ""},
		} {
			all := backupsAt(c.all)
			if kept, old := c.keep.split(all, pauses{}); !slices.Equal(kept, backupsAt(c.want)) || len(kept)+len(old) != len(all) {
				t.Errorf("%s: %v keeps %v and deletes %v, want %s", c.why, c.keep, kept, old, c.want)
			}
		}
	})
}

func TestRetention_GivesTheSameWhetherItIsAppliedDailyOrOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keep := Retention{Daily: 7, Weekly: 5, Monthly: 12, Yearly: 75}
		var all, left []Backup
		for range 800 {
			time.Sleep(24 * time.Hour)
			b := Backup{Name: NameAt(time.Now())}
			all = append(all, b)
			left, _ = keep.split(append(left, b), pauses{})
		}
		if once, _ := keep.split(all, pauses{}); !slices.Equal(left, once) {
			t.Errorf("daily: %v\nonce: %v", left, once)
		}
	})
}

func TestRetention_KeepsSeveralBackupsAfterTheClockWasWrong(t *testing.T) {
	all := backupsAt("01-01T01 01-02T01")
	for _, ms := range []string{"0", "1", "2", "3"} {
		all = append(all, Backup{Name: "2999-01-01T00-00-00.00" + ms + "Z"})
	}
	if _, old := (Retention{Daily: 2}).split(all, pauses{}); !slices.Equal(old, all[3:4]) {
		t.Errorf("deletes %v", old)
	}
}

func TestRetention_KeepsOldMonthsWhileTheClockIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all []Backup
		for _, day := range []string{"01-31", "02-28", "03-01", "03-02", "03-03", "03-04"} {
			all = append(all, Backup{Name: "2026-" + day + "T00-00-00.000Z"})
		}
		if _, old := (Retention{Monthly: 3}).split(all, pauses{}); !slices.Equal(old, all[2:3]) {
			t.Errorf("deletes %v", old)
		}
	})
}
