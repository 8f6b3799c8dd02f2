// Package identity has the commands for accounts, certificates and join tokens.
package identity

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/dfs/internal/paths"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/manage"
	"dfs/cmd/internal/printable"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

const accountLong = `Accounts let people and programs use the files over HTTP, from any machine. The same account works
with REST, the web console, WebDAV and S3, on all machines at once:

    REST, "dfs cp"    the secret is the bearer token, or the password
    web console       log in with the secret
    WebDAV            user name and password
    S3                access key and secret key
    certificate       "dfs ca issue --role account --name NAME" (for REST and the console)

An account acts as the Unix user of its name, or as the one that --user names. It is root only with
"--user root". Each server looks the user and the user's groups up on its own machine, so a change of
groups counts within seconds. A server refuses the account if its machine does not know the user, or
knows the name under another id. With "--user NUMBER" the account also works there, without groups.

An account may be limited to a directory, which it sees as the root, and to reading. If it is removed
or reset, it stops working within a second on all machines. Downloads that have begun continue. A
reset does not affect a certificate that names the account; "dfs ca revoke" does. The certificate of
a removed account does not work for a new account with its name. So issue a certificate after adding
its account: an older one is refused if any account was removed in between.

The cluster has to store the secrets as they are, because S3 needs them. Nodes can read them, and so
can the machines that "dfs machine gateway" has named for "dfs serve". Backups do not have them.`

// AccountCommand returns the command "dfs account".
func AccountCommand(a *admin.Options) *cobra.Command {
	return admin.ParentCommand(&cobra.Command{
		Use:   "account",
		Short: "Let people and programs use files over HTTP, and revoke that",
		Long:  accountLong,
	}, accountAddCommand(a), accountLsCommand(a), accountResetCommand(a), accountRmCommand(a))
}

func accountLsCommand(a *admin.Options) *cobra.Command {
	list := func(c *metarpc.Client, ctx context.Context) ([]fs.Account, error) { return manage.ListAccounts(ctx, c) }
	return admin.ListCommand(a, "ls", "List the accounts, without their secrets", list, writeAccounts)
}

// addedAccount is an account with its secret.
type addedAccount struct {
	fs.Account
	Secret string
}

func accountAddCommand(a *admin.Options) *cobra.Command {
	var wanted manage.NewAccount
	cmd := &cobra.Command{
		Use:   "add NAME",
		Short: "Add an account and print its secret, which cannot be shown again",
		Example: `  dfs account add alice --directory /users/alice
  dfs account add web --user www-data --directory /www --read-only --days 30`,
		Args: cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			wanted.Name = args[0]
			if cmd.Flags().Changed("directory") {
				if err := paths.CheckDir(wanted.Directory); err != nil {
					return fmt.Errorf("--directory: %w", err)
				}
			}
			if cmd.Flags().Changed("user") && wanted.User == "" {
				return admin.UsageError("--user is empty; for the user with the account's name, leave it out")
			}
			account, err := wanted.Account("--")
			if err != nil {
				return admin.UsageError("%v", err)
			}
			return a.Connect(cmd.Context(), func(ctx context.Context, c *metarpc.Client) error {
				dir, err := paths.InTree(ctx, c, account.Directory)
				if err == nil {
					account.Directory, err = fs.ParseSubtree(dir)
				}
				if err != nil {
					return err
				}
				if err := manage.AddAccount(ctx, c, account); err != nil {
					return err
				}
				err = output.Showf(cmd, addedAccount{account, string(account.Secret)}, "%s\n", string(account.Secret))
				for _, warning := range manage.AccountWarnings(ctx, c, &account) {
					output.Printf(cmd.ErrOrStderr(), "warning: %s\n", warning)
				}
				if err != nil || !printable.IsTerminal(cmd.ErrOrStderr()) {
					return err // scripts take all output for the secret
				}
				return writeAccounts(cmd.ErrOrStderr(), []fs.Account{account})
			})
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&wanted.User, "user", "",
		"name or number of a user of this machine, or root, as whom the account acts (default: the user NAME)")
	flags.StringVar(&wanted.Directory, "directory", "", "what the account sees as the root, "+
		"given as a path from the root of the filesystem, or in a mount on this machine (default: all files)")
	flags.BoolVar(&wanted.ReadOnly, "read-only", false, "restrict the account to reading")
	flags.IntVar(&wanted.Days, "days", 0, "number of days until the account expires (default: never)")
	return output.PrintsJSON[addedAccount](cmd)
}

func writeAccounts(w io.Writer, list []fs.Account) error {
	t := output.NewTable(w, "ACCOUNT\tUSER\tDIRECTORY\tMAY\tEXPIRES")
	for i := range list {
		account := &list[i]
		user, directory, may, expires := manage.UserOf(account), cmp.Or(account.Directory, "/"), "write", "never"
		if account.ReadOnly {
			may = "read"
		}
		if account.Expires != 0 {
			expires = account.Expires.Std().Format(time.RFC3339)
		}
		output.Printf(t, "%s\t%s\t%s\t%s\t%s\n", account.Name, user, directory, may, expires)
	}
	return t.Flush()
}

type newSecret struct{ Name, Secret string }

func accountResetCommand(a *admin.Options) *cobra.Command {
	return output.PrintsJSON[newSecret](&cobra.Command{
		Use:   "reset NAME",
		Short: "Give an account a new secret and print it; the old one stops working",
		Args:  cli.Args(cobra.ExactArgs(1)),
		RunE: a.Run(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, args []string) error {
			secret, err := manage.ResetAccount(ctx, c, args[0])
			if err != nil {
				return err
			}
			return output.Showf(cmd, newSecret{args[0], string(secret)}, "%s\n", string(secret))
		}),
	})
}

func accountRmCommand(a *admin.Options) *cobra.Command {
	return &cobra.Command{
		Use:   "rm NAME",
		Short: "Remove an account; it stops working within a second",
		Args:  cli.Args(cobra.ExactArgs(1)),
		RunE: a.Run(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, args []string) error {
			warning, err := manage.RemoveAccount(ctx, c, args[0])
			if err != nil {
				return err
			}
			if warning != "" {
				output.Printf(cmd.ErrOrStderr(), "warning: %s\n", warning)
			}
			return output.Printf(cmd.OutOrStdout(), "account %s is removed\n", args[0])
		}),
	}
}
