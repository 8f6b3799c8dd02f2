package webdav

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"time"
)

// locksMax is how many locks one principal can hold at a time. Each alias counts, too.
const locksMax = 10_000

// principal is the sender of a request. Only the principal that has taken a lock can use its token.
type principal struct {
	account   string
	directory string // the root of its URLs; empty: the root of the filesystem
	uid       uint32
}

// absolute returns the clean path from the root of the filesystem for the path of a URL.
func (p principal) absolute(name string) string {
	return path.Join("/", p.directory, path.Clean("/"+name)) // ".." does not lead out of the directory
}

// visible returns the URL path under which the principal sees a path of the filesystem. It returns
// "/" for a path that is not below the principal's directory.
func (p principal) visible(name string) string {
	if !isBelow(name, p.absolute("/")) {
		return "/"
	}
	return name[len(p.directory):]
}

// isBelow reports whether a clean path leads through dir, and is not dir itself.
func isBelow(name, dir string) bool {
	return name != dir && strings.HasPrefix(name, strings.TrimSuffix(dir, "/")+"/")
}

// lock is a write lock (RFC 4918, sections 6 and 7).
type lock struct {
	token   string
	root    string   // from the root of the filesystem
	aliases []string // other names of root; see request.aliases
	deep    bool     // it also covers everything below root
	shared  bool
	owner   string // XML in which the client describes itself
	holder  principal
	expires time.Time
}

// write is what a request changes.
type write struct {
	by     principal
	tokens []string // that the request has submitted
	paths  []string // whose content or properties change; a directory's content is its names
	trees  []string // directories that change with everything below them
}

// lockedError says that the lock at root stands in the way.
type lockedError struct {
	root     string
	conflict bool // of a new lock; otherwise the request lacks the token
}

func (e *lockedError) Error() string { return "the resource is locked" }

// lockTable holds the locks of a server, and the writes that are in progress. It grants no lock that
// would have refused such a write. So after LOCK has returned, no other client of this server
// changes what it covers.
//
// Expired locks are ignored, and removed by the next call of add.
type lockTable struct {
	mu     sync.Mutex
	byRoot map[string][]*lock // also by their aliases
	writes map[*write]bool
}

func newLockTable() *lockTable {
	return &lockTable{byRoot: map[string][]*lock{}, writes: map[*write]bool{}}
}

// begin checks that a write has submitted the tokens that it needs. The caller calls end afterwards.
func (t *lockTable) begin(w *write) (end func(), err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.check(w); err != nil {
		return nil, err
	}
	t.writes[w] = true
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.writes, w)
	}, nil
}

// check requires the token of one covering lock for each locked path that a write changes.
func (t *lockTable) check(w *write) error {
	const anyMember = "\x00" // no file has this name, so only the deep locks of a directory cover it
	names := slices.Clone(w.paths)
	for _, dir := range w.trees {
		names = append(names, path.Join(dir, anyMember))
		for _, l := range t.below(dir) {
			names = append(names, l.root)
		}
	}
	for _, name := range names {
		locks := t.covering(name)
		if len(locks) > 0 && !slices.ContainsFunc(locks, func(l *lock) bool {
			return l.holder == w.by && slices.Contains(w.tokens, l.token)
		}) {
			return &lockedError{root: locks[0].root}
		}
	}
	return nil
}

// covering returns the locks that cover a path.
func (t *lockTable) covering(name string) (locks []*lock) {
	now := time.Now()
	for root := name; ; root = path.Dir(root) {
		for _, l := range t.byRoot[root] {
			if (root == name || l.deep) && now.Before(l.expires) && !slices.Contains(locks, l) {
				locks = append(locks, l)
			}
		}
		if root == "/" {
			return locks
		}
	}
}

// below returns the locks whose roots are below a directory.
func (t *lockTable) below(dir string) (locks []*lock) {
	now := time.Now()
	for root, list := range t.byRoot {
		for _, l := range list {
			if isBelow(root, dir) && now.Before(l.expires) {
				locks = append(locks, l)
			}
		}
	}
	return locks
}

// add grants a lock, and returns it with its token. creation is the write that makes its file, which
// is empty if the file exists.
func (t *lockTable) add(l lock, creation *write) (lock, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now, held := time.Now(), 0
	t.remove(func(other *lock) bool {
		expired := !now.Before(other.expires)
		if !expired && other.holder == l.holder {
			held++
		}
		return expired
	})
	if held >= locksMax {
		return l, &refusal{http.StatusInsufficientStorage, fmt.Sprintf("you hold %d locks already; release some", held)}
	}
	roots := append([]string{l.root}, l.aliases...)
	var others []*lock
	for _, root := range roots {
		others = append(others, t.covering(root)...)
		if l.deep {
			others = append(others, t.below(root)...)
		}
	}
	for _, other := range others {
		if !l.shared || !other.shared {
			return l, &lockedError{root: other.root, conflict: true}
		}
	}
	if err := t.check(creation); err != nil {
		return l, err
	}
	var allowed []*write // the others have lost their locks meanwhile, whatever happens here
	for w := range t.writes {
		if t.check(w) == nil {
			allowed = append(allowed, w)
		}
	}
	l.token = newToken()
	for _, root := range roots {
		t.byRoot[root] = append(t.byRoot[root], &l)
	}
	if slices.ContainsFunc(allowed, func(w *write) bool { return t.check(w) != nil }) {
		t.remove(func(other *lock) bool { return other == &l })
		return l, &refusal{http.StatusLocked, "another request is changing the resource; try again"}
	}
	return l, nil
}

// newToken returns the URN of a random UUID (RFC 9562, version 4).
func newToken() string {
	var b [16]byte
	rand.Read(b[:])
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("urn:uuid:%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

func (t *lockTable) remove(ends func(*lock) bool) {
	for root, list := range t.byRoot {
		if t.byRoot[root] = slices.DeleteFunc(list, ends); len(t.byRoot[root]) == 0 {
			delete(t.byRoot, root)
		}
	}
}

// release ends the locks for which ends returns true.
func (t *lockTable) release(ends func(*lock) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.remove(ends)
}

// on returns copies of the locks that cover a path.
func (t *lockTable) on(name string) (locks []lock) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range t.covering(name) {
		locks = append(locks, *l)
	}
	return locks
}

// refresh gives a new end to a principal's lock that covers a path and has one of the tokens.
func (t *lockTable) refresh(name string, by principal, tokens []string, expires time.Time) (_ lock, found bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range t.covering(name) {
		if l.holder == by && slices.Contains(tokens, l.token) {
			l.expires = expires
			return *l, true
		}
	}
	return lock{}, false
}
