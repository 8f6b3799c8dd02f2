package config

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"dfs/cluster/pki"
	"dfs/fs/textfile"
)

type TLS struct {
	Dir  string // made by "dfs ca issue"
	CA   string // each of these overrides a file in Dir
	Cert string
	Key  string
}

func (t *TLS) register(flags *pflag.FlagSet) {
	flags.StringVar(&t.Dir, "tls-dir", "", "use TLS with the certificate in this directory, made by \"dfs ca issue\"")
	flags.StringVar(&t.CA, "tls-ca", "", "PEM file of the certificate authority (default: ca.crt in --tls-dir)")
	flags.StringVar(&t.Cert, "tls-cert", "", "PEM file with this machine's certificate (default: the one in --tls-dir)")
	flags.StringVar(&t.Key, "tls-key", "", "PEM file with the certificate's key (default: the one in --tls-dir)")
}

// Wanted reports whether any option for TLS is set.
func (t *TLS) Wanted() bool { return *t != TLS{} }

func (t *TLS) validate(insecure bool) error {
	switch {
	case !t.Wanted():
		return nil
	case insecure:
		return usagef("--insecure and TLS exclude each other")
	case t.Dir == "" && (t.CA == "" || t.Cert == "" || t.Key == ""):
		return usagef("TLS needs --tls-dir, or all of --tls-ca, --tls-cert and --tls-key")
	case (t.Cert == "") != (t.Key == ""):
		return usagef("--tls-cert and --tls-key go together")
	}
	return nil
}

// Open reads the certificate and key for a program with the given role. It returns nil if TLS is
// not wanted. The caller closes the result.
func (t *TLS) Open(role pki.Role, log *slog.Logger) (*pki.Credentials, error) {
	if !t.Wanted() {
		return nil, nil
	}
	if t.Cert == "" && t.Dir == "" {
		return nil, usagef("TLS needs --tls-dir, or all of --tls-ca, --tls-cert and --tls-key")
	}
	if t.Cert == "" && t.CA == "" {
		return pki.OpenDir(t.Dir, role, log)
	}
	files := pki.Files{CA: t.CA, Cert: t.Cert, Key: t.Key}
	if files.Cert == "" {
		found, err := pki.FilesIn(t.Dir, role)
		if err != nil {
			return nil, err
		}
		files.Cert, files.Key = found.Cert, found.Key
	}
	files.CA = t.AuthorityFile()
	return pki.Open(files, role, log)
}

// AuthorityFile returns the file with the certificate of the authority.
func (t *TLS) AuthorityFile() string { return cmp.Or(t.CA, filepath.Join(t.Dir, pki.CACertFile)) }

// KeyPair is like tls.LoadX509KeyPair, for files that any editor has saved.
func KeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := textfile.Read(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := textfile.Read(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

// ReadToken parses the value of --join-token: the token itself, or @FILE. Its errors never contain
// the token.
func ReadToken(value string) (pki.Token, error) {
	path, isFile := strings.CutPrefix(value, "@")
	if isFile {
		var err error
		if value, err = ReadSecret(path); err != nil {
			return pki.Token{}, usagef("--join-token: %v", err)
		}
	}
	t, err := pki.ParseToken(value)
	if err != nil {
		return pki.Token{}, usagef("--join-token: %v", err)
	}
	return t, nil
}

// ReadSecret returns the first line of a file that is neither empty nor a comment.
func ReadSecret(path string) (string, error) {
	data, err := textfile.Read(path)
	if err != nil {
		return "", err
	}
	if slices.Contains(data, 0) {
		return "", fmt.Errorf("%s is no plain text; save it as UTF-8", path)
	}
	for line := range strings.Lines(string(data)) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			return line, nil
		}
	}
	return "", fmt.Errorf("there is no token in %s", path)
}
