package console

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"dfs/cmd/internal/config"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/manage"
	"dfs/fs"
	"dfs/fs/access"
)

// treePath is a path from the root of the filesystem. In JSON it is percent-encoded, because names need
// not be valid Unicode.
type treePath string

// MarshalText implements encoding.TextMarshaler.
func (p treePath) MarshalText() ([]byte, error) {
	return []byte((&url.URL{Path: string(p)}).EscapedPath()), nil
}

// UnmarshalText implements encoding.TextUnmarshaler. It accepts needless and missing slashes.
func (p *treePath) UnmarshalText(text []byte) error {
	name, err := url.PathUnescape(string(text))
	if *p = ""; name != "" {
		*p = treePath(path.Join("/", name))
	}
	return err
}

var errNoDirectory = manage.Refuse(fs.ErrInvalid, "the name of the folder is empty; the root is /")

// quotaSubject says whose quota is meant. One field is set.
type quotaSubject struct {
	Directory   treePath `json:",omitempty"`
	User, Group string   `json:",omitempty"` // a number, or a name that this machine knows
}

func (s *quotaSubject) of() (of fs.QuotaOf, err error) {
	of = fs.QuotaOf{Path: string(s.Directory), User: s.User != "", Group: s.Group != ""}
	switch {
	case of.User && of.Group || of.IsTree() == (of.Path == ""):
		err = errors.New("name one folder, user or group")
	case of.User:
		of.UID, err = access.UserID(s.User)
	case of.Group:
		of.GID, err = access.GroupID(s.Group)
	}
	if err != nil {
		return of, manage.Refuse(fs.ErrInvalid, "%v", err)
	}
	return of, nil
}

// quotaView is a quota, as "dfs quota ls" shows it.
type quotaView struct {
	Of       quotaSubject // empty for a directory that was removed
	Name     string       // for people
	Limits   fs.Limits
	Used     fs.Usage
	Fullness float64
	State    string
}

// policyView is the policy of a directory, as "dfs policy ls" shows it.
type policyView struct {
	Directory treePath // empty if it was removed
	Name      string   // for people
	Policy    fs.Policy
	Pending   bool // it has not reached all older files yet
}

type quotaList struct {
	Quotas   []quotaView
	Policies []policyView // the outer ones first
}

func (c *Console) quotas(ctx context.Context) (quotaList, error) {
	list := quotaList{Quotas: []quotaView{}, Policies: []policyView{}}
	quotas, err := diagnosis.QuotasOf(ctx, c.cfg.Cluster).All(false)
	if err != nil {
		return list, err
	}
	for _, q := range slices.DeleteFunc(quotas, func(q fs.Quota) bool { return q.State == fs.QuotaLeaving }) {
		of := quotaSubject{Directory: treePath(q.Path)}
		if id := strconv.FormatUint(q.ID.Number, 10); q.ID.User {
			of.User = id
		} else if q.ID.Group {
			of.Group = id
		}
		list.Quotas = append(list.Quotas, quotaView{of, diagnosis.QuotaOwner(&q),
			q.Limits, q.Used, diagnosis.Fullness(&q), q.State})
	}
	trees, err := manage.Policies(ctx, c.cfg.Cluster)
	for _, q := range trees {
		list.Policies = append(list.Policies, policyView{treePath(q.Path), diagnosis.QuotaOwner(&q), q.Policy, q.PolicyPending})
	}
	return list, err
}

// quotaChange has the limits as the operator has typed them. nil leaves a limit as it is; an empty
// text removes it.
type quotaChange struct {
	quotaSubject
	Bytes, Inodes *string `json:",omitempty"`
}

