package pki

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"time"
)

// firstIssueOID names the extension in which the renewed certificate of an account has the time of
// its first issue, in Unix seconds. It is not critical, so other programs skip it.
var firstIssueOID = asn1.ObjectIdentifier{2, 25, 1684435714}

// IssuedAt returns when a certificate was issued, in whole seconds. A renewal does not change that
// for an account. Otherwise it would make a removed account's certificate work for a new account
// with the same name.
func IssuedAt(c *x509.Certificate) time.Time {
	for _, e := range c.Extensions {
		if e.Id.Equal(firstIssueOID) {
			var seconds int64
			_, _ = asn1.Unmarshal(e.Value, &seconds) // after an error, it counts as very old
			return time.Unix(seconds, 0)
		}
	}
	// This undoes Request.validity, which starts a little earlier for clocks that are behind.
	return c.NotBefore.Add(min(clockSkewAllowance, life(c)/11).Round(time.Second))
}

// firstIssue returns the extension for the renewal of old, or nil if old is not for an account.
func firstIssue(old *x509.Certificate) []pkix.Extension {
	if role, _ := RoleOf(old); role != RoleAccount {
		return nil
	}
	seconds := min(IssuedAt(old).Unix(), time.Now().Unix()) // a wrong clock may have made old
	value, _ := asn1.Marshal(seconds)                       // an integer cannot fail
	return []pkix.Extension{{Id: firstIssueOID, Value: value}}
}
