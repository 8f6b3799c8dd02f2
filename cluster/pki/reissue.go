package pki

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/durable"
	"dfs/fs/textfile"
)

// This file replaces certificates that cannot be renewed at a node, because they have expired or were
// made by a wrong clock. That always takes an issuer's key, with which one can make any certificate.
// The name stays, so a revoked certificate stays revoked.

// keepOwnValid reads the files again, and calls reissueOwn if the certificate is not valid: the
// machine has slept, or its clock has jumped.
func (c *Credentials) keepOwnValid() {
	leaf := c.Leaf()
	if c.role != RoleNode || validAt(leaf, time.Now()) {
		return
	}
	invalid := &validityError{leaf: leaf, invalid: leaf, now: time.Now()}
	if err := c.reissueOwn(leaf, invalid); err != nil && !errors.Is(err, fs.ErrBusy) {
		c.log.Warn("this node cannot make or accept connections", "err", err)
	}
}

// reissueOwn replaces a node's certificate with its own issuer. It keeps the key, by which the
// cluster knows the node. It returns invalid, which says what is wrong with old, if there is no
// issuer that is valid now.
func (c *Credentials) reissueOwn(old *x509.Certificate, invalid error) error {
	files := c.currentFiles()
	if role, err := RoleOf(old); err != nil || role != RoleNode || c.role != RoleNode {
		return invalid
	}
	issuer, err := readIssuer(filepath.Dir(files.CA))
	if err != nil || !issuer.validAt(time.Now()) {
		return invalid
	}
	key, private, err := c.storedKey()
	if err != nil {
		return errors.Join(invalid, err)
	}
	return c.withLock(func(install installer) error {
		chain, err := issuer.reissue(old, &key.PublicKey, time.Now())
		if err != nil {
			return errors.Join(invalid, err)
		}
		fresh, err := c.material(files, chain, private)
		if err != nil {
			return errors.Join(invalid, err)
		}
		c.log.Warn("this node's certificate is not valid by its clock, so it signs a new one with the issuer's key; "+
			"if the node was not switched off for long, check the clock", "from", old.NotBefore, "ends", old.NotAfter)
		install(fresh, chain, private)
		return nil
	})
}

// storedKey reads the key of the certificate in the files, which need not be valid.
func (c *Credentials) storedKey() (key *ecdsa.PrivateKey, private []byte, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	certPEM, err := textfile.Read(c.files.Cert)
	if err == nil {
		private, err = c.readKey(certPEM)
	}
	if err == nil {
		key, err = decodeKey(private)
	}
	return key, private, err
}

func (i *Issuer) validAt(t time.Time) bool { return validAt(i.cert, t) && validAt(i.root, t) }

func (i *Issuer) reissueWithNewKey(old *x509.Certificate) (chain, private []byte, err error) {
	key, private, err := newKeyPEM()
	if err != nil {
		return nil, nil, err
	}
	chain, err = i.reissue(old, &key.PublicKey, time.Now())
	return chain, private, err
}

// extendWithin is the time before its end in which Reissue extends an authority. It must not be
// shorter than the time for which "dfs doctor" asks for that.
const extendWithin = 365 * 24 * time.Hour

// Reissued describes what Reissue has done.
type Reissued struct {
	Certificates []*x509.Certificate // the new ones
	// AuthorityEnds is zero unless the authority was extended.
	AuthorityEnds time.Time
}

// Reissue replaces all certificates in the directory out of a machine, valid or not, with the
// authority or the node's issuer in dir. Each keeps its name, role, restrictions and lifetime, and gets
// a new key.
//
// If the authority is not valid for all of that time, Reissue first extends it, which needs the root's
// key. It also does that in the authority's last year, if dir has that key. The authority keeps its
// keys, so the certificates of other machines stay as they are. After an error, Reissue can be
// repeated. If out is dir, it need not have the certificate of a machine.
func Reissue(dir, out string) (done Reissued, err error) {
	paths, old, err := leavesIn(out)
	if err != nil && (filepath.Clean(out) != filepath.Clean(dir) || !errors.Is(err, fs.ErrNotExist)) {
		return done, err
	}
	issuer, err := OpenIssuer(dir)
	if err != nil {
		return done, err
	}
	now, longest := time.Now(), time.Duration(0)
	for n, c := range old {
		if c.CheckSignatureFrom(issuer.cert) != nil {
			return done, fmt.Errorf("%s is not from the authority in %s: %w", paths[n], dir, fs.ErrPermission)
		}
		longest = max(longest, life(c))
	}
	if _, err := os.Stat(filepath.Join(dir, caKeyFile)); err == nil {
		longest = max(longest, extendWithin)
	}
	if !issuer.validAt(now) || !issuer.validAt(now.Add(longest)) {
		if issuer, err = issuer.extend(dir, now); err != nil {
			return done, fmt.Errorf("extend the certificate authority: %w", err)
		}
		done.AuthorityEnds = issuer.cert.NotAfter
	}
	lock, err := durable.Lock(out)
	if err != nil {
		return done, err
	}
	defer durable.Unlock(lock) // nothing was written to it
	if err := issuer.updateAuthorityIn(out); err != nil {
		return done, err
	}
	for n, c := range old {
		fresh, err := issuer.replace(filesOf(paths[n]), c)
		if err != nil {
			return done, fmt.Errorf("%s: %w", paths[n], err)
		}
		done.Certificates = append(done.Certificates, fresh)
	}
	return done, nil
}

