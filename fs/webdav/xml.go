package webdav

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"dfs/fs"
)

// readXML reads the body of the request, and leaves it for the library to read again. It refuses a
// prefix that is bound to no namespace, which encoding/xml accepts.
func (q *request) readXML() ([]byte, error) {
	body, err := io.ReadAll(q.r.Body)
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return nil, &refusal{http.StatusRequestEntityTooLarge, fmt.Sprintf("the body has more than %d bytes", xmlMax)}
	}
	if err != nil {
		return nil, fmt.Errorf("read the body: %v: %w", err, fs.ErrInvalid)
	}
	q.r.Body = io.NopCloser(bytes.NewReader(body))
	for d := xml.NewDecoder(bytes.NewReader(body)); ; {
		token, err := d.Token()
		if err != nil {
			return body, nil // the parser of the method reports errors of syntax
		}
		start, _ := token.(xml.StartElement)
		if slices.ContainsFunc(start.Attr, func(a xml.Attr) bool { return a.Name.Space == "xmlns" && a.Value == "" }) {
			return nil, fmt.Errorf("the body declares a prefix for an empty namespace: %w", fs.ErrInvalid)
		}
	}
}

// ownerMax is how many bytes of XML a lock keeps about its owner.
const ownerMax = 4 << 10

// parseLockInfo parses the body of LOCK (RFC 4918, section 14.11).
func parseLockInfo(body []byte) (shared bool, owner string, err error) {
	var info struct {
		XMLName   xml.Name  `xml:"DAV: lockinfo"`
		Exclusive *struct{} `xml:"lockscope>exclusive"`
		Shared    *struct{} `xml:"lockscope>shared"`
		Write     *struct{} `xml:"locktype>write"`
		Owner     fragment  `xml:"owner"`
	}
	switch err := xml.Unmarshal(body, &info); {
	case err != nil:
		return false, "", fmt.Errorf("the body is no lockinfo: %v: %w", err, fs.ErrInvalid)
	case (info.Exclusive == nil) == (info.Shared == nil):
		return false, "", fmt.Errorf("the lockscope must be either exclusive or shared: %w", fs.ErrInvalid)
	case info.Write == nil:
		return false, "", &refusal{http.StatusNotImplemented, "the only locktype is write"}
	case len(info.Owner) > ownerMax:
		return false, "", fmt.Errorf("the owner has more than %d bytes: %w", ownerMax, fs.ErrInvalid)
	}
	return info.Shared != nil, string(info.Owner), nil
}

// fragment is the content of an element. Each element in it declares its own namespace, so it means
// the same in another document.
type fragment string

func (f *fragment) UnmarshalXML(d *xml.Decoder, _ xml.StartElement) error {
	out := &strings.Builder{}
	e := xml.NewEncoder(out)
	for depth := 0; ; {
		token, err := d.Token()
		switch t := token.(type) {
		case xml.StartElement:
			depth++
			t.Attr = slices.DeleteFunc(slices.Clone(t.Attr), func(a xml.Attr) bool {
				return a.Name.Space == "xmlns" || a.Name.Local == "xmlns"
			})
			if t.Name.Space == "" { // the encoder would let it inherit one
				t.Attr = append(t.Attr, xml.Attr{Name: xml.Name{Local: "xmlns"}})
			}
			err = e.EncodeToken(t)
		case xml.EndElement:
			if depth--; depth < 0 {
				err = e.Close()
				*f = fragment(out.String())
				return err
			}
			err = e.EncodeToken(t)
		case xml.CharData:
			err = e.EncodeToken(t)
		}
		if err != nil {
			return err
		}
	}
}

const davPrefix = ` xmlns:D="DAV:"`

// supportedLocks is the value of the property supportedlock.
const supportedLocks = `<D:lockentry` + davPrefix + `><D:lockscope><D:exclusive/></D:lockscope>` + writeType + `</D:lockentry>` +
	`<D:lockentry` + davPrefix + `><D:lockscope><D:shared/></D:lockscope>` + writeType + `</D:lockentry>`

const writeType = `<D:locktype><D:write/></D:locktype>`

// activeLock describes a lock (RFC 4918, section 14.1). Only its holder sees the token.
func (q *request) activeLock(l *lock) string {
	scope, depth, owner, token := "exclusive", "0", "", ""
	if l.shared {
		scope = "shared"
	}
	if l.deep {
		depth = "infinity"
	}
	if l.owner != "" {
		owner = "<D:owner>" + l.owner + "</D:owner>"
	}
	if l.holder == q.by {
		token = "<D:locktoken><D:href>" + l.token + "</D:href></D:locktoken>"
	}
	seconds := max(time.Until(l.expires)+time.Second-1, 0) / time.Second
	return fmt.Sprintf("<D:activelock%s>%s<D:lockscope><D:%s/></D:lockscope><D:depth>%s</D:depth>%s"+
		"<D:timeout>Second-%d</D:timeout>%s<D:lockroot>%s</D:lockroot></D:activelock>",
		davPrefix, writeType, scope, depth, owner, seconds, token, q.href(l.root))
}

// href returns the element with the URL for a path from the root of the filesystem.
func (q *request) href(name string) string {
	return "<D:href>" + html.EscapeString((&url.URL{Path: q.by.visible(name)}).EscapedPath()) + "</D:href>"
}

func (q *request) sendLock(status int, l *lock) {
	q.sendXML(status, "prop", "<D:lockdiscovery>"+q.activeLock(l)+"</D:lockdiscovery>")
}

// sendLocked names the lock that has refused the request (RFC 4918, section 16).
func (q *request) sendLocked(e *lockedError) {
	condition := "lock-token-submitted"
	if e.conflict {
		condition = "no-conflicting-lock"
	}
	q.sendError(http.StatusLocked, fmt.Sprintf("<D:%s>%s</D:%[1]s>", condition, q.href(e.root)))
}

// sendLockedMember refuses a deep lock because of a lock below it (RFC 4918, section 9.10.3).
func (q *request) sendLockedMember(root string) {
	const response = "<D:response>%s<D:status>HTTP/1.1 %s</D:status></D:response>"
	q.sendXML(http.StatusMultiStatus, "multistatus", fmt.Sprintf(response+response,
		q.href(root), "423 Locked", q.href(q.by.absolute(q.r.URL.Path)), "424 Failed Dependency"))
}

func (q *request) sendError(status int, condition string) { q.sendXML(status, "error", condition) }

func (q *request) sendXML(status int, element, content string) {
	q.response.Header().Set("Content-Type", "application/xml; charset=utf-8")
	q.response.WriteHeader(status)
	// The client may have disconnected.
	_, _ = fmt.Fprintf(q.response, "%s<D:%s%s>%s</D:%[2]s>", xml.Header, element, davPrefix, content)
}
