package identity

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

const joinTokenLong = `Makes a token with which new machines can join a cluster with TLS, and prints it. A new machine
sends the token to a node and gets its certificate. The token also lets the new machine check that
it talks to the right cluster. With --command, it prints the line that sets up the whole machine. The
token alone also works like this:

    dfsnode --join-token TOKEN a,b,c
    dfsmount --join-token TOKEN --tls-dir /etc/dfs/tls a,b,c /mnt/x

With --root-squash or --user, the certificates have that restriction, as those of "dfs ca issue" do.

Until it expires, everybody who has the token can use it: keep it secret. The cluster only stores a
hash of it, so the token cannot be shown again.`

// JoinTokenCommand returns the command "dfs join-token".
func JoinTokenCommand(a *admin.Options) *cobra.Command {
	role, uses, ttl, users, showsCommand := "", 1, time.Hour, squashFlags{}, false
	cmd := &cobra.Command{
		Use:   "join-token",
		Short: "Make tokens with which new machines can join, list and revoke them",
		Long:  joinTokenLong,
		Example: "  dfs join-token --command\n  dfs join-token --role mount --ttl 24h --uses 20\n" +
			"  dfs join-token --role mount --root-squash\n  dfs join-token ls\n  dfs join-token revoke 3f0c8a51d2e94b76",
		Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			squash, err := users.squash()
			switch {
			case err != nil:
				return err
			case squash.On() && role != string(pki.RoleMount):
				return admin.UsageError("--root-squash and --user need --role mount")
			case role != string(pki.RoleNode) && role != string(pki.RoleMount) && role != string(pki.RoleAdmin):
				return admin.UsageError("--role %q: want node, mount or admin", role)
			case uses < 1 || uses > fs.TokenUsesMax:
				return admin.UsageError("--uses %d: want 1 to %d", uses, fs.TokenUsesMax)
			case ttl <= 0 || ttl > time.Duration(fs.TokenLifeMax):
				return admin.UsageError("--ttl %s: want up to %s", ttl, time.Duration(fs.TokenLifeMax))
			}
			return makeToken(cmd, a, Invitation{pki.Role(role), squash, uses, ttl}, showsCommand)
		},
	}
	cmd.Flags().StringVar(&role, "role", string(pki.RoleNode), "role of the new machine: node, mount or admin")
	cmd.Flags().BoolVar(&showsCommand, "command", false, "print the whole command for the new machine, with \"dfs join\"")
	cmd.Flags().IntVar(&uses, "uses", uses, "number of machines that can use the token")
	cmd.Flags().DurationVar(&ttl, "ttl", ttl, "time until the token expires")
	users.declare(cmd)
	cmd.AddCommand(admin.ListCommand(a, "ls", "List the tokens that have not expired, without their secrets",
		(*metarpc.Client).Tokens, writeTokens), joinTokenRevokeCommand(a))
	return output.PrintsJSON[NewToken](cmd)
}

// makeToken makes a token, and prints it or the command that uses it.
func makeToken(cmd *cobra.Command, a *admin.Options, i Invitation, showsCommand bool) error {
	return a.ConnectAs(cmd.Context(), func(ctx context.Context, c *metarpc.Client, self *pki.Credentials) error {
		if self == nil {
			return admin.UsageError("join tokens need a cluster with TLS: set --tls-dir")
		}
		t, err := Invite(ctx, c, self, i)
		if err != nil {
			return err
		}
		if showsCommand {
			return output.Showf(cmd, t, "%s\n", t.Command)
		}
		return output.Showf(cmd, t, "%s\n", t.Token)
	})
}

func writeTokens(w io.Writer, list []fs.JoinToken) error {
	t := output.NewTable(w, "TOKEN\tROLE\tUSES LEFT\tEXPIRES")
	for _, token := range list {
		output.Printf(t, "%s\t%s\t%d\t%s\n", token.ID, token.Role, token.Uses, token.Expires.Std().Format(time.RFC3339))
	}
	return t.Flush()
}

func joinTokenRevokeCommand(a *admin.Options) *cobra.Command {
	return &cobra.Command{
		Use:   "revoke TOKEN",
		Short: "Revoke a token by its id; machines that have joined with it stay",
		Args:  cli.Args(cobra.ExactArgs(1)),
		RunE: a.Run(func(ctx context.Context, cmd *cobra.Command, c *metarpc.Client, args []string) error {
			switch err := c.RevokeToken(ctx, args[0]); {
			case errors.Is(err, fs.ErrInvalid): // the argument is not repeated: it may be the secret itself
				return fmt.Errorf(`TOKEN is the id of a join token, with %d characters; "dfs join-token ls" lists the ids`,
					fs.TokenIDBytes)
			case errors.Is(err, fs.ErrNotExist):
				return fmt.Errorf(`there is no join token %q; see "dfs join-token ls"`, args[0])
			case err != nil:
				return err
			}
			return output.Printf(cmd.OutOrStdout(), "join token %s is revoked\n", args[0])
		}),
	}
}
