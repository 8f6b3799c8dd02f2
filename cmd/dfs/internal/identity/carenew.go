package identity

import (
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/cli"
)

const caRenewLong = `Replaces the certificates in directories that "dfs ca issue" has made, also if they have expired or
were made by a wrong clock. Each keeps its name, role, restrictions and lifetime, and gets a new key.
A name that is revoked stays revoked. Then copy each directory over the files on its machine. Running
programs need no restart.

If the authority expires within a year, or before the new certificates, the command extends it by ten
years. Then every machine needs the new ca.crt, and every node the new issuer.crt, before the old ones
expire.

--dir may also be the --tls-dir of a node that has the issuer's key, except to extend the authority.`

// renewedCertificate is a certificate that "dfs ca renew" has replaced.
type renewedCertificate struct {
	Name, Dir        string
	Expires          time.Time
	AuthorityExpires time.Time `json:",omitzero"` // if the command has extended the authority
}

func caRenewCommand() *cobra.Command {
	dir := ""
	cmd := &cobra.Command{
		Use:   "renew DIR...",
		Short: "Replace certificates that have expired",
		Long:  caRenewLong,
		Example: `  dfs ca renew dfs-ca/laptop
  dfs ca renew dfs-ca/*/
  dfs ca renew dfs-ca    # only extends the authority`,
		Args: cli.Args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, machines []string) error {
			var errs []error
			var renewed []renewedCertificate
			for _, machine := range machines {
				done, err := pki.Reissue(dir, machine)
				if err == nil && done.AuthorityEnds.IsZero() && len(done.Certificates) == 0 {
					output.Printf(output.Prose(cmd), "the authority is valid for over a year, and stays as it is\n")
				}
				errs = append(errs, err, output.Write(output.Prose(cmd), describeReissued(machine, &done)))
				for _, c := range done.Certificates {
					renewed = append(renewed, renewedCertificate{c.Subject.CommonName, machine, c.NotAfter, done.AuthorityEnds})
				}
			}
			return errors.Join(errors.Join(errs...), output.Show(cmd, renewed, nil))
		},
	}
	caDir(cmd, &dir)
	return output.PrintsJSON[[]renewedCertificate](cmd)
}

func describeReissued(machine string, done *pki.Reissued) string {
	out := &strings.Builder{}
	if !done.AuthorityEnds.IsZero() {
		output.Printf(out, "extended the certificate authority until %s; every machine needs the new %s, "+
			"and every node the new %s\n", pki.Date(done.AuthorityEnds), pki.CACertFile, pki.IssuerCertFile)
	}
	for _, c := range done.Certificates {
		output.Printf(out, "renewed the certificate %s until %s; copy the directory %s to its machine\n",
			c.Subject.CommonName, pki.Date(c.NotAfter), machine)
	}
	return out.String()
}
