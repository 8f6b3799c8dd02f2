package record

import (
	"encoding/binary"
	"fmt"
	"unicode/utf8"

	"dfs/fs"
	"dfs/fs/wire"
	"dfs/raftmeta/command"
)

// The second byte of a key of the kind KeyTrash says what it is. See DESIGN.md, "The trash".
const (
	TrashDue      = 'd' // jd<due><cookie>: TrashDir
	TrashEntry    = 'e' // je<dir><cookie>: Deleted
	TrashInode    = 'i' // ji<ino>: Kept
	TrashNewest   = 'n' // jn<dir><name>: Deletions
	TrashOlder    = 'o' // jo<dir><OlderName>: Deletions, with the one cookie
	TrashEmptying = 'p' // jp<dir>: Emptying
	TrashRemoval  = 'r' // jr<dir>: Removal
	TrashGlobal   = 's' // js: Trash
	TrashStage    = 't' // jt<dir>: Empty, for a stage
	TrashOwned    = 'u' // ju<share><due><cookie>: TrashDir
	TrashOwner    = 'w' // jw<share>: Share
)

// TrashKey returns a key of the trash, or the beginning of such keys.
func TrashKey(what byte, numbers ...uint64) []byte {
	key := append(make([]byte, 0, max(18, 2+8*len(numbers))), KeyTrash, what)
	for _, n := range numbers {
		key = binary.BigEndian.AppendUint64(key, n)
	}
	return key
}

func DueKey(due uint64, c fs.Cookie) []byte     { return TrashKey(TrashDue, due, uint64(c)) }
func DeletedKey(dir fs.Ino, c fs.Cookie) []byte { return TrashKey(TrashEntry, uint64(dir), uint64(c)) }
func KeptKey(ino fs.Ino) []byte                 { return TrashKey(TrashInode, uint64(ino)) }
func NewestKey(dir fs.Ino, name string) []byte {
	return append(TrashKey(TrashNewest, uint64(dir)), name...)
}
func EmptyingKey(dir fs.Ino) []byte { return TrashKey(TrashEmptying, uint64(dir)) }
func StageKey(dir fs.Ino) []byte    { return TrashKey(TrashStage, uint64(dir)) }
func RemovalKey(dir fs.Ino) []byte  { return TrashKey(TrashRemoval, uint64(dir)) }

// OlderName is the name in the trash of a file whose name has been deleted again since.
func OlderName(name string, c fs.Cookie) string {
	suffix := fmt.Sprintf(".~%d~", c)
	end := min(len(name), fs.NameMax-len(suffix))
	for end > 0 && end < len(name) && !utf8.RuneStart(name[end]) {
		end--
	}
	return name[:end] + suffix
}

// OlderKey returns the key by which a sorted listing finds an OlderName.
func OlderKey(dir fs.Ino, name string, c fs.Cookie) []byte {
	return append(TrashKey(TrashOlder, uint64(dir)), OlderName(name, c)...)
}

// TrashTick is the step in which the leader advances the clock of the trash, in seconds.
const TrashTick = 60

// Trash is the state of the whole trash. Without this record, nothing is kept.
type Trash struct {
	// Clock counts the seconds for which leaders have run while the trash was not empty. Unlike the
	// time of day, it never jumps.
	Clock      uint64
	NextCookie fs.Cookie // of the next deletion
	Names      uint64    // Deleted records
	Bytes      uint64    // mapped by Kept inodes
	LostUpTo   fs.Time   // the last time of deletion among the names that were purged early
	// SortedFrom is the cookie of the first trash entry that the sorted index covers, or 0 for none.
	// Such an entry gets an OlderKey when another file of the same name is deleted.
	SortedFrom fs.Cookie
	// PurgeEvent is the number of the newest Event about early purges, or 0. That event reports
	// PurgedNames and PurgedBytes.
	PurgeEvent, PurgedNames, PurgedBytes uint64
}

func (r *Trash) wire(c *wire.Coder) {
	c.Uint64(&r.Clock)
	wire.Uint(c, &r.NextCookie)
	c.Uint64(&r.Names)
	c.Uint64(&r.Bytes)
	wire.Int(c, &r.LostUpTo)
	wire.Required(c, 1, &r.SortedFrom, wire.Uint)
	wire.Required(c, 2, &r.PurgeEvent, wire.Uint)
	wire.Required(c, 3, &r.PurgedNames, wire.Uint)
	wire.Required(c, 4, &r.PurgedBytes, wire.Uint)
}

// IsSorted reports whether a sorted listing finds the deletion with a cookie, and all later ones.
func (r *Trash) IsSorted(c fs.Cookie) bool { return r.SortedFrom != 0 && c >= r.SortedFrom }

