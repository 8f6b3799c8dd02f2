package setup

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"dfs/cluster/pki"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

// machineRoles are the roles of tokens. Each allows more than the one before it.
var machineRoles = []pki.Role{pki.RoleMount, pki.RoleAdmin, pki.RoleNode}

// planEnrolment makes sure that the machine ends up with the rights of the token, and no others. It
// keeps certificates that work, and replaces those that have expired or that the cluster refuses.
func (m *machine) planEnrolment(ctx context.Context) error {
	for _, role := range slices.Backward(machineRoles) {
		files, err := pki.FilesIn(tlsDir, role)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err == nil {
			err = m.judgeCertificate(ctx, files)
		}
		if err != nil {
			return err
		}
	}
	if m.hadCertificate {
		m.add("keep this machine's certificate, which has the rights of the token already", m.removeUnusable)
	} else {
		m.add("get this machine's certificates for "+tlsDir+", and check its name and its clock with the cluster", m.enrol)
	}
	return nil
}

// judgeCertificate sorts out a certificate that the machine has, or fails if it contradicts the token.
func (m *machine) judgeCertificate(ctx context.Context, files pki.Files) error {
	own, err := files.Holder()
	if err != nil {
		return err
	}
	if m.role != pki.RoleNode && !m.isNameGiven {
		m.name = own.Machine()
	}
	err = m.cluster().WithRole(ctx, own.Role, func(c *metarpc.Client, _ *pki.Credentials) error {
		_, err := c.Status(ctx)
		return err
	})
	if errors.Is(err, fs.ErrPermission) {
		m.isRefused = m.isRefused || files.CheckDates() == nil
		m.unusable = append(m.unusable, strings.TrimSuffix(filepath.Base(files.Cert), ".crt"))
		return nil
	}
	if err != nil {
		return err
	}
	remedy := fmt.Sprintf(`to apply the token, run "dfs ca revoke %s" on a node, and then this command again`, own.Machine())
	switch {
	case own.Role == pki.RoleNode && m.role != pki.RoleNode:
		return fmt.Errorf("this machine is a node, and has more rights than the token gives; %s", mountAdvice)
	case slices.Index(machineRoles, own.Role) > slices.Index(machineRoles, m.role):
		return fmt.Errorf("this machine is an operator's, and has more rights than the token gives; %s; or else, %s",
			mountAdvice, remedy)
	case own.Role == pki.RoleMount && own.Scope != fs.Scope{Squash: m.token.Squash}:
		return fmt.Errorf("%s has other restrictions than the token; %s", files.Cert, remedy)
	case own.Role != pki.RoleNode && own.Machine() != m.name: // revoking m.name would leave this certificate valid
		return fmt.Errorf("this machine has the name %s already, in %s; to keep it, give --name %[1]s; or else, %[3]s",
			own.Machine(), files.Cert, remedy)
	}
	m.hadCertificate = m.hadCertificate || own.Role == m.role
	return nil
}

const mountAdvice = "to add a mount, give --mount and a token for its own role"

// enrol gets the certificate for the token. A revoked name stays revoked, so a machine that had one
// gets another, unless it is a node or the user has chosen the name. A machine whose certificates have
// only expired keeps its name: the cluster does not say why it refuses a name, which may be a gateway's.
func (m *machine) enrol(ctx context.Context) error {
	err := m.enrolWith(ctx, m.token.Text(), m.role)
	if errors.Is(err, fs.ErrPermission) && m.isRefused && m.role != pki.RoleNode && !m.isNameGiven {
		const baseMax = 52 // leaves room for the endings of the name and of its files
		old := m.name
		m.name = old[:min(len(old), baseMax)] + "-" + m.token.ID[:4]
		m.closing = append(m.closing, "The cluster refuses the name "+old+", so this machine is now called "+m.name+".",
			`If it serves S3 or WebDAV, run "dfs machine gateway `+m.name+`" on a node.`)
		err = m.enrolWith(ctx, m.token.Text(), m.role)
	}
	if err != nil {
		return err
	}
	if len(m.unusable) > 0 {
		m.closing = append(m.closing, "If the filesystem was mounted with the old certificate, unmount it and mount it again.")
	}
	m.unusable = slices.DeleteFunc(m.unusable, func(file string) bool { return file == m.fileName(m.role) })
	return m.removeUnusable(ctx)
}

func (m *machine) removeUnusable(context.Context) (err error) {
	for _, file := range m.unusable {
		err = errors.Join(err, removeCertificate(file))
	}
	return err
}
