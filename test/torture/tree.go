package torture

import (
	"slices"
	"syscall"
)

// node is the inode that a name means; id 0: none. The id is the inode number, or a negative number
// while nobody knows the inode number.
type node struct {
	id        int64
	key       int64 // the first id, which stays when the number becomes known
	dir       bool
	full      bool // a directory has its file
	isForeign bool // another mount has changed the file while late work has yet to arrive
	owner     uint32
}

// isProtected reports whether the sticky bit keeps a user from removing the inode from a name.
func (n node) isProtected(at Name, user uint32) bool {
	return at.Dir == stickyDir && n.id != 0 && user != 0 && n.owner != user
}

// tree is what each name means. After the plainNames it has the inodes with conflict names, in no
// order. Late work needs a second one for a name only if the first could not be removed.
type tree [3 * plainNames]node

// find returns a place of an inode, or -1.
func (t *tree) find(key int64) int {
	return slices.IndexFunc(t[:], func(n node) bool { return n.key == key })
}

// links returns how many names an inode has, and how many names have an unknown inode number.
func (t *tree) links(id int64) (known, unknown int) {
	for _, n := range t {
		switch {
		case n.id == id:
			known++
		case n.id < 0 && !n.dir:
			unknown++
		}
	}
	return known, unknown
}

// bind records that a name belongs to the inode id, which was not known before. It returns false if
// that is impossible.
func (t tree) bind(at Name, id int64) (tree, bool) {
	old := t[at.index()].id
	if old == id {
		return t, true
	}
	if known, _ := t.links(id); old >= 0 || known > 0 {
		return t, false
	}
	for i := range t {
		if t[i].id == old {
			t[i].id = id
		}
	}
	return t, true
}

// apply returns the tree after operation r. It returns false if r cannot have had this result. If
// an operation on two names fails, the cause is the state of one of them; the other can be
// anything.
func (t tree) apply(r *Record) (tree, bool) {
	here, there := t[r.Name.index()], t[r.To.index()]
	if r.Errno != 0 {
		return t, t.explains(r, here, there)
	}
	switch r.Kind {
	case Create, Mkdir:
		return t.create(r, here)
	case Open:
		if here.id == 0 {
			return t.create(r, here)
		}
		t, same := t.bind(r.Name, int64(r.Ino))
		return t, same && !here.dir
	case Stat:
		if here.id == 0 || here.dir != r.IsDir {
			return t, false
		}
		return t.bind(r.Name, int64(r.Ino))
	case Peek:
		if !here.dir || here.full != r.Full {
			return t, false
		}
		return t.bind(r.Name, int64(r.Ino))
	case Unlink, Rmdir:
		t[r.Name.index()] = node{}
		return t, here.id != 0 && here.dir == (r.Kind == Rmdir) && !here.full && !here.isProtected(r.Name, r.User)
	case Take:
		t[r.Name.index()] = node{}
		return t, here.dir && !here.isProtected(r.Name, r.User)
	case Bring:
		t[r.Name.index()] = node{id: int64(r.Ino), key: int64(r.Ino), dir: true, full: true, owner: r.User}
		return t, (here.id == 0 || here.dir && !here.full) && !here.isProtected(r.Name, r.User)
	case Rename, NoReplace, Exchange:
		return t.rename(r, here, there)
	case listed:
		return t, r.There == (here.id != 0) && (!r.There || r.IsDir == here.dir)
	case linked:
		known, unknown := t.links(int64(r.Ino))
		return t, known <= int(r.Nlink) && int(r.Nlink) <= known+unknown
	}
	return t, true
}

func (t tree) create(r *Record, here node) (tree, bool) {
	id := int64(r.Ino)
	if id == 0 {
		id = -r.Call
	}
	known, _ := t.links(id)
	t[r.Name.index()] = node{id: id, key: id, dir: r.Kind == Mkdir, owner: r.User}
	return t, here.id == 0 && known == 0
}

func (t tree) rename(r *Record, here, there node) (tree, bool) {
	from, to := r.Name.index(), r.To.index()
	switch {
	case here.id == 0:
		return t, false
	case here.id == there.id: // both names mean the same inode: nothing happens, and nothing is checked
		return t, r.Kind != NoReplace
	case here.isProtected(r.Name, r.User) || there.isProtected(r.To, r.User):
		return t, false
	case r.Kind == Exchange:
		t[from], t[to] = there, here
		return t, there.id != 0
	case there.id == 0:
		t[from], t[to] = node{}, here
		return t, true
	case r.Kind == NoReplace:
		return t, false
	}
	t[from], t[to] = node{}, here
	return t, here.dir == there.dir && !there.full
}

// explains reports whether the error of r is right for t.
func (t *tree) explains(r *Record, here, there node) bool {
	switch r.Errno {
	case syscall.ESTALE:
		return true
	case syscall.ENOENT:
		if r.Kind == Create || r.Kind == Open || r.Kind == Mkdir || r.Kind == Bring {
			return false
		}
		return here.id == 0 || r.Kind == Exchange && there.id == 0
	case syscall.EEXIST:
		return (r.Kind == Create || r.Kind == Mkdir) && here.id != 0 || r.Kind == NoReplace && there.id != 0
	case syscall.EISDIR:
		return (r.Kind == Open || r.Kind == Unlink) && here.id != 0 && here.dir || r.Kind == Rename && there.id != 0 && there.dir
	case syscall.ENOTDIR:
		needsDir := r.Kind == Rmdir || r.Kind == Bring || r.Kind == Take || r.Kind == Peek
		return needsDir && here.id != 0 && !here.dir || r.Kind == Rename && there.id != 0 && !there.dir
	case syscall.ENOTEMPTY:
		return (r.Kind == Rmdir || r.Kind == Bring) && here.full || r.Kind == Rename && there.full
	case syscall.EPERM:
		replaces := r.Kind == Rename || r.Kind == Exchange
		return r.Kind != Create && r.Kind != Mkdir && here.isProtected(r.Name, r.User) || replaces && there.isProtected(r.To, r.User)
	}
	return false
}

// link returns what t may be after a link of an inode. There are several possibilities if it is not
// known which name means the inode.
func (t tree) link(r *Record) []tree {
	there := t[r.To.index()]
	switch r.Errno {
	case syscall.ENOENT, syscall.ESTALE: // the kernel believes that the inode has no name any more
		return []tree{t}
	case syscall.EEXIST:
		if there.id != 0 {
			return []tree{t}
		}
		return nil
	}
	if r.Errno != 0 || there.id != 0 {
		return nil
	}
	add := func(t tree) tree {
		t[r.To.index()] = t[slices.IndexFunc(t[:], func(n node) bool { return n.id == int64(r.Ino) })]
		return t
	}
	if known, _ := t.links(int64(r.Ino)); known > 0 {
		return []tree{add(t)}
	}
	var all []tree
	for i, n := range t {
		if n.id >= 0 || n.dir {
			continue
		}
		bound, _ := t.bind(Name{i / namesPerDir, i % namesPerDir}, int64(r.Ino))
		if !slices.Contains(all, add(bound)) {
			all = append(all, add(bound))
		}
	}
	return all
}