// Deleted is a name that was removed from a directory. Its inode may have other names, be an orphan,
// be Kept, or be gone.
type Deleted struct {
	Name string
	Ino  fs.Ino
	Time fs.Time // by the clock of the mount
	Due  uint64  // when it expires, by Trash.Clock
	// Of a directory that went with an fs.RemoveTree: the first cookie of that removal. Otherwise 0.
	From fs.Cookie
	// Of a directory: a name that went with it, at any depth, has been purged or was not kept.
	Incomplete bool
	By         fs.Deleter
	Share      ShareID // of the owner of the inode at the deletion
}

func (r *Deleted) wire(c *wire.Coder) {
	c.String(&r.Name)
	wire.Uint(c, &r.Ino)
	wire.Int(c, &r.Time)
	c.Uint64(&r.Due)
	wire.Uint(c, &r.From)
	c.Bool(&r.Incomplete)
	wire.Required(c, 1, &r.By, wireDeleter)
	wire.Required(c, 2, &r.Share, wire.Uint)
}

func wireDeleter(c *wire.Coder, d *fs.Deleter) {
	command.WireActor(c, &d.Actor)
	c.String(&d.Host)
}

// rmdirWindow is how long before an rmdir(2) by an unknown process the deletions in the directory count
// as a part of its removal: an hour.
const rmdirWindow fs.Time = 3600e9

// Since returns the time at which the removal of the directory r is taken to have begun, unless one of
// its names is older.
func (r *Deleted) Since() fs.Time {
	if r.From != 0 {
		return r.Time
	}
	return r.Time - rmdirWindow
}

// Includes reports whether a name in the directory r went with the directory.
func (r *Deleted) Includes(cookie fs.Cookie, name *Deleted) bool {
	switch {
	case r.From != 0:
		return cookie >= r.From
	case r.By.Process != 0:
		return name.By == r.By
	}
	return name.Time >= r.Since()
}

// Kept is the inode of a reaped orphan whose last name is in the trash. Its extents and extended
// attributes stay under their usual keys. No quota account pays for it.
type Kept struct {
	Cookie  fs.Cookie     // of the last name, which was in Inode.ParentDir
	Era     fs.SnapshotID // later snapshots do not have the inode
	Purging bool          // some of its extents have been deleted
	Inode   Inode
}

func (r *Kept) wire(c *wire.Coder) {
	wire.Uint(c, &r.Cookie)
	wire.Uint(c, &r.Era)
	c.Bool(&r.Purging)
	if c.Tagged() {
		r.Inode.wire(c)
		c.EndTags()
	}
}

// Orphan is the value of an orphan key.
type Orphan struct {
	Cookie fs.Cookie // of its last name in the trash, which may have been purged since; 0: none
}

func (r *Orphan) wire(c *wire.Coder) {
	wire.Required(c, 1, &r.Cookie, wire.Uint)
}

// Removal marks an orphaned directory that still has entries; see fs.RemoveTree.
type Removal struct {
	Time fs.Time
	From fs.Cookie // Trash.NextCookie when it began
	// Whole is the directory that fs.RemoveTree has named, if this is a part of it below PruneDepth.
	Whole fs.Ino
	By    fs.Deleter
}

func (r *Removal) wire(c *wire.Coder) {
	wire.Int(c, &r.Time)
	wire.Uint(c, &r.From)
	wire.Required(c, 1, &r.Whole, wire.Uint)
	wire.Required(c, 2, &r.By, wireDeleter)
}

// Deletions has the cookies of the last deletions of one name, at most fs.TrashVersionsMax.
type Deletions struct {
	Newest fs.Cookie
	Older  []fs.Cookie // the oldest first; these names may have been purged
}

func (r *Deletions) wire(c *wire.Coder) {
	wire.Uint(c, &r.Newest)
	wire.Required(c, 1, &r.Older, wireCookies)
}

// Emptying is a request to purge what was deleted below a directory.
type Emptying struct {
	End   fs.Cookie // of the first deletion that stays
	Share ShareID   // only the names of this owner; 0: all
}

func (r *Emptying) wire(c *wire.Coder) {
	wire.Uint(c, &r.End)
	wire.Required(c, 1, &r.Share, wire.Uint)
}

type TrashDir struct{ Dir fs.Ino }

func (r *TrashDir) wire(c *wire.Coder) { wire.Uint(c, &r.Dir) }

// find returns the value of a key, or nil if there is none.
func find[T any, P Pointer[T]](r Reader, key []byte) (P, error) {
	value := P(new(T))
	if ok, err := Get(r, key, value); err != nil || !ok {
		return nil, err
	}
	return value, nil
}

