package state

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// Reads of the trash; see DESIGN.md, "The trash".

// Trash is the state of the whole trash.
type Trash = record.Trash

// TrashTick is the step in which the leader must advance Trash.Clock, in seconds.
const TrashTick = record.TrashTick

// Trash returns nil if the cluster keeps no deleted files.
func (v clusterView) Trash() (*Trash, error) { return record.ReadTrash(v.r) }

// trashDir is the trash of one directory, in a View of fs.Trash.
type trashDir struct {
	View
	ino     fs.Ino
	removal *record.Deleted // of the directory itself; nil: it exists
}

func (v View) openTrashDir(dir fs.Ino) (trashDir, error) {
	if _, err := v.dir(dir); err != nil {
		return trashDir{}, err
	}
	if busy, err := record.Has(v.r, record.RemovalKey(dir)); err != nil || busy {
		return trashDir{}, cmp.Or(err, fmt.Errorf("directory %d is still being removed: %w", dir, fs.ErrBusy))
	}
	removal, _, _, err := record.LastName(v.r, dir)
	return trashDir{v, dir, removal}, err
}

// earlierDeletion resolves a result of fs.EarlierInTrash. It returns 0 for any other name.
func (v View) earlierDeletion(dir fs.Ino, name string) (fs.Cookie, error) {
	at := strings.LastIndex(name, ".~-")
	if at < 0 {
		return 0, nil
	}
	var of record.Deletions
	_, err := record.Get(v.r, record.NewestKey(dir, name[:at]), &of)
	for i, cookie := range of.Older {
		if name == fs.EarlierInTrash(name[:at], len(of.Older)-i) {
			return cookie, err
		}
	}
	return 0, err
}

// lookupDeleted is Lookup in the trash.
func (v View) lookupDeleted(dir fs.Ino, name string) (fs.Attr, error) {
	if _, err := v.openTrashDir(dir); err != nil {
		return fs.Attr{}, err
	}
	var of record.Deletions
	newest, err := record.Get(v.r, record.NewestKey(dir, name), &of)
	if err != nil {
		return fs.Attr{}, err
	}
	cookie := of.Newest
	if !newest {
		if cookie, err = v.earlierDeletion(dir, name); err != nil {
			return fs.Attr{}, err
		}
	}
	numbered := cookie == 0
	if numbered {
		number := strings.TrimSuffix(name, "~")
		n, _ := strconv.ParseUint(number[strings.LastIndexByte(number, '~')+1:], 10, 64) // no name has the cookie 0
		cookie = fs.Cookie(n)
	}
	d, err := record.ReadDeleted(v.r, dir, cookie)
	if d == nil || numbered && name != record.OlderName(d.Name, cookie) {
		return fs.Attr{}, cmp.Or(err, fmt.Errorf("look up %q in the trash of %d: %w", name, dir, fs.ErrNotExist))
	}
	return v.Getattr(d.Ino)
}

// listDeleted is Readdir in the trash. A removed directory lists only the names that went with it, so
// that a copy of it is the directory as it was.
func (v View) listDeleted(dir fs.Ino, after fs.Cookie, limit int) (l fs.Listing, err error) {
	t, err := v.openTrashDir(dir)
	if err != nil {
		return l, err
	}
	whole, err := v.Trash()
	if err != nil {
		return l, err
	}
	l.End = whole.NextCookie
	err = record.EachDeleted(v.r, dir, after, func(c fs.Cookie, d *record.Deleted) (bool, error) {
		e, err := t.listedEntry(c, d)
		if e.Name != "" {
			l.Entries = append(l.Entries, e)
		}
		return len(l.Entries) < limit, err
	})
	return l, err
}

// listedEntry returns the zero value for a name that is not listed.
func (t trashDir) listedEntry(c fs.Cookie, d *record.Deleted) (fs.Dirent, error) {
	name, err := t.listedName(c, d)
	if name == "" {
		return fs.Dirent{}, err
	}
	i, err := record.ReadInode(t.r, d.Ino)
	if i == nil {
		return fs.Dirent{}, err
	}
	t.mark(&i.Attr)
	return fs.Dirent{Name: name, Cookie: c, Attr: i.Attr}, nil
}

