package statetest

import (
	"slices"

	"dfs/fs"
)

func (g *Generator) op(c *client) fs.Op {
	switch g.choose(28) {
	case 0, 1, 2, 3, 4, 5:
		return g.create(c)
	case 6, 7:
		return &fs.Link{Ino: g.pickEntry(fs.TypeRegular, fs.TypeSymlink, fs.TypeFIFO).ino, Parent: g.dir(), Name: g.name(),
			Time: g.tick()}
	case 8, 9:
		s := g.pickEntry(fs.TypeRegular, fs.TypeSymlink, fs.TypeFIFO, fs.TypeChar)
		return &fs.Unlink{Parent: s.dir, Name: s.name, Time: g.tick()}
	case 10:
		s := g.pickEntry(fs.TypeDir)
		return &fs.Rmdir{Parent: s.dir, Name: s.name, Time: g.tick()}
	case 11, 12, 13:
		return g.rename()
	case 14:
		return g.setattr()
	case 15, 16, 17, 18:
		return g.write()
	case 19:
		return &fs.Allocate{Ino: g.file(), Off: g.offset(), Len: uint64(g.choose(sizeMax / 2)),
			Mode: fs.AllocateMode(g.choose(4)), KeepSize: g.choose(2) == 0, Time: g.tick(),
			KillPriv: g.choose(2) == 0}
	case 20, 21:
		return &fs.Clone{Src: g.file(), SrcOff: g.offset() / 2, Dst: g.file(), DstOff: g.offset(),
			Len: uint64(g.choose(sizeMax)), Time: g.tick(), KillPriv: g.choose(2) == 0}
	case 22:
		return &fs.Removexattr{Ino: g.anyEntry().ino, Name: "user." + names[g.choose(2)], Time: g.tick()}
	case 23, 24:
		if g.choose(6) == 0 {
			return &fs.Removexattr{Ino: g.anyEntry().ino,
				Name: []string{fs.XattrACLAccess, fs.XattrACLDefault}[g.choose(2)], Time: g.tick()}
		}
		return g.setACL()
	case 25:
		return &fs.UpdateAtime{Ino: g.anyEntry().ino, Seen: g.now - fs.Time(g.choose(40)), Time: g.tick()}
	case 26:
		s := g.anyEntry()
		return &fs.CheckName{Parent: s.dir, Name: s.name, Ino: []fs.Ino{s.ino, s.ino, g.file(), 0}[g.choose(4)]}
	}
	return &fs.Setxattr{Ino: g.anyEntry().ino, Name: "user." + names[g.choose(2)], Value: make([]byte, g.choose(5)),
		Flags: fs.XattrFlags(g.choose(3)), Time: g.tick()}
}

// applyOp executes an operation for a session that is bound to root.
func (m *Model) applyOp(root fs.Ino, op fs.Op) (fs.Result, fs.Code) {
	switch o := op.(type) {
	case *fs.Create:
		return m.create(o)
	case *fs.Link:
		return m.link(o)
	case *fs.Unlink:
		return m.remove(o.Parent, o.Name, o.Time, false)
	case *fs.Rmdir:
		return m.remove(o.Parent, o.Name, o.Time, true)
	case *fs.Rename:
		return m.rename(o)
	case *fs.Setattr:
		return m.setattr(o)
	case *fs.Write:
		return m.write(o)
	case *fs.Allocate:
		return m.allocate(o)
	case *fs.Clone:
		return m.clone(o)
	case *fs.Setxattr:
		return m.setxattr(o)
	case *fs.Removexattr:
		return m.removexattr(o)
	case *fs.Remap:
		return m.remap(o)
	case *fs.CheckName:
		return fs.Result{}, m.checkName(o)
	case *fs.UpdateAtime:
		if f := m.inodes[o.Ino]; f != nil && (root == fs.RootIno || root == o.Ino || m.below(root)[o.Ino]) {
			if f.attr.Atime == o.Seen {
				f.attr.Atime = o.Time
			}
			return m.result(f, nil, nil), fs.CodeOK
		}
		return fs.Result{}, fs.CodeOK
	default:
		panic("statetest: the model does not know this operation")
	}
}

// inScope reports whether a session may execute an operation.
func (m *Model) inScope(s *session, op fs.Op) bool {
	if s.Root == fs.RootIno {
		return true
	}
	below := m.below(s.Root)
	in := func(inos ...fs.Ino) bool {
		return !slices.ContainsFunc(inos, func(ino fs.Ino) bool { return !below[ino] && ino != s.Root })
	}
	// This does not use fs.Effects, so that the model checks them.
	switch o := op.(type) {
	case *fs.Create:
		return (o.Parent == 0 || in(o.Parent)) && (o.Parent != 0 || o.Near == 0 || in(o.Near)) && s.allocated(o.Ino)
	case *fs.Link:
		return in(o.Ino, o.Parent)
	case *fs.Unlink:
		return in(o.Parent)
	case *fs.Rmdir:
		return in(o.Parent)
	case *fs.CheckName:
		return in(o.Parent)
	case *fs.Rename:
		return in(o.Parent, o.NewParent)
	case *fs.Setattr:
		return in(o.Ino)
	case *fs.Write:
		foreign := func(e fs.Extent) bool { return !e.Inline() && e.Blob.Session != s.ID }
		return in(o.Ino) && !slices.ContainsFunc(o.Extents, foreign)
	case *fs.Allocate:
		return in(o.Ino)
	case *fs.Clone:
		return in(o.Src, o.Dst)
	case *fs.Setxattr:
		return in(o.Ino)
	case *fs.Removexattr:
		return in(o.Ino)
	case *fs.UpdateAtime:
		return true
	case *fs.Check, *fs.Remap:
		return false
	default:
		panic("statetest: the model does not know the inodes of this operation")
	}
}
