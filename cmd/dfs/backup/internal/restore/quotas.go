package restore

import (
	"context"
	"fmt"

	"dfs/fs"
)

// setQuotas restores the limits, and the storage policies of directories. The new cluster counts the
// files by itself.
func (j *Job) setQuotas(ctx context.Context, damage func(error)) error {
	if j.Quotas == nil {
		return nil
	}
	for after := (fs.QuotaID{}); ; {
		page, err := j.From.Quotas(after, fs.QuotasMax, true)
		if err != nil {
			return err
		}
		for i := range page {
			q := &page[i]
			after = q.ID
			if q.State == fs.QuotaLeaving || q.ID.IsTree() && q.Path == "" {
				continue // it was removed, or its directory was
			}
			if !j.To.isWhole() {
				if q.Path = j.To.restoredAs(q.Path); !q.ID.IsTree() || q.Path == "" {
					continue
				}
			}
			if err := j.setQuota(ctx, q); isGone(err) {
				damage(err)
			} else if err != nil {
				return err
			}
		}
		if len(page) < fs.QuotasMax {
			return nil
		}
	}
}

func (j *Job) setQuota(ctx context.Context, q *fs.Quota) error {
	if !q.Policy.IsZero() {
		if err := j.Quotas.SetPolicy(ctx, q.Path, q.Policy); err != nil {
			return fmt.Errorf("set the policy of %s: %w", q.Path, err)
		}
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
