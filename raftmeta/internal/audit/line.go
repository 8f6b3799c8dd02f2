package audit

import (
	"fmt"
	"time"
	"unicode/utf8"

	"dfs/fs"
	"dfs/raftmeta/changes"
	"dfs/raftmeta/state"
)

// Line is one line of the log. docs/audit.md describes its fields.
type Line struct {
	Time  time.Time `json:"time"`
	Index uint64    `json:"index,omitempty"`
	N     int       `json:"n,omitempty"`
	Event string    `json:"event"`

	Path      string `json:"path,omitempty"`
	To        string `json:"to,omitempty"`
	PathBytes []byte `json:"path_base64,omitempty"`
	ToBytes   []byte `json:"to_base64,omitempty"`
	Inode     fs.Ino `json:"inode,omitempty"`
	Links     uint32 `json:"links,omitempty"`
	Name      string `json:"name,omitempty"`
	Detail    string `json:"detail,omitempty"`

	UID         *uint32      `json:"uid,omitempty"`
	Account     string       `json:"account,omitempty"`
	Host        string       `json:"host,omitempty"`
	Mount       string       `json:"mount,omitempty"`
	Session     fs.SessionID `json:"session,omitempty"`
	Certificate string       `json:"certificate,omitempty"`
	Operator    string       `json:"operator,omitempty"`
	Peer        string       `json:"peer,omitempty"`
}

// bytes returns roughly how much memory a line takes.
func (l *Line) bytes() int {
	return 400 + len(l.Path) + len(l.To) + len(l.PathBytes) + len(l.ToBytes) + len(l.Name) + len(l.Detail) +
		len(l.Account) + len(l.Host) + len(l.Mount)
}

func gapLine(from, upTo uint64, why string) Line {
	return Line{Time: time.Now(), Index: upTo, Event: "gap",
		Detail: fmt.Sprintf("lines may be missing from index %d on: %s", from, why)}
}

// exact returns the bytes of a path that JSON cannot hold as text, or nil.
func exact(path string) []byte {
	if utf8.ValidString(path) {
		return nil
	}
	return []byte(path)
}

// OfChange returns the line for a change of the tree. ok is false if it changes neither names nor rights,
// and discards no content.
func OfChange(c *changes.Observation) (l Line, ok bool) {
	l = Line{Event: string(c.Kind), Path: c.Path, To: c.To, PathBytes: exact(c.Path), ToBytes: exact(c.To), Inode: c.Ino,
		Account: c.By.Account, Host: c.Host, Mount: c.Mount, Session: c.Session, Certificate: c.Certificate}
	if c.By.Known {
		l.UID = new(c.By.UID)
	}
	switch _, isTree := c.Op.(*fs.RemoveTree); {
	case isTree:
		l.Event = "remove-tree"
	case c.Uploads: // one line, without the temporary name
		if c.Kind != fs.ChangeRename {
			return l, false
		}
		l.Event, l.Detail = "replace", fmt.Sprintf("replaces inode %d", c.Replaced)
		l.Path, l.PathBytes, l.To, l.ToBytes = l.To, l.ToBytes, "", nil
	case c.Kind == fs.ChangeUnlink, c.Kind == fs.ChangeRmdir:
	case c.Kind == fs.ChangeRename:
		if c.Replaced != 0 {
			l.Detail = fmt.Sprintf("replaces inode %d", c.Replaced)
		}
	case c.Nlink == 0, c.Kind == fs.ChangeWrite: // a file without a name gets a line with its link
		return l, false
	case c.Kind == fs.ChangeTruncate:
		if !c.Discards {
			return l, false
		}
		if c.Attr.Size == 0 {
			l.Event = "replace"
		} else {
			l.Detail = fmt.Sprintf("to %d bytes", c.Attr.Size)
		}
	case c.Kind == fs.ChangeAttr, c.Kind == fs.ChangeXattr:
		if state.ChangesRightsOf(c.Op) == 0 && !protects[c.Xattr] {
			return l, false
		}
		l.Event, l.Name = "rights", c.Xattr
		fallthrough
	default:
		l.Detail = fmt.Sprintf("mode %04o, owner %d:%d", c.Attr.Mode, c.Attr.UID, c.Attr.GID)
	}
	l.qualifyPath(c)
	return l, true
}

// qualifyPath says if the path is one of several that may have been used. Without a path it gives the name.
func (l *Line) qualifyPath(c *changes.Observation) {
	switch names := c.Op.Effects().Names; {
	case len(names) == 0 && c.Nlink > 1 && c.Type != fs.TypeDir:
		l.Links = c.Nlink
	case len(names) > 0 && l.Path == "":
		l.Name = names[0].Name
	}
}

// protects has the extended attributes that give rights or protect files, besides the access ACL.
var protects = map[string]bool{fs.XattrACLDefault: true, fs.CapabilityXattr: true, fs.XattrInodeFlags: true,
	fs.XattrTrash: true, fs.XattrEmptyTrash: true}
