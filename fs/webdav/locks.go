package webdav

import (
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/webdav"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/raftmeta/state"
)

// lock takes a lock, or refreshes one if the request has no body (RFC 4918, section 9.10).
func (q *request) lock(tokens []string) error {
	a, err := q.state(q.r.URL.Path)
	if err == nil && a.Ino != 0 { // otherwise users who may only read could keep all others from writing
		err = q.tree.May(q.r.Context(), &a, state.PermWrite)
	}
	if err != nil {
		return err
	}
	body, err := q.readXML()
	if err != nil {
		return err
	}
	name, expires := q.by.absolute(q.r.URL.Path), time.Now().Add(q.lockTimeout())
	if len(body) > 0 {
		aliases, err := q.aliases(q.r.URL.Path, &a)
		if err != nil {
			return err
		}
		return q.newLock(lock{root: name, aliases: aliases, holder: q.by, expires: expires}, body, a.Ino == 0, tokens)
	}
	if q.r.Header.Get("If") == "" {
		return fmt.Errorf("LOCK needs a body, or the header If with the token of the lock to refresh: %w", fs.ErrInvalid)
	}
	l, found := q.locks.refresh(name, q.by, tokens, expires)
	if !found {
		q.sendError(http.StatusPreconditionFailed, "<D:lock-token-matches-request-uri/>")
		return nil
	}
	q.sendLock(http.StatusOK, &l)
	return nil
}

// newLock grants the lock that body asks for. If the file is missing, it creates an empty one.
func (q *request) newLock(l lock, body []byte, missing bool, tokens []string) (err error) {
	if l.shared, l.owner, err = parseLockInfo(body); err != nil {
		return err
	}
	if l.deep = q.isDeep(); !l.deep && q.r.Header.Get("Depth") != "0" {
		return fmt.Errorf("the header Depth must be 0 or infinity: %w", fs.ErrInvalid)
	}
	creation, status := &write{by: q.by, tokens: tokens}, http.StatusOK
	if missing {
		if _, err := q.tree.CheckPutWith(q.r.Context(), q.path, access.Put{}); err != nil {
			return noParent(err)
		}
		creation.paths, status = []string{path.Dir(l.root)}, http.StatusCreated
	}
	l, err = q.locks.add(l, creation)
	if locked, ok := errors.AsType[*lockedError](err); ok && isBelow(locked.root, l.root) {
		q.sendLockedMember(locked.root)
		return nil
	}
	if err != nil {
		return err
	}
	if missing {
		if err := q.createEmpty(); err != nil {
			q.locks.release(func(other *lock) bool { return other.token == l.token })
			return err
		}
	}
	q.response.Header().Set("Lock-Token", "<"+l.token+">")
	q.sendLock(status, &l)
	return nil
}

// createEmpty creates the file of a lock. A file that has appeared meanwhile stays as it is.
func (q *request) createEmpty() error {
	_, err := q.write(q.path, http.NoBody, 0, access.Put{If: func(a *fs.Attr) error {
		if a.Ino != 0 {
			return fs.ErrExist
		}
		return nil
	}})
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	return err
}

// lockTimeout returns the time that the client asks for, but lockMax at most.
func (q *request) lockTimeout() time.Duration {
	first, _, _ := strings.Cut(q.r.Header.Get("Timeout"), ",")
	seconds, err := strconv.ParseUint(strings.TrimPrefix(strings.TrimSpace(first), "Second-"), 10, 32)
	if err != nil {
		return lockMax
	}
	return min(time.Duration(max(seconds, 1))*time.Second, lockMax)
}

// unlock releases a lock that covers the path of the request (RFC 4918, section 9.11).
func (q *request) unlock() error {
	token := strings.Trim(q.r.Header.Get("Lock-Token"), "<>")
	if token == "" {
		return fmt.Errorf("UNLOCK needs the header Lock-Token: %w", fs.ErrInvalid)
	}
	l, found := q.lockOn(q.r.URL.Path, token)
	switch {
	case !found:
		q.sendError(http.StatusConflict, "<D:lock-token-matches-request-uri/>")
	case l.holder != q.by:
		return &refusal{http.StatusForbidden, "the lock belongs to another user"}
	default:
		q.locks.release(func(l *lock) bool { return l.token == token })
		q.response.WriteHeader(http.StatusNoContent)
	}
	return nil
}

// lockOn returns the lock with a token, if it covers the path of a URL.
func (q *request) lockOn(name, token string) (_ lock, found bool) {
	locks := q.locks.on(q.by.absolute(name))
	if i := slices.IndexFunc(locks, func(l lock) bool { return l.token == token }); i >= 0 {
		return locks[i], true
	}
	return lock{}, false
}

// aliases returns the other names that the lock table has for the file a at the path of a URL: its path
// without symlinks, and a name that all of its hard links share.
func (q *request) aliases(name string, a *fs.Attr) (names []string, _ error) {
	p, err := parse(name)
	if err != nil {
		return nil, err
	}
	direct, err := q.tree.RealPath(q.r.Context(), access.Path{Names: p.Names})
	if access.LeadsNowhere(err) {
		return nil, nil
	}
	if q.by.absolute(direct) != q.by.absolute(name) {
		names = append(names, q.by.absolute(direct))
	}
	if !a.IsDir() && a.Nlink > 1 {
		names = append(names, fmt.Sprintf("/\x00/%d", a.Ino)) // no file has this name
	}
	return names, err
}

// plannedWrite returns what the request is about to change. To add or remove a name also changes
// its directory (RFC 4918, section 7.4).
func (q *request) plannedWrite(tokens []string) (*write, error) {
	w, method := &write{by: q.by, tokens: tokens}, q.r.Method
	add := func(name string, removes bool) error {
		a, err := q.state(name)
		if err != nil {
			return err
		}
		aliases, err := q.aliases(name, &a)
		for _, name := range append(aliases, q.by.absolute(name)) {
			w.paths = append(w.paths, name)
			if method != "PROPPATCH" && (removes || a.Ino == 0) {
				w.paths = append(w.paths, path.Dir(name))
			}
			if method != "PROPPATCH" && a.IsDir() {
				w.trees = append(w.trees, name)
			}
		}
		return err
	}
	switch method {
	case "COPY":
		return w, add(q.destination, false)
	case "MOVE":
		return w, errors.Join(add(q.r.URL.Path, true), add(q.destination, false))
	}
	return w, add(q.r.URL.Path, method == http.MethodDelete)
}

// releaseRemoved ends the locks of what the request has removed or moved away. A lock on the
// destination itself stays, and covers the new file (RFC 4918, sections 7.6 and 9.6).
func (q *request) releaseRemoved() {
	source, destination := q.by.absolute(q.r.URL.Path), q.by.absolute(q.destination)
	removes, replaces := q.r.Method == http.MethodDelete || q.r.Method == "MOVE", q.destination != ""
	if removes || replaces {
		q.locks.release(func(l *lock) bool {
			return removes && (l.root == source || isBelow(l.root, source)) || replaces && isBelow(l.root, destination)
		})
	}
}

// noLocks is the lock system of the library, which only asks it for a lock during PROPPATCH.
type noLocks struct{ webdav.LockSystem }

func (noLocks) Create(time.Time, webdav.LockDetails) (string, error) { return "", nil }
