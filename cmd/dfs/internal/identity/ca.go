package identity

import (
	"cmp"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/dfs/internal/paths"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/printable"
	"dfs/fs"
)

const caLong = `Makes the certificates for a cluster with TLS. With them all traffic is encrypted, and the cluster
only answers machines that have a certificate of this authority. The commands init, issue and renew
work on any machine and need no connection to the cluster.

ROLES
Each certificate has a role, which limits what its machine may do: node, mount or admin. A
certificate for a mount can be restricted to a directory and everything below it (--subtree), to
reading (--read-only), to all users but root (--root-squash), or to one user (--user). With the role
account, the certificate is for a person or program that uses files over HTTP, and its name is that of
the account ("dfs account add").

The role admin gives no access to files. An operator who also runs ls, cat, cp, backup or restore needs
a second certificate, with the role mount and the same name. On a node, reports such as "dfs status"
work with the node's certificate.

RENEWAL
Certificates expire. dfsnode, dfsmount and dfs renew theirs in time. A node that has the issuer's
key also replaces its expired certificate when it starts. For all others, run "dfs ca renew", and copy
the files over the old ones. Programs read them again without a restart.

REVOCATION
"dfs ca revoke NAME" tells the cluster to refuse the certificates with a name from now on. So give
each machine and person a name of its own (--name).

KEYS TO PROTECT
Keep the authority's directory off the cluster's machines: a person who has ca.key can act as any
node. Nodes get the key of an issuer, which signs certificates for the authority; so root on a node can
make any certificate, too, until the node is removed. If one of these keys is stolen, follow
/usr/share/doc/dfs/docs/stolen-keys.md.`

// CACommand returns the command "dfs ca".
func CACommand(a *admin.Options) *cobra.Command {
	return admin.ParentCommand(&cobra.Command{
		Use:   "ca",
		Short: "Make and revoke the certificates for TLS",
		Long:  caLong,
	}, caInitCommand(), caIssueCommand(a), caRenewCommand(), caRefreshCommand(a), caRevokeCommand(a), caRevokedCommand(a))
}

// caDir declares the flag --dir.
func caDir(cmd *cobra.Command, dir *string) {
	cmd.Flags().StringVar(dir, "dir", "dfs-ca", "directory of the authority")
}

type newAuthority struct{ Dir string }

func caInitCommand() *cobra.Command {
	dir := ""
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Make a certificate authority and the gossip key of the nodes",
		Args:  cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := pki.InitCA(dir); err != nil {
				return err
			}
			return output.Showf(cmd, newAuthority{dir}, "created a certificate authority in %s\n", dir)
		},
	}
	caDir(cmd, &dir)
	return output.PrintsJSON[newAuthority](cmd)
}

// describeRequest says how long a certificate is valid, and what it is restricted to.
func describeRequest(r *pki.Request) string {
	text := "valid for " + printable.Plural(r.Days, "day")
	if r.Role == pki.RoleMount {
		text += ", for the directory " + cmp.Or(r.Scope.Subtree, "/")
	}
	if r.Scope.ReadOnly {
		text += ", only for reading"
	}
	return text + describeSquash(r.Scope.Squash)
}

// issuedCertificate says where a new certificate is, and what it allows.
type issuedCertificate struct {
	Name     string
	Role     pki.Role
	Dir      string
	Days     int
	Subtree  string
	ReadOnly bool
	Squash   fs.Squash
}

func caIssueCommand(a *admin.Options) *cobra.Command {
	dir, out, role := "", "", ""
	request, users := pki.Request{}, squashFlags{}
	cmd := &cobra.Command{
		Use:   "issue --role node|mount|admin|account",
		Short: "Make the certificate of a machine, in a directory for its --tls-dir",
		Example: `  dfs ca issue --role node --name n1 --host n1.example.org,10.0.0.1
  dfs ca issue --role mount --name laptop --days 30
  dfs ca issue --role mount --name web --subtree /www --read-only
  dfs ca issue --role mount --name lab1 --root-squash
  dfs ca issue --role mount --name alices-laptop --user alice
  dfs ca issue --role account --name alice
  dfs ca issue --role admin --name operator
  dfs ca issue --role mount --name operator`,
		Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if request.Role, err = pki.ParseRole(role); err != nil {
				return admin.UsageError("--role: %v", err)
			}
			if request.Days < 1 {
				return admin.UsageError("--days %d: want 1 or more", request.Days)
			}
			if request.Scope.Squash, err = users.squash(); err != nil {
				return err
			}
			if request.Scope.Subtree, err = paths.LiteralPath(cmd.Context(), a, request.Scope.Subtree); err != nil {
				return fmt.Errorf("--subtree: %w", err)
			}
			if request.Name == "" {
				request.Name = role
			}
			if out == "" {
				out = filepath.Join(dir, request.Name)
			}
			if err := pki.Issue(dir, out, request); err != nil {
				return err
			}
			scope := &request.Scope
			issued := issuedCertificate{request.Name, request.Role, out, request.Days,
				scope.Subtree, scope.ReadOnly, scope.Squash}
			if request.Role == pki.RoleAccount {
				return output.Showf(cmd, issued, "created a certificate for the account %s in %s; "+
					"it works for the HTTP port of all nodes\n", request.Name, out)
			}
			return output.Showf(cmd, issued,
				"created a certificate for the %s %s; copy the directory %s to that machine and name it "+
					"with --tls-dir\n  %s\n", role, request.Name, out, describeRequest(&request))
		},
	}
	caDir(cmd, &dir)
	cmd.Flags().StringVar(&role, "role", "", "role of the machine: node, mount, admin or account")
	cmd.Flags().StringVar(&request.Name, "name", "", "name of the machine in logs, and of the files (default: the role)")
	cmd.Flags().StringSliceVar(&request.Hosts, "host", nil,
		"host names and addresses of a node, which clients of its HTTP ports such as curl check")
	cmd.Flags().BoolVar(&request.NoIssuer, "no-issuer", false,
		"do not give this node the issuer's key; other nodes then renew certificates and accept join tokens")
	cmd.Flags().StringVar(&request.Scope.Subtree, "subtree", "",
		"restrict a mount to this directory, given as a path from the root of the filesystem")
	cmd.Flags().BoolVar(&request.Scope.ReadOnly, "read-only", false, "restrict a mount to reading")
	users.declare(cmd)
	cmd.Flags().IntVar(&request.Days, "days", pki.DefaultDays, "number of days until the certificate expires")
	cmd.Flags().StringVar(&out, "out", "", "directory for the files (default: NAME in --dir)")
	return output.PrintsJSON[issuedCertificate](cmd)
}
