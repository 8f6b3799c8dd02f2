package protect

import (
	"errors"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/backup"
	"dfs/cmd/dfs/internal/admin"
)

// keepFlags are the flags that say which backups stay.
type keepFlags struct{ last, hourly, daily, weekly, monthly, yearly countFlag }

func addKeepFlags(cmd *cobra.Command) *keepFlags {
	k, f := &keepFlags{}, cmd.Flags()
	f.Var(&k.last, "keep", "keep so many of the newest backups; without any --keep flag, the rules of the place apply")
	f.Var(&k.last, "keep-last", "the same as --keep")
	f.Var(&k.hourly, "keep-hourly", "keep the last backup of each of so many hours, or \"unlimited\"")
	f.Var(&k.daily, "keep-daily", "keep the last backup of each of so many days (UTC), or \"unlimited\"")
	f.Var(&k.weekly, "keep-weekly", "keep the last backup of each of so many weeks, or \"unlimited\"")
	f.Var(&k.monthly, "keep-monthly", "keep the last backup of each of so many months, or \"unlimited\"")
	f.Var(&k.yearly, "keep-yearly", "keep the last backup of each of so many years, or \"unlimited\"")
	f.BoolP("yes", "y", false, "do not ask before deleting backups that the rules so far would keep")
	return k
}

func (k *keepFlags) given() bool { return *k != keepFlags{} }

// retention is zero if no flag is given.
func (k *keepFlags) retention() (backup.Retention, error) {
	if !k.given() {
		return backup.Retention{}, nil
	}
	r := backup.Retention{Last: k.last.n, Hourly: k.hourly.n, Daily: k.daily.n, Weekly: k.weekly.n, Monthly: k.monthly.n,
		Yearly: k.yearly.n}
	if r == (backup.Retention{}) {
		return r, admin.UsageError("--keep 0: want at least 1 for one of the --keep flags")
	}
	return r, nil
}

// countFlag is a count of backup.Retention.
type countFlag struct {
	n     int
	given bool
}

func (c *countFlag) String() string { return strconv.Itoa(c.n) }

// Type is not "int", for which config.AcceptTyped would refuse "unlimited".
func (c *countFlag) Type() string { return "number" }

func (c *countFlag) Set(text string) error {
	n, err := strconv.Atoi(strings.ReplaceAll(strings.TrimSpace(text), "_", ""))
	if text == "unlimited" {
		n = backup.Unlimited
	} else if err != nil || n < 0 {
		return errors.New(`want a number that is not negative, or "unlimited"`)
	}
	*c = countFlag{n, true}
	return nil
}
