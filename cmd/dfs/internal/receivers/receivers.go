// Package receivers has the command "dfs alerts", which says whom the cluster tells of its findings.
package receivers

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/alerts"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/manage"
	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/metarpc"
)

// Command returns the command "dfs alerts".
func Command(a *admin.Options) *cobra.Command {
	return admin.ParentCommand(&cobra.Command{Use: "alerts", Short: "Have findings sent by e-mail or to a webhook"},
		addCommand(a), testCommand(a), removeCommand(a),
		admin.ListCommand(a, "ls", "List the receivers of alerts", list, writeList))
}

// listed is a receiver without its secrets. Its JSON form is public.
type listed struct {
	Name   string
	Format alerts.Format
	Target string
	Error  string `json:",omitempty"` // of the last attempt
}

func read(ctx context.Context, c *metarpc.Client) (alerts.Receivers, alerts.Ledger, error) {
	receivers, err := manage.Decode[alerts.Receivers](c.Document(ctx, fs.DocumentReceivers))
	if err != nil {
		return nil, alerts.Ledger{}, manage.NeedsDocuments(err)
	}
	ledger, err := manage.Decode[alerts.Ledger](c.Document(ctx, fs.DocumentMessages))
	return receivers, ledger, err
}

func list(c *metarpc.Client, ctx context.Context) (all []listed, _ error) {
	receivers, ledger, err := read(ctx, c)
	for _, r := range receivers {
		all = append(all, listed{r.Name, r.Format, r.Target(), ledger.Deliveries[r.Name].Error})
	}
	return all, err
}

func writeList(w io.Writer, all []listed) error {
	if len(all) == 0 {
		return output.Write(w, "nobody is told of findings; see \"dfs alerts add\"\n")
	}
	t := output.NewTable(w, "NAME\tFORMAT\tTO\tFAILS WITH")
	for _, r := range all {
		output.Printf(t, "%s\t%s\t%s\t%s\n", r.Name, r.Format, r.Target, output.Dash(r.Error))
	}
	return t.Flush()
}

func update(ctx context.Context, c *metarpc.Client, change func(*alerts.Receivers) error) error {
	return manage.NeedsDocuments(manage.Update(cluster.AsOperator(ctx), c, fs.DocumentReceivers, change))
}

// errUnknown does not repeat the name, which may be a mistyped address with a secret.
var errUnknown = errors.New(`there is no such receiver; "dfs alerts ls" lists them, and "dfs alerts add" adds one`)

func removeCommand(a *admin.Options) *cobra.Command {
	return &cobra.Command{
		Use:   "rm NAME",
		Short: "Remove a receiver of alerts",
		Args:  cli.Args(cobra.ExactArgs(1)),
		RunE: a.Run(func(ctx context.Context, _ *cobra.Command, c *metarpc.Client, args []string) error {
			return update(ctx, c, func(all *alerts.Receivers) error {
				i := all.Index(args[0])
				if i < 0 {
					return errUnknown
				}
				*all = slices.Delete(*all, i, i+1)
				return nil
			})
		}),
	}
}

const (
	// testWaitMax is longer than an attempt that is under way, and the test's own.
	testWaitMax = 90 * time.Second
	testPoll    = 250 * time.Millisecond
)

func testCommand(a *admin.Options) *cobra.Command {
	return &cobra.Command{
		Use:   "test [NAME]",
		Short: "Have the cluster send a test message",
		Long: `Has the leader send a test message to one receiver, or to all, in the same way as it sends alerts. The
exit code is 1 if a server has not taken the message. The cluster then keeps trying.`,
		Args: cli.Args(cobra.MaximumNArgs(1)),
		RunE: a.RunLong(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, args []string) error {
			test, names := rand.Text(), []string(nil)
			err := update(ctx, c, func(all *alerts.Receivers) error {
				names = nil
				for i := range *all {
					if r := &(*all)[i]; len(args) == 0 || r.Name == args[0] {
						r.Test, names = test, append(names, r.Name)
					}
				}
				if len(*all) == 0 {
					return errors.New(`the cluster has no receivers; "dfs alerts add" adds one`)
				}
				if names == nil {
					return errUnknown
				}
				return nil
			})
			if err != nil {
				return err
			}
			return awaitTest(ctx, c, test, names, cmd.OutOrStdout())
		}),
	}
}

func awaitTest(ctx context.Context, c *metarpc.Client, test string, names []string, w io.Writer) (failures error) {
	for began := time.Now(); len(names) > 0; {
		_, ledger, err := read(ctx, c)
		if err = cmp.Or(err, retry.Sleep(ctx, testPoll)); err != nil {
			return err
		}
		names = slices.DeleteFunc(names, func(name string) bool {
			d := ledger.Deliveries[name]
			if d.Tested == test {
				output.Printf(w, "%s: the server has taken the test\n", name)
			} else if d.Tried == test {
				failures = errors.Join(failures, fmt.Errorf("%s: %s", name, d.Error))
			}
			return d.Tried == test
		})
		if len(names) > 0 && time.Since(began) > testWaitMax {
			return errors.Join(failures, fmt.Errorf(`the leader has not tried %v in time; see "dfs doctor"`, names))
		}
	}
	return failures
}