// listedName returns "" for a name that is not listed.
func (t trashDir) listedName(c fs.Cookie, d *record.Deleted) (string, error) {
	newest, err := record.IsNewest(t.r, t.ino, d.Name, c)
	switch {
	case err != nil || t.removal != nil && !(newest && t.removal.Includes(c, d)):
		return "", err
	case newest:
		return d.Name, nil
	}
	return record.OlderName(d.Name, c), nil
}

// trashState returns the value of fs.XattrTrashState.
func (v View) trashState(dir fs.Ino) ([]byte, error) {
	t, err := v.openTrashDir(dir)
	if err != nil {
		return nil, err
	}
	whole, err := v.Trash()
	if err != nil {
		return nil, err
	}
	// Names that were purged before the directory was removed could not mark it.
	s := fs.TrashState{Incomplete: t.removal != nil && (t.removal.Incomplete ||
		whole.LostUpTo != 0 && whole.LostUpTo >= t.removal.Since())}
	s.Exact = t.removal != nil && t.removal.From != 0
	if s.KeepSeconds, err = record.TrashTime(v.r, dir, v.ancestry().Inode); err != nil {
		return nil, err
	}
	if s.Emptying, err = record.Has(v.r, record.EmptyingKey(dir)); err != nil {
		return nil, err
	}
	if s.Emptying {
		s.NamesLeft = whole.Names
	}
	return json.Marshal(s)
}

// deleters returns the value of fs.XattrTrashDeleters.
func (v View) deleters(dir fs.Ino, after string) ([]byte, error) {
	cookie, err := strconv.ParseUint(after, 10, 63)
	if err != nil {
		return nil, fs.ErrNoXattr
	}
	t, err := v.openTrashDir(dir)
	if err != nil {
		return nil, err
	}
	page, size := []json.RawMessage{}, 0
	err = record.EachDeleted(v.r, dir, fs.Cookie(cookie), func(c fs.Cookie, d *record.Deleted) (bool, error) {
		name, err := t.listedName(c, d)
		if name == "" {
			return true, err
		}
		text, err := json.Marshal(fs.Deletion{Name: []byte(name), Cookie: c, By: d.By})
		page, size = append(page, text), size+len(text)
		return size < fs.XattrMax*3/4, err
	})
	if err != nil {
		return nil, err
	}
	return json.Marshal(page)
}

// TrashedName is a name in the trash.
type TrashedName struct {
	command.TrashedName
	Due uint64 // when it expires, by Trash.Clock
}

// TrashedNames lists at most limit names after past, which may be zero, in the order of their expiry.
func (v clusterView) TrashedNames(past TrashedName, limit int) (list []TrashedName, err error) {
	return v.namesByExpiry(record.TrashKey(record.TrashDue), past, limit)
}

// KeptBytes returns how many bytes of data a name keeps in the trash, or will when its orphan is reaped.
func (v clusterView) KeptBytes(at command.TrashedName) (uint64, error) {
	_, bytes, err := v.KeptFile(at)
	return bytes, err
}

// KeptFile is KeptBytes that also returns the owner of the file. That is 0 if the file is gone.
func (v clusterView) KeptFile(at command.TrashedName) (uid uint32, bytes uint64, err error) {
	d, err := record.ReadDeleted(v.r, at.Dir, at.Cookie)
	if d == nil {
		return 0, 0, err
	}
	k, err := record.ReadKept(v.r, d.Ino)
	if k != nil {
		if k.Cookie == at.Cookie {
			bytes = k.Inode.Used
		}
		return k.Inode.UID, bytes, nil
	}
	i, failed := record.ReadInode(v.r, d.Ino)
	if i == nil {
		return 0, 0, cmp.Or(err, failed)
	}
	if i.Nlink == 0 {
		bytes = i.Used
	}
	return i.UID, bytes, err
}

