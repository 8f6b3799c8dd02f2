package diagnosis

import (
	"fmt"
	"slices"
	"time"

	"dfs/cmd/internal/diagnosis/kind"
	"dfs/fs"
)

// authorityLeftMin leaves time to copy files to all machines before new certificates get a shorter life.
const authorityLeftMin = 180 * 24 * time.Hour

// diagnoseCertificates reports the end of the authority, and of the certificates of mounts and commands.
func diagnoseCertificates(nodes []NodeAnswer, about func(subject string) adder) {
	var first *fs.Status // has the authority that ends first
	var reported []string
	for _, n := range nodes {
		if n.Err != nil {
			continue
		}
		if end := n.Status.AuthorityEnd; end != 0 && (first == nil || end < first.AuthorityEnd) {
			first = n.Status
		}
		for _, c := range n.Status.EndingCertificates {
			if subject := c.Role + " " + c.Name; !slices.Contains(reported, subject) {
				reported = append(reported, subject)
				about(subject)(kind.ClientCertificateEnds,
					fmt.Sprintf("CERTIFICATE ENDS: that of the %s %q at %s, and a program still uses it", c.Role, c.Name,
						c.End.Std().Local().Format(timeLayout)),
					`the log of that mount or command says why it is not renewed; or run "dfs ca renew", and copy the files`)
			}
		}
	}
	if first != nil && time.Duration(first.AuthorityEnd-first.Time) < authorityLeftMin {
		about("")(kind.AuthorityEnds, fmt.Sprintf("THE CERTIFICATE AUTHORITY ENDS at %s, according to node %s",
			first.AuthorityEnd.Std().Local().Format(timeLayout), first.Node),
			`extend it with "dfs ca renew dfs-ca"; then copy ca.crt to all machines, and issuer.crt to the nodes`)
	}
}
