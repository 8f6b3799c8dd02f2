package identity

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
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
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/fs/textfile"
	"dfs/raftmeta/metarpc"
)

const revokeLong = `Revokes all certificates with a name, whatever their role and however often they were renewed. Within
a second the nodes refuse them, and end the connections and sessions that were opened with them.
What a mount has not synced by then is not committed, but saved on its machine; see "dfs rescue".

The name stays revoked: give the machine a certificate with another name if it is to come back.
Without --name, "dfs ca issue" uses the role as the name, which many certificates may have.

The cluster has no list of all certificates. The command knows those that the nodes have seen since
they were started, and those in the directories in --dir and beside --tls-dir. It fails for any other
name, because that may be misspelt; give --force if it is right. So that no stolen certificate stays
valid for this reason, such a name is revoked all the same.

A node whose certificate is revoked stays a member of the cluster, but cannot take part any more.
Stop it, and remove it with "dfs node remove NODE".

Nodes have the key of an issuer, unless their certificate was issued with --no-issuer. A thief of
that key can make certificates with any name, so you need a new authority in that case: follow
/usr/share/doc/dfs/docs/stolen-keys.md.`

func caRevokeCommand(a *admin.Options) *cobra.Command {
	undo, force, dir := false, false, ""
	cmd := &cobra.Command{
		Use:     "revoke NAME",
		Short:   "Revoke the certificates with a name, at once (asks the cluster)",
		Long:    revokeLong,
		Example: "  dfs ca revoke laptop",
		Args:    cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.ConnectAs(cmd.Context(), func(ctx context.Context, c *metarpc.Client, self *pki.Credentials) error {
				if self == nil {
					return admin.UsageError("certificates need a cluster with TLS: set --tls-dir")
				}
				if undo {
					return restoreName(ctx, c, args[0], cmd.OutOrStdout())
				}
				if self.Leaf().Subject.CommonName == args[0] {
					return fmt.Errorf("this command itself uses a certificate with the name %s: issue one with another "+
						"name (\"dfs ca issue --role admin --name NAME\"), and revoke with that", args[0])
				}
				var known []string
				if !force {
					var err error
					if known, err = knownNames(ctx, c, self, dir, filepath.Join(a.TLS.Dir, "..")); err != nil {
						return err
					}
				}
				return revokeName(ctx, c, args[0], known, cmd.OutOrStdout())
			})
		},
	}
	cmd.Flags().BoolVar(&undo, "undo", false, "make the certificates valid again, after a mistake")
	cmd.Flags().BoolVar(&force, "force", false, "the name is right, although no certificate with it is known here")
	caDir(cmd, &dir)
	return cmd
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

// RevokeAgain revokes the names that a backup lists. It only warns about names that the cluster has
// already met: with a new authority they may belong to its own nodes, or to this command.
func RevokeAgain(ctx context.Context, c *metarpc.Client, self *pki.Credentials, list []fs.RevokedCertificate, w io.Writer) error {
	inUse, err := knownNames(ctx, c, self)
	if err != nil {
		return err
	}
	for _, r := range list {
		if slices.Contains(inUse, r.Name) || r.Name == self.Leaf().Subject.CommonName {
			output.Printf(w, "warning: the name %s is revoked in the backup, but in use in this cluster. "+
				"If its certificate is from the old authority, run \"dfs ca revoke %[1]s\"\n", r.Name)
		} else if err := revokeName(ctx, c, r.Name, nil, w); err != nil {
			return err
		}
	}
	return nil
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

// knownNames returns the names of the certificates that the nodes have seen, or that are in the
// subdirectories of dirs. It returns none if the nodes run an older version, which does not tell.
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
	for _, dir := range dirs {
		names = append(names, namesIn(dir, self.Leaf())...)
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// namesIn returns the names of the certificates in the subdirectories of dir that have the same issuer
// as own. It skips what it cannot read.
func namesIn(dir string, own *x509.Certificate) (names []string) {
	tree := os.DirFS(dir)
	files, _ := iofs.Glob(tree, "*/*.crt") // the pattern is valid
	for _, file := range files {
		text, _ := textfile.Read(filepath.Join(dir, file))
		if block, _ := pem.Decode(text); block != nil {
			if c, err := x509.ParseCertificate(block.Bytes); err == nil && bytes.Equal(c.AuthorityKeyId, own.AuthorityKeyId) {
				names = append(names, c.Subject.CommonName)
			}
		}
	}
	return names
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
