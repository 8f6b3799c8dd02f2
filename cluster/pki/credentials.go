package pki

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/broadcast"
	"dfs/fs/retry"
	"dfs/fs/textfile"
)

const (
	// pause between two checks; every handshake checks the files as well
	filePollInterval   = time.Minute
	checkPauseMin      = time.Second    // between two checks while the certificate is not valid
	expiryWarnInterval = 12 * time.Hour // pause between two warnings about the same certificate
	// warn when 1/expiryWarnShare of the certificate's life is left
	expiryWarnShare = 6
)

// Credentials hold a machine's certificate, its key and the authority that it trusts. They are read
// again when the files change. All methods may be called from any goroutine.
type Credentials struct {
	dir    string // where to look for a certificate with another file name; empty: nowhere
	role   Role
	log    *slog.Logger
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	done   sync.WaitGroup
	stale  chan struct{} // has a token after a node's certificate was used at a time at which it is not valid

	clients         sightings
	failureLoggedAt time.Time // owned by the goroutine that renews

	mu         sync.Mutex
	files      Files
	loaded     *keyMaterial
	unsaved    bool   // loaded was renewed but could not be written to the files
	stamps     stamps // of the files when they were last read, even if that failed
	untimely   bool   // the files were not valid at that time, but may be when the clock is right
	warnedAt   time.Time
	warnedLeaf *x509.Certificate // the certificate that warnedAt is about
}

// keyMaterial is the content of the files at one time.
type keyMaterial struct {
	pair        tls.Certificate
	pool        *x509.CertPool
	roots       []*x509.Certificate // those in pool
	root        *x509.Certificate   // the root that signed the issuer of pair
	origin      origin              // of the certificate's file
	renewSpread float64             // in [0, 1): delays the renewal, see due
}

// Open reads the files of a machine and checks that its certificate has the given role. The error
// is fs.ErrPermission if others would reject the certificate: it has another role, belongs to
// another authority, has expired or is not valid yet. In the last two cases, a node that has the
// issuer's key beside its CA file signs a new certificate instead. log may be nil. The caller has to
// close the Credentials.
func Open(files Files, role Role, log *slog.Logger) (*Credentials, error) {
	return openIn("", files, role, log)
}

// OpenDir is Open for the files that FilesIn finds. If the certificate's file is removed later, the
// Credentials look for another one in the directory.
func OpenDir(dir string, role Role, log *slog.Logger) (*Credentials, error) {
	files, err := FilesIn(dir, role)
	if err != nil {
		return nil, err
	}
	return openIn(dir, files, role, log)
}

func openIn(dir string, files Files, role Role, log *slog.Logger) (*Credentials, error) {
	log = cmp.Or(log, slog.New(slog.DiscardHandler))
	c := &Credentials{files: files, dir: dir, role: role, log: log, stamps: stampsOf(files), stale: make(chan struct{}, 1)}
	var err error
	c.loaded, err = c.read()
	if v, ok := errors.AsType[*validityError](err); ok {
		err = c.reissueOwn(v.leaf, err)
	}
	if err != nil {
		return nil, err
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.warnBeforeExpiry()
	c.done.Go(func() { c.watchFiles(c.ctx) })
	return c, nil
}

// Close stops renewing the certificate and checking the files. What was read remains usable.
func (c *Credentials) Close() error {
	c.cancel()
	c.done.Wait()
	return nil
}

func (c *Credentials) watchFiles(ctx context.Context) {
	tick := time.NewTicker(filePollInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.stale:
			_ = retry.Sleep(ctx, checkPauseMin) // the loop checks ctx
		case <-tick.C:
		}
		c.keepOwnValid()
		c.warnBeforeExpiry()
	}
}

func (c *Credentials) currentFiles() Files {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.files
}

// current returns the content of the files. If the files have changed and cannot be used, it
// returns the previous content: probably only half of a renewed pair has been copied yet.
func (c *Credentials) current() *keyMaterial {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := stampsOf(c.files)
	if c.dir != "" && now.lackCert() {
		if found, err := FilesIn(c.dir, c.role); err == nil {
			c.files, now = found, stampsOf(found)
		}
	}
	old := c.loaded.pair.Leaf
	valid := validAt(old, time.Now())
	if !valid && c.role == RoleNode {
		broadcast.Notify(c.stale)
	}
	changed := now != c.stamps
	if !changed && (valid || !c.untimely) {
		return c.loaded
	}
	c.stamps = now
	fresh, err := c.read()
	_, c.untimely = errors.AsType[*validityError](err)
	if err != nil {
		if changed {
			c.log.Warn("the TLS files have changed and cannot be used; the previous certificate stays in use", "err", err)
		}
		return c.loaded
	}
	if leaf := fresh.pair.Leaf; c.unsaved && valid && bytes.Equal(leaf.RawSubject, old.RawSubject) &&
		old.NotAfter.After(leaf.NotAfter) {
		// the files do not contain the renewed certificate yet
		fresh.pair, fresh.root = c.loaded.pair, c.loaded.root
	} else {
		c.unsaved = false
	}
	c.loaded = fresh
	c.log.Info("TLS certificate reloaded", "cert", c.files.Cert, "ends", fresh.pair.Leaf.NotAfter)
	return fresh
}

