package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/textfile"
)

// Issuer is the intermediate certificate authority. It signs the certificates of all machines and
// users. Its methods may be called from any goroutine.
type Issuer struct {
	cert    *x509.Certificate
	key     *ecdsa.PrivateKey
	root    *x509.Certificate
	certPEM []byte
	keyPEM  []byte
	sponsor *sponsor // nil: its certificates get no vouchers
}

// OpenIssuer reads the issuer in the directory of an authority or a node. The error is
// fs.ErrNotExist if there is none. The root or that node vouches for what it signs.
func OpenIssuer(dir string) (*Issuer, error) {
	i, err := readIssuer(dir)
	if err == nil {
		i.sponsor, err = sponsorIn(dir, i.root)
	}
	return i, err
}

// OpenIssuer reads the issuer in a directory for the node that has these credentials, which vouches
// for what it signs.
func (c *Credentials) OpenIssuer(dir string) (*Issuer, error) {
	i, err := readIssuer(dir)
	if err != nil {
		return nil, err
	}
	own := c.current().pair
	if key, ok := own.PrivateKey.(*ecdsa.PrivateKey); ok {
		i.sponsor = &sponsor{own.Leaf, key}
	}
	return i, nil
}

func readIssuer(dir string) (*Issuer, error) {
	i := &Issuer{}
	roots, err := readCerts(filepath.Join(dir, CACertFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil, markNotExist(fmt.Errorf("no certificate authority in %s; give the directory of your cluster's "+
			"authority with --dir, or make one for a new cluster with \"dfs ca init\": %w", dir, err))
	}
	if err != nil {
		return nil, fmt.Errorf("read the certificate authority: %w", err)
	}
	if i.certPEM, err = textfile.Read(filepath.Join(dir, IssuerCertFile)); err == nil {
		i.keyPEM, err = textfile.Read(filepath.Join(dir, IssuerKeyFile))
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil, markNotExist(fmt.Errorf("no issuer in %s: %w", dir, err))
	}
	if err != nil {
		return nil, fmt.Errorf("read the issuer: %w", err)
	}
	return i, i.open(roots, dir)
}

func markNotExist(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%w: %w", err, fs.ErrNotExist)
	}
	return err
}

// open parses the issuer's certificate and key, and finds the root that has signed it.
func (i *Issuer) open(roots []*x509.Certificate, from string) error {
	pair, err := tls.X509KeyPair(i.certPEM, i.keyPEM)
	if err != nil {
		return fmt.Errorf("issuer in %s: %w: %w", from, err, fs.ErrInvalid)
	}
	key, ok := pair.PrivateKey.(*ecdsa.PrivateKey)
	at := slices.IndexFunc(roots, func(r *x509.Certificate) bool { return pair.Leaf.CheckSignatureFrom(r) == nil })
	if !ok || !pair.Leaf.IsCA || at < 0 {
		return fmt.Errorf("the issuer in %s was not made by \"dfs ca init\" together with the %s beside it: %w",
			from, CACertFile, fs.ErrInvalid)
	}
	i.cert, i.key, i.root = pair.Leaf, key, roots[at]
	return nil
}

// Root returns the root's certificate (PEM).
func (i *Issuer) Root() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: pemCert, Bytes: i.root.Raw})
}

// Files returns the contents of the issuer's files. The key is secret.
func (i *Issuer) Files() (cert, key []byte) { return i.certPEM, i.keyPEM }

// Issue issues a certificate for a public key. chain contains the certificate and then the issuer's
// (PEM).
func (i *Issuer) Issue(r Request, public *ecdsa.PublicKey) (chain []byte, err error) {
	if err := r.validate(); err != nil {
		return nil, err
	}
	from, end := r.validity(time.Now())
	if end.After(i.cert.NotAfter) {
		return nil, fmt.Errorf("the certificate authority expires on %s, before the certificate would; "+
			"\"dfs ca renew\" extends it: %w", i.cert.NotAfter.Format(time.DateOnly), fs.ErrInvalid)
	}
	template := r.template(i.cert.Issuer.CommonName)
	template.NotBefore, template.NotAfter = from, end
	return i.sign(template, template, public)
}

