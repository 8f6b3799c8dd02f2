package pki

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/textfile"
)

// DefaultDays is the default lifetime of a certificate.
const DefaultDays = 90

const hostsMax = 32

// Request describes a certificate to be issued.
type Request struct {
	Role  Role
	Name  string   // of the machine or user; used in file names and logs
	Hosts []string // a node's host names and addresses, which HTTP clients such as curl check
	Days  int      // lifetime; 0: DefaultDays
	// Life, if not zero, is the lifetime, and Days is ignored.
	Life  time.Duration
	Scope fs.Scope // restricts a mount
	// From is when the certificate becomes valid; zero means now.
	From time.Time
	// File is the name of the files that Issue writes, without their endings; see Issue for the default.
	File string
	// NoIssuer keeps the issuer's key away from a node. The node then asks others to renew its
	// certificate.
	NoIssuer bool
}

// nameRule allows names that are safe in file names, logs and certificates.
var nameRule = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

// reservedNames would collide with other files.
var reservedNames = []string{"ca", fs.IssuerName, "gossip"}

// ValidName reports whether s can be the name in a certificate.
func ValidName(s string) bool { return nameRule.MatchString(s) && !slices.Contains(reservedNames, s) }

func (r *Request) validate() error {
	if _, err := ParseRole(string(r.Role)); err != nil {
		return err
	}
	if !ValidName(r.Name) {
		return fmt.Errorf("name %q: want letters, digits, '.', '_' and '-', 63 at most, and none of \"ca\", "+
			"\"issuer\" and \"gossip\": %w", r.Name, fs.ErrInvalid)
	}
	if r.Life < 0 || r.Life > 366*authorityYears*24*time.Hour {
		return fmt.Errorf("the lifetime %s is out of range: %w", r.Life, fs.ErrInvalid)
	}
	if r.Days < 0 || r.Days > 366*authorityYears {
		return fmt.Errorf("%d days: want 1 to %d: %w", r.Days, 366*authorityYears, fs.ErrInvalid)
	}
	if len(r.Hosts) > hostsMax {
		return fmt.Errorf("%d hosts are too many, at most %d are allowed: %w", len(r.Hosts), hostsMax, fs.ErrInvalid)
	}
	if len(r.Hosts) > 0 && r.Role != RoleNode {
		return fmt.Errorf("only a node's certificate can contain hosts, not that of a %s: %w", r.Role, fs.ErrInvalid)
	}
	if r.Scope != (fs.Scope{}) && r.Role != RoleMount {
		return fmt.Errorf("only a mount can be restricted to a subtree, to reading or to users, not a %s: %w",
			r.Role, fs.ErrInvalid)
	}
	if err := r.Scope.Squash.Validate(); err != nil {
		return err
	}
	subtree, err := fs.ParseSubtree(r.Scope.Subtree)
	if err != nil {
		return fmt.Errorf("subtree: %w", err)
	}
	r.Scope.Subtree = subtree
	for _, h := range r.Hosts {
		if net.ParseIP(h) == nil && !nameRule.MatchString(h) {
			return fmt.Errorf("host %q is neither a host name nor an IP address: %w", h, fs.ErrInvalid)
		}
	}
	return nil
}

// Issue issues a certificate with the authority in dir, and writes everything that its holder needs
// to the directory out: ca.crt, NAME.crt and NAME.key. A node also gets gossip.key and, unless
// r.NoIssuer is set, the issuer's certificate and key. If one of the files exists, nothing is
// written, and the error is fs.ErrExist. Only a ca.crt of this authority may exist, so that one
// directory can hold certificates of several roles. If NAME.crt has another role, the new files get
// the name that [Role.SecondFile] returns.
func Issue(dir, out string, r Request) error {
	if err := r.validate(); err != nil {
		return err
	}
	issuer, err := OpenIssuer(dir)
	if err != nil {
		return err
	}
	key, private, err := newKeyPEM()
	if err != nil {
		return err
	}
	chain, err := issuer.Issue(r, &key.PublicKey)
	if err != nil {
		return err
	}
	file := cmp.Or(r.File, r.fileIn(out))
	files := []newFile{{file + keySuffix, private, secretMode}, {file + certSuffix, chain, publicMode}}
	if old, err := textfile.Read(filepath.Join(out, CACertFile)); err != nil || !bytes.Contains(old, issuer.Root()) {
		files = append(files, newFile{CACertFile, issuer.Root(), publicMode})
	}
	if r.Role == RoleNode {
		gossip, err := textfile.Read(filepath.Join(dir, GossipKeyFile))
		if err != nil {
			return err
		}
		files = append(files, newFile{GossipKeyFile, gossip, secretMode})
	}
	if r.Role == RoleNode && !r.NoIssuer {
		files = append(files, newFile{IssuerKeyFile, issuer.keyPEM, secretMode},
			newFile{IssuerCertFile, issuer.certPEM, publicMode})
	}
	return writeNew(out, files)
}

func (r *Request) fileIn(dir string) string {
	if first, err := readCert(filepath.Join(dir, r.Name+certSuffix)); err == nil {
		if role, err := RoleOf(first); err == nil && role != r.Role {
			return r.Role.SecondFile(r.Name)
		}
	}
	return r.Name
}

// validity returns the times between which the certificate is valid.
func (r *Request) validity(now time.Time) (from, end time.Time) {
	life := r.Life
	if life == 0 {
		life = time.Duration(cmp.Or(r.Days, DefaultDays)) * 24 * time.Hour
	}
	if !r.From.IsZero() {
		return r.From, r.From.Add(life)
	}
	return now.Add(-min(clockSkewAllowance, life/10)), now.Add(life)
}

// template returns the certificate's template without its validity. authority is the root's name.
func (r *Request) template(authority string) *x509.Certificate {
	subject := pkix.Name{CommonName: r.Name, Organization: []string{"dfs"}, OrganizationalUnit: []string{string(r.Role)}}
	t := &x509.Certificate{
		Subject: subject, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	t.URIs = append(t.URIs, roleURI(authority, r.Role, r.Scope))
	if r.Role != RoleNode {
		return t
	}
	t.ExtKeyUsage = append(t.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	t.DNSNames = []string{ServerName}
	for _, h := range r.Hosts {
		if ip := net.ParseIP(h); ip != nil {
			t.IPAddresses = append(t.IPAddresses, ip)
		} else {
			t.DNSNames = append(t.DNSNames, h)
		}
	}
	return t
}
