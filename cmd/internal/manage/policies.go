package manage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/printable"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

// Policies returns the directories that have a policy, the outer ones first.
func Policies(ctx context.Context, c fs.Quotas) ([]fs.Quota, error) {
	return diagnosis.Policies(diagnosis.QuotasOf(ctx, c))
}

var aroundComma = regexp.MustCompile(`\s*,\s*`)

// CheckPolicy checks a policy that a user has typed, and puts its zones in order.
func CheckPolicy(p *fs.Policy) (err error) {
	if p.Placement != "" {
		if p.Placement, err = fs.ParsePlacement(aroundComma.ReplaceAllString(p.Placement, ",")); err != nil {
			return err
		}
	}
	p.Class, p.OldClass = typedClass(p.Class), typedClass(p.OldClass)
	return p.Validate()
}

// typedClass also understands the words with which people switch other settings off.
func typedClass(text string) string {
	class := strings.ToLower(strings.TrimSpace(text))
	if class == fs.PolicyOff || class == "none" {
		return fs.PolicyAny
	}
	return class
}

// RemovePolicy removes the policy of a directory.
func RemovePolicy(ctx context.Context, c fs.Quotas, dir string) error {
	err := c.RemovePolicy(ctx, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return Refuse(fs.ErrNotExist, "%s does not exist or has no policy of its own; see \"dfs policy ls\"", dir)
	}
	return err
}

// Unmet returns what the nodes cannot do for the policy of a directory.
func Unmet(ctx context.Context, c *metarpc.Client, dir string) ([]diagnosis.Finding, error) {
	trees, err := Policies(ctx, c)
	if err != nil {
		return nil, err
	}
	s, err := survey.CurrentStatus(ctx, c)
	if err != nil {
		return nil, err
	}
	return diagnosis.UnmetPolicies(s, trees, dir), nil
}

// PolicyChange is a change of the policy of one directory.
type PolicyChange struct {
	dir           string
	before, after []fs.Quota // all directories with a policy, the outer ones first
	status        *fs.Status
}

// PlanPolicy returns the change that gives a directory the policy that edit makes of its own.
func PlanPolicy(ctx context.Context, c *metarpc.Client, dir string,
	edit func(own fs.Policy) fs.Policy) (x *PolicyChange, err error) {
	x = &PolicyChange{dir: dir}
	if x.before, err = Policies(ctx, c); err != nil {
		return nil, err
	}
	x.after = slices.Clone(x.before)
	i, found := slices.BinarySearchFunc(x.after, dir, func(q fs.Quota, dir string) int { return cmp.Compare(q.Path, dir) })
	if !found {
		x.after = slices.Insert(x.after, i, fs.Quota{Path: dir})
	}
	x.after[i].Policy = edit(x.after[i].Policy)
	x.status, err = survey.CurrentStatus(ctx, c)
	return x, err
}

// loss says how the files in a directory lose redundancy. It is empty if they do not.
func (x *PolicyChange) loss(dir string) string {
	before, after := diagnosis.PolicyAt(x.before, dir).Policy, diagnosis.PolicyAt(x.after, dir).Policy
	had, has := cmp.Or(before.Replicas, x.status.Replicas), cmp.Or(after.Replicas, x.status.Replicas)
	var parts []string
	if has < had {
		parts = append(parts, fmt.Sprintf("%s instead of %d", printable.Plural(has, "replica"), had))
	}
	_, hadParity, _ := fs.ParseCode(before.Code) // the codes have been checked
	_, hasParity, _ := fs.ParseCode(after.Code)
	if survived, survives := max(had-1, hadParity), max(has-1, hasParity); has >= had && survives < survived {
		parts = append(parts, fmt.Sprintf("a form that survives the loss of %s instead of %d",
			printable.Plural(survives, "node"), survived))
	}
	if spanned, spans := min(had, x.zones(before)), min(had, x.zones(after)); spans < spanned {
		parts = append(parts, fmt.Sprintf("copies in %s instead of %d", printable.Plural(spans, "zone"), spanned))
	}
	return strings.Join(parts, ", and ")
}

// zones returns how many zones have nodes that a policy allows. Without any, the data goes to all.
func (x *PolicyChange) zones(p fs.Policy) int {
	all, allowed := map[string]bool{}, map[string]bool{}
	for i := range x.status.Nodes {
		if n := &x.status.Nodes[i]; n.Member {
			if all[n.Zone] = true; slices.Contains(p.Zones(), n.Zone) {
				allowed[n.Zone] = true
			}
		}
	}
	return cmp.Or(len(allowed), len(all))
}

// countTime bounds how long a command counts the bytes of files.
const countTime = 5 * time.Second

// Warning says how much data loses redundancy, and how. It is empty if none can.
func (x *PolicyChange) Warning(ctx context.Context, c fs.Reader) string {
	loss := x.loss(x.dir)
	if loss == "" {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, countTime)
	defer cancel()
	dir, err := lookupDir(ctx, c, x.dir)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrNotDir) {
		return "" // the cluster refuses the change
	}
	var bytes uint64
	if err == nil {
		bytes, err = x.count(ctx, c, x.dir, dir, map[fs.Ino]bool{})
	}
	amount := humanize.IBytes(bytes)
	if err != nil { // there are too many files, or a node of an older version does not list them
		amount = fmt.Sprintf("between %s and %s", amount, humanize.IBytes(max(bytes, x.status.Blobs.LiveBytes)))
	}
	return fmt.Sprintf("%s of files in %s will have %s", amount, printable.Name(x.dir), loss)
}

// lookupDir returns the directory at a path. Unlike Explain, it knows of one that a mount has just made.
func lookupDir(ctx context.Context, c fs.Reader, name string) (fs.Ino, error) {
	dir := fs.RootIno
	for _, name := range strings.FieldsFunc(name, func(r rune) bool { return r == '/' }) {
		a, err := c.Lookup(ctx, dir, name)
		if err == nil && !a.IsDir() {
			err = fs.ErrNotDir
		}
		if err != nil {
			return 0, err
		}
		dir = a.Ino
	}
	return dir, nil
}

// count returns the bytes below a directory that lose redundancy; after an error, those that it has
// found. linked has the files with several names that it has counted.
func (x *PolicyChange) count(ctx context.Context, c fs.Reader, name string, dir fs.Ino,
	linked map[fs.Ino]bool) (bytes uint64, err error) {
	for after := fs.Cookie(0); ; {
		l, err := c.Readdir(ctx, dir, after, fs.ReaddirMax)
		if err != nil {
			return bytes, err
		}
		for _, e := range l.Entries {
			after = e.Cookie
			switch inner := path.Join(name, e.Name); {
			case e.Attr.IsDir() && x.loss(inner) != "":
				n, err := x.count(ctx, c, inner, e.Attr.Ino, linked)
				if bytes += n; err != nil {
					return bytes, err
				}
			case e.Attr.Type == fs.TypeRegular && !linked[e.Attr.Ino]:
				if bytes += e.Attr.Used; e.Attr.Nlink > 1 {
					linked[e.Attr.Ino] = true
				}
			}
		}
		if len(l.Entries) < fs.ReaddirMax {
			return bytes, nil
		}
	}
}
