package pki

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"dfs/fs"
	"dfs/fs/textfile"
)

// All nodes share the issuer's key, so its signature does not tell who has made a certificate. The
// maker therefore adds a voucher: a second signature, with the root's key or with a node's own key.
// A node also adds the vouchers of its own certificate, so they form a chain towards the root.

// vouchersOID names the extension with the vouchers. It is not critical, so other programs skip it.
var vouchersOID = asn1.ObjectIdentifier{2, 25, 1684435713}

// vouchersMax bounds the chain, which grows with each generation of nodes. The nearest ones stay.
const vouchersMax = 8

// holder is the part of a certificate that a renewal does not change.
type holder struct {
	Name    []byte
	RoleURI []byte // empty for a root
	Key     []byte // SubjectPublicKeyInfo
}

func holderOf(c *x509.Certificate) holder {
	h := holder{Name: []byte(c.Subject.CommonName), Key: c.RawSubjectPublicKeyInfo}
	for _, u := range c.URIs {
		if u.Scheme == uriScheme {
			h.RoleURI = append(h.RoleURI, u.String()...)
		}
	}
	return h
}

func (h holder) id() fs.CertificateID {
	return sha256.Sum256(fmt.Appendf(nil, "dfs certificate %x %x %x", h.Name, h.RoleURI, h.Key))
}

func (h holder) mayVouch() bool {
	return len(h.RoleURI) == 0 || strings.HasSuffix(string(h.RoleURI), "/role/"+string(RoleNode))
}

type voucher struct {
	By        holder
	Signature []byte // of the id of the certificate, or of the previous voucher's holder
}

// vouchersIn returns the vouchers in a certificate, unchecked.
func vouchersIn(c *x509.Certificate) (list []voucher) {
	at := slices.IndexFunc(c.Extensions, func(e pkix.Extension) bool { return e.Id.Equal(vouchersOID) })
	if at < 0 {
		return nil
	}
	if _, err := asn1.Unmarshal(c.Extensions[at].Value, &list); err != nil {
		return nil
	}
	return list[:min(len(list), vouchersMax)]
}

// sponsorsOf yields who has vouched for a certificate, who has vouched for that one, and so on. It
// ends at the first voucher that is not valid.
func sponsorsOf(c *x509.Certificate) iter.Seq[holder] {
	return func(yield func(holder) bool) {
		id := holderOf(c).id()
		for _, v := range vouchersIn(c) {
			parsed, _ := x509.ParsePKIXPublicKey(v.By.Key) // nil after an error
			key, ok := parsed.(*ecdsa.PublicKey)
			if !ok || !v.By.mayVouch() || !ecdsa.VerifyASN1(key, id[:], v.Signature) || !yield(v.By) {
				return
			}
			id = v.By.id()
		}
	}
}

// sponsor is the root or the node that vouches for what an Issuer signs.
type sponsor struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// sponsorIn returns the root if dir has its key, or else the node whose directory it is, or nil.
func sponsorIn(dir string, root *x509.Certificate) (*sponsor, error) {
	cert := root
	secret, err := textfile.Read(filepath.Join(dir, caKeyFile))
	if errors.Is(err, os.ErrNotExist) {
		files, none := FilesIn(dir, RoleNode)
		if none != nil {
			return nil, nil
		}
		if cert, err = readCert(files.Cert); err == nil {
			secret, err = textfile.Read(files.Key)
		}
	}
	if err != nil {
		return nil, err
	}
	key, err := decodeKey(secret)
	if err != nil {
		return nil, fmt.Errorf("the key of %q in %s: %w", cert.Subject.CommonName, dir, err)
	}
	return &sponsor{cert, key}, nil
}

// vouchFor returns the vouchers for a certificate that is about to be made. A nil sponsor has none.
func (s *sponsor) vouchFor(h holder) ([]voucher, error) {
	if s == nil {
		return nil, nil
	}
	id := h.id()
	signature, err := ecdsa.SignASN1(rand.Reader, s.key, id[:])
	if err != nil {
		return nil, fmt.Errorf("vouch for a certificate: %w", err)
	}
	list := append([]voucher{{holderOf(s.cert), signature}}, vouchersIn(s.cert)...)
	return list[:min(len(list), vouchersMax)], nil
}

// addVouchers gives a template its vouchers. like has the name and the role of the new certificate.
// If it has the key, too, its vouchers stay valid, and are kept.
func (s *sponsor) addVouchers(template, like *x509.Certificate, public *ecdsa.PublicKey) (err error) {
	h, list := holderOf(like), vouchersIn(like)
	if !public.Equal(like.PublicKey) {
		if h.Key, err = x509.MarshalPKIXPublicKey(public); err != nil {
			return err
		}
		list, err = s.vouchFor(h)
	}
	if err != nil || len(list) == 0 {
		return err
	}
	value, err := asn1.Marshal(list)
	template.ExtraExtensions = append(template.ExtraExtensions, pkix.Extension{Id: vouchersOID, Value: value})
	return err
}
