package restore

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
)

// earlyPolicies returns the policies to set before the data, by the numbers of their directories in
// the backup.
func (j *Job) earlyPolicies(from *selection) (map[fs.Ino]fs.Policy, error) {
	found := map[fs.Ino]fs.Policy{}
	if w := j.To.work; w != nil && w.Format == formatOnePool {
		return found, nil
	}
	err := j.eachQuota(from, func(q *fs.Quota) error {
		if !q.Policy.IsZero() {
			found[fs.Ino(q.ID.Number)] = q.Policy
		}
		return nil
	})
	return found, err
}

// setPolicy leaves out classes and ages if the cluster's feature level has none, and reports that.
// They are only a wish, so they must not keep the files from being restored.
func (j *Job) setPolicy(ctx context.Context, dir string, p fs.Policy) (lacksClasses bool, err error) {
	if p.IsZero() {
		return false, nil
	}
	switch err = j.Quotas.SetPolicy(ctx, dir, p); {
	case errors.Is(err, fs.ErrNotSupported) && p.HasClasses():
		p.Class, p.OldAfter, p.OldClass = "", 0, ""
		_, err = j.setPolicy(ctx, dir, p)
		return true, err
	case err != nil:
		return false, fmt.Errorf("set the policy of %s: %w", dir, err)
	}
	return false, nil
}

// workPolicy is the policy of a path in the work directory.
type workPolicy struct {
	dir    string
	policy fs.Policy
}

// setWorkPolicies returns when the quota scan has brought the policies to the entries of their
// directories.
func (j *Job) setWorkPolicies(ctx context.Context, list []workPolicy) error {
	if len(list) == 0 {
		return nil
	}
	for _, p := range list {
		_, err := j.setPolicy(ctx, path.Join(j.To.WorkPath(), p.dir), p.policy)
		if err != nil && !errors.Is(err, fs.ErrNameTooLong) { // setQuotas sets that one by its shorter, final path
			return err
		}
	}
	pause := retry.Backoff{Min: 20 * time.Millisecond, Max: 5 * time.Second}
	page := func(after fs.QuotaID) ([]fs.Quota, error) { return j.Quotas.Quotas(ctx, after, fs.QuotasMax, true) }
	for {
		scanning := false
		err := eachListedQuota(page, func(q *fs.Quota) error {
			scanning = scanning || q.State != fs.QuotaCounted && strings.HasPrefix(q.Path, j.To.WorkPath())
			return nil
		})
		if err != nil || !scanning {
			return err
		}
		if err := pause.Sleep(ctx); err != nil {
			return err
		}
	}
}

// skeleton is the part of the tree that is made before the policies are set: their directories, the
// hard links that a policy would forbid, and the directories above both.
type skeleton struct {
	names    map[fs.Name]*node // by the name in the backup
	files    map[fs.Ino]*node  // the first name of each
	policies []workPolicy
}

// buildSkeleton gives the directories their policies before any file has data. Otherwise the first
// reflink would give a blob the replicas of the destination.
func (b *builder) buildSkeleton(ctx context.Context, top *node) error {
	if len(b.plan.policies) == 0 {
		return nil
	}
	b.skeleton = skeleton{names: map[fs.Name]*node{}, files: map[fs.Ino]*node{}}
	if err := b.skeletonEntries(ctx, b.from.top, top, func() error { return nil }); err != nil {
		return err
	}
	if err := b.steps.commit(ctx); err != nil || b.steps.nextIsDone() {
		return err
	}
	return b.job.setWorkPolicies(ctx, b.skeleton.policies)
}

// skeletonEntries searches a directory of the backup. makeDir creates its copy, unless it exists.
func (b *builder) skeletonEntries(ctx context.Context, dir fs.Ino, to *node, makeDir func() error) error {
	return b.from.eachEntry(dir, func(e *fs.Dirent) error {
		if !e.Attr.IsDir() && !b.plan.crossing[e.Attr.Ino] {
			return ctx.Err()
		}
		name, err := b.nameOf(e)
		if err != nil {
			return err
		}
		n, s := &node{dir: to, name: name}, &b.skeleton
		makeEntry := sync.OnceValue(func() error {
			if err := makeDir(); err != nil {
				return err
			}
			s.names[fs.Name{Dir: dir, Name: e.Name}] = n
			if first := s.files[e.Attr.Ino]; first != nil {
				return b.link(ctx, first, n)
			}
			s.files[e.Attr.Ino] = n
			return b.create(ctx, &e.Attr, n)
		})
		if !e.Attr.IsDir() {
			return makeEntry()
		}
		if policy, has := b.plan.policies[e.Attr.Ino]; has {
			below := strings.TrimPrefix(n.path(), b.job.To.parentPath)
			s.policies = append(s.policies, workPolicy{path.Join(treeName, below), policy})
			if err := makeEntry(); err != nil {
				return err
			}
		}
		return b.skeletonEntries(ctx, e.Attr.Ino, n, makeEntry)
	})
}
