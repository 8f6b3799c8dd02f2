package identity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
	"dfs/raftmeta/state"
)

const revokeLong = `Ends all access of a machine. It revokes all certificates with its name, whatever their role and
however often they were renewed, and also NAME-admin and NAME-files. Within a second the nodes refuse
them, and end the connections and sessions that were opened with them. What a mount has not synced by
then is not committed, but saved on its machine; see "dfs rescue".

The name stays revoked. If the machine is to come back, run "dfs join" there with a new token, or give
it a certificate with another name. Without --name, "dfs ca issue" uses the role as the name, which
many certificates may have.

The command knows the names of "dfs machine ls", and those in the directories in --dir and beside
--tls-dir. It fails for any other name, because that may be misspelt; give --force if it is right. So
that no stolen certificate stays valid for this reason, such a name is revoked all the same.

For a node, use "dfs node remove", which revokes it, too. A node that is only revoked stays a member
of the cluster, but cannot take part any more.

With the first node, the name "issuer" is revoked. It stands for the key with which all nodes sign
certificates. From then on, a node that has left cannot make a certificate that the cluster accepts.
The certificates that it has issued before, and that the cluster has recorded, stay valid.

If a key was stolen, also follow /usr/share/doc/dfs/docs/stolen-keys.md.`

func caRevokeCommand(a *admin.Options) *cobra.Command {
	undo, force, dir := false, false, ""
	cmd := &cobra.Command{
		Use:     "revoke NAME",
		Short:   "Revoke the certificates with a name, at once (asks the cluster)",
		Long:    revokeLong,
		Example: "  dfs ca revoke laptop",
		Args:    cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return withCertificates(cmd, a, func(ctx context.Context, c *metarpc.Client, self *pki.Credentials) error {
				if undo {
					return restoreName(ctx, c, args[0], cmd.OutOrStdout())
				}
				if isOwnName(self, args[0]) {
					return fmt.Errorf("this command itself uses a certificate with the name %s: issue one with another "+
						"name (\"dfs ca issue --role admin --name NAME\"), and revoke with that", args[0])
				}
				var known []string
				if !force && args[0] != fs.IssuerName {
					var err error
					if known, err = knownNames(ctx, c, self, dir, filepath.Join(a.TLS.Dir, "..")); err != nil {
						return err
					}
				}
				if err := revokeName(ctx, c, args[0], known, cmd.OutOrStdout()); err != nil {
					return err
				}
				return noteOtherNames(args[0], cmd.OutOrStdout())
			})
		},
	}
	cmd.Flags().BoolVar(&undo, "undo", false, "make the certificates valid again, after a mistake")
	cmd.Flags().BoolVar(&force, "force", false, "the name is right, although no certificate with it is known here")
	caDir(cmd, &dir)
	return cmd
}

// isOwnName reports whether revoking a name would revoke this command's certificate.
func isOwnName(self *pki.Credentials, name string) bool {
	own := self.Leaf().Subject.CommonName
	return name == own || name == fs.MachineOf(own, string(pki.RoleAdmin))
}

// noteOtherNames says so if a name is that of only one certificate of a machine.
func noteOtherNames(name string, w io.Writer) error {
	for _, role := range pki.Roles() {
		if machine := fs.MachineOf(name, string(role)); machine != name {
			return output.Printf(w, "if the machine has other certificates, \"dfs ca revoke %s\" revokes all\n", machine)
		}
	}
	return nil
}

// revokeName revokes a name, and fails if it is not among the known ones. If none is known, any name
// is accepted.
func revokeName(ctx context.Context, c fs.Certificates, name string, known []string, w io.Writer) error {
	if err := c.RevokeCertificate(ctx, name); err != nil {
		return err
	}
	if len(known) > 0 && !slices.Contains(known, name) {
		hint := cmp.Or(config.Suggest(name, known), " (known names: "+strings.Join(known, ", ")+")")
		return fmt.Errorf("no known certificate has the name %q%s; the cluster refuses this name from now on, "+
			"until --undo, but no other", name, hint)
	}
	return output.Printf(w, "certificates with the name %s are revoked\n", name)
}

func restoreName(ctx context.Context, c fs.Certificates, name string, w io.Writer) error {
	err := c.RestoreCertificate(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the name %s is not revoked; \"dfs ca revoked\" lists the revoked names", name)
	}
	if err == nil {
		err = output.Printf(w, "certificates with the name %s are valid again\n", name)
	}
	return err
}

// knownNames returns the names of the certificates and machines that the cluster has met, or that are
// in the subdirectories of dirs. It returns none if the nodes run an older version, which does not tell.
func knownNames(ctx context.Context, c *metarpc.Client, self *pki.Credentials, dirs ...string) ([]string, error) {
	s, err := survey.CurrentStatus(ctx, c)
	if err != nil {
		return nil, err
	}
	names := s.Certificates
	for _, reply := range survey.AskMembers(ctx, c, s) {
		if reply.Err == nil {
			names = append(names, reply.Status.Certificates...)
		}
	}
	if len(names) == 0 {
		return nil, nil
	}
	var m fs.Machines
	if s.Level >= state.LevelMachines {
		if m, err = c.Machines(ctx); err != nil {
			return nil, err
		}
	}
	for _, dir := range dirs {
		for _, p := range holdersBelow(self, dir) {
			m.Certificates = append(m.Certificates, p.Record())
		}
	}
	for _, k := range m.Certificates {
		names = append(names, k.Name, k.Machine())
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

func caRevokedCommand(a *admin.Options) *cobra.Command {
	return admin.ListCommand(a, "revoked", "List the revoked names (asks the cluster)", (*metarpc.Client).RevokedCertificates,
		writeRevoked)
}

func writeRevoked(w io.Writer, list []fs.RevokedCertificate) error {
	t := output.NewTable(w, "NAME\tREVOKED")
	for i := range list {
		output.Printf(t, "%s\t%s\n", list[i].Name, list[i].Time.Std().Format(time.RFC3339))
	}
	return t.Flush()
}
