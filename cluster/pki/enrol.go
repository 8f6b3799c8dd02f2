package pki

import (
	"context"
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"dfs/fs"
	"dfs/fs/durable"
	"dfs/fs/textfile"
)

// Grant is what a cluster sends to a machine that has enrolled: the contents of the machine's
// files. Only a node gets the last three.
type Grant struct {
	Chain      []byte
	Root       []byte
	GossipKey  []byte
	IssuerCert []byte
	IssuerKey  []byte
}

// Enrol fills a machine's directory by means of a join token. It makes the key, which never leaves
// the machine, sends a certificate request through ask, and checks the reply before it writes it.
// The certificate is written last. So after a crash or an error, Enrol can be repeated; it then
// uses the same key.
func Enrol(ctx context.Context, dir, name string, token Token, ask func(ctx context.Context, csr []byte) (*Grant, error)) error {
	if err := (&Request{Role: token.Role, Name: name}).validate(); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := durable.SyncDir(filepath.Dir(dir)); err != nil {
		return err
	}
	private, key, err := loadOrMakeKey(filepath.Join(dir, name+keySuffix))
	if err != nil {
		return err
	}
	csr, err := newCSR(key)
	if err != nil {
		return err
	}
	g, err := ask(ctx, csr)
	if err != nil {
		return err
	}
	if err := g.check(token, private); err != nil {
		return fmt.Errorf("the node's reply cannot be used: %w", err)
	}
	return g.save(dir, name, token.Role)
}

// loadOrMakeKey reads the key in a file, or makes one if the file does not exist.
func loadOrMakeKey(path string) ([]byte, *ecdsa.PrivateKey, error) {
	private, err := textfile.Read(path)
	if errors.Is(err, os.ErrNotExist) {
		return makeKey(path)
	}
	if err != nil {
		return nil, nil, err
	}
	key, err := decodeKey(private)
	if err != nil {
		return nil, nil, fmt.Errorf("%s is not a valid key: remove it and get another join token: %w", path, err)
	}
	return private, key, nil
}

func makeKey(path string) ([]byte, *ecdsa.PrivateKey, error) {
	key, private, err := newKeyPEM()
	if err != nil {
		return nil, nil, err
	}
	return private, key, durable.WriteFile(path, private, secretMode)
}

// check verifies a grant. The root must be the token's, and the certificate must be signed under
// it, have the token's role and match our key.
func (g *Grant) check(token Token, private []byte) error {
	roots, err := parseCerts(g.Root, "the root")
	if err != nil {
		return err
	}
	if len(roots) != 1 || sha256.Sum256(roots[0].Raw) != token.Root {
		return fmt.Errorf("the root certificate is not that of the join token: %w", fs.ErrPermission)
	}
	m := &keyMaterial{pool: pool(roots)}
	if m.pair, err = tls.X509KeyPair(g.Chain, private); err != nil {
		return fmt.Errorf("%w: %w", err, fs.ErrInvalid)
	}
	if err := m.check(token.Role); err != nil || token.Role != RoleNode {
		return err
	}
	_, err = parseGossipKey(g.GossipKey)
	return errors.Join((&Issuer{certPEM: g.IssuerCert, keyPEM: g.IssuerKey}).open(roots, "the reply"), err)
}

func (g *Grant) save(dir, name string, role Role) error {
	ca := filepath.Join(dir, CACertFile)
	if old, err := textfile.Read(ca); err == nil && !sameAuthority(old, g.Root) {
		return fmt.Errorf("%s belongs to another certificate authority and was not replaced: %w", ca, fs.ErrExist)
	}
	files := []newFile{{CACertFile, g.Root, publicMode}}
	if role == RoleNode {
		files = append(files, newFile{GossipKeyFile, g.GossipKey, secretMode},
			newFile{IssuerKeyFile, g.IssuerKey, secretMode}, newFile{IssuerCertFile, g.IssuerCert, publicMode})
	}
	for _, f := range append(files, newFile{name + certSuffix, g.Chain, publicMode}) {
		if err := durable.WriteFile(filepath.Join(dir, f.name), f.data, f.mode); err != nil {
			return err
		}
	}
	return nil
}
