package mirror

import (
	"context"
	"errors"
	"slices"
	"strings"

	"dfs/cmd/internal/diagnosis"
	"dfs/fs"
	"dfs/raftmeta/state"
)

// A round only stores the source's policies in the record, and a promotion sets them. See
// DESIGN.md, "Policies".

// Bounds of fs.Mirror.Policies.
const (
	policiesMax        = 1000
	policyPathBytesMax = 256 << 10 // of all paths together
)

// policies returns the directories that have a policy, sorted by path.
func (c *Cluster) policies(ctx context.Context) ([]fs.Quota, error) {
	return diagnosis.Policies(func(after fs.QuotaID, limit int, all bool) ([]fs.Quota, error) {
		return c.Quotas(ctx, after, limit, all)
	})
}

// policies returns the present policies of those directories that had the same path at a moment.
// A cluster does not list the policies of a snapshot.
func (s Snapshots) policies(ctx context.Context, t fs.Time) (trees []fs.Quota, _ error) {
	all, err := s.Of.policies(ctx)
	if err != nil || len(all) == 0 {
		return nil, err
	}
	id, err := s.Of.FindSnapshot(ctx, s.name(t))
	if err != nil {
		return nil, err
	}
	for _, q := range all {
		switch ino, err := lookupPath(ctx, s.Of.Data.Reader(), fs.RootIno.In(id), q.Path); {
		case errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrNotDir):
		case err != nil:
			return nil, err
		case ino == fs.Ino(q.ID.Number).In(id):
			trees = append(trees, q)
		}
	}
	return trees, nil
}

func lookupPath(ctx context.Context, r fs.Reader, ino fs.Ino, path string) (fs.Ino, error) {
	for name := range strings.FieldsFuncSeq(path, func(r rune) bool { return r == '/' }) {
		a, err := r.Lookup(ctx, ino, name)
		if err != nil {
			return 0, err
		}
		ino = a.Ino
	}
	return ino, nil
}

// policiesBelow gives policies the paths that they have in a mirror of the directory top. The
// mirror's root also gets the settings that top inherits.
func policiesBelow(trees []fs.Quota, top string) (list []fs.SourcePolicy) {
	if p := diagnosis.PolicyAt(trees, top).Policy; !p.IsZero() {
		list = append(list, fs.SourcePolicy{Path: "/", Policy: p})
	}
	for _, q := range trees {
		if rest, inside := strings.CutPrefix(q.Path, strings.TrimSuffix(top, "/")+"/"); inside && rest != "" {
			list = append(list, fs.SourcePolicy{Path: "/" + rest, Policy: q.Policy})
		}
	}
	return list
}

// notePolicies puts the source's policies into the record: all or none, because a directory without
// its policy would inherit another one.
func (r *round) notePolicies(trees []fs.Quota) {
	list, pathBytes := policiesBelow(trees, r.state.Path), 0
	for _, p := range list {
		pathBytes += len(p.Path)
	}
	reason := ""
	switch {
	case len(list) > 0 && r.own.Of.Level < state.LevelClasses:
		list, reason = nil, "not all of the mirror's nodes are upgraded"
	case len(list) > policiesMax || pathBytes > policyPathBytesMax:
		list, reason = nil, "there are too many"
	}
	if reason != "" && reason != r.whyNoPolicies {
		r.Logger.Warn("The mirror does not keep the source's policies; set them yourself after a promotion", "reason", reason)
	}
	r.whyNoPolicies = reason
	r.state.SetSourcePolicies(list)
}

// isAdopted reports whether a directory has exactly the policy that a promotion has given it.
func isAdopted(list []fs.SourcePolicy, q fs.Quota) bool {
	return q.ID.IsTree() && !q.Policy.IsZero() &&
		slices.ContainsFunc(list, func(p fs.SourcePolicy) bool { return p.Path == q.Path && p.Adopted == q.Policy })
}

// removeAdopted takes back the policies of a promotion, so that the cluster can follow again. It
// changes nothing if another border would remain.
func (p *Process) removeAdopted(ctx context.Context, c *Cluster, list []fs.SourcePolicy) error {
	all, err := c.listQuotas(ctx)
	if err != nil {
		return err
	}
	withQuota, err := c.listSomeQuotas(ctx, false)
	if err != nil {
		return err
	}
	others := slices.DeleteFunc(slices.Clone(all), func(q fs.Quota) bool { return isAdopted(list, q) })
	if err := refuseBorders(slices.DeleteFunc(append(others, withQuota...), isLeaving)); err != nil {
		return err
	}
	// The outer ones go first, so that no directory inherits a policy that it never had.
	slices.SortFunc(all, func(a, b fs.Quota) int { return strings.Compare(a.Path, b.Path) })
	for _, q := range all {
		if !isAdopted(list, q) {
			continue
		}
		p.Logger.Warn("Removing a policy that the promotion has set", "path", q.Path, "policy", flagsOf(q.Policy))
		if err := c.RemovePolicy(ctx, q.Path); err != nil {
			return err
		}
	}
	if err := c.awaitNoQuota(ctx, isLeaving); err != nil {
		return err
	}
	return c.checkQuotas(ctx)
}

// unadopted returns the policies of a promoted cluster's record for that of a mirror.
func unadopted(m *fs.Mirror) []fs.SourcePolicy {
	list := m.SourcePolicies()
	for i := range list {
		list[i].Adopted = fs.Policy{}
	}
	return list
}
