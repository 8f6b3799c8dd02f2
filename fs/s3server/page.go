package s3server

import (
	"context"
	"net/url"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/s3response"
)

// pageMax is the number of entries in a page if the client names none. It also bounds the keys of
// one DeleteObjects.
const pageMax = 1000

func pageLimit(wanted *int32) int {
	if wanted == nil {
		return pageMax
	}
	return min(int(*wanted), pageMax)
}

// page counts the entries of one reply to a listing, and collects its common prefixes. It gets the
// keys in ascending order.
type page struct {
	prefix, delimiter string
	marker            string // the page begins after it
	limit             int

	count     int
	prefixes  []string
	last      string // the last key or common prefix, and so the next marker
	truncated bool
}

func newPage(prefix, delimiter *string, marker string, limit *int32) page {
	return page{prefix: value(prefix), delimiter: value(delimiter), marker: marker, limit: pageLimit(limit)}
}

// commonPrefix returns the prefix that stands for a key in the listing, or "" if the key itself is
// listed or does not belong to it.
func (p *page) commonPrefix(key string) string {
	rest, ok := strings.CutPrefix(key, p.prefix)
	if at := strings.Index(rest, p.delimiter); ok && at >= 0 && p.delimiter != "" {
		return key[:len(p.prefix)+at+len(p.delimiter)]
	}
	return ""
}

// add reports whether there is room for one more entry, and counts it.
func (p *page) add(key string) bool {
	if p.count == p.limit {
		p.truncated = p.limit > 0 // a client would ask for the same empty page for ever
		return false
	}
	p.count, p.last = p.count+1, key
	return true
}

// addPrefix adds a common prefix, unless this page or an earlier one has it.
func (p *page) addPrefix(common string) (added bool) {
	if added = common > p.marker && common != p.last && p.add(common); added {
		p.prefixes = append(p.prefixes, common)
	}
	return added
}

// next returns the marker for the next page, or "" after the last.
func (p *page) next() string {
	if !p.truncated {
		return ""
	}
	return p.last
}

// encoding is the encoding-type of a listing: "url", or "" for none. XML cannot carry control
// characters, or names of files that are not UTF-8.
type encoding types.EncodingType

func (e encoding) key(key string) string {
	if e == "" {
		return key
	}
	return escape(key)
}

// escape percent-encodes a key. A space becomes %20 and a plus %2B, so clients get the same key
// whether they decode it as a URL path or as a query.
func escape(key string) string {
	return strings.NewReplacer("+", "%20", "%2F", "/").Replace(url.QueryEscape(key))
}

// minimal encodes only what XML cannot carry or a decoder would change. That is for the prefix in
// version 1 of ListObjects, which not all SDKs decode.
func (e encoding) minimal(key string) string {
	if e == "" {
		return key
	}
	var out []byte
	for len(key) > 0 {
		c, n := utf8.DecodeRuneInString(key)
		if c != '%' && c != '+' && c != utf8.RuneError && (unicode.IsPrint(c) || c == '\n' || c == '\t') {
			out = append(out, key[:n]...)
		} else {
			out = append(out, escape(key[:n])...)
		}
		key = key[n:]
	}
	return string(out)
}

// parseToken returns the key or bucket in a continuation token, which escape has made.
func parseToken(token string) (string, error) {
	key, err := url.PathUnescape(token)
	if err != nil {
		return "", invalidArgument("The continuation token is not one that a listing has returned")
	}
	return key, nil
}

// ownerOf returns the owner that listings show. Each account owns the buckets that it sees, and a
// bucket's owner owns its objects.
func ownerOf(ctx context.Context) s3response.Owner {
	name := accountOf(ctx).Access
	return s3response.Owner{ID: name, DisplayName: name}
}
