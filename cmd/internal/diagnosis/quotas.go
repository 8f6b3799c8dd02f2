package diagnosis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/dustin/go-humanize"

	"dfs/cmd/internal/diagnosis/kind"
	"dfs/cmd/internal/printable"
	"dfs/fs"
	"dfs/fs/userdb"
)

const (
	quotaShareMax = 0.9 // share of a limit above which a quota is nearly full
	quotasNamed   = 5   // so many full quotas get a finding of their own
)

// QuotaReader returns a page of quotas, like the method of fs.Quotas.
type QuotaReader func(after fs.QuotaID, limit int, all bool) ([]fs.Quota, error)

// QuotasOf returns the QuotaReader that asks c.
func QuotasOf(ctx context.Context, c fs.Quotas) QuotaReader {
	return func(after fs.QuotaID, limit int, all bool) ([]fs.Quota, error) {
		return c.Quotas(ctx, after, limit, all)
	}
}

// All returns the quotas from all pages. See fs.Quotas for all.
func (read QuotaReader) All(all bool) (list []fs.Quota, err error) {
	for after := (fs.QuotaID{}); ; after = list[len(list)-1].ID {
		page, err := read(after, fs.QuotasMax, all)
		list = append(list, page...)
		if err != nil || len(page) < fs.QuotasMax {
			return list, err
		}
	}
}

// ReadQuotas sets x.Policies and x.FullQuotas. It reads each quota once, and keeps no others.
func (x *Examination) ReadQuotas(read QuotaReader) error {
	var policies, full []fs.Quota
	for after, more := (fs.QuotaID{}), true; more; {
		page, err := read(after, fs.QuotasMax, after.IsTree()) // a directory may have a policy and no limit
		if err != nil {
			if !errors.Is(err, fs.ErrNotSupported) && !errors.Is(err, fs.ErrPermission) && !errors.Is(err, fs.ErrAccess) {
				x.quotasErr = err // otherwise there are none for this caller
			}
			return err
		}
		for _, q := range page {
			if after = q.ID; !q.Policy.IsZero() {
				policies = append(policies, q)
			}
			if Fullness(&q) > quotaShareMax && q.State != fs.QuotaLeaving {
				full = append(full, q)
			}
		}
		more = len(page) == fs.QuotasMax
	}
	slices.SortFunc(policies, byPath)
	slices.SortStableFunc(full, func(a, b fs.Quota) int { return cmp.Compare(Fullness(&b), Fullness(&a)) })
	x.Policies, x.FullQuotas = policies, full
	return nil
}

// Fullness returns the share that is used of the limit that is closer. It may be more than 1.
func Fullness(q *fs.Quota) float64 {
	return max(share(q.Used.Bytes, q.Limits.Bytes), share(q.Used.Inodes, q.Limits.Inodes))
}

func share(used, limit uint64) float64 {
	if limit == 0 {
		return 0
	}
	return float64(used) / float64(limit)
}

// QuotaAlarms returns the findings for the result of FullQuotas. Their names begin with "quota-".
func QuotaAlarms(full []fs.Quota) (list []Finding) {
	const remedy = "remove files, or raise the limit with \"dfs quota set\" or in the web console"
	for i := range full[:min(len(full), quotasNamed)] {
		q := &full[i]
		k, how := quotaFinding(q)
		used := humanize.IBytes(q.Used.Bytes) + " of " + humanize.IBytes(q.Limits.Bytes)
		if share(q.Used.Bytes, q.Limits.Bytes) < Fullness(q) {
			used = fmt.Sprintf("%d of %d inodes", q.Used.Inodes, q.Limits.Inodes)
		}
		list = append(list, NewFinding(k, quotaSubject(q),
			fmt.Sprintf("QUOTA %s: %s uses %s (%d%%)", how, printable.Name(QuotaOwner(q)), used, uint64(100*Fullness(q))),
			remedy))
	}
	for rest := full[len(list):]; len(rest) > 0; { // the full ones, and then the others
		k, how := quotaFinding(&rest[0])
		more := len(rest)
		if i := slices.IndexFunc(rest, func(q fs.Quota) bool { return Fullness(&q) < 1 }); i > 0 {
			more = i
		}
		list = append(list, NewFinding(k, "",
			fmt.Sprintf("QUOTAS %s: %d more; \"dfs quota ls\" lists all", how, more), remedy))
		rest = rest[more:]
	}
	return list
}

func quotaFinding(q *fs.Quota) (_ *kind.Kind, how string) {
	if Fullness(q) >= 1 {
		return kind.QuotaFull, "FULL"
	}
	return kind.QuotaNearlyFull, "NEARLY FULL"
}

// HasQuotaFinding reports whether a finding about a quota holds, even if QuotaAlarms names only fuller ones.
func (x *Examination) HasQuotaFinding(name, subject string) bool {
	return slices.ContainsFunc(x.FullQuotas, func(q fs.Quota) bool {
		own, _ := quotaFinding(&q)
		return own.Name == name && quotaSubject(&q) == subject
	})
}

// quotaSubject has no path, because others than operators see subjects.
func quotaSubject(q *fs.Quota) string {
	if q.ID.IsTree() {
		return fmt.Sprint("inode ", q.ID.Number)
	}
	return q.ID.Of("").String()
}

// QuotaOwner returns the directory, user or group of a quota, with the name of a user or group if this
// machine knows it.
func QuotaOwner(q *fs.Quota) string {
	of, id := q.ID.Of(q.Path).String(), strconv.FormatUint(q.ID.Number, 10)
	switch {
	case q.ID.User:
		if name := userdb.UserName(uint32(q.ID.Number)); name != "" {
			return fmt.Sprintf("%s (%s)", of, name)
		}
	case q.ID.Group:
		if name := userdb.GroupName(uint32(q.ID.Number)); name != "" {
			return fmt.Sprintf("%s (%s)", of, name)
		}
	case q.Path == "":
		return "removed directory, inode " + id
	}
	return of
}
