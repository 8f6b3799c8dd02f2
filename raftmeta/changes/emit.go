package changes

import "dfs/fs"

func (s *Step) emitOp(op fs.Op, r *fs.Result, written map[fs.Ino]bool) {
	// partial: the default clause reports any other operation by its effects
	switch o := op.(type) {
	case *fs.Create:
		s.emitCreated(createKind(o.Type), r, dirEntry{o.Parent, o.Name}, o.Time)
	case *fs.Link:
		s.emitCreated(fs.ChangeLink, r, dirEntry{o.Parent, o.Name}, o.Time)
	case *fs.Unlink:
		s.emitRemoved(fs.ChangeUnlink, r, dirEntry{o.Parent, o.Name}, o.Time)
	case *fs.Rmdir:
		s.emitRemoved(fs.ChangeRmdir, r, dirEntry{o.Parent, o.Name}, o.Time)
	case *fs.RemoveTree:
		s.emitRemoved(fs.ChangeRmdir, r, dirEntry{o.Parent, o.Name}, o.Time)
	case *fs.Rename:
		s.emitRenamed(o, r)
	case *fs.Setattr:
		s.emitSetattr(o, r)
	case *fs.Setxattr:
		s.emitInode(fs.Change{Kind: fs.ChangeXattr, Time: o.Time, Xattr: o.Name}, r)
	case *fs.Removexattr:
		s.emitInode(fs.Change{Kind: fs.ChangeXattr, Time: o.Time, Xattr: o.Name}, r)
	case *fs.EmptyTrash: // as when root empties it
		s.emitInode(fs.Change{Kind: fs.ChangeXattr, Time: o.Time, Xattr: fs.XattrEmptyTrash}, r)
	default:
		if e := op.Effects(); e.Data != 0 {
			s.emitWrite(e.Time, r, written)
		} else if len(e.Changes) > 0 {
			s.emitInode(fs.Change{Kind: fs.ChangeAttr, Time: e.Time}, r)
		}
	}
	s.versions[r.Attr.Ino] = r.Attr.Version
	s.versions[r.Replaced.Ino] = r.Replaced.Version
}

func createKind(t fs.FileType) fs.ChangeKind {
	switch t {
	case fs.TypeDir:
		return fs.ChangeMkdir
	case fs.TypeSymlink:
		return fs.ChangeSymlink
	}
	return fs.ChangeCreate
}

// locate returns the location of a name, or nil if its directory is not in the tree any more.
func (s *Step) locate(at dirEntry) []*location {
	if w := s.entries.locate(at); w != nil {
		return []*location{w}
	}
	return nil
}

// emitCreated emits a new name. An inode that was created without a name is reported when it gets
// one.
func (s *Step) emitCreated(kind fs.ChangeKind, r *fs.Result, at dirEntry, t fs.Time) {
	if at.dir != 0 {
		s.addName(r.Attr.Ino, at)
	}
	s.emit(withInode(fs.Change{Kind: kind, Time: t}, &r.Attr), s.locate(at), nil)
}

func (s *Step) emitRemoved(kind fs.ChangeKind, r *fs.Result, at dirEntry, t fs.Time) {
	s.removeName(r.Attr.Ino, at)
	s.emit(withInode(fs.Change{Kind: kind, Time: t}, &r.Attr), s.locate(at), nil)
}

// emitRenamed emits a rename, or two for an exchange.
func (s *Step) emitRenamed(o *fs.Rename, r *fs.Result) {
	from, to := dirEntry{o.Parent, o.Name}, dirEntry{o.NewParent, o.NewName}
	if from == to || s.versions[r.Attr.Ino] == r.Attr.Version {
		return // rename(2) does nothing with two names of one inode
	}
	was, becomes := s.locate(from), s.locate(to)
	s.removeName(r.Attr.Ino, from)
	if r.Replaced.Ino != 0 {
		s.removeName(r.Replaced.Ino, to)
	}
	s.addName(r.Attr.Ino, to)
	c := withInode(fs.Change{Kind: fs.ChangeRename, Time: o.Time}, &r.Attr)
	if o.Flags&fs.RenameExchange == 0 {
		c.Replaced, c.ReplacedType, c.Nlink = r.Replaced.Ino, r.Replaced.Type, r.Replaced.Nlink
		s.emit(c, was, becomes)
		return
	}
	s.emit(c, was, becomes)
	s.addName(r.Replaced.Ino, from)
	s.emit(withInode(fs.Change{Kind: fs.ChangeRename, Time: o.Time}, &r.Replaced), becomes, was)
}

func (s *Step) addName(ino fs.Ino, at dirEntry) {
	s.entries.add(ino, at)
	s.e.t.names.put(at.dir, ino, at.name)
}

func (s *Step) removeName(ino fs.Ino, at dirEntry) {
	s.entries.remove(ino, at)
	s.e.t.names.drop(at.dir, ino, at.name)
}

// emitSetattr emits a truncation or a change of attributes, or both. Times that are set by a
// truncation are not reported separately.
func (s *Step) emitSetattr(o *fs.Setattr, r *fs.Result) {
	if o.Set&fs.SetSize != 0 {
		s.emitInode(fs.Change{Kind: fs.ChangeTruncate, Time: o.Time}, r)
	}
	if o.Set&(fs.SetMode|fs.SetUID|fs.SetGID) != 0 || o.Set&fs.SetSize == 0 {
		s.emitInode(fs.Change{Kind: fs.ChangeAttr, Time: o.Time}, r)
	}
}

// emitWrite emits the first write to an inode in the transaction and ignores the others.
func (s *Step) emitWrite(t fs.Time, r *fs.Result, written map[fs.Ino]bool) {
	if !written[r.Attr.Ino] {
		written[r.Attr.Ino] = true
		s.emitInode(fs.Change{Kind: fs.ChangeWrite, Time: t}, r)
	}
}

func (s *Step) emitInode(c fs.Change, r *fs.Result) {
	s.emit(withInode(c, &r.Attr), s.entries.locations(r.Attr.Ino), nil)
}

func withInode(c fs.Change, a *fs.Attr) fs.Change {
	c.Ino, c.Type, c.Nlink = a.Ino, a.Type, a.Nlink
	return c
}
