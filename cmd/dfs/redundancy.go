package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"dfs/cmd/internal/diagnosis"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

// errDeclined is returned if the user does not confirm a change.
var errDeclined = errors.New("nothing was changed")

// yesFlag declares the flag that confirm reads.
func yesFlag(cmd *cobra.Command) {
	cmd.Flags().BoolP("yes", "y", false, "do not ask before data gets less redundancy; only a command on a terminal asks")
}

// confirm asks whether to go on, if the command runs on a terminal. The caller has printed what
// would happen.
func confirm(cmd *cobra.Command) error {
	in, isFile := cmd.InOrStdin().(io.ReadWriter)
	if yes, err := cmd.Flags().GetBool("yes"); err != nil || yes || !isFile || !isTerminal(in) {
		return err
	}
	if _, err := fmt.Fprint(cmd.ErrOrStderr(), "Continue? [y/N] "); err != nil {
		return err
	}
	reply := make(chan string, 1)
	go func() { // it ends with the process: a read of standard input cannot be interrupted
		line, _ := bufio.NewReader(in).ReadString('\n') // an error is no consent
		reply <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case line := <-reply:
		if line == "y" || line == "yes" {
			return nil
		}
	case <-cmd.Context().Done():
	}
	return errDeclined
}

// policyChange is a change of the policy of one directory.
type policyChange struct {
	dir           string
	before, after []fs.Quota // all directories with a policy, the outer ones first
	status        *fs.Status
}

// planPolicy returns the change that gives a directory the policy that edit makes of its own.
func planPolicy(ctx context.Context, c *metarpc.Client, dir string,
	edit func(own fs.Policy) fs.Policy) (x *policyChange, err error) {
	x = &policyChange{dir: dir}
	if x.before, err = policies(c, ctx); err != nil {
		return nil, err
	}
	x.after = slices.Clone(x.before)
	i, found := slices.BinarySearchFunc(x.after, dir, func(q fs.Quota, dir string) int { return cmp.Compare(q.Path, dir) })
	if !found {
		x.after = slices.Insert(x.after, i, fs.Quota{Path: dir})
	}
	x.after[i].Policy = edit(x.after[i].Policy)
	x.status, err = currentStatus(ctx, c)
	return x, err
}

// loss says how the files in a directory lose redundancy. It is empty if they do not.
func (x *policyChange) loss(dir string) string {
	before, after := diagnosis.PolicyAt(x.before, dir).Policy, diagnosis.PolicyAt(x.after, dir).Policy
	had, has := cmp.Or(before.Replicas, x.status.Replicas), cmp.Or(after.Replicas, x.status.Replicas)
	var parts []string
	if has < had {
		parts = append(parts, fmt.Sprintf("%s instead of %d", plural(has, "replica"), had))
	}
	_, hadParity, _ := fs.ParseCode(before.Code) // the codes have been checked
	_, hasParity, _ := fs.ParseCode(after.Code)
	if survived, survives := max(had-1, hadParity), max(has-1, hasParity); has >= had && survives < survived {
		parts = append(parts, fmt.Sprintf("a form that survives the loss of %s instead of %d",
			plural(survives, "node"), survived))
	}
	if spanned, spans := min(had, x.zones(before)), min(had, x.zones(after)); spans < spanned {
		parts = append(parts, fmt.Sprintf("copies in %s instead of %d", plural(spans, "zone"), spanned))
	}
	return strings.Join(parts, ", and ")
}

// zones returns how many zones have nodes that a policy allows. Without any, the data goes to all.
func (x *policyChange) zones(p fs.Policy) int {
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

// warning says how much data loses redundancy, and how. It is empty if none can.
func (x *policyChange) warning(ctx context.Context, c fs.Reader) string {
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
	return fmt.Sprintf("%s of files in %s will have %s", amount, shown(x.dir), loss)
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
func (x *policyChange) count(ctx context.Context, c fs.Reader, name string, dir fs.Ino,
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
