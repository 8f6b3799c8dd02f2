package inotify

import (
	"strings"

	"dfs/fs"
	"dfs/fs/fusefs/internal/mounthelper"
)

const (
	hiddenName  = "x"
	unknownName = "?" // see fs.Change.Path
)

// plan returns the calls that replay a change of another mount, so that programs are notified that
// watch the given inodes. node converts an inode number to a node id.
func plan(c *fs.Change, watched map[fs.Ino]bool, node func(fs.Ino) uint64) []mounthelper.Call {
	name, dir := lastPart(c.Path), uint64(0)
	if watched[c.Dir] {
		dir = node(c.Dir)
	}
	switch c.Kind {
	case fs.ChangeCreate, fs.ChangeMkdir, fs.ChangeSymlink, fs.ChangeLink:
		if dir == 0 {
			return nil
		}
		return []mounthelper.Call{{Kind: mounthelper.CallCreate, Dir: dir, Name: name, Type: c.Type}}
	case fs.ChangeUnlink, fs.ChangeRmdir:
		return planRemoval(dir, name, c.Ino, c.Type, watched[c.Ino] && c.Nlink == 0, node)
	case fs.ChangeRename:
		return planMove(c, dir, name, watched, node)
	}
	return planTouch(c, dir, name, watched[c.Ino], node)
}

func lastPart(path string) string { return path[strings.LastIndexByte(path, '/')+1:] }

// planRemoval replays the removal of a name. gone means that the inode itself is watched and has
// lost its last name; then the kernel must also report its deletion.
func planRemoval(dir uint64, name string, ino fs.Ino, t fs.FileType, gone bool, node func(fs.Ino) uint64) []mounthelper.Call {
	e := mounthelper.Call{Kind: mounthelper.CallRemove, Dir: dir, Name: name, Type: t}
	if gone {
		e.Node = node(ino)
	}
	if dir == 0 {
		if !gone {
			return nil
		}
		e.Name = hiddenName
	}
	return []mounthelper.Call{e}
}

// planMove replays a rename. If only one of the two directories is watched, the hidden directory
// takes the place of the other one: the program gets only one half of the event pair, as with a
// local rename.
func planMove(c *fs.Change, dir uint64, name string, watched map[fs.Ino]bool, node func(fs.Ino) uint64) []mounthelper.Call {
	var list []mounthelper.Call
	e := mounthelper.Call{Kind: mounthelper.CallRename, Dir: dir, Name: name, ToName: lastPart(c.To), Type: c.Type}
	if watched[c.ToDir] {
		e.ToDir = node(c.ToDir)
	}
	if e.Dir == 0 {
		e.Name = hiddenName
	}
	if e.ToDir == 0 {
		e.ToName = hiddenName
	}
	if e.Dir != 0 || e.ToDir != 0 {
		list = append(list, e)
	}
	if c.Replaced != 0 {
		list = append(list, planRemoval(0, "", c.Replaced, c.ReplacedType, watched[c.Replaced] && c.Nlink == 0, node)...)
	}
	return list
}

// planTouch replays a change of data or attributes.
func planTouch(c *fs.Change, dir uint64, name string, watched bool, node func(fs.Ino) uint64) []mounthelper.Call {
	e := mounthelper.Call{Kind: mounthelper.CallSetattr, Dir: dir, Name: name, Node: node(c.Ino), Type: c.Type}
	if (c.Kind == fs.ChangeWrite || c.Kind == fs.ChangeTruncate) && c.Type == fs.TypeRegular {
		e.Kind = mounthelper.CallWrite
	}
	if dir == 0 || name == "" || name == unknownName {
		e.ByNode = true
		if !watched {
			return nil
		}
	}
	return []mounthelper.Call{e}
}

// planClose replays the close of a written file. A file that is open for writing cannot be executed
// (ETXTBSY), so a fake inode takes the place of an executable one. Only its directory gets the event then.
func planClose(dir fs.Ino, name string, a *fs.Attr, watched map[fs.Ino]bool, node func(fs.Ino) uint64) []mounthelper.Call {
	e := mounthelper.Call{Kind: mounthelper.CallClose, Node: node(a.Ino), Type: fs.TypeRegular, ByNode: true}
	if watched[dir] && name != unknownName {
		e.Dir, e.Name, e.ByNode = node(dir), name, false
	}
	isExecutable := a.Mode&0o111 != 0
	if e.ByNode && (isExecutable || !watched[a.Ino]) {
		return nil
	}
	if isExecutable {
		e.Kind, e.Node = mounthelper.CallCloseFake, 0
	}
	return []mounthelper.Call{e}
}