func (i *Issuer) replace(files Files, old *x509.Certificate) (*x509.Certificate, error) {
	chain, private, err := i.reissueWithNewKey(old)
	if err != nil {
		return nil, err
	}
	if err := files.replace(chain, private); err != nil {
		return nil, err
	}
	return readCert(files.Cert)
}

// HoldersIn returns what the certificates in a machine's directory say, if the issuer of these
// credentials has signed them. It skips what it cannot read.
func (c *Credentials) HoldersIn(dir string) (list []Peer) {
	chain, err := certificates(c.current().pair.Certificate)
	if err != nil {
		return nil
	}
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if filepath.Ext(e.Name()) != certSuffix {
			continue
		}
		leaf, err := readCert(filepath.Join(dir, e.Name()))
		if err != nil || leaf.CheckSignatureFrom(chain[len(chain)-1]) != nil {
			continue
		}
		if p, err := HolderOf(leaf); err == nil {
			list = append(list, p)
		}
	}
	return list
}

// leavesIn returns the certificates with a role in a directory. fs.ErrNotExist: there is none.
func leavesIn(dir string) (paths []string, leaves []*x509.Certificate, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, nil, markNotExist(err)
	}
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		if filepath.Ext(path) != certSuffix {
			continue
		}
		c, err := readCert(path)
		if err != nil {
			return nil, nil, err
		}
		if _, err := RoleOf(c); err == nil {
			paths, leaves = append(paths, path), append(leaves, c)
		}
	}
	if len(leaves) == 0 {
		return nil, nil, fmt.Errorf("there is no certificate of a machine in %s: %w", dir, fs.ErrNotExist)
	}
	return paths, leaves, nil
}

// extend makes the root and the issuer in dir valid from now, or from earlier, for authorityYears.
func (i *Issuer) extend(dir string, now time.Time) (*Issuer, error) {
	secret, err := textfile.Read(filepath.Join(dir, caKeyFile))
	if err != nil {
		return nil, fmt.Errorf("that needs the directory that \"dfs ca init\" has made: %w", markNotExist(err))
	}
	rootKey, err := decodeKey(secret)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", caKeyFile, err)
	}
	extended := func(c x509.Certificate) *x509.Certificate {
		if from := now.Add(-clockSkewAllowance); from.Before(c.NotBefore) {
			c.NotBefore = from
		}
		if end := now.AddDate(authorityYears, 0, 0); end.After(c.NotAfter) {
			c.NotAfter = end
		}
		return &c
	}
	next := &Issuer{keyPEM: i.keyPEM, sponsor: i.sponsor}
	rootPEM, err := sign(extended(*i.root), i.root, &rootKey.PublicKey, rootKey)
	if err != nil {
		return nil, err
	}
	if next.certPEM, err = sign(extended(*i.cert), i.root, &i.key.PublicKey, rootKey); err != nil {
		return nil, err
	}
	roots, err := parseCerts(rootPEM, "the new root")
	if err != nil {
		return nil, err
	}
	if err := next.open(roots, dir); err != nil {
		return nil, err
	}
	return next, next.updateAuthorityIn(dir)
}

// updateAuthorityIn replaces the copies of the root's and the issuer's certificates in a directory.
// The roots of other authorities stay.
func (i *Issuer) updateAuthorityIn(dir string) error {
	for name, fresh := range map[string]*x509.Certificate{CACertFile: i.root, IssuerCertFile: i.cert} {
		path := filepath.Join(dir, name)
		list, err := readCerts(path)
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		at := slices.IndexFunc(list, func(c *x509.Certificate) bool { return sameKey(c, fresh) })
		if at < 0 || list[at].Equal(fresh) {
			continue
		}
		list[at] = fresh
		var text []byte
		for _, c := range list {
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: pemCert, Bytes: c.Raw})...)
		}
		if err := keepingOwner(func() error { return durable.WriteFile(path, text, publicMode) }, path); err != nil {
			return err
		}
	}
	return nil
}

func sameKey(a, b *x509.Certificate) bool {
	return bytes.Equal(a.RawSubjectPublicKeyInfo, b.RawSubjectPublicKeyInfo)
}

// sameAuthority reports whether two PEM files contain the same single root, extended or not.
func sameAuthority(a, b []byte) bool {
	first, _ := parseCerts(a, "") // after an error the list is empty
	second, _ := parseCerts(b, "")
	return len(first) == 1 && len(second) == 1 && sameKey(first[0], second[0])
}
