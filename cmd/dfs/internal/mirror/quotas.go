package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
)

// isBorder reports whether q is the quota or policy of a directory below the root. A round cannot
// move all kinds of files into or out of such a directory.
func isBorder(q fs.Quota) bool { return q.ID.IsTree() && q.Path != "/" && q.Path != "" }

func isLeaving(q fs.Quota) bool { return isBorder(q) && q.State == fs.QuotaLeaving }

// checkQuotas refuses a cluster with a border.
func (c *Cluster) checkQuotas(ctx context.Context) error {
	all, err := c.listQuotas(ctx)
	return cmp.Or(refuseBorders(all), err)
}

func refuseBorders(all []fs.Quota) error {
	if n := slices.IndexFunc(all, isBorder); n >= 0 {
		return fmt.Errorf(`%q has a quota or a policy, and in a mirror only the root may have one; `+
			`note them, and remove them with "dfs quota rm" and "dfs policy rm"`, all[n].Path)
	}
	return nil
}

// withoutQuotas removes all borders, and lifts the other limits while fn runs. It logs each setting
// first, because a kill leaves no other trace of it.
func (p *Process) withoutQuotas(ctx context.Context, c *Cluster, fn func() error) (err error) {
	all, err := c.listQuotas(ctx)
	if err != nil {
		return err
	}
	var lifted []fs.Quota
	defer func() { err = errors.Join(err, c.restoreLimits(context.WithoutCancel(ctx), lifted)) }()
	for _, q := range all {
		of := q.ID.Of(q.Path)
		log := p.Logger.With("of", of.String(), "bytes", q.Limits.Bytes, "inodes", q.Limits.Inodes)
		switch {
		case q.State == fs.QuotaLeaving || of.IsTree() && q.Path == "":
		case isBorder(q):
			log.Warn("Removing a directory's quota and policy to finish the round; set them again", "policy", q.Policy)
			err = c.removeBorder(ctx, q)
		case q.Limits != fs.Limits{}:
			log.Warn("Lifting a quota until the round is finished; if this command is killed, set it again")
			lifted = append(lifted, q)
			err = c.setLimits(ctx, of, fs.Limits{})
		}
		if err != nil {
			return err
		}
	}
	if err := c.awaitNoQuota(ctx, isBorder); err != nil {
		return err
	}
	return fn()
}

// awaitNoQuota waits for quota scans, until no quota matches.
func (c *Cluster) awaitNoQuota(ctx context.Context, matches func(fs.Quota) bool) error {
	for {
		if all, err := c.listQuotas(ctx); err != nil || !slices.ContainsFunc(all, matches) {
			return err
		}
		if err := retry.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
}

func (c *Cluster) listQuotas(ctx context.Context) ([]fs.Quota, error) {
	return c.listSomeQuotas(ctx, true)
}

// listSomeQuotas leaves out the directories that have only a policy, unless withPolicies is set.
func (c *Cluster) listSomeQuotas(ctx context.Context, withPolicies bool) (all []fs.Quota, _ error) {
	for after := (fs.QuotaID{}); ; after = all[len(all)-1].ID {
		page, err := c.Quotas(ctx, after, fs.QuotasMax, withPolicies)
		if err != nil || len(page) == 0 {
			return all, err
		}
		all = append(all, page...)
	}
}

func (c *Cluster) removeBorder(ctx context.Context, q fs.Quota) error {
	err := c.RemoveQuota(ctx, q.ID.Of(q.Path))
	if errors.Is(err, fs.ErrNotExist) { // it has only a policy
		err = nil
	}
	if err != nil || q.Policy.IsZero() {
		return err
	}
	return c.RemovePolicy(ctx, q.Path)
}

func (c *Cluster) restoreLimits(ctx context.Context, list []fs.Quota) error {
	for _, q := range list {
		if err := c.setLimits(ctx, q.ID.Of(q.Path), q.Limits); err != nil {
			return fmt.Errorf("set the lifted quotas again (the log has their limits): %w", err)
		}
	}
	return nil
}

func (c *Cluster) setLimits(ctx context.Context, of fs.QuotaOf, l fs.Limits) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return c.SetQuota(ctx, of, fs.LimitChange{SetBytes: true, SetInodes: true, Limits: l})
}
