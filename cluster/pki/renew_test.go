package pki

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/durable"
	"dfs/test/must"
	"dfs/test/tier"
)

// signWith returns a Sign that uses an issuer directly.
func signWith(i *Issuer) Sign {
	return func(_ context.Context, own *x509.Certificate, csr []byte) ([]byte, error) {
		public, err := ParseCSR(csr)
		if err != nil {
			return nil, err
		}
		return i.Renew(own, public)
	}
}

func issuerOf(t *testing.T, dir string) *Issuer {
	t.Helper()
	i, err := OpenIssuer(dir)
	if err != nil {
		t.Fatal(err)
	}
	return i
}

// dueRequest returns a request for a certificate that is old enough to be renewed.
func dueRequest(role Role) Request {
	return Request{Role: role, Name: "x", From: time.Now().Add(-80 * day)}
}

func TestRenewal_ChangesOnlyTheKeyAndTheDates(t *testing.T) {
	ca := authorityIn(t)
	for _, role := range Roles() {
		r := dueRequest(role)
		if role == RoleNode {
			r.Hosts = []string{"a.example.org", "10.0.0.1"}
		}
		dir := issue(t, ca, r)
		c := open(t, dir, role, nil)
		before := c.Leaf()
		if err := c.Renew(t.Context(), signWith(issuerOf(t, ca))); err != nil {
			t.Fatal(err)
		}
		after := open(t, dir, role, nil).Leaf() // from the files
		if !after.Equal(c.Leaf()) || after.Equal(before) {
			t.Errorf("%s: the certificate in use is not the one in the files, or was not renewed", role)
		}
		if !bytes.Equal(after.RawSubject, before.RawSubject) || !bytes.Equal(subjectAltName(after)[0].Value,
			subjectAltName(before)[0].Value) ||
			life(after) != life(before) || len(after.ExtKeyUsage) != len(before.ExtKeyUsage) {
			t.Errorf("%s: more than the dates has changed: got\n%+v, was\n%+v", role, after, before)
		}
		if !before.PublicKey.(*ecdsa.PublicKey).Equal(after.PublicKey) || !after.NotAfter.After(before.NotAfter) || c.Due() {
			t.Errorf("%s: the key has changed, or the expiry date has not", role)
		}
		if err := c.Renew(t.Context(), nil); err != nil { // not due, so sign is not called
			t.Error(err)
		}
	}
}

// The role's URI is copied as it is, even if this version does not understand it.
func TestRenewal_KeepsTheRoleByteForByte(t *testing.T) {
	ca := authorityIn(t)
	issuer := issuerOf(t, ca)
	uri := &url.URL{Scheme: uriScheme, Host: "CA", Path: "/role/mount", RawQuery: "under=%2fa%2Fb&x=%C3%A9&&ro"}
	before := forge(t, ca, func(c *x509.Certificate) { c.URIs = []*url.URL{uri} }).loaded.pair.Leaf
	// make it older, so that it can be renewed
	before.NotBefore, before.NotAfter = before.NotBefore.Add(-day), before.NotAfter.Add(-day)
	key, err := newKey()
	if err != nil {
		t.Fatal(err)
	}
	chain, err := issuer.Renew(before, &key.PublicKey)
	if err != nil {
		t.Fatal(err)
	}
	list, err := parseCerts(chain, "")
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(subjectAltName(list[0])[0].Value, subjectAltName(before)[0].Value) ||
		!bytes.Contains(list[0].Raw, []byte(uri.String())) {
		t.Errorf("the URI is %v, was %v", list[0].URIs, before.URIs)
	}
}

func TestIssuerRenew_RefusesForeignCertificatesAndThoseThatCannotLastLonger(t *testing.T) {
	ca := authorityIn(t)
	key, err := newKey()
	if err != nil {
		t.Fatal(err)
	}
	foreign := open(t, issue(t, authorityIn(t), Request{Role: RoleAdmin, Name: "x"}), RoleAdmin, nil).Leaf()
	if _, err := issuerOf(t, ca).Renew(foreign, &key.PublicKey); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("certificate of another authority: %v", err)
	}
	long := open(t, issue(t, ca, Request{Role: RoleAdmin, Name: "x", Days: 365 * authorityYears}), RoleAdmin, nil).Leaf()
	long.NotAfter = issuerOf(t, ca).cert.NotAfter
	if _, err := issuerOf(t, ca).Renew(long, &key.PublicKey); !errors.Is(err, fs.ErrInvalid) {
		t.Errorf("certificate that lasts as long as the issuer: %v", err)
	}
}

