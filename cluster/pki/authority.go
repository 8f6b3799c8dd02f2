package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"math/big"
	"time"

	"dfs/fs"
)

// The files of an authority and of a machine.
const (
	CACertFile     = "ca.crt"
	caKeyFile      = "ca.key"
	IssuerCertFile = "issuer.crt"
	IssuerKeyFile  = "issuer.key"
	GossipKeyFile  = "gossip.key"
	certSuffix     = ".crt"
	keySuffix      = ".key"
)

const (
	authorityYears = 10
	// a new certificate is valid since then, for machines whose clock is late
	clockSkewAllowance = time.Hour
	gossipKeyBytes     = 32
	pemCert            = "CERTIFICATE"
	pemKey             = "PRIVATE KEY"
)

// InitCA makes a certificate authority in dir and creates dir if necessary. It writes the root's
// certificate and key, those of the issuer, and the nodes' gossip key. The certificates are valid
// for ten years. If one of the files exists, nothing is written, and the error is fs.ErrExist.
func InitCA(dir string) error {
	rootKey, rootSecret, err := newKeyPEM()
	if err != nil {
		return err
	}
	issuerKey, issuerSecret, err := newKeyPEM()
	if err != nil {
		return err
	}
	id, now := hex.EncodeToString(randomBytes(8)), time.Now()
	root := authorityTemplate(id, now, 1)
	rootPEM, err := sign(root, root, &rootKey.PublicKey, rootKey)
	if err != nil {
		return err
	}
	issuerPEM, err := sign(authorityTemplate("issuer of "+id, now, 0), root, &issuerKey.PublicKey, rootKey)
	if err != nil {
		return err
	}
	return writeNew(dir, []newFile{
		{caKeyFile, rootSecret, secretMode},
		{IssuerKeyFile, issuerSecret, secretMode},
		{GossipKeyFile, []byte(hex.EncodeToString(randomBytes(gossipKeyBytes)) + "\n"), secretMode},
		{IssuerCertFile, issuerPEM, publicMode},
		{CACertFile, rootPEM, publicMode},
	})
}

// authorityTemplate returns the template of a certificate that can sign others. pathLen is how many
// further levels of such certificates may follow.
func authorityTemplate(name string, now time.Time, pathLen int) *x509.Certificate {
	return &x509.Certificate{
		Subject:               pkix.Name{CommonName: name, Organization: []string{"dfs certificate authority"}},
		NotBefore:             now.Add(-clockSkewAllowance),
		NotAfter:              now.AddDate(authorityYears, 0, 0),
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true, IsCA: true, MaxPathLen: pathLen, MaxPathLenZero: pathLen == 0,
	}
}

func newKey() (*ecdsa.PrivateKey, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("make a key: %w", err)
	}
	return key, nil
}

// newKeyPEM returns a new key, and the same key as the content of a key file.
func newKeyPEM() (key *ecdsa.PrivateKey, private []byte, err error) {
	if key, err = newKey(); err == nil {
		private, err = encodeKey(key)
	}
	return key, private, err
}

// sign adds a serial number to a template, signs it, and returns the certificate as PEM.
func sign(template, parent *x509.Certificate, public *ecdsa.PublicKey, with *ecdsa.PrivateKey) ([]byte, error) {
	template.SerialNumber = new(big.Int).SetBytes(randomBytes(16))
	der, err := x509.CreateCertificate(rand.Reader, template, parent, public, with)
	if err != nil {
		return nil, fmt.Errorf("make a certificate: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: pemCert, Bytes: der}), nil
}

func encodeKey(key *ecdsa.PrivateKey) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode a key: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: pemKey, Bytes: der}), nil
}

func decodeKey(data []byte) (*ecdsa.PrivateKey, error) {
	block, _ := pem.Decode(data)
	if block == nil || block.Type != pemKey {
		return nil, fmt.Errorf("no key: %w", fs.ErrInvalid)
	}
	parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	key, ok := parsed.(*ecdsa.PrivateKey)
	if err != nil || !ok || key.Curve != elliptic.P256() {
		return nil, fmt.Errorf("no key on the curve P-256: %w", fs.ErrInvalid)
	}
	return key, nil
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails: it ends the process instead
	return b
}
