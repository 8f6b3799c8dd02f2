package pki

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"dfs/fs"
	"dfs/fs/textfile"
)

const (
	secretMode os.FileMode = 0o600
	publicMode os.FileMode = 0o644
)

type newFile struct {
	name string
	data []byte
	mode os.FileMode
}

// writeNew creates files in dir: all, or none if one fails. An existing file is fs.ErrExist.
func writeNew(dir string, files []newFile) (err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	var made []string
	defer func() {
		for _, path := range made {
			if err != nil {
				err = errors.Join(err, os.Remove(path))
			}
		}
	}()
	for _, f := range files {
		path := filepath.Join(dir, f.name)
		out, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, f.mode)
		if errors.Is(err, os.ErrExist) {
			return fmt.Errorf("%s is there already and is left alone: %w", path, fs.ErrExist)
		}
		if err != nil {
			return err
		}
		made = append(made, path)
		_, err = out.Write(f.data)
		if err := errors.Join(err, out.Chmod(f.mode), out.Sync(), out.Close()); err != nil {
			return fmt.Errorf("write %s: %w", path, err)
		}
	}
	return nil
}

// Files are the paths of a machine's certificate, its key and the authority's certificate.
type Files struct{ CA, Cert, Key string }

// nextKey is the path of the key for a certificate that is being renewed; see DESIGN.md of package
// cluster.
func (f Files) nextKey() string { return f.Key + ".next" }

// Holder returns what the certificate says. It does not check the certificate.
func (f Files) Holder() (Peer, error) {
	leaf, err := readCert(f.Cert)
	if err != nil {
		return Peer{}, err
	}
	return HolderOf(leaf)
}

// FilesIn finds a machine's files in a directory made by Issue or Enrol. The directory must contain
// exactly one certificate with the wanted role. fs.ErrNotExist means that it has none, and never that
// this user may not look.
func FilesIn(dir string, want Role) (Files, error) {
	entries, err := os.ReadDir(cmp.Or(dir, "."))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return Files{}, fmt.Errorf("look for the certificate: %w", err)
	}
	var fit []string
	var denied error
	for _, e := range entries {
		if filepath.Ext(e.Name()) != certSuffix || e.Name() == CACertFile {
			continue
		}
		path := filepath.Join(dir, e.Name())
		if cert, err := readCert(path); errors.Is(err, os.ErrPermission) {
			denied = err
		} else if err == nil {
			if role, err := RoleOf(cert); err == nil && role == want {
				fit = append(fit, path)
			}
		}
	}
	if len(fit) == 0 && denied != nil {
		return Files{}, fmt.Errorf("look for the certificate: %w", denied)
	}
	switch len(fit) {
	case 1:
		return filesOf(fit[0]), nil
	case 0:
		return Files{}, fmt.Errorf("there is no certificate for the role %q in %s; use a machine that has one, such as a "+
			"node of \"dfs join\", or make one with \"dfs ca issue --role %s\": %w", want, dir, want, fs.ErrNotExist)
	}
	return Files{}, fmt.Errorf("there are several certificates for the role %q in %s (%s); "+
		"choose one with --tls-cert and --tls-key: %w", want, dir, strings.Join(fit, ", "), fs.ErrInvalid)
}

// filesOf returns the files that belong to a certificate in a directory made by Issue or Enrol.
func filesOf(cert string) Files {
	return Files{CA: filepath.Join(filepath.Dir(cert), CACertFile), Cert: cert,
		Key: strings.TrimSuffix(cert, certSuffix) + keySuffix}
}

// keepingOwner calls replace, and gives the files at paths the owners that they had before. So root
// can replace the files of a service that runs as another user. That user may put a symlink in the
// place of a file meanwhile, whose target must keep its owner.
func keepingOwner(replace func() error, paths ...string) error {
	owners := map[string]*syscall.Stat_t{}
	for _, path := range paths {
		if s := new(syscall.Stat_t); os.Geteuid() == 0 && syscall.Stat(path, s) == nil && s.Uid != 0 {
			owners[path] = s
		}
	}
	err := replace()
	for path, s := range owners {
		err = errors.Join(err, os.Lchown(path, int(s.Uid), int(s.Gid)))
	}
	return err
}

// GossipKeyText reads a gossip key's file without decoding it.
func GossipKeyText(path string) ([]byte, error) {
	data, err := textfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("gossip key: %w", err)
	}
	return data, nil
}

// GossipKey reads and decodes a gossip key of 64 hexadecimal digits.
func GossipKey(path string) ([]byte, error) {
	data, err := GossipKeyText(path)
	if err != nil {
		return nil, err
	}
	key, err := parseGossipKey(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return key, nil
}

func parseGossipKey(data []byte) ([]byte, error) {
	key, err := hex.DecodeString(strings.TrimSpace(string(data)))
	if err != nil || len(key) != gossipKeyBytes {
		return nil, fmt.Errorf("this is not a gossip key, which has %d hexadecimal digits, "+
			"as \"dfs ca init\" makes them: %w", 2*gossipKeyBytes, fs.ErrInvalid)
	}
	return key, nil
}
