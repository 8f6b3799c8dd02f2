package pki

import (
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"

	"dfs/fs"
	"dfs/fs/durable"
	"dfs/fs/textfile"
)

// readKey reads the key that matches a certificate. Normally that is the key file. If a renewal was
// interrupted after it had replaced the certificate, it is the next key, which readKey then moves
// to the key file.
func (c *Credentials) readKey(certPEM []byte) ([]byte, error) {
	keyPEM, err := textfile.Read(c.files.Key)
	if err == nil && keyMatches(certPEM, keyPEM) {
		return keyPEM, nil
	}
	next, nextErr := textfile.Read(c.files.nextKey())
	if nextErr != nil || !keyMatches(certPEM, next) {
		return keyPEM, err // the caller reports why they do not match
	}
	lock, err := c.files.lock()
	switch {
	case errors.Is(err, fs.ErrBusy): // the process that holds the lock will move the key
		return next, nil
	case err == nil:
		defer durable.Unlock(lock) // nothing was written to it
		err = c.files.completeRenewal()
	}
	if err != nil {
		c.log.Warn("cannot rename the key of the renewed certificate; the key is used from where it is",
			"key", c.files.nextKey(), "err", err)
	}
	return next, nil
}

func keyMatches(certPEM, keyPEM []byte) bool {
	_, err := tls.X509KeyPair(certPEM, keyPEM)
	return err == nil
}

// completeRenewal does the last step of an interrupted renewal, if there is one. The caller holds
// the directory's lock.
func (f Files) completeRenewal() error {
	certPEM, err := textfile.Read(f.Cert)
	if err != nil {
		return err
	}
	if key, err := textfile.Read(f.Key); err == nil && keyMatches(certPEM, key) {
		return nil
	}
	next, err := textfile.Read(f.nextKey())
	if errors.Is(err, os.ErrNotExist) || err == nil && !keyMatches(certPEM, next) {
		return nil // there is no interrupted renewal
	}
	if err != nil {
		return err
	}
	return f.promoteKey()
}

// lock locks the directory of the files against renewals by other processes. The error is fs.ErrBusy
// if another process has the lock.
func (f Files) lock() (*os.File, error) { return durable.Lock(filepath.Dir(f.Key)) }

func (f Files) promoteKey() error {
	return durable.Rename(f.nextKey(), f.Key)
}

// replaceSteps returns the steps that replace the certificate and its key. After each step, and
// therefore after a crash between two of them, the files contain a matching pair. The caller holds
// the directory's lock.
func (f Files) replaceSteps(certPEM, keyPEM []byte) []func() error {
	return []func() error{
		// the present certificate may still need the next key, which is overwritten below
		f.completeRenewal,
		func() error { return durable.WriteFile(f.nextKey(), keyPEM, secretMode) },
		func() error { return durable.WriteFile(f.Cert, certPEM, publicMode) },
		f.promoteKey,
	}
}

func (f Files) replace(certPEM, keyPEM []byte) error {
	return keepingOwner(func() error {
		for _, step := range f.replaceSteps(certPEM, keyPEM) {
			if err := step(); err != nil {
				return err
			}
		}
		return nil
	}, f.Cert, f.Key)
}
