package files

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strconv"

	"github.com/spf13/cobra"

	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/dfs/internal/paths"
	"dfs/cmd/dfs/internal/remote"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

const duLong = `Shows the size of a directory and of its largest entries. Without PATH, it shows the whole filesystem.
A node adds up the sizes from its metadata, so no mount has to walk the tree.

SIZE is what du(1) shows on a mount: holes do not count, and a file with hard links counts once.
SNAPSHOTS and TRASH appear if they keep data that was overwritten or deleted there. That data is not
a part of SIZE. What programs have written in the last second may be missing, unless --sync is given.

Root and operators with a certificate see everything. For other users, the command leaves out the
directories that they may not read, says so, and exits with status 1. With --token-file it asks over
HTTP, and sees what the account may see. A node on loopback without TLS answers only in that way to
users other than root and its own.

` + paths.Help + `
Symlinks are not followed. A directory in a snapshot is DIR/.snapshots/NAME.`

// duReport is the output of "dfs du --json".
type duReport struct {
	Path string `json:"path"`
	fs.DiskUsage
}

func duCommand(a *admin.Options) *cobra.Command {
	r, files, apparent := fs.DiskUsageRequest{Retained: true}, &config.Files{}, false
	table, summarize := duTable{}, false
	cmd := &cobra.Command{
		Use:   "du [PATH]",
		Short: "Show which directories and users use the space",
		Long:  duLong,
		Example: "  dfs du\n  dfs du /projects --depth 2 --top 5\n  dfs du /home --by-user\n" +
			"  dfs du --sort snapshots\n  dfs du /mnt/dfs/data --json",
		Args: cli.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if apparent && !cmd.Flags().Changed("sort") {
				r.Order = fs.OrderApparent
			}
			if (r.ByUser || summarize) && !cmd.Flags().Changed("depth") {
				r.Depth = 0
			}
			if err := r.Validate(); err != nil {
				return admin.UsageError("%v", err)
			}
			report, err := diskUsage(a, cmd, files, r, args)
			if err != nil {
				return err
			}
			table.order, table.apparent = r.Order, apparent || r.Order == fs.OrderApparent
			if err := output.Show(cmd, report, func(w io.Writer) error { return table.write(w, report) }); err != nil {
				return err
			}
			if n := report.Top.Unreadable; n > 0 {
				return fmt.Errorf("the sizes leave out directories that you may not read (%d); root can count them", n)
			}
			return nil
		},
	}
	flags := cmd.Flags()
	flags.IntVarP(&r.Depth, "depth", "d", 1, "how many levels of entries to list; 0 for the total only")
	flags.IntVarP(&r.Limit, "top", "n", 20, "how many entries to list of each directory; 0 for all, up to 10,000 lines")
	flags.StringVar((*string)(&r.Order), "sort", string(fs.OrderSize), "sort by size, apparent, files, snapshots or trash")
	flags.BoolVar(&r.ByUser, "by-user", false, "add up the files of each owner")
	flags.BoolVar(&apparent, "apparent-size", false, "show the lengths of files, with their holes")
	flags.BoolVarP(&table.exact, "bytes", "b", false, "show sizes in bytes")
	flags.BoolVar(&r.Flush, "sync", false, "first make all mounts store what programs have written; this delays their writes")
	flags.BoolVarP(&summarize, "summarize", "s", false, "show only the total, as --depth 0 does")
	flags.BoolP("human-readable", "h", false, "no effect: sizes have units, unless --bytes is given")
	flags.Bool("help", false, "help for du") // without -h, because people type "du -sh"
	files.Register(flags)
	return output.PrintsJSON[duReport](cmd)
}

