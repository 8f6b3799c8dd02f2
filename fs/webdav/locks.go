package webdav

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/webdav"

	"dfs/raftmeta/state"
)

// locks is the lock system as one account sees it: its paths begin at the directory of the account.
// So accounts with overlapping directories respect each other's locks.
//
// The tokens of the library are consecutive numbers. Here each also has a signature, so that nobody
// can guess the token of another, and use or release his lock.
type locks struct {
	webdav.LockSystem
	directory string
	key       []byte // of the server, for the signatures
}

func (l *locks) Confirm(now time.Time, name0, name1 string, conditions ...webdav.Condition) (release func(), err error) {
	conditions = slices.Clone(conditions)
	for i := range conditions {
		conditions[i].Token = l.verified(conditions[i].Token)
	}
	return l.LockSystem.Confirm(now, l.absolute(name0), l.absolute(name1), conditions...)
}

func (l *locks) Create(now time.Time, details webdav.LockDetails) (token string, err error) {
	details.Root = l.absolute(details.Root)
	token, err = l.LockSystem.Create(now, details)
	if err != nil {
		return "", err
	}
	return l.signed(token), nil
}

func (l *locks) Refresh(now time.Time, token string, duration time.Duration) (webdav.LockDetails, error) {
	details, err := l.LockSystem.Refresh(now, l.verified(token), duration)
	if err == nil {
		details.Root = path.Join("/", details.Root[len(l.directory):]) // the token is from Create
	}
	return details, err
}

func (l *locks) Unlock(now time.Time, token string) error {
	return l.LockSystem.Unlock(now, l.verified(token))
}

// absolute returns a path from the root of the cluster. An empty name means that there is no file.
func (l *locks) absolute(name string) string {
	if name == "" {
		return ""
	}
	return path.Join("/", l.directory, path.Clean("/"+name)) // ".." does not lead out of the directory
}

// signed returns a token of the library with a signature, which is valid for one directory.
func (l *locks) signed(token string) string {
	h := hmac.New(sha256.New, l.key)
	h.Write([]byte(token + "\x00" + l.directory))
	return token + "-" + hex.EncodeToString(h.Sum(nil)[:16])
}

// verified returns the token that signed has got, or an empty one, which no lock has.
func (l *locks) verified(signed string) string {
	token, _, _ := strings.Cut(signed, "-")
	if !hmac.Equal([]byte(l.signed(token)), []byte(signed)) {
		return ""
	}
	return token
}

// covers reports whether a token is that of a lock on a path, or on a directory above it.
func (l *locks) covers(name, token string) bool {
	release, err := l.Confirm(time.Now(), name, "", webdav.Condition{Token: token})
	if err == nil {
		release()
	}
	return err == nil
}

// hold keeps others from locking or changing two paths until release is called. An empty one is
// ignored. webdav.ErrLocked: one has a lock whose token is not among those that the client has
// shown.
func (l *locks) hold(name0, name1 string, tokens []string) (release func(), err error) {
	var shown []webdav.Condition
	for _, token := range tokens {
		shown = append(shown, webdav.Condition{Token: token})
	}
	if release, err = l.Confirm(time.Now(), name0, name1, shown...); err == nil {
		return release, nil
	}
	if name0 == "" || name1 == "" { // the client has no lock on it, so the request takes one
		token, err := l.Create(time.Now(), webdav.LockDetails{Root: name0 + name1, Duration: -1, ZeroDepth: true})
		return func() { _ = l.Unlock(time.Now(), token) }, err // which fails only for an unknown token
	}
	first, err := l.hold(name0, "", tokens)
	if err != nil {
		return nil, err
	}
	second, err := l.hold("", name1, tokens)
	if err != nil {
		first()
		return nil, err
	}
	return func() { first(); second() }, nil
}

// held is the lock system that the library gets for a request whose locks are held already.
type held struct{ webdav.LockSystem }

func (held) Create(time.Time, webdav.LockDetails) (string, error) { return "", nil }

// mayLock returns an error if the user may not write to an existing file or directory. Otherwise users
// who may only read could keep all others from writing.
func (q *request) mayLock() error {
	a, err := q.state(q.r.URL.Path)
	if err != nil || a.Ino == 0 { // the library creates the file, which needs permission
		return err
	}
	return q.tree.May(q.r.Context(), &a, state.PermWrite)
}