func (c *Console) setQuota(ctx context.Context, r *quotaChange) (outcome, error) {
	of, err := r.of()
	if err != nil {
		return outcome{}, err
	}
	change := fs.LimitChange{SetBytes: r.Bytes != nil, SetInodes: r.Inodes != nil}
	if !change.SetBytes && !change.SetInodes {
		return outcome{}, manage.Refuse(fs.ErrInvalid, "give a limit for the space, for the number of files, or both")
	}
	if change.Limits.Bytes, err = parseLimit(r.Bytes); err != nil {
		return outcome{}, manage.Refuse(fs.ErrInvalid, "the space %q: %v", *r.Bytes, err)
	}
	if change.Limits.Inodes, err = parseLimit(r.Inodes); err != nil || r.Inodes != nil && strings.ContainsAny(*r.Inodes, "Bb") {
		return outcome{}, manage.Refuse(fs.ErrInvalid, "the number of files %q: want a number such as 100000 or 100k", *r.Inodes)
	}
	return outcome{}, noDirectory(r.Directory, c.cfg.Cluster.SetQuota(ctx, of, change))
}

// parseLimit reads a number with the units of sizes; 0 is no limit.
func parseLimit(text *string) (uint64, error) {
	var n config.Bytes
	if text == nil || strings.TrimSpace(*text) == "" {
		return 0, nil
	}
	err := n.Set(*text)
	return uint64(n), err
}

// noDirectory explains fs.ErrNotExist, and returns other errors unchanged.
func noDirectory(dir treePath, err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return manage.Refuse(fs.ErrNotExist, "there is no folder %s; paths begin at the root of the filesystem", dir)
	}
	return err
}

func (c *Console) removeQuota(ctx context.Context, r *quotaSubject) (outcome, error) {
	of, err := r.of()
	if err != nil {
		return outcome{}, err
	}
	return outcome{}, c.cfg.Cluster.RemoveQuota(ctx, of)
}

// policyTarget is the directory whose policy is changed.
type policyTarget struct {
	Directory treePath
	Confirmed bool // the operator accepts that files get less redundancy
}

// risk returns how much data would lose redundancy by a change that the operator has not confirmed.
func (c *Console) risk(ctx context.Context, t *policyTarget, edit func(own fs.Policy) fs.Policy) (string, error) {
	switch {
	case t.Directory == "":
		return "", errNoDirectory
	case t.Confirmed:
		return "", nil
	}
	plan, err := manage.PlanPolicy(ctx, c.cfg.Cluster, string(t.Directory), edit)
	if err != nil {
		return "", err
	}
	return plan.Warning(ctx, c.cfg.Cluster), nil
}

type policyChange struct {
	policyTarget
	Policy fs.Policy // settings that it lacks stay as they are
}

func (c *Console) setPolicy(ctx context.Context, r *policyChange) (done outcome, err error) {
	if err := manage.CheckPolicy(&r.Policy); err != nil {
		return done, err
	}
	if r.Policy.IsZero() {
		return done, manage.Refuse(fs.ErrInvalid, "choose at least one setting")
	}
	if done.Confirm, err = c.risk(ctx, &r.policyTarget, r.Policy.Over); err != nil || done.Confirm != "" {
		return done, err
	}
	if err := c.cfg.Cluster.SetPolicy(ctx, string(r.Directory), r.Policy); err != nil {
		return done, noDirectory(r.Directory, err)
	}
	unmet, err := manage.Unmet(ctx, c.cfg.Cluster, string(r.Directory))
	if err != nil {
		done.Warnings = []string{fmt.Sprintf("cannot check whether the nodes can follow the policy: %v", err)}
	}
	for _, f := range unmet {
		done.Warnings = append(done.Warnings, f.Cause+". What to do: "+f.Remedy)
	}
	return done, nil
}

func (c *Console) removePolicy(ctx context.Context, r *policyTarget) (done outcome, err error) {
	if done.Confirm, err = c.risk(ctx, r, func(fs.Policy) fs.Policy { return fs.Policy{} }); err != nil || done.Confirm != "" {
		return done, err
	}
	return done, manage.RemovePolicy(ctx, c.cfg.Cluster, string(r.Directory))
}
