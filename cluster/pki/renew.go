package pki

import (
	"context"
	"crypto/ecdsa"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"dfs/fs"
	"dfs/fs/durable"
	"dfs/fs/retry"
)

// When a certificate is renewed, in shares of its life; see DESIGN.md of package cluster.
const (
	renewShare   = 3  // renew when 1/renewShare of the life is left,
	spreadShare  = 30 // or up to 1/spreadShare later, at random
	backoffShare = 60 // longest pause between two attempts, unless retryMax is shorter
	retryMax     = time.Hour
	retryMin     = 50 * time.Millisecond
)

// Sign obtains a certificate. csr is a certificate request (PKCS #10, DER) for the key, and own
// is the present certificate. chain is the new certificate and its issuer's (PEM).
type Sign func(ctx context.Context, own *x509.Certificate, csr []byte) (chain []byte, err error)

// Leaf returns this machine's present certificate.
func (c *Credentials) Leaf() *x509.Certificate { return c.current().pair.Leaf }

// KeepRenewed renews the certificate whenever that is due, until stop or Close is called. stop
// waits until renewing has stopped. Call KeepRenewed at most once.
func (c *Credentials) KeepRenewed(sign Sign) (stop func() error) { return c.keepRenewed(sign, 0) }

// RenewFromNowOn is KeepRenewed for a program that may end soon. If a renewal is due, it returns only
// after the first attempt, which ctx limits.
func (c *Credentials) RenewFromNowOn(ctx context.Context, sign Sign) {
	var err error
	if c.Due() {
		err = c.Renew(ctx, sign)
	}
	c.keepRenewed(sign, c.retryDelay(err, 0))
}

func (c *Credentials) keepRenewed(sign Sign, pause time.Duration) (stop func() error) {
	ctx, cancel := context.WithCancel(c.ctx)
	stopped := make(chan struct{})
	c.done.Go(func() {
		defer close(stopped)
		for ctx.Err() == nil {
			if wait := time.Until(c.current().due()); wait > 0 {
				// the files or the clock may change meanwhile
				_ = retry.Sleep(ctx, min(wait, filePollInterval))
				continue
			}
			if retry.Sleep(ctx, pause) != nil {
				return
			}
			err := c.Renew(ctx, sign)
			if ctx.Err() != nil {
				return
			}
			pause = c.retryDelay(err, pause)
		}
	})
	return func() error {
		cancel()
		<-stopped
		return nil
	}
}

// retryDelay logs a failed renewal and returns the pause before the next attempt.
func (c *Credentials) retryDelay(err error, pause time.Duration) time.Duration {
	if err == nil {
		return 0
	}
	leaf, level := c.Leaf(), slog.LevelError
	if pause > 0 && time.Now().After(leaf.NotAfter) {
		level = slog.LevelDebug // no node renews it any more, and refused connections say so
	}
	most := min(retryMax, life(leaf)/backoffShare)
	if isEnding(leaf) && time.Now().Before(leaf.NotAfter) && most > urgentRetryMax {
		if time.Since(c.failureLoggedAt) < most {
			level = slog.LevelDebug
		}
		most = urgentRetryMax
	}
	pause = max(min(2*pause, most), most/32, retryMin)
	pause -= time.Duration(rand.Float64() * float64(pause) / 4)
	path := c.currentFiles().Cert
	if errors.Is(err, fs.ErrBusy) {
		c.log.Debug("another process is renewing the TLS certificate", "cert", path)
		return pause
	}
	if level == slog.LevelError {
		c.failureLoggedAt = time.Now()
	}
	c.log.Log(c.ctx, level, "the TLS certificate cannot be renewed; trying again", "cert", path, "ends", leaf.NotAfter,
		"left", time.Until(leaf.NotAfter).Round(time.Second), "retry_in", pause.Round(time.Millisecond), "err", err)
	return pause
}

func life(c *x509.Certificate) time.Duration { return c.NotAfter.Sub(c.NotBefore) }

// due returns when the certificate should be renewed.
func (m *keyMaterial) due() time.Time {
	l := life(m.pair.Leaf)
	return m.pair.Leaf.NotAfter.Add(-l / renewShare).Add(time.Duration(m.renewSpread * float64(l/spreadShare)))
}

// Due reports whether the certificate should be renewed now.
func (c *Credentials) Due() bool { return !time.Now().Before(c.current().due()) }

// Renew renews the certificate if that is due. It keeps the key, by which all clusters of the
// authority know the machine. The error is fs.ErrBusy if another process is renewing it. If the
// files cannot be written, Renew logs a warning and keeps the new certificate in memory; see
// UnsavedRenewals.
func (c *Credentials) Renew(ctx context.Context, sign Sign) error {
	return c.withLock(func(install installer) error {
		own := c.current() // another process may just have renewed it
		if time.Now().Before(own.due()) {
			return nil
		}
		key, ok := own.pair.PrivateKey.(*ecdsa.PrivateKey)
		if !ok {
			return fmt.Errorf("dfs has not made the certificate's key: %w", fs.ErrNotSupported)
		}
		private, err := encodeKey(key)
		if err != nil {
			return err
		}
		chain, fresh, err := c.request(ctx, sign, own, key, private)
		if err == nil {
			fresh.origin = own.origin
			install(fresh, chain, private)
		}
		return err
	})
}

// installer puts a new certificate into use, and writes it to the files if that is possible.
type installer func(fresh *keyMaterial, chain, private []byte)

// withLock calls fn while no other process can renew the certificate. The error is fs.ErrBusy if
// another process is renewing it.
func (c *Credentials) withLock(fn func(installer) error) error {
	files := c.currentFiles()
	lock, lockErr := files.lock()
	switch {
	case errors.Is(lockErr, fs.ErrBusy):
		return lockErr
	case lockErr == nil:
		defer durable.Unlock(lock) // nothing was written to it
	}
	return fn(func(fresh *keyMaterial, chain, private []byte) {
		c.setLoaded(fresh)
		err := lockErr
		if err == nil {
			err = files.replace(chain, private)
		}
		if err != nil {
			err = errors.Join(err, keepUnsaved(fresh.origin, chain, private))
			c.log.Warn("the TLS certificate has been renewed but cannot be written; the program uses it from memory "+
				"until it ends", "cert", files.Cert, "err", err)
		}
		c.log.Info("TLS certificate renewed", "cert", files.Cert, "ends", fresh.pair.Leaf.NotAfter)
	})
}

// request obtains a certificate for a key and checks it.
func (c *Credentials) request(ctx context.Context, sign Sign, own *keyMaterial, key *ecdsa.PrivateKey,
	private []byte) (chain []byte, fresh *keyMaterial, err error) {
	csr, err := newCSR(key)
	if err != nil {
		return nil, nil, err
	}
	if chain, err = sign(ctx, own.pair.Leaf, csr); err != nil {
		return nil, nil, err
	}
	if fresh, err = c.material(c.currentFiles(), chain, private); err != nil {
		return nil, nil, fmt.Errorf("the new certificate: %w", err)
	}
	if !fresh.pair.Leaf.NotAfter.After(own.pair.Leaf.NotAfter) {
		return nil, nil, fmt.Errorf("the new certificate ends no later than the old one: %w", fs.ErrInvalid)
	}
	return chain, fresh, nil
}

// setLoaded puts a renewed certificate into use before it is written to the files.
func (c *Credentials) setLoaded(fresh *keyMaterial) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.loaded, c.unsaved = fresh, true
}
