package identity

import (
	"errors"

	"github.com/spf13/cobra"

	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/internal/cli"
)

func caRefreshCommand(a *admin.Options) *cobra.Command {
	return &cobra.Command{
		Use:   "refresh",
		Short: "Have the cluster renew this machine's certificates, if that is due",
		Long: `Renews the certificates in --tls-dir that have the role admin or mount, in the last third of their life.
Other commands renew only the one that they use. So run this daily on a machine where dfs is seldom used.
"dfs init" and "dfs join" enable dfs-refresh.timer for that.

On such a machine, it also saves the addresses of all nodes in the file "nodes" beside the certificates.
dfs and the machine's mounts use them, so they still find the cluster after its nodes were replaced.
On any machine it saves the revoked names in the file "revoked", so that clients refuse a removed node.

The command connects with each certificate, even if no renewal is due, so that the cluster records it.
If it knows the address of no node, it only warns about that; give --addr.`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (failure error) {
			if a.TLS.Dir == "" || a.TLS.Cert != "" {
				return admin.UsageError("give --tls-dir, and no --tls-cert")
			}
			knowsNodes := a.KnowsNodes(cmd.Flags())
			if !knowsNodes { // no failure, because the timer would report it every day
				cmd.PrintErrln("warning: no node is known, so the cluster cannot record or renew the certificates; " +
					"give --addr")
			}
			for _, role := range []pki.Role{pki.RoleAdmin, pki.RoleMount} {
				if a.Lacks(role) {
					continue
				}
				credentials, err := a.OpenCredentials(cmd.Context(), role)
				if err == nil {
					err = credentials.Close()
				}
				if err == nil && knowsNodes {
					err = a.ContactNodes(cmd.Context(), role)
				}
				failure = errors.Join(failure, err)
			}
			return failure
		},
	}
}
