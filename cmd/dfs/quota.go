package main

import (
	"context"
	"fmt"
	"io"
	"os/user"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

const quotaLong = `A quota limits the bytes and the number of files in a directory, including all subdirectories, or of
a user in the whole filesystem. Calls that would exceed a limit fail with "Disk quota exceeded". df
in the directory shows what is left. Quotas apply to everybody, including root. Bytes are counted as
by du: holes in files are free.

` + pathHelp + `

A directory with a quota behaves like a filesystem of its own: mv copies directories into and out of
it, and a file cannot have hard links both inside and outside.`

func (a *admin) quotaCommand() *cobra.Command {
	return parentCommand(&cobra.Command{
		Use:   "quota",
		Short: "Limit the space and the number of files of directories and users",
		Long:  quotaLong,
		Example: "  dfs quota set /projects/a --bytes 10GiB --inodes 100000\n" +
			"  dfs quota set --user alice --bytes 50GiB\n  dfs quota rm /projects/a\n  dfs quota ls",
	}, a.quotaSetCommand(), a.quotaRmCommand(), a.quotaLsCommand())
}

// quotaOf returns the directory or user that a command refers to: the path in args, which
// resolveQuota has yet to resolve, or the user name.
func quotaOf(args []string, name string) (fs.QuotaOf, error) {
	switch {
	case len(args) == 1 && name == "":
		return fs.QuotaOf{Path: args[0]}, checkDir(args[0])
	case len(args) > 0 || name == "":
		return fs.QuotaOf{}, usageError("give either a path or --user")
	}
	uid, err := strconv.ParseUint(name, 10, 32)
	if err != nil {
		u, unknown := user.Lookup(name)
		if unknown != nil {
			return fs.QuotaOf{}, usageError("--user: %v on this machine; use the user's number instead", unknown)
		}
		if uid, err = strconv.ParseUint(u.Uid, 10, 32); err != nil {
			return fs.QuotaOf{}, usageError("--user: the uid of %s is %q", name, u.Uid)
		}
	}
	return fs.QuotaOf{User: true, UID: uint32(uid)}, nil
}

func resolveQuota(ctx context.Context, c fs.Admin, of *fs.QuotaOf) (err error) {
	if !of.User {
		of.Path, err = treePath(ctx, c, of.Path)
	}
	return err
}

// describeLimits lists the limits that a change sets.
func describeLimits(c fs.LimitChange) string {
	var parts []string
	switch n := c.Limits.Bytes; {
	case c.SetBytes && n == 0:
		parts = append(parts, "no limit for bytes")
	case c.SetBytes:
		parts = append(parts, fmt.Sprintf("%s (%d bytes)", humanize.IBytes(n), n))
	}
	switch n := c.Limits.Inodes; {
	case c.SetInodes && n == 0:
		parts = append(parts, "no limit for inodes")
	case c.SetInodes:
		parts = append(parts, fmt.Sprintf("%d inodes", n))
	}
	return strings.Join(parts, ", ")
}

func quotaName(of fs.QuotaOf) string {
	if of.User {
		return fmt.Sprintf("user %d", of.UID)
	}
	return of.Path
}

func (a *admin) quotaSetCommand() *cobra.Command {
	name, bytes, inodes := "", config.Bytes(0), uint64(0)
	cmd := &cobra.Command{
		Use:   "set {PATH | --user USER}",
		Short: "Set the limits of a directory or user",
		Long: `Sets the limits of a directory or user. Limits that are not given stay as they are; 0 removes a
limit.

The directory must exist. The cluster counts existing files in the background, and "dfs quota ls"
shows when that is done. If more is used already than the limit allows, nothing is removed, but
nothing can be added.

The command returns when all mounts know about the quota, usually after two seconds.`,
		Args: cli.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			of, err := quotaOf(args, name)
			if err != nil {
				return err
			}
			change := fs.LimitChange{SetBytes: cmd.Flags().Changed("bytes"), SetInodes: cmd.Flags().Changed("inodes"),
				Limits: fs.Limits{Bytes: uint64(bytes), Inodes: inodes}}
			if !change.SetBytes && !change.SetInodes {
				return usageError("want --bytes or --inodes")
			}
			err = a.connect(cmd.Context(), func(ctx context.Context, c *metarpc.Client) error {
				if err := resolveQuota(ctx, c, &of); err != nil {
					return err
				}
				return c.SetQuota(ctx, of, change)
			})
			if err != nil {
				return err
			}
			warning := ""
			if missing, err := a.awaitKeepalives(cmd.Context()); err != nil || missing > 0 {
				warning = ", but some mounts do not know about it yet: there, " +
					"only fsync and close may report that a write exceeds the quota"
			}
			return printf(cmd.OutOrStdout(), "the quota of %s is set%s\n  %s\n", quotaName(of), warning, describeLimits(change))
		},
	}
	cmd.Flags().StringVar(&name, "user", "", "the quota of a user, by name or number, instead of a directory's")
	cmd.Flags().Var(&bytes, "bytes", "most bytes to use; 0 for no limit")
	cmd.Flags().Uint64Var(&inodes, "inodes", 0, "most files, directories and other inodes; 0 for no limit")
	return cmd
}

