package fs

import (
	"cmp"
	"fmt"
	"path"
	"strings"
)

// Scope restricts a certificate or a session to a part of the tree, to reading, or to some users. The
// zero value means no restriction.
type Scope struct {
	Subtree  string // path of a directory, as returned by ParseSubtree; empty: the root
	ReadOnly bool
	Squash   Squash `json:",omitzero"`
}

// HidesFiles reports whether there may be files that the scope does not allow to read.
func (s Scope) HidesFiles() bool { return s.Subtree != "" || s.Squash.On() }

// ParseSubtree checks a path from the root of the tree. The path must be absolute and clean, so
// that each directory has only one spelling. The result is empty for the root, and p otherwise.
// ErrInvalid, ErrNameTooLong.
func ParseSubtree(p string) (string, error) {
	switch {
	case p == "" || p == "/":
		return "", nil
	case len(p) > PathMax:
		return "", fmt.Errorf("the path has %d bytes, at most %d are allowed: %w",
			len(p), PathMax, ErrNameTooLong)
	case p[0] != '/' || path.Clean(p) != p || strings.ContainsRune(p, 0):
		return "", fmt.Errorf("the path %q must begin with a slash, and must not contain \".\", \"..\" or needless slashes: %w",
			p, ErrInvalid)
	}
	for name := range strings.SplitSeq(p[1:], "/") {
		if len(name) > NameMax {
			return "", fmt.Errorf("the path contains a name of %d bytes, at most %d are allowed: %w",
				len(name), NameMax, ErrNameTooLong)
		}
	}
	return p, nil
}

// Narrow returns the scope of a session that asks for the scope asked, with a certificate that is
// restricted to s. If asked has no subtree, that of s applies. ErrAccess: the subtree is not within
// that of s.
func (s Scope) Narrow(asked Scope) (Scope, error) {
	if asked.Subtree != "" && asked.Subtree != s.Subtree && !strings.HasPrefix(asked.Subtree, s.Subtree+"/") {
		return Scope{}, fmt.Errorf("%s does not lie within %s, the subtree that the certificate is bound to: %w",
			asked.Subtree, s.Subtree, ErrAccess)
	}
	asked.Subtree = cmp.Or(asked.Subtree, s.Subtree)
	asked.ReadOnly = asked.ReadOnly || s.ReadOnly
	asked.Squash = s.Squash
	return asked, nil
}
