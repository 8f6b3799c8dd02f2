package rpc

import (
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"dfs/cluster/pki"
	"dfs/fs"
)

func TestCertificateProblem_TellsOursFromANodesAndFromAWrongClock(t *testing.T) {
	now := time.Now()
	cert := func(from int) *x509.Certificate {
		begins := now.AddDate(0, 0, from)
		return &x509.Certificate{Raw: fmt.Append(nil, from), NotBefore: begins, NotAfter: begins.Add(90 * day)}
	}
	valid, expired, early := cert(-1), cert(-100), cert(100)
	down, revoked, dates := errors.New("connection refused"), errOwnRevoked, &alertError{alertExpired}
	shows := func(c *x509.Certificate) error { return x509.CertificateInvalidError{Cert: c, Reason: x509.Expired} }
	connected := func(addr string) bool { return !strings.HasPrefix(addr, "former") }
	for name, c := range map[string]struct {
		own     *x509.Certificate
		nodes   []error
		refused bool
		says    string // empty: there is no problem
	}{
		"revoked":                       {valid, []error{revoked, down, nil}, true, "was revoked"},
		"a node was revoked":            {valid, []error{pki.ErrRevoked, down}, false, ""},
		"expired":                       {expired, []error{dates, dates, shows(expired)}, true, "has expired on"},
		"made by a wrong clock":         {early, []error{dates}, true, "made by a wrong clock"},
		"another authority":             {valid, []error{&alertError{alertUnknownCA}}, true, "lacks its authority"},
		"the clocks disagree":           {valid, []error{dates, dates, dates}, true, "set the clock that is wrong"},
		"one node's clock is wrong":     {valid, []error{dates, nil, nil}, false, ""},
		"one node's certificate is bad": {valid, []error{shows(expired), nil, down}, false, ""},
		"all nodes' are":                {valid, []error{shows(expired), down}, false, "could not renew"},
		"our clock is ahead":            {expired, []error{shows(expired)}, false, "probably ahead"},
		"our clock is behind":           {early, []error{shows(early)}, false, "is behind"},
		"the cluster is down":           {expired, []error{down, down}, false, ""},
	} {
		var vs verdicts
		for i := range 4 { // addresses that the nodes no longer have
			vs.note(fmt.Sprint("former", i), c.own, nil)
		}
		for i, err := range c.nodes {
			vs.note(fmt.Sprint(i), c.own, err)
		}
		err := vs.problem(c.own, now, connected)
		if errors.Is(err, fs.ErrPermission) != c.refused || (err == nil) != (c.says == "") ||
			err != nil && !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s: %v", name, err)
		}
		if err := vs.problem(cert(0), now, connected); err != nil {
			t.Errorf("%s, after the certificate was replaced: %v", name, err)
		}
	}
}