func (a *admin) quotaRmCommand() *cobra.Command {
	name := ""
	cmd := &cobra.Command{
		Use:   "rm {PATH | --user USER}",
		Short: "Remove a quota, but no files",
		Args:  cli.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			of, err := quotaOf(args, name)
			if err != nil {
				return err
			}
			return a.connect(cmd.Context(), func(ctx context.Context, c *metarpc.Client) error {
				if err := resolveQuota(ctx, c, &of); err != nil {
					return err
				}
				if err := c.RemoveQuota(ctx, of); err != nil {
					return err
				}
				return printf(cmd.OutOrStdout(), "the quota of %s is removed\n", quotaName(of))
			})
		},
	}
	cmd.Flags().StringVar(&name, "user", "", "the quota of a user, by name or number, instead of a directory's")
	return cmd
}

func (a *admin) quotaLsCommand() *cobra.Command {
	all := false
	cmd := reportCommand(a, &cobra.Command{
		Use:   "ls",
		Short: "List quotas and their usage",
		Args:  cli.NoArgs,
	}, writeQuotas, func(ctx context.Context, c *metarpc.Client, _ []string) ([]fs.Quota, error) {
		return allQuotas(ctx, c, all)
	})
	cmd.Flags().BoolVar(&all, "all", false, "also list users without a limit")
	return cmd
}

// allQuotas returns the quotas from all pages.
func allQuotas(ctx context.Context, c fs.Quotas, all bool) (list []fs.Quota, err error) {
	for after := (fs.QuotaID{}); ; after = list[len(list)-1].ID {
		page, err := c.Quotas(ctx, after, fs.QuotasMax, all)
		list = append(list, page...)
		if err != nil || len(page) < fs.QuotasMax {
			return list, err
		}
	}
}

func writeQuotas(w io.Writer, list []fs.Quota) error {
	t := newTable(w, "QUOTA OF\tUSED\tLIMIT\t%\tINODES\tLIMIT\t%\tSTATE")
	for _, q := range list {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%d\t%s\t%s\t%s\n",
			ownerOf(&q), humanize.IBytes(q.Used.Bytes), limit(q.Limits.Bytes, humanize.IBytes),
			percent(q.Used.Bytes, q.Limits.Bytes), q.Used.Inodes, limit(q.Limits.Inodes, func(n uint64) string {
				return strconv.FormatUint(n, 10)
			}),
			percent(q.Used.Inodes, q.Limits.Inodes), q.State)
	}
	return t.Flush()
}

// ownerOf returns the directory or user of a quota, with the user's name if this machine knows it.
func ownerOf(q *fs.Quota) string {
	switch {
	case !q.ID.User && q.Path == "":
		return fmt.Sprintf("removed directory, inode %d", q.ID.Number)
	case !q.ID.User:
		return q.Path
	}
	uid := strconv.FormatUint(q.ID.Number, 10)
	if u, err := user.LookupId(uid); err == nil {
		return fmt.Sprintf("user %s (%s)", uid, u.Username)
	}
	return "user " + uid
}

func limit(n uint64, format func(uint64) string) string {
	if n == 0 {
		return "-"
	}
	return format(n)
}

func percent(used, limit uint64) string {
	if limit == 0 {
		return "-"
	}
	return strconv.FormatFloat(100*float64(used)/float64(limit), 'f', 1, 64)
}
