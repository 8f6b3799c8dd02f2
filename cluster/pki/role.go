package pki

import (
	"crypto/x509"
	"fmt"
	"net/url"
	"strings"

	"dfs/fs"
)

// Role says what the holder of a certificate may do.
type Role string

// The roles. Package cluster has the table of what each may do.
const (
	RoleNode  Role = "node"  // stores metadata and blobs
	RoleMount Role = "mount" // a machine that mounts the filesystem
	RoleAdmin Role = "admin" // an operator
	// RoleAccount only tells who somebody is: the certificate's name is that of an fs.Account, which
	// says what its holder may do. It is for HTTP only.
	RoleAccount Role = "account"
)

// Roles returns all roles.
func Roles() []Role { return []Role{RoleNode, RoleMount, RoleAdmin, RoleAccount} }

// SecondFile returns the name, without its ending, of the files for this role on a machine whose
// NAME.crt has another role.
func (r Role) SecondFile(name string) string {
	if r == RoleMount {
		return name + "-files"
	}
	return name + "-" + string(r)
}

// ServerName is the DNS name in every node's certificate. Diallers check it instead of the host's
// name.
const ServerName = "node.dfs.internal"

const uriScheme = "dfs"

// ParseRole parses a role's name. An unknown one is fs.ErrInvalid.
func ParseRole(s string) (Role, error) {
	for _, r := range Roles() {
		if s == string(r) {
			return r, nil
		}
	}
	return "", fmt.Errorf("%q is not a role; the roles are node, mount, admin and account: %w", s, fs.ErrInvalid)
}

// RoleOf returns the role in a certificate. A certificate without exactly one valid role is
// fs.ErrPermission.
func RoleOf(cert *x509.Certificate) (Role, error) {
	role, _, err := roleAndScope(cert)
	return role, err
}

// roleAndScope returns the role in a certificate and what it is restricted to. The role's URI must
// be exactly as roleURI writes it.
func roleAndScope(cert *x509.Certificate) (Role, fs.Scope, error) {
	var found []*url.URL
	for _, u := range cert.URIs {
		if u.Scheme == uriScheme {
			found = append(found, u)
		}
	}
	if len(found) != 1 {
		return "", fs.Scope{}, fmt.Errorf("the certificate %q has %d roles, it must have one: %w",
			cert.Subject.CommonName, len(found), fs.ErrPermission)
	}
	name, ok := strings.CutPrefix(found[0].Path, "/role/")
	role, err := ParseRole(name)
	if !ok || err != nil {
		return "", fs.Scope{}, fmt.Errorf("the certificate %q has the unknown role %q: %w",
			cert.Subject.CommonName, found[0], fs.ErrPermission)
	}
	scope, err := parseScope(found[0].RawQuery)
	if err != nil || scope != (fs.Scope{}) && role != RoleMount ||
		found[0].String() != roleURI(found[0].Host, role, scope).String() {
		return "", fs.Scope{}, fmt.Errorf("the certificate %q has the role %q with unknown restrictions: %w",
			cert.Subject.CommonName, found[0], fs.ErrPermission)
	}
	return role, scope, nil
}

func roleURI(authority string, r Role, scope fs.Scope) *url.URL {
	return &url.URL{Scheme: uriScheme, Host: authority, Path: "/role/" + string(r), RawQuery: scopeQuery(scope)}
}

// Parameters of a role's URI.
const (
	subtreeParam  = "subtree"
	readOnlyParam = "ro" // its only value is 1
)

// scopeQuery encodes a restriction as URI parameters. No restriction gives an empty string.
func scopeQuery(s fs.Scope) string {
	var params []string
	if s.Subtree != "" {
		params = append(params, subtreeParam+"="+url.QueryEscape(s.Subtree))
	}
	if s.ReadOnly {
		params = append(params, readOnlyParam+"=1")
	}
	if s.Squash.On() {
		params = append(params, s.Squash.String())
	}
	return strings.Join(params, "&")
}

// parseScope parses exactly what scopeQuery writes. It rejects all else: an unknown parameter may
// be a restriction of a later version, and ignoring it would grant too much.
func parseScope(query string) (fs.Scope, error) {
	values, err := url.ParseQuery(query)
	if err != nil {
		return fs.Scope{}, err
	}
	subtree, err := fs.ParseSubtree(values.Get(subtreeParam))
	if err != nil {
		return fs.Scope{}, err
	}
	s := fs.Scope{Subtree: subtree, ReadOnly: values.Has(readOnlyParam)}
	for _, param := range [...]string{fs.RootSquash, fs.AllSquash} {
		if values.Has(param) {
			if s.Squash, err = fs.ParseSquash(param + "=" + values.Get(param)); err != nil {
				return fs.Scope{}, err
			}
		}
	}
	if scopeQuery(s) != query {
		return fs.Scope{}, fmt.Errorf("unknown parameters %q: %w", query, fs.ErrInvalid)
	}
	return s, nil
}
