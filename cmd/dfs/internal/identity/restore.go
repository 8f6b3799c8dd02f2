package identity

import (
	"context"
	"io"
	"slices"

	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/survey"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
	"dfs/raftmeta/state"
)

// RestoreAccess gives a cluster the machines and the revoked names of a backup. It may be repeated.
// The machines come first: once fs.IssuerName is revoked, the cluster refuses them without a record.
func RestoreAccess(ctx context.Context, c *metarpc.Client, self *pki.Credentials, backup fs.Machines,
	revoked []fs.RevokedCertificate, w io.Writer) error {
	s, err := survey.CurrentStatus(ctx, c)
	if err != nil {
		return err
	}
	if s.Level >= state.LevelMachines {
		if err := addMachines(ctx, c, withoutRevoked(backup, revoked), w); err != nil {
			return err
		}
	}
	if len(revoked) == 0 {
		return nil
	}
	return revokeAgain(ctx, c, self, revoked, w)
}

// withoutRevoked leaves out the revoked machines. With a record, revokeAgain would take their names
// for ones that are in use.
func withoutRevoked(m fs.Machines, revoked []fs.RevokedCertificate) (valid fs.Machines) {
	isRevoked := map[string]bool{}
	for _, r := range revoked {
		isRevoked[r.Name] = true
	}
	for _, k := range m.Certificates {
		if !isRevoked[k.Name] && !isRevoked[k.Machine()] {
			k.Node = "" // it is no node of the new cluster
			valid.Certificates = append(valid.Certificates, k)
		}
	}
	valid.Gateways = slices.DeleteFunc(slices.Clone(m.Gateways), func(name string) bool { return isRevoked[name] })
	return valid
}

// addMachines records the certificates and gateways of a backup. It only warns about a gateway whose
// name is in use with a certificate that the backup lacks, because that may be another machine.
func addMachines(ctx context.Context, c fs.MachineRegistry, backup fs.Machines, w io.Writer) error {
	own, err := c.Machines(ctx)
	if err != nil {
		return err
	}
	for batch := range slices.Chunk(backup.Certificates, fs.CertificateBatchMax) {
		if err := c.AddCertificates(ctx, batch); err != nil {
			return err
		}
	}
	isOld, hasNew := map[fs.CertificateID]bool{}, map[string]bool{}
	for _, k := range backup.Certificates {
		isOld[k.ID] = true
	}
	for _, k := range own.Certificates {
		if k.Role == string(pki.RoleMount) && !isOld[k.ID] {
			hasNew[k.Machine()] = true
		}
	}
	for _, name := range backup.Gateways {
		if hasNew[name] && !slices.Contains(own.Gateways, name) {
			output.Printf(w, "warning: %s is a gateway in the backup, but has another certificate in this cluster. "+
				"If it is the same machine, run \"dfs machine gateway %[1]s\"\n", name)
		} else if err := c.SetGateway(ctx, name, true); err != nil {
			return err
		}
	}
	return nil
}

// revokeAgain revokes the names that a backup lists. It only warns about names that the cluster has
// already met: with a new authority they may belong to its own nodes, or to this command.
func revokeAgain(ctx context.Context, c *metarpc.Client, self *pki.Credentials, list []fs.RevokedCertificate,
	w io.Writer) error {
	inUse, err := knownNames(ctx, c, self)
	if err != nil {
		return err
	}
	for _, r := range list {
		if slices.Contains(inUse, r.Name) || isOwnName(self, r.Name) {
			output.Printf(w, "warning: the name %s is revoked in the backup, but in use in this cluster. "+
				"If its certificate is from the old authority, run \"dfs ca revoke %[1]s\"\n", r.Name)
		} else if err := revokeName(ctx, c, r.Name, nil, w); err != nil {
			return err
		}
	}
	return nil
}
