package access

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"dfs/fs"
)

// Errors of Preconditions.
var (
	ErrPrecondition = errors.New("does not hold")
	// ErrNoneMatch is the ErrPrecondition of If-None-Match. For GET and HEAD it means "not
	// modified".
	ErrNoneMatch = fmt.Errorf("If-None-Match %w", ErrPrecondition)
)

// Preconditions contains the conditional headers If-Match, If-None-Match and If-Unmodified-Since
// (RFC 9110, section 13).
type Preconditions struct {
	match, noneMatch *tagList
	unmodified       time.Time // zero: no such header
}

// tagList is the value of If-Match or If-None-Match.
type tagList struct {
	star bool
	tags []string // strong tags, including quotes
	weak []string // weak tags, including quotes but without W/
}

const tagsMax = 64

// ParsePreconditions parses the conditional headers. ErrInvalid: one is malformed.
func ParsePreconditions(h http.Header) (p Preconditions, err error) {
	if p.match, err = parseTags(h, "If-Match"); err != nil {
		return p, err
	}
	if p.noneMatch, err = parseTags(h, "If-None-Match"); err != nil {
		return p, err
	}
	// If-Match takes the place of the date: RFC 9110, section 13.1.4.
	if dates := h.Values("If-Unmodified-Since"); len(dates) > 0 && p.match == nil {
		if p.unmodified, err = http.ParseTime(strings.Join(dates, ",")); err != nil {
			return p, fmt.Errorf("If-Unmodified-Since is not a date such as %q: %w", http.TimeFormat, fs.ErrInvalid)
		}
	}
	return p, nil
}

// parseTags parses a list of entity tags. It returns nil if the header is missing.
func parseTags(h http.Header, name string) (*tagList, error) {
	values := h.Values(name)
	if len(values) == 0 {
		return nil, nil
	}
	l := &tagList{}
	rest := strings.TrimSpace(strings.Join(values, ","))
	if rest == "*" {
		l.star = true
		return l, nil
	}
	for rest != "" {
		weak := strings.HasPrefix(rest, "W/")
		tag, after, ok := cutTag(strings.TrimPrefix(rest, "W/"))
		if !ok || len(l.tags)+len(l.weak) == tagsMax {
			return nil, fmt.Errorf("%s is not a list of entity tags: %w", name, fs.ErrInvalid)
		}
		if weak {
			l.weak = append(l.weak, tag)
		} else {
			l.tags = append(l.tags, tag)
		}
		rest = after
	}
	return l, nil
}

// cutTag cuts the first quoted tag, and the comma after it, off a list.
func cutTag(s string) (tag, rest string, ok bool) {
	if !strings.HasPrefix(s, `"`) {
		return "", "", false
	}
	end := strings.IndexByte(s[1:], '"')
	if end < 0 {
		return "", "", false
	}
	tag, rest = s[:end+2], strings.TrimSpace(s[end+2:])
	if rest == "" {
		return tag, "", true
	}
	rest, ok = strings.CutPrefix(rest, ",")
	return tag, strings.TrimLeft(rest, ", \t"), ok
}

// Condition returns the preconditions of a change, or nil if there are none.
func (p *Preconditions) Condition() Condition {
	if *p == (Preconditions{}) {
		return nil
	}
	return p.Check
}

// Check returns an ErrPrecondition if a precondition fails for a file. a.Ino is 0 if there is none.
func (p *Preconditions) Check(a *fs.Attr) error { return p.CheckTag(a, ETag(a)) }

// CheckTag is Check for a representation of the file that has another ETag.
func (p *Preconditions) CheckTag(a *fs.Attr, tag string) error {
	exists := a.Ino != 0
	if exists && !p.unmodified.IsZero() && a.Mtime.Std().Truncate(time.Second).After(p.unmodified) {
		return fmt.Errorf("If-Unmodified-Since %w", ErrPrecondition)
	}
	if m := p.match; m != nil && (!exists || !m.star && !slices.Contains(m.tags, tag)) {
		return fmt.Errorf("If-Match %w", ErrPrecondition)
	}
	if m := p.noneMatch; m != nil && exists && (m.star || slices.Contains(m.tags, tag) || slices.Contains(m.weak, tag)) {
		return ErrNoneMatch
	}
	return nil
}

// NoOverwrite returns the condition for the destination of a move or copy that the header Overwrite
// contains (RFC 4918, section 10.6), or nil. ErrInvalid: it is neither T nor F.
func NoOverwrite(h http.Header) (Condition, error) {
	switch strings.ToUpper(strings.Join(h.Values("Overwrite"), ",")) {
	case "", "T":
		return nil, nil
	case "F":
		return func(a *fs.Attr) error {
			if a.Ino != 0 {
				return fmt.Errorf("the destination exists, so \"Overwrite: F\" %w", ErrPrecondition)
			}
			return nil
		}, nil
	}
	return nil, fmt.Errorf("the header Overwrite must be T or F: %w", fs.ErrInvalid)
}

// notForChanges are headers with which a client expects another effect of a change than it has
// here.
var notForChanges = []struct{ header, advice string }{
	{"Content-Range", "send the whole file"},
	{"Range", "send the whole file"},
	{"If-Range", "send the whole file"},
	{"X-Update-Range", "send the whole file"}, // sabre/dav
	{"Oc-Chunked", "send the whole file"},     // ownCloud
	{"Upload-Offset", "send the whole file"},  // resumable uploads
	{"Upload-Complete", "send the whole file"},
	{"If-Modified-Since", "use If-None-Match"},
}

// CheckChangeHeaders returns ErrInvalid if a request that changes something asks for a range or a
// condition that would be ignored.
func CheckChangeHeaders(h http.Header) error {
	for _, row := range notForChanges {
		if len(h.Values(row.header)) > 0 {
			return fmt.Errorf("%s is not supported for changes: %s: %w", row.header, row.advice, fs.ErrInvalid)
		}
	}
	return nil
}
