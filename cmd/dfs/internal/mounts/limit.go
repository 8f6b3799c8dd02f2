package mounts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

const limitLong = `A limit slows a mount or an account down while it runs. Calls beyond the limit wait.
Bytes are file data that is read or written, and calls are what "dfs top" counts, apart from
locks, close and statfs.

The limit of a mount belongs to its machine and mount point, so it also binds later mounts there. That of
an account applies to each gateway (S3, WebDAV, a node's REST) by itself. Mounts and gateways of 0.2.0 or
older ignore limits.

` + mountHelp

// LimitCommand returns the command "dfs limit".
func LimitCommand(a *admin.Options) *cobra.Command {
	list := func(c *metarpc.Client, ctx context.Context) ([]fs.RateLimit, error) {
		s, err := survey.CurrentStatus(ctx, c)
		if err != nil {
			return nil, err
		}
		return s.RateLimits, nil
	}
	return admin.ParentCommand(&cobra.Command{
		Use:   "limit",
		Short: "Limit the bytes and calls per second of a mount or an account",
		Long:  limitLong,
		Example: "  dfs limit set lab3:/mnt/x --bytes 20MiB --calls 500\n  dfs limit set --account ci --bytes 50MiB\n" +
			"  dfs limit ls\n  dfs limit rm lab3:/mnt/x",
	}, limitSetCommand(a), limitRmCommand(a), admin.ListCommand(a, "ls", "List the limits", list, writeLimits))
}

// limitChange has the options of a command. An empty rate stays as it is.
type limitChange struct{ account, bytes, calls string }

const noLimit = "none"

func limitSetCommand(a *admin.Options) *cobra.Command {
	change := &limitChange{}
	cmd := change.command(a, "set", "Set the limit of a mount or an account; a rate that is not given stays")
	cmd.Flags().StringVar(&change.bytes, "bytes", "", "`size` of file data per second: at least 64KiB, or none")
	cmd.Flags().StringVar(&change.calls, "calls", "", "`number` of calls per second, or none")
	return cmd
}

func limitRmCommand(a *admin.Options) *cobra.Command {
	change := &limitChange{bytes: noLimit, calls: noLimit}
	return change.command(a, "rm", "Remove the limit of a mount or an account")
}

func (ch *limitChange) command(a *admin.Options, verb, short string) *cobra.Command {
	cmd := &cobra.Command{
		Use:   verb + " {MOUNT | --account NAME}",
		Short: short,
		Long:  short + ".\n\n" + mountHelp,
		Args:  cli.Args(cobra.MaximumNArgs(1)),
		PreRunE: func(_ *cobra.Command, args []string) error {
			if (len(args) == 0) == (ch.account == "") {
				return admin.UsageError("give either a mount or --account")
			}
			return ch.apply(&fs.RateLimit{})
		},
		RunE: a.Run(ch.run),
	}
	cmd.Flags().StringVar(&ch.account, "account", "", "the `name` of an account, instead of a mount")
	return output.PrintsJSON[fs.RateLimit](cmd)
}

func (ch *limitChange) run(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, args []string) error {
	s, err := survey.CurrentStatus(ctx, c)
	if err != nil {
		return err
	}
	var l fs.RateLimit
	if len(args) == 1 {
		l, err = limitOfMount(s, args[0])
	} else {
		l, err = limitOfAccount(ctx, c, s, ch.account)
	}
	if err = errors.Join(err, ch.apply(&l)); err != nil {
		return err
	}
	switch err := c.SetRateLimit(ctx, l); {
	case errors.Is(err, fs.ErrTooLarge):
		return fmt.Errorf(`the cluster has %d limits already; remove one with "dfs limit rm"`, fs.RateLimitsMax)
	case errors.Is(err, fs.ErrNotSupported):
		return fmt.Errorf("limits need this version of dfs on all nodes: %w", err)
	case err != nil:
		return err
	}
	return output.Show(cmd, l, func(w io.Writer) error { return writeLimits(w, []fs.RateLimit{l}) })
}

// limitOfMount returns the present limit of a mount, which may have no rates, or no session any more.
func limitOfMount(s *fs.Status, arg string) (fs.RateLimit, error) {
	var of fs.RateLimitOf
	found, err := findSessions(s, arg)
	if err == nil {
		of = fs.RateLimitOf{Host: found[0].Mount.Host, Path: found[0].Mount.Path}
	}
	for _, l := range s.RateLimits {
		if l.RateLimitOf == of || err != nil && l.Account == "" && isNameOf(arg, l.Host, l.Path) {
			return l, nil
		}
	}
	if err == nil && !strings.HasPrefix(of.Path, "/") && !found[0].Mount.IsGateway() && of.Path != fs.BackupPath {
		err = fmt.Errorf("%q is no mount, gateway or backup, and takes no limit; a mirror has --rate", of.Path)
	}
	return fs.RateLimit{RateLimitOf: of}, err
}

// limitOfAccount is limitOfMount for an account.
func limitOfAccount(ctx context.Context, c *metarpc.Client, s *fs.Status, name string) (fs.RateLimit, error) {
	if i := slices.IndexFunc(s.RateLimits, func(l fs.RateLimit) bool { return l.Account == name }); i >= 0 {
		return s.RateLimits[i], nil
	}
	accounts, err := c.Accounts(ctx)
	if err == nil && !slices.ContainsFunc(accounts, func(a fs.Account) bool { return a.Name == name }) {
		err = fmt.Errorf(`there is no account %q; see "dfs account ls"`, name)
	}
	return fs.RateLimit{RateLimitOf: fs.RateLimitOf{Account: name}}, err
}

// apply refuses 0, which some would read as "stop", and others as "no limit".
func (ch *limitChange) apply(l *fs.RateLimit) error {
	if ch.bytes == "" && ch.calls == "" {
		return admin.UsageError("give --bytes, --calls or both")
	}
	if strings.EqualFold(ch.bytes, noLimit) {
		l.Bytes = 0
	} else if ch.bytes != "" {
		var bytes config.Bytes
		if err := bytes.Set(strings.TrimSuffix(ch.bytes, "/s")); err != nil || bytes < fs.RateBytesMin {
			return admin.UsageError("--bytes %q: want at least 64KiB, such as 50MiB, or none", ch.bytes)
		}
		l.Bytes = uint64(bytes)
	}
	if strings.EqualFold(ch.calls, noLimit) {
		l.Calls = 0
	} else if ch.calls != "" {
		calls, err := strconv.ParseUint(strings.TrimSpace(strings.TrimSuffix(ch.calls, "/s")), 10, 32)
		if err != nil || calls == 0 {
			return admin.UsageError("--calls %q: want a whole number from 1 up, such as 500, or none", ch.calls)
		}
		l.Calls = calls
	}
	return nil
}

func writeLimits(w io.Writer, list []fs.RateLimit) error {
	t := output.NewTable(w, "MOUNT\tACCOUNT\tBYTES/S\tCALLS/S")
	for _, l := range list {
		mount, bytes, calls := "-", "no limit", "no limit"
		if l.Account == "" {
			mount = l.Host + ":" + l.Path
		}
		if l.Bytes > 0 {
			bytes = humanize.IBytes(l.Bytes)
		}
		if l.Calls > 0 {
			calls = fmt.Sprint(l.Calls)
		}
		output.Printf(t, "%s\n", output.Cells(mount, output.Dash(l.Account), bytes, calls))
	}
	return t.Flush()
}
