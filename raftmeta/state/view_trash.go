package state

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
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
	a, err := v.Getattr(d.Ino)
	a.Ctime = d.Time // as in listedEntry
	return a, err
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
	i.Ctime = d.Time // the inode may have changed since, through another name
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

// earlierName returns a name that a removed directory had lost before its removal, and otherwise "".
func (t trashDir) earlierName(c fs.Cookie, d *record.Deleted) (string, error) {
	if t.removal == nil || t.removal.Includes(c, d) {
		return "", nil
	}
	if newest, err := record.IsNewest(t.r, t.ino, d.Name, c); err != nil || !newest {
		return "", err
	}
	return d.Name, nil
}

func (v View) trashTimes(dir fs.Ino) (record.TrashTimes, error) {
	level, err := v.Level()
	if err != nil {
		return nil, err
	}
	return record.ReadTrashTimes(v.r, level, dir, v.ancestry().Inode)
}

// trashState returns the value of fs.XattrTrashState.
func (v View) trashState(dir *record.Inode) ([]byte, error) {
	t, err1 := v.openTrashDir(dir.Ino)
	whole, err2 := v.Trash()
	times, err3 := v.trashTimes(dir.Ino)
	emptying, err4 := record.Has(v.r, record.EmptyingKey(dir.Ino))
	if err := cmp.Or(err1, err2, err3, err4); err != nil {
		return nil, err
	}
	s := fs.TrashState{KeepSeconds: times.For(dir.UID), Emptying: emptying}
	if emptying {
		s.NamesLeft = whole.Names
	}
	if t.removal != nil {
		if err := t.describeRemoval(&s, whole); err != nil {
			return nil, err
		}
	}
	return json.Marshal(s)
}

// describeRemoval sets the fields that only a removed directory has.
func (t trashDir) describeRemoval(s *fs.TrashState, whole *Trash) error {
	s.Exact = t.removal.From != 0
	s.ByProcess = !s.Exact && t.removal.By.Process != 0
	s.Incomplete = t.removal.Incomplete
	since := t.removal.Since()
	err := record.EachDeleted(t.r, t.ino, 0, func(c fs.Cookie, d *record.Deleted) (bool, error) {
		earlier, err1 := t.earlierName(c, d)
		listed, err2 := t.listedName(c, d)
		s.HasEarlier = s.HasEarlier || earlier != ""
		if err := cmp.Or(err1, err2); err != nil || listed == "" {
			return true, err
		}
		since = min(since, d.Time)
		i, err := record.ReadInode(t.r, d.Ino) // it has gone if a later name of it was purged
		s.Incomplete = s.Incomplete || i == nil
		return true, err
	})
	// Names that were purged before the directory was removed could not mark it.
	s.Incomplete = s.Incomplete || whole.LostUpTo != 0 && whole.LostUpTo >= since
	return err
}

// deletions returns the value of fs.XattrTrashDeleters or fs.XattrTrashEarlier. It has the deletions for
// which nameOf returns a name.
func (v View) deletions(dir fs.Ino, after string,
	nameOf func(trashDir, fs.Cookie, *record.Deleted) (string, error),
) ([]byte, error) {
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
		name, err := nameOf(t, c, d)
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
