package restore

import (
	"context"
	"fmt"

	"dfs/fs"
)

// setQuotas restores the limits, and the storage policies of directories. The new cluster counts the
// files by itself.
func (j *Job) setQuotas(ctx context.Context, from *selection, damage func(error)) error {
	return j.eachQuota(from, func(q *fs.Quota) error {
		err := j.setQuota(ctx, q)
		if isGone(err) {
			damage(err)
			return nil
		}
		return err
	})
}

// eachQuota calls fn for the quotas and policies to restore, with their new paths.
func (j *Job) eachQuota(from *selection, fn func(*fs.Quota) error) error {
	if j.Quotas == nil {
		return nil
	}
	page := func(after fs.QuotaID) ([]fs.Quota, error) { return from.Quotas(after, fs.QuotasMax, true) }
	return eachListedQuota(page, func(q *fs.Quota) error {
		if q.State == fs.QuotaLeaving || q.ID.IsTree() && q.Path == "" {
			return nil // it was removed
		}
		if isLeftOut, err := from.isInWorkDir(q.Path); isLeftOut || err != nil {
			return err
		}
		if !j.To.isWhole() {
			if q.Path = j.To.restoredAs(q.Path); !q.ID.IsTree() || q.Path == "" {
				return nil
			}
		}
		return fn(q)
	})
}

func eachListedQuota(page func(after fs.QuotaID) ([]fs.Quota, error), fn func(*fs.Quota) error) error {
	for after := (fs.QuotaID{}); ; {
		list, err := page(after)
		for i := 0; i < len(list) && err == nil; i++ {
			after = list[i].ID
			err = fn(&list[i])
		}
		if err != nil || len(list) < fs.QuotasMax {
			return err
		}
	}
}

func (j *Job) setQuota(ctx context.Context, q *fs.Quota) error {
	switch lacksClasses, err := j.setPolicy(ctx, q.Path, q.Policy); {
	case err != nil:
		return err
	case lacksClasses:
		j.Logger.Warn("The cluster's feature level has no classes of disks; upgrade its nodes, and complete the policy",
			"directory", q.Path, "class", q.Policy.Class, "old-after", q.Policy.OldAfter, "old-class", q.Policy.OldClass)
	}
	if q.Limits == (fs.Limits{}) && (!q.ID.IsTree() || !q.Policy.IsZero()) {
		return nil
	}
	of := q.ID.Of(q.Path)
	if err := j.Quotas.SetQuota(ctx, of, fs.LimitChange{SetBytes: true, SetInodes: true, Limits: q.Limits}); err != nil {
		return fmt.Errorf("set the quota of %s: %w", of, err)
	}
	return nil
}