// Two processes are killed, each after any step of its renewal. The next process must find the
// newest certificate that was put in place, with its key, and be able to renew it.
func TestRenewal_KilledAtAnyStep_LeavesAMatchingPair(t *testing.T) {
	ca := authorityIn(t)
	issuer := issuerOf(t, ca)
	steps := len(Files{}.replaceSteps(nil, nil)) + 1
	for n := range steps * steps {
		dir := issue(t, ca, dueRequest(RoleMount))
		c := open(t, dir, RoleMount, nil)
		want := read(t, c.files.Cert)
		for _, killed := range []int{n / steps, n % steps} {
			chain, private := anotherPair(t, issuer)
			for i, step := range c.files.replaceSteps(chain, private)[:killed] {
				if err := step(); err != nil {
					t.Fatal(err)
				}
				if i == 2 {
					want = chain
				}
			}
		}
		log := &bytes.Buffer{}
		next := open(t, dir, RoleMount, slog.New(slog.NewTextHandler(log, nil)))
		if list, err := parseCerts(want, ""); err != nil || !next.Leaf().Equal(list[0]) {
			t.Errorf("case %d: the next process does not use the newest certificate: %v", n, err)
		}
		if _, err := tls.LoadX509KeyPair(c.files.Cert, c.files.Key); err != nil {
			t.Errorf("case %d: the files do not match after the next process has read them: %v", n, err)
		}
		next.loaded.pair.Leaf.NotBefore = time.Now().Add(-1000 * day) // so that it is due
		if err := next.Renew(t.Context(), signWith(issuer)); err != nil || strings.Contains(log.String(), "cannot") {
			t.Errorf("case %d: renewing again: %v, %s", n, err, log)
		}
		if again := open(t, dir, RoleMount, nil); !again.Leaf().Equal(next.Leaf()) {
			t.Errorf("case %d: the new certificate is not in the files", n)
		}
	}
}

// anotherPair returns a new certificate and its key (PEM).
func anotherPair(t *testing.T, issuer *Issuer) (chain, private []byte) {
	t.Helper()
	key, err := newKey()
	if err != nil {
		t.Fatal(err)
	}
	if private, err = encodeKey(key); err != nil {
		t.Fatal(err)
	}
	chain, err = issuer.Issue(Request{Role: RoleMount, Name: "x"}, &key.PublicKey)
	if err != nil {
		t.Fatal(err)
	}
	return chain, private
}