// CheckFiles returns the reason why the files cannot be used now. The Credentials go on with what they
// have read before, but the next process would fail.
func (c *Credentials) CheckFiles() error {
	c.current() // it looks for files of another name
	c.mu.Lock()
	defer c.mu.Unlock()
	_, err := c.read()
	return err
}

func (c *Credentials) read() (*keyMaterial, error) {
	certPEM, err := textfile.Read(c.files.Cert)
	if err != nil {
		return nil, fmt.Errorf("TLS: %w", err)
	}
	keyPEM, err := c.readKey(certPEM)
	if err != nil {
		return nil, fmt.Errorf("TLS: %w", err)
	}
	from := origin(sha256.Sum256(certPEM))
	m := c.findUnsaved(from)
	if m == nil {
		if m, err = c.material(c.files, certPEM, keyPEM); err != nil {
			return nil, err
		}
	}
	m.origin = from
	return m, nil
}

// material combines a certificate, its key and the authorities in the CA file, and checks them.
func (c *Credentials) material(files Files, certPEM, keyPEM []byte) (*keyMaterial, error) {
	roots, err := readCerts(files.CA)
	if err != nil {
		return nil, fmt.Errorf("TLS: %w", err)
	}
	m := &keyMaterial{pool: pool(roots), roots: roots, renewSpread: rand.Float64()}
	if m.pair, err = tls.X509KeyPair(certPEM, keyPEM); err != nil {
		return nil, fmt.Errorf("TLS: %s and %s: %w: %w", files.Cert, files.Key, err, fs.ErrInvalid)
	}
	if err := m.check(c.role); err != nil {
		return nil, fmt.Errorf("TLS: %s: %w", files.Cert, cmp.Or(m.checkDates(roots, time.Now()), err))
	}
	return m, nil
}

// check verifies our own certificate as other machines will, and sets m.root.
func (m *keyMaterial) check(want Role) error {
	leaf := m.pair.Leaf
	chain, err := certificates(m.pair.Certificate)
	if err != nil {
		return errors.Join(err, fs.ErrInvalid)
	}
	chains, err := leaf.Verify(x509.VerifyOptions{Roots: m.pool, Intermediates: pool(chain[1:]),
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	if err != nil {
		return errors.Join(err, fs.ErrPermission)
	}
	m.root = chains[0][len(chains[0])-1]
	role, err := RoleOf(leaf)
	if err != nil {
		return err
	}
	if role != want {
		return fmt.Errorf("the certificate is for the role %q, this program needs one for %q: %w", role, want, fs.ErrPermission)
	}
	return nil
}

func certificates(ders [][]byte) (list []*x509.Certificate, err error) {
	for _, der := range ders {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, err
		}
		list = append(list, c)
	}
	return list, nil
}

func pool(list []*x509.Certificate) *x509.CertPool {
	p := x509.NewCertPool()
	for _, c := range list {
		p.AddCert(c)
	}
	return p
}

// warnBeforeExpiry logs twice a day that the certificate is about to expire.
func (c *Credentials) warnBeforeExpiry() {
	c.mu.Lock()
	defer c.mu.Unlock()
	leaf, now := c.loaded.pair.Leaf, time.Now()
	left := leaf.NotAfter.Sub(now)
	if !isEnding(leaf) || c.warnedLeaf == leaf && now.Sub(c.warnedAt) < expiryWarnInterval {
		return
	}
	c.warnedLeaf, c.warnedAt = leaf, now
	c.log.Warn("the TLS certificate is about to expire and has not been renewed: earlier log lines say why. "+
		"Or replace it and its key by hand; no restart is needed",
		"cert", c.files.Cert, "ends", leaf.NotAfter, "left", left.Round(time.Minute))
}

// stamp tells whether a file has changed. Certificates often have the same size, and file times are
// coarse, or are copied with the file. A renewal replaces the inode.
type stamp struct {
	ino   uint64
	size  int64
	ctime unix.Timespec
}

type stamps [4]stamp

func (s *stamps) lackCert() bool { return s[1] == stamp{} }

func stampsOf(f Files) (s stamps) {
	for i, path := range []string{f.CA, f.Cert, f.Key, f.nextKey()} {
		if st := new(unix.Stat_t); unix.Stat(path, st) == nil {
			s[i] = stamp{st.Ino, st.Size, st.Ctim}
		}
	}
	return s
}

func readCert(path string) (*x509.Certificate, error) {
	list, err := readCerts(path)
	if err != nil {
		return nil, err
	}
	return list[0], nil
}

// readCerts reads a PEM file that contains at least one certificate.
func readCerts(path string) ([]*x509.Certificate, error) {
	data, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	return parseCerts(data, path)
}

func parseCerts(data []byte, from string) (list []*x509.Certificate, err error) {
	for {
		block, rest := pem.Decode(data)
		if block == nil {
			break
		}
		if data = rest; block.Type != pemCert {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w: %w", from, err, fs.ErrInvalid)
		}
		list = append(list, c)
	}
	if len(list) == 0 {
		return nil, fmt.Errorf("%s holds no certificate: %w", from, fs.ErrInvalid)
	}
	return list, nil
}
