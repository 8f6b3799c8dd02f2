package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/fs"
	"dfs/fs/access"
	"dfs/raftmeta/metarpc"
	"dfs/raftmeta/state"
)

const accountLong = `Accounts let people and programs use the files over HTTP, from any machine. The same account works
with REST, the web console, WebDAV and S3, on all machines at once:

    REST, "dfs cp"    the secret is the bearer token, or the password
    web console       the secret is the access token
    WebDAV            user name and password
    S3                access key and secret key
    certificate       "dfs ca issue --role account --name NAME" (for REST and the console)

An account may be limited to a directory, which it sees as the root, and to reading. It has the
permissions of a user, or those of root. If it is removed or reset, it stops working within a second
on all machines. Downloads that have begun continue. A reset does not affect a certificate that names
the account; "dfs ca revoke" does. From feature level 8 on, the certificate of a removed account does
not work for a new account with its name. So issue a certificate after adding its account: an older
one is refused if any account was removed in between.

The cluster has to store the secrets as they are, because S3 needs them. Nodes can read them, and so
can mounts with an unrestricted certificate, which "dfs serve" uses. Backups do not have them.`

// secretBytes is the length of a new secret, before it is encoded.
const secretBytes = 20

func newSecret() fs.Secret {
	b := make([]byte, secretBytes)
	_, _ = rand.Read(b) // never fails
	return fs.Secret(hex.EncodeToString(b))
}

func (a *admin) accountCommand() *cobra.Command {
	return parentCommand(&cobra.Command{
		Use:   "account",
		Short: "Let people and programs use files over HTTP, and revoke that",
		Long:  accountLong,
	}, a.accountAddCommand(),
		listCommand(a, "ls", "List the accounts, without their secrets", (*metarpc.Client).Accounts, writeAccounts),
		a.accountResetCommand(), a.accountRmCommand())
}

func (a *admin) accountAddCommand() *cobra.Command {
	account, user, days := fs.Account{Root: true}, "", 0
	cmd := &cobra.Command{
		Use:   "add NAME",
		Short: "Add an account and print its secret, which cannot be shown again",
		Example: `  dfs account add alice --user alice --directory /users/alice
  dfs account add web --directory /www --read-only --days 30`,
		Args: cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			account.Name, account.Secret = args[0], newSecret()
			if cmd.Flags().Changed("directory") {
				if err := checkDir(account.Directory); err != nil {
					return fmt.Errorf("--directory: %w", err)
				}
			}
			if cmd.Flags().Changed("user") && user == "" {
				return usageError("--user is empty; for the rights of root, leave it out")
			}
			if user != "" {
				u, err := access.NamedUser(user)
				if err != nil {
					return usageError("--user: %v", err)
				}
				account.Root, account.UID, account.GID, account.Groups = u.Root, u.UID, u.GID, u.Groups
			}
			if days < 0 {
				return usageError("--days %d: want 1 or more", days)
			}
			if days > 0 {
				account.Expires = fs.TimeOf(time.Now().AddDate(0, 0, days))
			}
			if !fs.ValidName(account.Name) {
				return usageError("the name %q: want letters, digits, '.', '_' and '-', %d at most, "+
					"and first a letter or a digit", account.Name, fs.AccountNameMax)
			}
			return a.connect(cmd.Context(), func(ctx context.Context, c *metarpc.Client) error {
				dir, err := treePath(ctx, c, account.Directory)
				if err == nil {
					account.Directory, err = fs.ParseSubtree(dir)
				}
				if err != nil {
					return err
				}
				err = c.PutAccount(ctx, account)
				if errors.Is(err, fs.ErrExist) {
					return fmt.Errorf("there is an account %s already; \"dfs account reset\" gives it a new secret, "+
						"and \"dfs account rm\" removes it", account.Name)
				}
				if err != nil {
					return err
				}
				err = printf(cmd.OutOrStdout(), "%s\n", string(account.Secret))
				if err != nil || !isTerminal(cmd.ErrOrStderr()) {
					return err // scripts take all output for the secret
				}
				return writeAccounts(cmd.ErrOrStderr(), []fs.Account{account})
			})
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&user, "user", "",
		"name or number of a user of this machine, whose permissions and present groups the account gets (default: root)")
	flags.StringVar(&account.Directory, "directory", "", "what the account sees as the root, "+
		"given as a path from the root of the filesystem, or in a mount on this machine (default: all files)")
	flags.BoolVar(&account.ReadOnly, "read-only", false, "restrict the account to reading")
	flags.IntVar(&days, "days", 0, "number of days until the account expires (default: never)")
	return cmd
}

func writeAccounts(w io.Writer, list []fs.Account) error {
	t := newTable(w, "ACCOUNT\tUSER\tDIRECTORY\tMAY\tEXPIRES")
	for i := range list {
		account := &list[i]
		user, directory, may, expires := "root", cmp.Or(account.Directory, "/"), "write", "never"
		if !account.Root {
			user = strconv.FormatUint(uint64(account.UID), 10)
		}
		if account.ReadOnly {
			may = "read"
		}
		if account.Expires != 0 {
			expires = account.Expires.Std().Format(time.RFC3339)
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\n", account.Name, user, directory, may, expires)
	}
	return t.Flush()
}

func (a *admin) accountResetCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "reset NAME",
		Short: "Give an account a new secret and print it; the old one stops working",
		Args:  cli.Args(cobra.ExactArgs(1)),
		RunE: a.run(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, args []string) error {
			secret := newSecret()
			if err := c.ResetAccount(ctx, args[0], secret); err != nil {
				return noAccount(args[0], err)
			}
			return printf(cmd.OutOrStdout(), "%s\n", string(secret))
		}),
	}
}

// noAccount explains fs.ErrNotExist, and returns other errors unchanged.
func noAccount(name string, err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("there is no account %s; \"dfs account ls\" lists the accounts", name)
	}
	return err
}

func (a *admin) accountRmCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "rm NAME",
		Short: "Remove an account; it stops working within a second",
		Args:  cli.Args(cobra.ExactArgs(1)),
		RunE: a.run(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, args []string) error {
			s, err := c.Status(ctx)
			if err != nil {
				return err
			}
			if err := c.RemoveAccount(ctx, args[0]); err != nil {
				return noAccount(args[0], err)
			}
			if s.Level < state.LevelAccountRemovals {
				fmt.Fprintf(cmd.ErrOrStderr(), "warning: at feature level %d, a certificate of this account would work "+
					"for a new one with its name; end it with \"dfs ca revoke %s\"\n", s.Level, args[0])
			}
			return printf(cmd.OutOrStdout(), "account %s is removed\n", args[0])
		}),
	}
}
