package identity

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
	"dfs/raftmeta/state"
)

const machineLong = `A machine is the holder of the certificates with one name: a node, a client, an operator's machine or
a service. "dfs ca revoke NAME" ends all its access, and "dfs node remove NAME" that of a node.`

const machineLsLong = `Lists the machines and people that have a valid certificate, and what it allows.

The cluster records each certificate that it issues for a join token, or that a node accepts. It
cannot know one that "dfs ca issue" has made and that was never used. The command adds those that it
finds in the authority's directory.`

const machineGatewayLong = `Lets a machine read the secrets of all accounts. "dfs serve s3" and "dfs serve webdav" need these to
check logins, also on a node. The right applies at once, to the machine's certificates that have the role
mount and no restrictions.

No join token gives a certificate with a gateway's name, because any holder of a token could choose that
name. So let the machine join first. If it must join again, as after its certificate has expired, take
the right away with --undo, join, and give the right again.

A machine may have kept the secrets. So when it stops being a gateway, by --undo or by revocation, run
"dfs account reset" for each account.`

// MachineCommand returns the command "dfs machine".
func MachineCommand(a *admin.Options) *cobra.Command {
	return admin.ParentCommand(&cobra.Command{
		Use:   "machine",
		Short: "List the machines that have access, and choose the gateways",
		Long:  machineLong,
	}, machineLsCommand(a), machineGatewayCommand(a))
}

// listedMachine is a holder of valid certificates.
type listedMachine struct {
	Name    string
	Roles   []string // with their restrictions, as in "mount?ro=1"
	Gateway bool
	Expires time.Time // when its last certificate does, unless that is renewed
}

func machineLsCommand(a *admin.Options) *cobra.Command {
	dir := ""
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List the machines that have access",
		Long:  machineLsLong,
		Args:  cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return withCertificates(cmd, a, func(ctx context.Context, c *metarpc.Client, self *pki.Credentials) error {
				list, err := readMachines(ctx, c, self, dir)
				if err != nil {
					return err
				}
				return output.Show(cmd, list, func(w io.Writer) error { return writeMachines(w, list) })
			})
		},
	}
	caDir(cmd, &dir)
	return output.PrintsJSON[[]listedMachine](cmd)
}

// withCertificates is Options.ConnectAs for a command that needs TLS.
func withCertificates(cmd *cobra.Command, a *admin.Options,
	fn func(context.Context, *metarpc.Client, *pki.Credentials) error) error {
	return a.ConnectAs(cmd.Context(), func(ctx context.Context, c *metarpc.Client, self *pki.Credentials) error {
		if self == nil {
			return admin.UsageError("certificates need a cluster with TLS: set --tls-dir")
		}
		if err := fn(ctx, c, self); err != nil {
			return err
		}
		_ = a.LearnRevoked(ctx, c, self) // fn may have changed them; "dfs ca refresh" reports failures
		return nil
	})
}

// checkLevel returns an error during the upgrade from a version that has recorded no machines.
func checkLevel(ctx context.Context, c *metarpc.Client) error {
	s, err := survey.CurrentStatus(ctx, c)
	if err == nil && s.Quorum && s.Level < state.LevelMachines {
		return fmt.Errorf("the cluster records its machines from feature level %d on, and has %d: upgrade all nodes",
			state.LevelMachines, s.Level)
	}
	return err
}

func readMachines(ctx context.Context, c *metarpc.Client, self *pki.Credentials, authority string) ([]listedMachine, error) {
	if err := checkLevel(ctx, c); err != nil {
		return nil, err
	}
	m, err := c.Machines(ctx)
	if err != nil {
		return nil, err
	}
	revoked, err := c.RevokedCertificates(ctx)
	if err != nil {
		return nil, err
	}
	trust := self.TrustOf(revoked, m.Certificates)
	own, err := pki.HolderOf(self.Leaf())
	for _, p := range append(holdersBelow(self, authority), own) {
		if err == nil && trust.Check(&p) == nil {
			m.Certificates = append(m.Certificates, p.Record())
		}
	}
	return listMachines(m, revoked, time.Now()), err
}

// holdersBelow returns the certificates of the cluster's authority in the subdirectories of dir.
func holdersBelow(self *pki.Credentials, dir string) (list []pki.Peer) {
	entries, _ := os.ReadDir(dir) // most machines do not have it
	for _, e := range entries {
		list = append(list, self.HoldersIn(filepath.Join(dir, e.Name()))...)
	}
	return list
}

// listMachines groups the valid certificates by machine. That of a node counts even after it has
// expired, because the node replaces it.
func listMachines(m fs.Machines, revoked []fs.RevokedCertificate, now time.Time) (list []listedMachine) {
	isRevoked := map[string]bool{}
	for _, r := range revoked {
		isRevoked[r.Name] = true
	}
	byName := map[string]listedMachine{}
	for _, k := range m.Certificates {
		name, expires := k.Machine(), k.Expires.Std()
		if isRevoked[k.Name] || isRevoked[name] || expires.Before(now) && k.Role != string(pki.RoleNode) {
			continue
		}
		one := byName[name]
		one.Roles = append(one.Roles, strings.TrimSuffix(k.Role+"?"+k.Restrictions, "?"))
		if expires.After(one.Expires) {
			one.Expires = expires
		}
		byName[name] = one
	}
	for _, name := range m.Gateways { // some have not connected yet
		if one := byName[name]; !isRevoked[name] {
			one.Gateway = true
			byName[name] = one
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		one := byName[name]
		slices.Sort(one.Roles)
		one.Name, one.Roles = name, slices.Compact(one.Roles)
		list = append(list, one)
	}
	return list
}

func writeMachines(w io.Writer, list []listedMachine) error {
	t := output.NewTable(w, "MACHINE\tROLES\tGATEWAY\tEXPIRES")
	for _, m := range list {
		gateway, expires := "no", "-"
		if m.Gateway {
			gateway = "yes"
		}
		if !m.Expires.IsZero() {
			expires = m.Expires.Format(time.RFC3339)
		}
		output.Printf(t, "%s\t%s\t%s\t%s\n", m.Name, output.Dash(strings.Join(m.Roles, ",")), gateway, expires)
	}
	return t.Flush()
}

func machineGatewayCommand(a *admin.Options) *cobra.Command {
	undo := false
	cmd := &cobra.Command{
		Use:     "gateway NAME",
		Short:   "Let a machine read the secrets of accounts, to serve S3 or WebDAV",
		Long:    machineGatewayLong,
		Example: "  dfs machine gateway s3\n  dfs machine gateway --undo s3",
		Args:    cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := fs.MachineOf(args[0], string(pki.RoleMount))
			if !pki.ValidName(name) {
				return admin.UsageError(`%q is not the name of a machine; "dfs machine ls" lists them`, args[0])
			}
			return withCertificates(cmd, a, func(ctx context.Context, c *metarpc.Client, _ *pki.Credentials) error {
				if err := checkLevel(ctx, c); err != nil {
					return err
				}
				switch err := c.SetGateway(ctx, name, !undo); {
				case errors.Is(err, fs.ErrNotExist):
					return fmt.Errorf(`%s is no gateway; see "dfs machine ls"`, name)
				case err != nil:
					return err
				case undo:
					return output.Printf(cmd.OutOrStdout(), "%s is no gateway any more\n", name)
				}
				return output.Printf(cmd.OutOrStdout(), "%s is a gateway, and can read the secrets of all accounts\n", name)
			})
		},
	}
	cmd.Flags().BoolVar(&undo, "undo", false, "take the right away")
	return cmd
}