func TestRenewal_StaysInMemoryIfFilesCannotBeWritten(t *testing.T) {
	ca := authorityIn(t)
	log := &bytes.Buffer{}
	dir := issue(t, ca, dueRequest(RoleMount))
	c := open(t, dir, RoleMount, slog.New(slog.NewTextHandler(log, nil)))
	before := c.Leaf()
	// a directory in place of the key file makes writing fail, even for root
	if err := os.Mkdir(c.files.nextKey(), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := c.Renew(t.Context(), signWith(issuerOf(t, ca))); err != nil {
		t.Fatal(err)
	}
	if c.Leaf().Equal(before) || c.Due() || !strings.Contains(log.String(), "uses it from memory") {
		t.Errorf("the certificate was not renewed, or the log has no warning:\n%s", log)
	}
	// When ca.crt changes, all files are read again. The old certificate must not come back.
	replace(t, dir, CACertFile, append(read(t, filepath.Join(dir, CACertFile)), '\n'))
	if c.Leaf().Equal(before) {
		t.Error("the old certificate is in use again")
	}
}

func TestRenewal_OneProcessAtATime(t *testing.T) {
	ca := authorityIn(t)
	dir := issue(t, ca, dueRequest(RoleMount))
	first, second := open(t, dir, RoleMount, nil), open(t, dir, RoleMount, nil)
	err := first.Renew(t.Context(), func(ctx context.Context, own *x509.Certificate, csr []byte) ([]byte, error) {
		if err := second.Renew(ctx, nil); !errors.Is(err, fs.ErrBusy) {
			t.Errorf("the second process, meanwhile: %v", err)
		}
		return signWith(issuerOf(t, ca))(ctx, own, csr)
	})
	if err != nil {
		t.Fatal(err)
	}
	// the certificate is not due any more, so sign is not called
	if err := second.Renew(t.Context(), nil); err != nil || !second.Leaf().Equal(first.Leaf()) {
		t.Errorf("the second process, afterwards: %v", err)
	}
}

func TestRenewal_AnInvalidReplyIsNotUsed(t *testing.T) {
	ca := authorityIn(t)
	c := open(t, issue(t, ca, dueRequest(RoleMount)), RoleMount, nil)
	before, key := c.Leaf(), read(t, c.files.Key)
	for name, dir := range map[string]string{"another role": issue(t, ca, Request{Role: RoleNode, Name: "x"}),
		"another key": issue(t, ca, Request{Role: RoleMount, Name: "x"})} {
		chain := read(t, filepath.Join(dir, "x.crt"))
		if err := c.Renew(t.Context(), func(context.Context, *x509.Certificate, []byte) ([]byte, error) {
			return chain, nil
		}); err == nil {
			t.Errorf("%s: the reply was accepted", name)
		}
	}
	if !c.Leaf().Equal(before) || !bytes.Equal(key, read(t, c.files.Key)) {
		t.Error("the certificate or the key was replaced")
	}
}

func TestKeepRenewed_RenewsInTimeAndLogsFailures(t *testing.T) {
	tier.Slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		ca := authorityIn(t)
		dir := issue(t, ca, Request{Role: RoleMount, Name: "x"})
		files, err := FilesIn(dir, RoleMount)
		if err != nil {
			t.Fatal(err)
		}
		log := &bytes.Buffer{}
		c, err := Open(files, RoleMount, slog.New(slog.NewTextHandler(log, nil)))
		if err != nil {
			t.Fatal(err)
		}
		first, attempts, sign := c.Leaf(), 0, signWith(issuerOf(t, ca))
		c.KeepRenewed(func(ctx context.Context, own *x509.Certificate, csr []byte) ([]byte, error) {
			left := time.Until(own.NotAfter)
			if attempts++; left > life(own)/renewShare || left < life(own)/renewShare-life(own)/spreadShare-time.Hour*24 {
				t.Errorf("an attempt came when %s were left", left)
			}
			if attempts < 5 {
				return nil, fs.ErrUnavailable
			}
			return sign(ctx, own, csr)
		})
		time.Sleep(70 * day) // fake time
		synctest.Wait()
		if c.Leaf().Equal(first) || attempts != 5 || strings.Count(log.String(), "level=ERROR") != 4 {
			t.Errorf("after 70 days: renewed: %v, %d attempts, want 5:\n%s", !c.Leaf().Equal(first), attempts, log)
		}
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
}

func TestParseCSR_AcceptsOnlyASmallRequestSignedByItsKey(t *testing.T) {
	newRequest := func(key any) []byte {
		der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
		if err != nil {
			t.Fatal(err)
		}
		return der
	}
	key, err := newKey()
	if err != nil {
		t.Fatal(err)
	}
	good := newRequest(key)
	if got, err := ParseCSR(good); err != nil || !got.Equal(&key.PublicKey) {
		t.Fatal(err)
	}
	rsaKey, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	p384Key, err := ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	tampered := bytes.Clone(good)
	tampered[len(tampered)-1] ^= 1
	for name, der := range map[string][]byte{"nothing": nil, "no CSR": []byte("x"), "extra byte": append(bytes.Clone(good), 0),
		"too long": append(bytes.Clone(good), bytes.Repeat([]byte{0}, csrMax)...), "tampered": tampered,
		"RSA": newRequest(rsaKey), "P-384": newRequest(p384Key)} {
		if _, err := ParseCSR(der); !errors.Is(err, fs.ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestUnsavedRenewal_ServesLaterCredentialsUntilTheFilesAreReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := authorityIn(t)
		dir := issue(t, ca, dueRequest(RoleMount))
		c := open(t, dir, RoleMount, nil)
		must.Succeed(t, os.Mkdir(c.files.nextKey(), 0o700)) // writing fails, even for root
		for range 2 {
			must.Succeed(t, c.Renew(t.Context(), signWith(issuerOf(t, ca))))
			renewed := c.Leaf()
			must.Succeed(t, c.Close())
			must.Succeed(t, keepUnsaved(c.loaded.origin, []byte("-----BEGIN CERT"), nil)) // by a process that was killed
			time.Sleep(80 * day)
			if c = open(t, dir, RoleMount, nil); !c.Leaf().Equal(renewed) || !c.IsUnsaved() {
				t.Fatalf("the certificate ends at %v, want %v", c.Leaf().NotAfter, renewed.NotAfter)
			}
		}
		other := issue(t, ca, Request{Role: RoleMount, Name: "x", Life: day})
		for _, name := range []string{"x.crt", "x.key"} {
			replace(t, dir, name, read(t, filepath.Join(other, name)))
		}
		if c := open(t, dir, RoleMount, nil); !c.Leaf().Equal(open(t, other, RoleMount, nil).Leaf()) || c.IsUnsaved() {
			t.Error("the renewal hides the operator's new certificate")
		}
	})
}

func TestInheritRenewals_TakesOnlyItsOwnFile(t *testing.T) {
	copied := os.NewFile(uintptr(must.Get(durable.Dup(must.Get(UnsavedRenewals())))), "inherited")
	others := InheritRenewals([]*os.File{os.Stdin, copied})
	if len(others) != 1 || others[0] != os.Stdin || must.Get(UnsavedRenewals()) != copied {
		t.Errorf("it has left %v", others)
	}
}
