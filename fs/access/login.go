package access

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"dfs/cluster/pki"
	"dfs/fs"
	"dfs/fs/vfs"
)

// Login finds out who sends an HTTP request.
type Login struct {
	Accounts *Accounts // nil: there are none
	// Required: without TLS, everybody needs an account, even root.
	Required bool
	// Local returns the user who sends a request without TLS and without an account; see LocalUser.
	// nil: this is root.
	Local func(*http.Request) (User, error)
	Owner vfs.Caller // owner of the files that root creates
}

// Errors of Login.Account.
var (
	ErrNoLogin = errors.New("this needs an account: " +
		"show its secret as a bearer token or password, or a certificate of the cluster")
	ErrWrongLogin = errors.New("there is no such account, or its secret is different")
	ErrWrongHost  = errors.New("without an account, the host in the URL must be localhost or an IP address")

	errForwarded = fmt.Errorf("a proxy has forwarded the request, so %w", ErrNoLogin)
)

// Account returns who sends a request: the account whose secret it shows, or else the holder of the
// certificate, or else the user that Local admits. A request with a wrong secret is refused, even if
// it would be accepted without one. A forwarded request always needs an account. The errors are
// those above, fs.ErrPermission or fs.ErrUnavailable.
func (l *Login) Account(r *http.Request) (*Account, error) {
	if name, secret, ok := shown(r); ok {
		return l.check(l.Accounts.findSecret(r.Context(), name, secret))
	}
	if r.TLS != nil {
		return l.byCertificate(r)
	}
	if l.Required {
		return nil, ErrNoLogin
	}
	if IsForwarded(r) {
		return nil, errForwarded
	}
	if !HasLocalHost(r) {
		return nil, ErrWrongHost
	}
	if l.Local == nil {
		return &Account{User: l.root()}, nil
	}
	user, err := l.Local(r)
	return &Account{User: user}, err
}

func (l *Login) root() User { return User{UID: l.Owner.UID, GID: l.Owner.GID, Root: true} }

// shown returns the secret that a request shows, and the name if it has one.
func shown(r *http.Request) (name, secret string, ok bool) {
	if name, secret, ok = r.BasicAuth(); ok {
		return name, secret, true
	}
	header := r.Header.Get("Authorization")
	scheme, token, _ := strings.Cut(header, " ")
	if !strings.EqualFold(scheme, "Bearer") {
		token = "" // which no account has
	}
	return "", strings.TrimSpace(token), header != ""
}

// check completes an account that was found.
func (l *Login) check(a *Account, err error) (*Account, error) {
	if err == nil && a == nil {
		err = ErrWrongLogin
	}
	if err != nil {
		return nil, err
	}
	if a.User.Root {
		a.User = l.root()
	}
	return a, nil
}

// byCertificate returns what a certificate permits. That of a mount permits here what it permits on
// a mount.
func (l *Login) byCertificate(r *http.Request) (*Account, error) {
	if len(r.TLS.PeerCertificates) == 0 {
		return nil, ErrNoLogin
	}
	peer, err := pki.PeerOf(*r.TLS)
	if err != nil {
		return nil, err
	}
	if peer.Role == pki.RoleAccount {
		return l.byAccountCertificate(r, &peer)
	}
	if IsForwarded(r) {
		return nil, errForwarded
	}
	user := l.root()
	if s := peer.Scope.Squash; s.On() { // a request names no user, so it is one of root
		user = User{UID: s.UID, GID: s.GID, Groups: []uint32{s.GID}}
	}
	return &Account{Directory: peer.Scope.Subtree, ReadOnly: peer.Scope.ReadOnly, User: user, certificate: peer.Name,
		NoFiles: peer.Role == pki.RoleAdmin, Squashed: peer.Scope.Squash.On()}, nil
}

// byAccountCertificate returns the account that a certificate names, unless the certificate may be
// that of a removed account with the same name.
func (l *Login) byAccountCertificate(r *http.Request, peer *pki.Peer) (*Account, error) {
	a, err := l.check(l.Accounts.Find(r.Context(), peer.Name))
	if err != nil {
		return nil, fmt.Errorf("the certificate is for the account %q: %w", peer.Name, err)
	}
	if from := a.certificatesFrom; from != 0 && pki.IssuedAt(peer.Leaf).Before(from.Std().Truncate(time.Second)) {
		return nil, fmt.Errorf("the certificate is older than the account %q, and may be that of one that was removed at %s; "+
			"issue a new one: %w", peer.Name, from.Std().Format(time.RFC3339), fs.ErrPermission)
	}
	return a, nil
}
