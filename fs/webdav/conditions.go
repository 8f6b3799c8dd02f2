package webdav

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"

	"dfs/fs"
	"dfs/fs/access"
)

// The header If (RFC 4918, section 10.4) holds if one of its lists does. The library would look
// only at the lock tokens in it, and ignore ETags and "Not".

// stateList is a list of the header If. It holds if all of its terms do.
type stateList struct {
	resource string // the URL that it is about; empty: that of the request
	terms    []term
}

// term has either a lock token or an ETag.
type term struct {
	not         bool
	token, etag string
}

var errIfSyntax = fmt.Errorf("the header If is malformed: %w", fs.ErrInvalid)

// parseIf parses the header If. It returns nil for an empty one.
func parseIf(s string) (lists []stateList, err error) {
	resource := ""
	for s = strings.TrimSpace(s); s != ""; s = strings.TrimSpace(s) {
		if s[0] == '<' {
			resource, s, _ = strings.Cut(s[1:], ">")
		}
		l := stateList{resource: resource}
		if l.terms, s, err = cutTerms(strings.TrimSpace(s)); err != nil {
			return nil, err
		}
		lists = append(lists, l)
	}
	return lists, nil
}

func cutTerms(s string) (terms []term, rest string, err error) {
	s, ok := strings.CutPrefix(s, "(")
	for ok {
		if s = strings.TrimSpace(s); strings.HasPrefix(s, ")") && len(terms) > 0 {
			return terms, s[1:], nil
		}
		var t term
		if t.not = len(s) >= 3 && strings.EqualFold(s[:3], "Not"); t.not {
			s = strings.TrimSpace(s[3:])
		}
		switch {
		case strings.HasPrefix(s, "<"):
			t.token, s, ok = strings.Cut(s[1:], ">")
		case strings.HasPrefix(s, "["):
			t.etag, s, ok = strings.Cut(s[1:], "]")
		}
		ok = ok && t.token+t.etag != ""
		terms = append(terms, t)
	}
	return nil, "", errIfSyntax
}

// checkConditions evaluates all conditional headers. It sets q.pre and q.destinationPre, with which
// a change checks them again in its transaction. It returns the lock tokens that the client has
// shown.
func (q *request) checkConditions() (tokens []string, err error) {
	for _, name := range []string{"If-Match", "If-None-Match"} {
		for i, tag := range q.r.Header[name] {
			if tag != "*" && !strings.ContainsAny(tag, `",`) { // some clients leave out the quotes
				q.r.Header[name][i] = `"` + tag + `"`
			}
		}
	}
	headers, err := access.ParsePreconditions(q.r.Header)
	if err != nil {
		return nil, err
	}
	// http.ServeContent evaluates them for downloads, where a match may mean "not modified".
	if q.r.Method != http.MethodGet && q.r.Method != http.MethodHead {
		q.pre = headers.Condition()
	}
	if q.pre != nil {
		a, err := q.state(q.r.URL.Path)
		if err = cmp.Or(err, q.pre(&a)); err != nil {
			return nil, err
		}
	}
	lists, err := parseIf(strings.Join(q.r.Header.Values("If"), " "))
	if err != nil || lists == nil {
		return nil, err
	}
	held := false
	for _, l := range lists {
		for _, t := range l.terms {
			tokens = append(tokens, t.token)
		}
		if !held {
			if held, err = q.holds(&l); err != nil {
				return nil, err
			}
		}
	}
	if !held {
		return nil, errIf
	}
	return tokens, nil
}

var errIf = fmt.Errorf("the header If %w", access.ErrPrecondition)

// holds evaluates a list. If it holds, its ETags become preconditions of the change.
func (q *request) holds(l *stateList) (_ bool, err error) {
	name := q.r.URL.Path
	if l.resource != "" {
		if name, err = q.localPath(l.resource); err != nil {
			return false, nil // nothing is known of other servers
		}
	}
	if slices.ContainsFunc(l.terms, func(t term) bool { return t.token != "" && !q.tokenHolds(name, t) }) {
		return false, nil
	}
	if !slices.ContainsFunc(l.terms, func(t term) bool { return t.etag != "" }) {
		return true, nil
	}
	a, err := q.state(name)
	if err != nil || l.checkETags(&a) != nil {
		return false, err
	}
	switch path.Clean(name) {
	case path.Clean(q.r.URL.Path):
		q.pre = q.pre.And(l.checkETags)
	case path.Clean(q.destination):
		q.destinationPre = l.checkETags
	}
	return true, nil
}

// tokenHolds evaluates a term with a lock token.
func (q *request) tokenHolds(name string, t term) bool {
	_, found := q.lockOn(name, t.token)
	return found != t.not
}

func (l *stateList) checkETags(a *fs.Attr) error {
	for _, t := range l.terms {
		if matches := a.Ino != 0 && strings.TrimSpace(t.etag) == access.ETag(a); t.etag != "" && matches == t.not {
			return errIf
		}
	}
	return nil
}

// state returns the attributes of a file, with Ino 0 if there is none.
func (q *request) state(name string) (fs.Attr, error) {
	a, err := q.find(q.r.Context(), name)
	if errors.Is(err, fs.ErrNotExist) {
		return fs.Attr{}, nil
	}
	return a, err
}
