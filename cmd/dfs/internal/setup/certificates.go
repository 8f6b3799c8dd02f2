package setup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"dfs/cluster"
	"dfs/cluster/pki"
	"dfs/cmd/internal/enrol"
)

// enrolMax is how long a machine asks for its certificate. It is enough for an election.
const enrolMax = time.Minute

// hasCertificate reports whether this machine has a certificate that it can use. A node replaces an expired
// one itself.
func hasCertificate(role pki.Role) bool {
	files, err := pki.FilesIn(tlsDir, role)
	return err == nil && (role == pki.RoleNode || files.CheckDates() == nil)
}

// fileName returns the name of the files for a role. All certificates of a machine have the same
// name in them, so that one command revokes them.
func (m *machine) fileName(role pki.Role) string {
	if role == m.role && role != pki.RoleAdmin {
		return m.name
	}
	return role.SecondFile(m.name)
}

// hosts returns the names under which clients of HTTP reach the node.
func (m *machine) hosts() []string {
	hostName, _ := os.Hostname() // the address is enough
	hosts := slices.DeleteFunc([]string{m.name, hostName}, func(name string) bool { return !pki.ValidName(name) })
	if m.address != "" {
		hosts = append(hosts, m.address)
	}
	return slices.Compact(hosts)
}

func (m *machine) enrolWith(ctx context.Context, token string, role pki.Role) error {
	if err := errors.Join(makeDir(etcDir), makeDir(tlsDir)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, enrolMax)
	defer cancel()
	cfg := enrol.Config{Token: token, Dir: tlsDir, Role: role, Name: m.name, File: m.fileName(role), Nodes: m.nodes,
		Log: slog.New(slog.DiscardHandler)}
	if role == pki.RoleNode {
		own, err := cluster.AdvertiseFor(ctx, m.nodes, m.address)
		if err != nil {
			return err
		}
		cfg.Hosts = slices.Compact(append(m.hosts(), own))
	}
	if err := enrol.Fetch(ctx, cfg); err != nil {
		return fmt.Errorf("get a certificate: %w\nCheck this machine's clock, which says %s. For a new token, run "+
			`"dfs join-token --command --role %s" on a node`, err, time.Now().Format(time.DateTime+" MST"), role)
	}
	return nil
}

// issueOwn gives a node the certificates for the command dfs and for a mount. That grants nothing new:
// the node has the key that signs them.
func (m *machine) issueOwn(context.Context) error {
	for _, role := range []pki.Role{pki.RoleAdmin, pki.RoleMount} {
		if hasCertificate(role) {
			continue
		}
		file := m.fileName(role)
		if err := removeCertificate(file); err != nil { // it is incomplete, or has expired
			return err
		}
		if err := pki.Issue(tlsDir, tlsDir, pki.Request{Role: role, Name: m.name, File: file}); err != nil {
			return err
		}
	}
	// The node renews its certificate there. Accounts need ca.crt; the keys have their own modes.
	names, err := filepath.Glob(tlsDir + "/*")
	return errors.Join(err, os.Chmod(tlsDir, 0o755), m.services.giveToNode(append(names, tlsDir)...))
}

func removeCertificate(name string) error {
	return errors.Join(os.RemoveAll(filepath.Join(tlsDir, name+".crt")), os.RemoveAll(filepath.Join(tlsDir, name+".key")))
}

// makeDir makes a directory that everybody can read, whatever the umask is.
func makeDir(dir string) error {
	if exists(dir) {
		return nil
	}
	return errors.Join(os.MkdirAll(dir, 0o755), os.Chmod(dir, 0o755))
}
