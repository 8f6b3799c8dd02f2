package rest

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"dfs/fs"
	"dfs/fs/access"
)

// Bounds of a path.
const (
	pathMax  = 16 << 10 // bytes; percent-encoding may triple them, and a node takes 64 KiB of headers
	namesMax = 4096     // as many as package access looks up
)

// cleanEscaped parses the path of a URL. It percent-decodes each component once.
func cleanEscaped(raw string) (access.Path, error) { return clean(raw, url.PathUnescape) }

func cleanPlain(raw string) (access.Path, error) {
	return clean(raw, func(s string) (string, error) { return s, nil })
}

// clean parses and checks a path. All paths in requests go through it. It refuses ambiguous ones
// instead of correcting them.
func clean(raw string, decode func(string) (string, error)) (access.Path, error) {
	raw = strings.TrimPrefix(raw, "/")
	trimmed := strings.TrimSuffix(raw, "/")
	p := access.Path{Dir: trimmed != raw}
	if trimmed == "" {
		if p.Dir {
			return access.Path{}, badPath("a component is empty")
		}
		return access.Path{Dir: true}, nil
	}
	total := 0
	for part := range strings.SplitSeq(trimmed, "/") {
		name, err := decode(part)
		if err != nil {
			return access.Path{}, badPath(err.Error())
		}
		if err := checkName(name); err != nil {
			return access.Path{}, err
		}
		total += len(name) + 1
		if total > pathMax {
			return access.Path{}, newError(http.StatusBadRequest, "name_too_long",
				fmt.Sprintf("the path has more than %d bytes", pathMax))
		}
		if len(p.Names) == namesMax {
			return access.Path{}, newError(http.StatusBadRequest, "name_too_long",
				fmt.Sprintf("the path has more than %d names", namesMax))
		}
		p.Names = append(p.Names, name)
	}
	return p, nil
}

func checkName(name string) error {
	switch {
	case name == "":
		return badPath("a component is empty")
	case name == "." || name == "..":
		return badPath(fmt.Sprintf("it must not contain %q", name))
	case strings.ContainsAny(name, "/\x00"):
		return badPath("a name contains a slash or NUL")
	case len(name) > fs.NameMax:
		return newError(http.StatusBadRequest, "name_too_long", fmt.Sprintf("a name has more than %d bytes", fs.NameMax))
	}
	return nil
}

func badPath(why string) error {
	return newError(http.StatusBadRequest, "invalid_path", "bad path: "+why)
}

// CutPrefix returns the part of a URL path that follows Prefix or PastPrefix.
func CutPrefix(path string) (within string, found bool) {
	for _, prefix := range []string{Prefix, PastPrefix} {
		if within, ok := strings.CutPrefix(path, prefix); ok && (within == "" || within[0] == '/') {
			return within, true
		}
	}
	return path, false
}

// PrefixOf returns the prefix of the URL of a file.
func PrefixOf(names []string) string {
	if slices.Contains(names, fs.SnapshotDir) {
		return PastPrefix
	}
	return Prefix
}

// escape returns the URL path of a file, including its prefix. It is the inverse of cleanEscaped.
func escape(names []string) string {
	var b strings.Builder
	b.WriteString(PrefixOf(names))
	for _, name := range names {
		b.WriteByte('/')
		b.WriteString(url.PathEscape(name))
	}
	return b.String()
}