// Renew issues a certificate that differs from old only in its validity and maybe its key. Subject,
// names and role are copied byte for byte, and the lifetime is the same, unless the issuer expires
// earlier. The error is fs.ErrPermission if this issuer has not signed old, and fs.ErrInvalid if
// the new certificate would not last longer than old.
//
// A new key gets no voucher. A mirror, or a node that is behind, may not know yet that a removed node
// has made old, and its voucher would make the cluster accept the certificate for good.
func (i *Issuer) Renew(old *x509.Certificate, public *ecdsa.PublicKey) (chain []byte, err error) {
	plain := *i
	plain.sponsor = nil
	return plain.reissue(old, public, old.NotAfter)
}

// reissue is Renew for a new certificate that must last longer than until.
func (i *Issuer) reissue(old *x509.Certificate, public *ecdsa.PublicKey, until time.Time) (chain []byte, err error) {
	if err := old.CheckSignatureFrom(i.cert); err != nil {
		return nil, fmt.Errorf("%q has its certificate from another issuer: %w: %w",
			old.Subject.CommonName, err, fs.ErrPermission)
	}
	life := old.NotAfter.Sub(old.NotBefore)
	from := time.Now().Add(-min(clockSkewAllowance, life/10)).Truncate(time.Second)
	end := from.Add(life)
	if end.After(i.cert.NotAfter) {
		end = i.cert.NotAfter
	}
	if !end.After(until) && end.Equal(i.cert.NotAfter) {
		return nil, fmt.Errorf("the certificate authority expires on %s, and no certificate can last longer; "+
			"\"dfs ca renew\" extends it: %w", i.cert.NotAfter.Format(time.DateOnly), fs.ErrInvalid)
	}
	if !end.After(until) {
		return nil, fmt.Errorf("by the issuer's clock, a new certificate would end no later than the old one: %w", fs.ErrInvalid)
	}
	return i.sign(&x509.Certificate{
		RawSubject: old.RawSubject, NotBefore: from, NotAfter: end, BasicConstraintsValid: true,
		KeyUsage: old.KeyUsage, ExtKeyUsage: old.ExtKeyUsage, UnknownExtKeyUsage: old.UnknownExtKeyUsage,
		ExtraExtensions: append(subjectAltName(old), firstIssue(old)...),
	}, old, public)
}

// subjectAltName returns the extension that contains a certificate's names and role (RFC 5280,
// 4.2.1.6).
func subjectAltName(c *x509.Certificate) (found []pkix.Extension) {
	for _, e := range c.Extensions {
		if e.Id.Equal(asn1.ObjectIdentifier{2, 5, 29, 17}) {
			found = append(found, e)
		}
	}
	return found
}

// sign makes a certificate with the name and the role of like.
func (i *Issuer) sign(template, like *x509.Certificate, public *ecdsa.PublicKey) ([]byte, error) {
	if err := i.sponsor.addVouchers(template, like, public); err != nil {
		return nil, err
	}
	leaf, err := sign(template, i.cert, public, i.key)
	if err != nil {
		return nil, err
	}
	return append(leaf, i.certPEM...), nil
}

// csrMax limits the size of a certificate request. Ours have about 200 bytes.
const csrMax = 4 << 10

// newCSR makes a certificate request for a key. It contains only the key, because the issuer
// decides all else.
func newCSR(key *ecdsa.PrivateKey) ([]byte, error) {
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		return nil, fmt.Errorf("make a certificate request: %w", err)
	}
	return der, nil
}

// ParseCSR returns the public key in a certificate request (PKCS #10, DER) after checking that the
// requester has the private key. A key that is not P-256 is fs.ErrInvalid.
func ParseCSR(der []byte) (*ecdsa.PublicKey, error) {
	if len(der) == 0 || len(der) > csrMax {
		return nil, fmt.Errorf("a certificate request of %d bytes: %w", len(der), fs.ErrInvalid)
	}
	csr, err := x509.ParseCertificateRequest(der)
	if err == nil {
		err = csr.CheckSignature()
	}
	if err != nil {
		return nil, fmt.Errorf("certificate request: %w: %w", err, fs.ErrInvalid)
	}
	key, ok := csr.PublicKey.(*ecdsa.PublicKey)
	if !ok || key.Curve != elliptic.P256() {
		return nil, fmt.Errorf("certificate request: the key is not on the curve P-256: %w", fs.ErrInvalid)
	}
	return key, nil
}
