package rest

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"dfs/fs"
	"dfs/fs/access"
)

// For any path, range or list of tags from a client: a value that is accepted must be understood
// correctly.
func FuzzRequest(f *testing.F) {
	f.Add("/a/b%2Fc", "bytes=0-1", `"5-2a", W/"x"`, uint64(10))
	f.Add("/%2e%2e/x/", "bytes=-5", "*", uint64(0))
	f.Add("//", "bytes=18446744073709551615-", `"`, uint64(1)<<63)
	f.Add("/a", "bytes=5-18446744073709551615", `W/W/"a"`, ^uint64(0))
	f.Fuzz(func(t *testing.T, raw, ranges, tags string, size uint64) {
		fuzzPath(t, raw)
		a := &fs.Attr{Ino: 5, Version: 42, Size: size}
		if s, err := rangeOf(http.Header{"Range": {ranges}}, a); err == nil && s != nil && (s.from >= s.to || s.to > size) {
			t.Errorf("range %q of %d bytes is %+v", ranges, size, *s)
		}
		pre, err := access.ParsePreconditions(http.Header{"If-Match": {tags}, "If-None-Match": {tags}})
		if err != nil {
			return
		}
		if pre.Check(a) == nil {
			t.Errorf("%q matches, and does not match either", tags)
		}
	})
}

func fuzzPath(t *testing.T, raw string) {
	p, err := cleanEscaped(raw)
	if err != nil {
		return
	}
	for _, name := range p.Names {
		if name == "" || name == "." || name == ".." || len(name) > fs.NameMax || strings.ContainsAny(name, "/\x00") {
			t.Errorf("%q has the component %q", raw, name)
		}
	}
	escaped, _ := CutPrefix(escape(p.Names))
	again, err := cleanEscaped(escaped)
	if err != nil || !slices.Equal(again.Names, p.Names) {
		t.Errorf("%q is %q, which is %q, %v", raw, p.Names, again.Names, err)
	}
	if u, err := url.Parse("http://h" + Prefix + escaped); err != nil || u.EscapedPath() != Prefix+escaped {
		t.Errorf("%q does not stand in a URL: %v", escaped, err)
	}
}
