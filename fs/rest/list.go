package rest

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/raftmeta/state"
)

const (
	listDefault = 1000
	listMax     = fs.ReaddirMax
)

// Listing is one page of a directory, the reply to ?list.
type Listing struct {
	Entries []Entry `json:"entries"`
	// Writable says that the user may create names in the directory. In a sticky one, only the owners may
	// rename and remove them.
	Writable bool `json:"writable"`
	// Cursor is the value of ?list&cursor= for the next page; empty if this is the last one.
	Cursor string `json:"cursor,omitempty"`
}

// Entry is one entry of a directory.
type Entry struct {
	Name      string    `json:"name"` // invalid UTF-8 is replaced by U+FFFD; Href has the exact name
	Href      string    `json:"href"` // URL path of the entry
	Type      string    `json:"type"` // file, directory, symlink, fifo, socket, char, block
	Size      uint64    `json:"size"` // bytes
	Mode      string    `json:"mode"` // permissions, octal
	Mtime     time.Time `json:"mtime"`
	Ctime     time.Time `json:"ctime"` // of the last change of the inode; in the trash, of the deletion
	Etag      string    `json:"etag"`
	DeletedBy Deleter   `json:"deleted_by,omitzero"` // only in the trash
}

// Deleter is who has deleted an entry, as far as that is known.
type Deleter struct {
	User    string `json:"user,omitempty"` // the name that this machine knows, or the number
	Account string `json:"account,omitempty"`
	Host    string `json:"host,omitempty"`
}

// addDeleters completes a page of a directory in the trash. listed begins with the entries of the page.
func (c *call) addDeleters(dir fs.Ino, listed []fs.Dirent, page []Entry) error {
	found, err := fs.ReadDeleters(listed[0].Cookie-1, listed[len(page)-1].Cookie, func(name string) ([]byte, error) {
		return c.fs.Getxattr(c.ctx, dir, name)
	})
	if errors.Is(err, fs.ErrNoXattr) { // the leader runs an older version
		return nil
	}
	users := access.UserNames{}
	for i := range page {
		by := found[listed[i].Name]
		page[i].DeletedBy = Deleter{Account: by.Account, Host: by.Host}
		if by.Known {
			page[i].DeletedBy.User = users.Of(by.UID)
		}
	}
	return err
}

// list sends one page of a directory. Entries that are created after the first page was read do not
// appear on later ones, so that the listing ends.
func (c *call) list() error {
	t, err := c.existing()
	switch {
	case err != nil:
		return err
	case !t.Attr.IsDir():
		return fs.ErrNotDir
	}
	// A listing contains the attributes of all entries. For these, stat(2) needs search permission.
	// The kernel asks for these one after the other, so two entries of an ACL may grant them.
	if err := cmp.Or(c.tree.May(c.ctx, &t.Attr, state.PermRead), c.tree.May(c.ctx, &t.Attr, state.PermExecute)); err != nil {
		return err
	}
	at, limit, err := c.page()
	if err != nil {
		return err
	}
	l, err := c.fs.List(c.ctx, t.Attr.Ino, at.after, limit)
	if err != nil {
		return err
	}
	at.end = cmp.Or(at.end, l.End)
	page := c.listing(l, at, limit)
	if t.Attr.Ino.InTrash() && len(page.Entries) > 0 {
		if err := c.addDeleters(t.Attr.Ino, l.Entries, page.Entries); err != nil {
			return err
		}
	}
	page.Writable = c.tree.MayAdd(c.ctx, &t.Attr) == nil
	body, err := json.Marshal(page)
	if err != nil {
		return fmt.Errorf("encode a listing: %w", err)
	}
	sum := sha256.Sum256(body)
	// The directory's own ETag does not change when a file in it does.
	tag := fmt.Sprintf(`"list-%x"`, sum[:16])
	if err := c.checkRead(&t.Attr, tag); err != nil {
		return err
	}
	c.showMode(&t.Attr)
	h := c.w.Header()
	h.Set("Etag", tag)
	h.Set("Content-Type", "application/json")
	h.Set("Cache-Control", cacheControl)
	h.Set("Content-Length", strconv.Itoa(len(body)+1))
	c.w.WriteHeader(http.StatusOK)
	if c.r.Method != http.MethodHead {
		_, _ = c.w.Write(append(body, '\n')) // the client may have disconnected
	}
	return nil
}

// cursor is a position in a listing: the last entry that was sent, and the end of the listing (0:
// unknown yet).
type cursor struct{ after, end fs.Cookie }

func (c cursor) String() string { return fmt.Sprintf("%d-%d", c.after, c.end) }

func (c *call) page() (at cursor, limit int, err error) {
	query, limit := c.r.URL.Query(), listDefault
	if s := query.Get("limit"); s != "" {
		if limit, err = strconv.Atoi(s); err != nil || limit < 1 || limit > listMax {
			return at, 0, newError(http.StatusBadRequest, "invalid", fmt.Sprintf("limit must be between 1 and %d", listMax))
		}
	}
	s := query.Get("cursor")
	if s == "" {
		return at, limit, nil
	}
	after, end, ok := strings.Cut(s, "-")
	a, errAfter := strconv.ParseUint(after, 10, 64)
	e, errEnd := strconv.ParseUint(end, 10, 64)
	if !ok || errAfter != nil || errEnd != nil || e == 0 {
		return at, 0, newError(http.StatusBadRequest, "invalid", "the cursor is not from an earlier page")
	}
	return cursor{fs.Cookie(a), fs.Cookie(e)}, limit, nil
}

// listing converts a page for the client.
func (c *call) listing(l fs.Listing, at cursor, limit int) Listing {
	page := Listing{Entries: make([]Entry, 0, len(l.Entries))}
	more := len(l.Entries) == limit
	for i := range l.Entries {
		e := &l.Entries[i]
		if e.Cookie >= at.end {
			more = false
			break
		}
		page.Entries = append(page.Entries, Entry{
			Name: strings.ToValidUTF8(e.Name, "\ufffd"), Href: escape(append(slices.Clip(c.path.Names), e.Name)),
			Type: cmp.Or(typeNames[e.Attr.Type], "unknown"), Size: e.Attr.Size, Mode: fmt.Sprintf("%04o", e.Attr.Mode),
			Mtime: e.Attr.Mtime.Std().UTC(), Ctime: e.Attr.Ctime.Std().UTC(), Etag: access.ETag(&e.Attr),
		})
		at.after = e.Cookie
	}
	if more {
		page.Cursor = at.String()
	}
	return page
}

var typeNames = map[fs.FileType]string{
	fs.TypeRegular: "file", fs.TypeDir: "directory", fs.TypeSymlink: "symlink", fs.TypeFIFO: "fifo",
	fs.TypeSocket: "socket", fs.TypeChar: "char", fs.TypeBlock: "block",
}