// ReadTrash returns nil if there is no such record, like the two functions below.
func ReadTrash(r Reader) (*Trash, error)           { return find[Trash](r, TrashKey(TrashGlobal)) }
func ReadKept(r Reader, ino fs.Ino) (*Kept, error) { return find[Kept](r, KeptKey(ino)) }

func ReadDeleted(r Reader, dir fs.Ino, c fs.Cookie) (*Deleted, error) {
	return find[Deleted](r, DeletedKey(dir, c))
}

// IsNewest reports whether a cookie is that of the last deletion of a name.
func IsNewest(r Reader, dir fs.Ino, name string, c fs.Cookie) (bool, error) {
	var of Deletions
	_, err := Get(r, NewestKey(dir, name), &of)
	return of.Newest == c, err
}

// LastName returns the last name of an orphan or a Kept inode, with its directory and cookie. The
// name is nil if it is not in the trash.
func LastName(r Reader, ino fs.Ino) (name *Deleted, dir fs.Ino, c fs.Cookie, err error) {
	k, err := ReadKept(r, ino)
	if err != nil {
		return nil, 0, 0, err
	}
	if k != nil {
		dir, c = k.Inode.ParentDir, k.Cookie
	} else {
		var o Orphan
		if _, err := Get(r, OrphanKey(ino), &o); err != nil || o.Cookie == 0 {
			return nil, 0, 0, err
		}
		i, err := FindInode(r, ino)
		if err != nil {
			return nil, 0, 0, err
		}
		dir, c = i.ParentDir, o.Cookie
	}
	name, err = ReadDeleted(r, dir, c)
	return name, dir, c, err
}

// EachDeleted calls fn for the names in the trash of a directory whose cookies are above past, until
// it returns false.
func EachDeleted(r Reader, dir fs.Ino, past fs.Cookie, fn func(fs.Cookie, *Deleted) (bool, error)) error {
	end := PrefixEnd(TrashKey(TrashEntry, uint64(dir)))
	return Scan(r, After(DeletedKey(dir, past)), end, func(key, value []byte) (bool, error) {
		var d Deleted
		if err := Decode(value, &d); err != nil {
			return false, err
		}
		cookie, err := KeyNumber(key, 10)
		if err != nil {
			return false, err
		}
		return fn(fs.Cookie(cookie), &d)
	})
}

// TrashDirs returns the directories that have a key of the kind TrashRemoval or TrashEmptying, at most
// limit of them.
func TrashDirs(r Reader, what byte, limit int) (list []fs.Ino, err error) {
	err = Scan(r, TrashKey(what), PrefixEnd(TrashKey(what)), func(key, _ []byte) (bool, error) {
		dir, err := KeyNumber(key, 2)
		list = append(list, fs.Ino(dir))
		return len(list) < limit, err
	})
	return list, err
}

// Above returns the directory above a directory, or the one that it was removed from. It is 0 for
// the root.
func (i *Inode) Above() fs.Ino {
	if i.Ino == fs.RootIno {
		return 0
	}
	return max(i.Parent, i.ParentDir) // one of them is 0
}

// trashTree reads the inodes of the present and the Kept ones, all as if they had a name.
type trashTree struct{ Reader }

// CopyInode implements inodeCopier.
func (t trashTree) CopyInode(ino fs.Ino) (*Inode, error) {
	i, err := ReadInode(t.Reader, ino)
	if err == nil && i == nil {
		var k *Kept
		if k, err = ReadKept(t.Reader, ino); k != nil && !k.Purging {
			i = &k.Inode
		}
	}
	if i == nil || i.Nameless {
		return nil, err
	}
	if i.IsDir() { // Nlink 1 tells find(1) that the number of subdirectories is unknown
		i.Nlink, i.Parent = 1, max(i.Parent, i.ParentDir)
	}
	i.Nlink = max(i.Nlink, 1)
	return i, nil
}

// ReadPresentOrKept returns nil for an inode that exists neither in the present nor in the trash.
func ReadPresentOrKept(now Reader, ino fs.Ino) (*Inode, error) { return trashTree{now}.CopyInode(ino) }

// openTrash is OpenSnapshot for fs.Trash. Only inodes, extents and extended attributes can be read.
func openTrash(now Reader) (Reader, error) {
	t, err := ReadTrash(now)
	if err == nil && t == nil {
		err = errNoTrash
	}
	return trashTree{now}, err
}

var errNoTrash = fmt.Errorf("the cluster has no trash: %w", fs.ErrNotExist)
