package pki

import (
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
)

func validAt(c *x509.Certificate, t time.Time) bool {
	return !t.Before(c.NotBefore) && !t.After(c.NotAfter)
}

// Date formats a time for a message about certificates.
func Date(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") }

// HowToReplace tells the operator what to do about a certificate that has expired.
const HowToReplace = `run "dfs ca renew DIR" on the machine with the authority, and copy DIR over this machine's files`

// validityError says that a machine's certificate, or that of its authority, is not valid at the
// present time, and what to do. It is an fs.ErrPermission.
type validityError struct {
	leaf    *x509.Certificate
	invalid *x509.Certificate // leaf, or a certificate of its authority
	now     time.Time
}

func (e *validityError) Error() string {
	what := fmt.Sprintf("the certificate %q", e.leaf.Subject.CommonName)
	if e.invalid != e.leaf {
		what = "the certificate authority"
	}
	how := "has expired on " + Date(e.invalid.NotAfter)
	if e.now.Before(e.invalid.NotBefore) {
		how = "is not yet valid, but from " + Date(e.invalid.NotBefore)
	}
	return fmt.Sprintf("permission denied: %s %s. This machine's clock says %s: if that is wrong, set the clock; "+
		"otherwise %s", what, how, Date(e.now), HowToReplace)
}

func (e *validityError) Unwrap() error { return fs.ErrPermission }

// checkDates returns a *validityError if the certificate is of one of these roots, but it or its
// authority is not valid at a time.
func (m *keyMaterial) checkDates(roots []*x509.Certificate, now time.Time) error {
	chain, err := certificates(m.pair.Certificate)
	if err != nil {
		return nil // check reports that
	}
	return checkDates(chain, roots, now)
}

func checkDates(chain, roots []*x509.Certificate, now time.Time) error {
	at := slices.IndexFunc(roots, func(r *x509.Certificate) bool { return chain[len(chain)-1].CheckSignatureFrom(r) == nil })
	if at < 0 {
		return nil
	}
	for _, c := range slices.Backward(append(slices.Clone(chain), roots[at])) {
		if !validAt(c, now) {
			return &validityError{leaf: chain[0], invalid: c, now: now}
		}
	}
	return nil
}

// CheckDates returns fs.ErrPermission if the certificate has expired or is not valid yet. It leaves
// all other faults of the files to Open.
func (f Files) CheckDates() error {
	chain, err := readCerts(f.Cert)
	roots, rootsErr := readCerts(f.CA)
	if err != nil || rootsErr != nil {
		return nil
	}
	return checkDates(chain, roots, time.Now())
}