// diskUsage asks the cluster about the path in args, if there is one.
func diskUsage(a *admin.Options, cmd *cobra.Command, files *config.Files, r fs.DiskUsageRequest,
	args []string) (*duReport, error) {
	p := output.NewProgress(cmd.ErrOrStderr(), "files in the whole filesystem", -1)
	p.Units = output.Count
	defer p.Clear()
	ctx := fs.WithUsageProgress(cmd.Context(), p.Reporter())
	if files.TokenFile != "" {
		if r.Flush {
			return nil, admin.UsageError("an account cannot use --sync")
		}
		c, err := remote.Open(ctx, a, cmd.Flags(), files)
		if err != nil {
			return nil, err
		}
		defer func() { _ = c.Close() }() // errors do not matter after the last response
		r.Path = "/"
		if len(args) > 0 {
			if r.Path, err = paths.FilePath(ctx, a, c, args[0]); err != nil {
				return nil, err
			}
		}
		p.Counting() // the reply over HTTP has no progress
		return usageOverHTTP(ctx, c, &r)
	}
	var err error
	if len(args) > 0 {
		if r.Path, err = paths.ClusterPath(ctx, a, args[0]); err != nil {
			return nil, err
		}
	}
	return diskUsageAtNode(ctx, a, r)
}

// diskUsageAtNode uses the certificate with the most rights that this machine has. The call takes as
// long as it needs: the node shows every second that it is alive.
func diskUsageAtNode(ctx context.Context, a *admin.Options, r fs.DiskUsageRequest) (report *duReport, err error) {
	role := a.ReportRole()
	if a.Lacks(role) {
		role = pki.RoleMount
	}
	err = a.WithRole(ctx, role, func(c *metarpc.Client, credentials *pki.Credentials) error {
		if credentials == nil || role == pki.RoleMount {
			if r.User, err = processUser(); err != nil {
				return err
			}
		}
		name := cmp.Or(r.Path, subtreeOf(credentials), "/")
		u, err := c.DiskUsage(ctx, r)
		if errors.Is(err, fs.ErrNotExist) && !r.Flush {
			err = fmt.Errorf("%w (a new directory is known here after a second, or with --sync)", err)
		}
		if err != nil {
			return fmt.Errorf("count %s: %w", name, err)
		}
		report = &duReport{name, *u}
		return nil
	})
	return report, err
}

// processUser returns the user who runs this process; nil for root.
func processUser() (*fs.UsageUser, error) {
	if os.Geteuid() == 0 {
		return nil, nil
	}
	groups, err := os.Getgroups()
	if err != nil {
		return nil, fmt.Errorf("list the groups of this process: %w", err)
	}
	u := &fs.UsageUser{UID: uint32(os.Geteuid())}
	for _, gid := range append(groups, os.Getegid()) {
		u.Groups = append(u.Groups, uint32(gid))
	}
	return u, nil
}

// subtreeOf returns the directory that a certificate is restricted to, or "".
func subtreeOf(credentials *pki.Credentials) string {
	if credentials == nil {
		return ""
	}
	chain := []*x509.Certificate{credentials.Leaf()}
	own, _ := pki.PeerOf(tls.ConnectionState{PeerCertificates: chain}) // it was checked when it was opened
	return own.Scope.Subtree
}

// usageOverHTTP asks over HTTP. It has no time-out, because a large tree takes long.
func usageOverHTTP(ctx context.Context, c *remote.Client, r *fs.DiskUsageRequest) (*duReport, error) {
	query := url.Values{"depth": {strconv.Itoa(r.Depth)}, "limit": {strconv.Itoa(r.Limit)}, "order": {string(r.Order)}}
	flags := "usage&retained&"
	if r.ByUser {
		flags += "by_user&"
	}
	resp, err := c.Call(ctx, http.MethodGet, remote.Href(r.Path), flags+query.Encode(), nil, 0)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close() // errors do not matter after reading
	report := &duReport{Path: r.Path}
	if err := json.NewDecoder(resp.Body).Decode(&report.DiskUsage); err != nil || report.Top.Files+report.Top.Dirs == 0 {
		return nil, fmt.Errorf("the node has not returned the sizes of %s; it may run an older version of dfs", r.Path)
	}
	report.Top.UseNameBytes()
	return report, nil
}
