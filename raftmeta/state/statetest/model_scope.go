package statetest

import (
	"path"
	"slices"
	"strings"

	"dfs/fs"
)

func (m *Model) resolve(p string) (fs.Ino, fs.Code) {
	if p != "" && path.Clean(p) != p || strings.Contains(p, "\x00") {
		return 0, fs.CodeInvalid
	}
	at, names := m.inodes[fs.RootIno], strings.FieldsFunc(p, func(r rune) bool { return r == '/' })
	if slices.ContainsFunc(names, func(name string) bool { return len(name) > fs.NameMax }) {
		return 0, fs.CodeInvalid
	}
	for _, name := range names {
		child, ok := at.children[name]
		if !ok {
			return 0, fs.CodeNotExist
		}
		if at = m.inodes[child]; !at.isDir() {
			return 0, fs.CodeNotDir
		}
	}
	return at.attr.Ino, fs.CodeOK
}

func (s *session) allocated(ino fs.Ino) bool {
	return slices.ContainsFunc(s.inos, func(r fs.InoRange) bool { return ino >= r.From && ino < r.From+fs.Ino(r.N) })
}

// placeNameless puts an inode that a bound session created without a name into the session's root,
// which must exist.
func (s *session) placeNameless(m *Model, op fs.Op) fs.Code {
	o, ok := op.(*fs.Create)
	if !ok || o.Parent != 0 {
		return fs.CodeOK
	}
	home := s.Root
	if o.Near != 0 && m.level >= 15 && m.inodes[o.Near].tree != 0 {
		home = o.Near
	} else if home == fs.RootIno {
		return fs.CodeOK
	}
	if m.inodes[home] == nil {
		return fs.CodeNotExist
	}
	m.inodes[o.Ino].parentDir = home
	m.inodes[o.Ino].tree = m.inodes[home].tree
	return fs.CodeOK
}

func (s *session) hideParent(r fs.Result) fs.Result {
	for _, a := range []*fs.Attr{&r.Attr, &r.Parent, &r.Replaced} {
		if a.Ino == s.Root && s.Root != fs.RootIno && a.Parent != 0 {
			a.Parent = s.Root
		}
	}
	return r
}
