package rest

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/textfile"
)

// Tokens is a list of bearer tokens that give the rights of root. It comes from a file of the node,
// which is read again when it changes. Accounts have replaced it: it is only for nodes that were
// configured before there were accounts.
type Tokens struct {
	name string

	mu          sync.Mutex
	checked     time.Time   // when the file was last checked for changes
	fileVersion fileVersion // version of the file at the last attempt to read it
	sums        [][sha256.Size]byte
}

type fileVersion struct {
	mtime time.Time
	size  int64
}

// checkInterval is how often the file is checked for changes, while there are requests.
const checkInterval = time.Second

// Bounds of a token file.
const (
	tokenMin  = 16 // bytes; shorter ones can be guessed
	tokenMax  = 4096
	tokensMax = 1024
)

// ReadTokens reads a file with one token per line. It skips empty lines and lines that start with
// #.
func ReadTokens(name string) (*Tokens, error) {
	// The version is taken first, so that a change while reading is noticed.
	t := &Tokens{name: name, checked: time.Now(), fileVersion: versionOf(name)}
	text, err := textfile.Read(name)
	if err != nil {
		return nil, fmt.Errorf("tokens: %w", err)
	}
	lines := bufio.NewScanner(bytes.NewReader(text))
	for n := 1; lines.Scan(); n++ {
		token := strings.TrimSpace(lines.Text())
		if token == "" || strings.HasPrefix(token, "#") {
			continue
		}
		if len(token) < tokenMin || len(token) > tokenMax || strings.ContainsAny(token, " \t") {
			return nil, fmt.Errorf("tokens: %s, line %d: expected one token of %d to %d characters without blanks: %w",
				name, n, tokenMin, tokenMax, fs.ErrInvalid)
		}
		t.sums = append(t.sums, sha256.Sum256([]byte(token)))
	}
	if err := lines.Err(); err != nil {
		return nil, fmt.Errorf("tokens: %s: %w", name, err)
	}
	if len(t.sums) == 0 || len(t.sums) > tokensMax {
		return nil, fmt.Errorf("tokens: %s has %d tokens, expected 1 to %d: %w", name, len(t.sums), tokensMax, fs.ErrInvalid)
	}
	return t, nil
}

func versionOf(name string) fileVersion {
	info, err := os.Stat(name)
	if err != nil {
		return fileVersion{}
	}
	return fileVersion{info.ModTime(), info.Size()}
}

// current returns the hashes of the tokens in the file. A file that is missing, empty or
// invalid has none, so that no mistake keeps a withdrawn token alive.
func (t *Tokens) current(log *slog.Logger) [][sha256.Size]byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	if now.Sub(t.checked) < checkInterval {
		return t.sums
	}
	before := t.checked
	t.checked = now
	// If the file had just been changed when it was read, it may have changed again without a new
	// mtime, because file times have a limited resolution. So it is read once more.
	if s := versionOf(t.name); t.sums != nil && s == t.fileVersion && before.Sub(s.mtime).Abs() > checkInterval {
		return t.sums
	}
	fresh, err := ReadTokens(t.name)
	if err != nil {
		if s := versionOf(t.name); s != t.fileVersion {
			log.Warn("the token file has changed and is invalid; no token works until it is mended", "err", err)
			t.fileVersion = s
		}
		t.sums = nil
		return nil
	}
	t.fileVersion, t.sums = fresh.fileVersion, fresh.sums
	return t.sums
}

// account returns who sends a request. It refuses requests without a valid login, and those that a
// browser sends for the page of another server.
func (s *Server) account(r *http.Request) (*access.Account, error) {
	account, err := s.login(r)
	switch {
	case errors.Is(err, access.ErrNoLogin):
		return nil, unauthorized(`Bearer realm="dfs"`, err.Error())
	case errors.Is(err, access.ErrWrongLogin):
		return nil, unauthorized(`Bearer realm="dfs", error="invalid_token"`, err.Error())
	case errors.Is(err, access.ErrWrongHost):
		return nil, newError(http.StatusForbidden, "wrong_host", err.Error())
	case err != nil:
		return nil, err
	}
	if err := access.SameOrigin(r); err != nil {
		return nil, newError(http.StatusForbidden, "cross_origin", "a browser sent this request for a page of another origin")
	}
	return account, nil
}

func (s *Server) login(r *http.Request) (*access.Account, error) {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if s.cfg.Tokens == nil || !strings.EqualFold(scheme, "Bearer") ||
		!has(s.cfg.Tokens.current(s.cfg.Logger), strings.TrimSpace(token)) {
		return s.cfg.Login.Account(r)
	}
	if r.TLS == nil {
		return &access.Account{User: User{UID: s.cfg.Login.Owner.UID, GID: s.cfg.Login.Owner.GID, Root: true}}, nil
	}
	// With TLS, a certificate is needed in addition, and says what its holder may do.
	r = r.Clone(r.Context())
	r.Header.Del("Authorization")
	return s.cfg.Login.Account(r)
}

// has reports whether a token is valid. It takes the same time for all tokens, so that its duration
// reveals nothing.
func has(sums [][sha256.Size]byte, token string) bool {
	sum, found := sha256.Sum256([]byte(token)), 0
	for i := range sums {
		found |= subtle.ConstantTimeCompare(sum[:], sums[i][:])
	}
	return found == 1
}

func unauthorized(challenge, message string) error {
	e := newError(http.StatusUnauthorized, "unauthorized", message)
	e.header = http.Header{"Www-Authenticate": {challenge}}
	return e
}
