package rpc

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"dfs/cluster/pki"
	"dfs/fs"
)

// verdictKind is what a handshake has shown about the certificates. Of the kinds of refusal, a later
// one says more.
type verdictKind int

const (
	verdictNone       verdictKind = iota // the node was not reached
	verdictAccepted                      // both certificates are good
	verdictFormerNode                    // this machine's pki.Trust refuses the node
	verdictNodeDates                     // the node's certificate is not valid by this machine's clock
	verdictUntrusted                     // the node refuses ours, and does not say why
	verdictDates                         // ours is not valid by the node's clock
	verdictStranger                      // see pki.ErrUnknown
	verdictRevoked
	verdictRetired // this node was removed
)

type verdict struct {
	kind verdictKind
	own  *x509.Certificate // the certificate that this process had
	node *x509.Certificate // only for verdictNodeDates
}

// verdicts has the outcome of the last handshake with each address.
type verdicts struct {
	mu     sync.Mutex
	byAddr map[string]verdict // at most clientsMax
}

// note records the outcome of an attempt to connect.
func (vs *verdicts) note(addr string, own *x509.Certificate, err error) {
	v := verdictOf(err)
	v.own = own
	vs.mu.Lock()
	defer vs.mu.Unlock()
	if vs.byAddr == nil || len(vs.byAddr) >= clientsMax {
		vs.byAddr = map[string]verdict{}
	}
	vs.byAddr[addr] = v
}

// TLS alerts about a certificate (RFC 8446, section 6.2).
const (
	alertBadCertificate tls.AlertError = 42
	alertExpired        tls.AlertError = 45 // also for one that is not valid yet
	alertUnknownCA      tls.AlertError = 48
)

// alertError is an alert that the node has sent after it had proven who it is.
type alertError struct{ alert error }

func (e *alertError) Error() string { return e.alert.Error() }

// is compares the texts, because crypto/tls does not export the type of the alerts that it receives.
func (e *alertError) is(alert tls.AlertError) bool { return e.Error() == alert.Error() }

func verdictOf(err error) verdict {
	if err == nil {
		return verdict{kind: verdictAccepted}
	}
	switch {
	case errors.Is(err, errFormerNode):
		return verdict{kind: verdictFormerNode}
	case errors.Is(err, errOwnRetired):
		return verdict{kind: verdictRetired}
	case errors.Is(err, errOwnRevoked):
		return verdict{kind: verdictRevoked}
	case errors.Is(err, errOwnUnknown):
		return verdict{kind: verdictStranger}
	}
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		return verdict{kind: verdictNodeDates, node: invalid.Cert}
	}
	switch a, ok := errors.AsType[*alertError](err); {
	case ok && a.is(alertExpired):
		return verdict{kind: verdictDates}
	case ok && (a.is(alertBadCertificate) || a.is(alertUnknownCA)):
		return verdict{kind: verdictUntrusted}
	}
	return verdict{}
}

// CertificateProblem says whether certificates keep this process from the cluster, and what to do. It
// goes by the last handshake with each node, so ask it only after all nodes were tried in vain. The
// text stays the same while the problem does.
//
// The error is fs.ErrPermission if the nodes refuse the present certificate of this process, unless
// more of them accept it: a single node may have a wrong clock. Another error means that this process
// accepts the certificate of no node that it has reached, which may pass by itself.
func (d *Dialer) CertificateProblem() error {
	if d.tls == nil {
		return nil
	}
	return d.verdicts.problem(d.tls.Leaf(), time.Now(), d.isConnected)
}

// IsRetired reports whether a node has refused this one because it was removed from the cluster.
func (d *Dialer) IsRetired() bool {
	d.verdicts.mu.Lock()
	defer d.verdicts.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Values(d.verdicts.byAddr)), func(v verdict) bool {
		return v.kind == verdictRetired
	})
}

func (d *Dialer) isConnected(addr string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.open[addr]) > 0
}

// problem counts an acceptance only while a connection to its address is open: the node may have
// moved, and then the address is never dialled again. It calls isConnected under vs.mu.
func (vs *verdicts) problem(own *x509.Certificate, now time.Time, isConnected func(addr string) bool) error {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	var worst verdict
	accepted, refused := 0, 0
	for _, addr := range slices.Sorted(maps.Keys(vs.byAddr)) {
		v := vs.byAddr[addr]
		switch {
		case !v.own.Equal(own), v.kind == verdictAccepted && !isConnected(addr):
			continue
		case v.kind == verdictAccepted:
			accepted++
		case v.kind > verdictNodeDates:
			refused++
		}
		if v.kind > worst.kind {
			worst = v
		}
	}
	switch {
	case refused > 0 && refused >= accepted:
		return &refusalError{explainRefusal(worst.kind, own, now)}
	case accepted == 0 && worst.kind == verdictNodeDates:
		return errors.New(explainNodeDates(worst.node, own, now))
	case accepted == 0 && worst.kind == verdictFormerNode:
		return fmt.Errorf("each node that answers %w", errFormerNode)
	}
	return nil
}

// refusalError is an fs.ErrPermission with a text of its own.
type refusalError struct{ text string }

func (e *refusalError) Error() string { return "permission denied: " + e.text }
func (e *refusalError) Unwrap() error { return fs.ErrPermission }

func explainRefusal(kind verdictKind, own *x509.Certificate, now time.Time) string {
	name := own.Subject.CommonName
	switch {
	case kind == verdictRetired:
		return fmt.Sprintf("the certificate %q was revoked, because this node was removed from the cluster", name)
	case kind == verdictStranger:
		return fmt.Sprintf("the nodes do not accept the certificate %q: %v", name, pki.ErrUnknown)
	case kind == verdictRevoked:
		return fmt.Sprintf(`the certificate %q was revoked: run "dfs join" with a new token, replace its files by those of `+
			`a certificate with another name ("dfs ca issue"), or run "dfs ca revoke --undo %s"`, name, name)
	case kind == verdictUntrusted:
		return fmt.Sprintf("the nodes do not accept the certificate %q, probably because their ca.crt lacks its authority; "+
			"their logs say why", name)
	case now.After(own.NotAfter):
		return fmt.Sprintf("the certificate %q has expired on %s: %s", name, pki.Date(own.NotAfter), pki.HowToReplace)
	case now.Before(own.NotBefore):
		return fmt.Sprintf("the certificate %q is not valid before %s, so it was made by a wrong clock: %s", name,
			pki.Date(own.NotBefore), pki.HowToReplace)
	}
	return fmt.Sprintf("by the nodes' clocks the certificate %q has expired or is not valid yet, but not by this machine's "+
		"(it is valid from %s to %s): set the clock that is wrong; if it is this machine's, also %s", name,
		pki.Date(own.NotBefore), pki.Date(own.NotAfter), pki.HowToReplace)
}

func explainNodeDates(node, own *x509.Certificate, now time.Time) string {
	switch {
	case now.Before(node.NotBefore):
		return fmt.Sprintf("the nodes' certificates are not valid before %s: this machine's clock is behind, or theirs are "+
			"ahead; set the clock that is wrong", pki.Date(node.NotBefore))
	case now.After(own.NotAfter):
		return fmt.Sprintf("by this machine's clock, its own certificate has expired, and so have the nodes' (on %s): "+
			"the clock is probably ahead; set it", pki.Date(node.NotAfter))
	}
	return fmt.Sprintf("the nodes' certificates have expired on %s: their clocks are behind, this machine's is ahead, "+
		"or they could not renew them; check the clocks and the nodes' logs", pki.Date(node.NotAfter))
}