// NextEmptying returns a request to empty the trash, or the zero value if there is none. A request
// is not returned until the leader has finished all tree removals that began before it.
func (v clusterView) NextEmptying() (command.Emptying, error) {
	dirs, err := record.TrashDirs(v.r, record.TrashEmptying, 1)
	if err != nil || len(dirs) == 0 {
		return command.Emptying{}, err
	}
	var end record.TrashCookie
	if _, err = record.Get(v.r, record.EmptyingKey(dirs[0]), &end); err != nil {
		return command.Emptying{}, err
	}
	waits := false
	removals := record.TrashKey(record.TrashRemoval)
	err = record.Scan(v.r, removals, record.PrefixEnd(removals), func(_, value []byte) (bool, error) {
		var r record.Removal
		err := record.Decode(value, &r)
		waits = r.From < end.Cookie
		return !waits, err
	})
	if err != nil || waits {
		return command.Emptying{}, err
	}
	return command.Emptying{Dir: dirs[0], End: end.Cookie}, nil
}

// ToEmpty returns those of some names that a request to empty the trash covers. These include the
// names to which no path leads any more, because the request may have purged their directories.
func (v View) ToEmpty(e command.Emptying, names []TrashedName) (list []command.TrashedName, err error) {
	trash, _, err := v.at(fs.RootIno.In(fs.Trash))
	if err != nil {
		return nil, err
	}
	ends := map[fs.Ino]fs.Cookie{}
	for _, n := range names {
		end, known := ends[n.Dir]
		if !known {
			if end, err = v.endOfEmptying(trash, e, n.Dir); err != nil {
				return nil, err
			}
			ends[n.Dir] = end
		}
		if n.Cookie < end {
			list = append(list, n.TrashedName)
		}
	}
	return list, nil
}

// endOfEmptying returns a bound for one directory: the request e purges the deleted names there that
// have lower cookies. If the directory is in a tree that was removed before the request, there is no
// bound, because the background removal moves its names to the trash later.
func (v View) endOfEmptying(trash View, e command.Emptying, dir fs.Ino) (fs.Cookie, error) {
	below, err1 := trash.Within(dir, e.Dir)
	reachable, err2 := trash.Within(dir, fs.RootIno)
	present, err3 := record.ReadInode(v.r, dir)
	removal, _, _, err4 := record.LastName(v.r, dir)
	switch err := cmp.Or(err1, err2, err3, err4); {
	case err != nil || reachable && !below:
		return 0, err
	case removal == nil && (present == nil || present.Nlink == 0), // its own name has been purged
		removal != nil && removal.From != 0 && removal.From < e.End:
		return math.MaxUint64, nil
	}
	return e.End, nil
}

// policyOfExtents returns the policy of an inode that has extents. The blobs of a file in the trash
// keep the policy that they have.
func (v View) policyOfExtents(ino fs.Ino) (filePolicy, error) {
	p, err := record.PolicyOf(v.r, ino)
	if errors.Is(err, fs.ErrNotExist) {
		if kept, failed := record.Has(v.r, record.KeptKey(ino)); kept || failed != nil {
			return filePolicy{keep: true}, failed
		}
	}
	return filePolicy{Policy: p, found: true}, err
}

// describeDeleted tells an operator where to find a file that has no path.
func (v View) describeDeleted(ino fs.Ino) (string, error) {
	below := ""
	for at, depth := ino, 0; depth < record.AncestorsMax; depth++ {
		name, dir, _, err := record.LastName(v.r, at)
		if err != nil {
			return "", err
		}
		if name == nil {
			break
		}
		at, below = dir, "/"+name.Name+below
		if above, err := v.Path(dir); !errors.Is(err, fs.ErrNotExist) {
			return strings.TrimSuffix(above, "/") + below + ", in the trash", err
		}
	}
	return fmt.Sprintf("inode %d, which is deleted but still open, or in the trash", ino), nil
}
