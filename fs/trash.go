package fs

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// The trash keeps deleted files for a while. It is read like a snapshot: dir.In(Trash) is a
// directory with the names that were deleted from dir. See docs/trash.md.
const (
	// Trash is the number of the trash among the snapshots. Unlike them, it changes.
	Trash = SnapshotIDMax
	// TrashName is the name of the trash in SnapshotDir. It is not listed there.
	TrashName = ".trash"

	// XattrTrash is the extended attribute of a directory that says how long the files that are
	// deleted below it are kept; see TrashSetting. The nearest valid one that covers a file decides.
	XattrTrash = "user.dfs.trash"
	// XattrEmptyTrash makes the leader purge all that has been deleted below a directory so far,
	// whenever it is set there.
	XattrEmptyTrash = "trusted.dfs.empty-trash"
	// XattrTrashState is an unlisted attribute of each directory in the trash: a TrashState as JSON.
	XattrTrashState = "user.dfs.trash-state"

	// TrashOff is the value of XattrTrash with which nothing is kept.
	TrashOff = "off"
	// TrashTimeDefault applies where no directory has XattrTrash.
	TrashTimeDefault = 24 * time.Hour
	// TrashTimeMin and TrashTimeMax bound the value of XattrTrash.
	TrashTimeMin = time.Minute
	TrashTimeMax = 90 * 24 * time.Hour
	// TrashVersionsMax is how many deleted files of one name a directory keeps for their whole time. The
	// state machine depends on it.
	TrashVersionsMax = 100
	// TrashDepthMax is how many directories above a deleted file are asked for XattrTrash.
	TrashDepthMax = 256
)

// InTrash reports whether an inode number refers to the trash.
func (i Ino) InTrash() bool {
	s, _ := i.Snapshot()
	return s == Trash
}

// EarlierInTrash returns the name under which the trash offers an older deletion of name. back is 0
// for the last deletion, 1 for the one before, and so on. Listings omit the names with back > 0.
func EarlierInTrash(name string, back int) string {
	if back == 0 {
		return name
	}
	return fmt.Sprintf("%s.~-%d~", name, back)
}

// versionSuffix is what the trash appends to the names of older deletions.
var versionSuffix = regexp.MustCompile(`\.~-?[0-9]+~$`)

// NameBeforeTrash returns the name that an entry of the trash had before its deletion.
func NameBeforeTrash(name string) string { return versionSuffix.ReplaceAllString(name, "") }

// TrashSetting is a value of XattrTrash. Root's settings cover all files. Other users can only make
// personal ones, which count from feature level 19 on.
type TrashSetting struct {
	Keep     time.Duration // 0: the files are not kept
	Personal bool          // it covers only the files of Owner
	Owner    uint32
}

// ownerMark separates the time of a personal TrashSetting from its owner.
const ownerMark = " uid="

// ParseTrashSetting decodes TrashOff or a time as time.ParseDuration takes it, perhaps followed by
// " uid=NUMBER". The state machine depends on it, so what it accepts must not change.
func ParseTrashSetting(value []byte) (s TrashSetting, ok bool) {
	keep, owner, personal := strings.Cut(string(value), ownerMark)
	if personal {
		uid, err := strconv.ParseUint(owner, 10, 32)
		if err != nil {
			return s, false
		}
		s.Personal, s.Owner = true, uint32(uid)
	}
	if keep == TrashOff {
		return s, true
	}
	var err error
	s.Keep, err = time.ParseDuration(keep)
	return s, err == nil && s.Keep >= TrashTimeMin && s.Keep <= TrashTimeMax
}

// Covers reports whether the setting applies to the files of a user.
func (s TrashSetting) Covers(owner uint32) bool { return !s.Personal || s.Owner == owner }

// PersonalTrashSetting returns a value of XattrTrash with the same time, for the files of one user.
func PersonalTrashSetting(value []byte, owner uint32) []byte {
	keep, _, _ := strings.Cut(string(value), ownerMark)
	return fmt.Appendf(nil, "%s%s%d", keep, ownerMark, owner)
}

// TrashState describes the trash of one directory.
type TrashState struct {
	// KeepSeconds is how long the files of the directory's owner are kept if they are deleted now.
	KeepSeconds uint64 `json:"keep_seconds"`
	// Incomplete says of a removed directory that some of its files may not be in the trash.
	Incomplete bool `json:"incomplete"`
	// A removed directory lists the names that its removal took. Exact says that the removal was one
	// RemoveTree, and ByProcess that these are the names which the process of the rmdir has deleted.
	// Without both, they are a guess.
	Exact     bool `json:"exact,omitempty"`
	ByProcess bool `json:"by_process,omitempty"`
	// HasEarlier says of a removed directory that the trash has other names of it; see XattrTrashEarlier.
	HasEarlier bool `json:"has_earlier,omitempty"`
	Emptying   bool `json:"emptying"` // somebody has asked to empty it, and the leader has not finished
	// NamesLeft is set while Emptying. It counts the names in the trash of all directories.
	NamesLeft uint64 `json:"names_left,omitempty"`
}

// EmptyTrash makes the leader purge the files of one user that have been deleted below a directory so
// far. It needs feature level 19. ErrBusy: the leader is still emptying that directory for somebody else.
type EmptyTrash struct {
	Dir   Ino
	Owner uint32
	Time  Time
}

func (o *EmptyTrash) Effects() Effects { return Effects{Changes: []Ino{o.Dir}} }
func (o *EmptyTrash) Describe() string {
	return fmt.Sprintf("empty the trash of user %d below %d", o.Owner, o.Dir)
}
func (*EmptyTrash) isOp() {}

// Remover is the user whose permissions apply to a RemoveTree.
type Remover struct {
	Root   bool // has all permissions
	UID    uint32
	Groups []uint32 // including the primary one
}

// RemoveTree takes the name of a directory away, whatever it contains. The directory becomes an
// orphan, and the leader removes its entries in the background. Only Checks may come before it in its
// transaction, and after it only one Rename to the same name, which leaders up to 0.3.0 refuse with
// ErrInvalid. It needs feature level 10.
//
// The leader first checks that By could remove every name in the tree, and refuses with ErrAccess
// or ErrPermission otherwise. ErrBusy: the tree kept changing during that check, or the check took
// too long. After any refusal the caller can still remove the files one by one.
type RemoveTree struct {
	Parent Ino
	Name   string
	By     Remover
	Time   Time
}

func (o *RemoveTree) Effects() Effects {
	return Effects{Changes: []Ino{o.Parent}, Names: []Name{{o.Parent, o.Name}}}
}
func (o *RemoveTree) Describe() string { return fmt.Sprintf("remove tree %d/%s", o.Parent, o.Name) }
func (*RemoveTree) isOp()              {}

// MaySwitchTrashOn reports whether an operation changes XattrTrash to anything but TrashOff.
func MaySwitchTrashOn(op Op) bool {
	if set, ok := op.(*Setxattr); ok {
		return set.Name == XattrTrash && string(set.Value) != TrashOff
	}
	remove, ok := op.(*Removexattr)
	return ok && remove.Name == XattrTrash
}

// Deleter is who has deleted a name. All of it is unknown for deletions below feature level 15, and the
// Actor for those by a mount of 0.2.0 or older.
type Deleter struct {
	Actor
	Host string
}

const (
	// XattrTrashDeleters, followed by a Cookie, is an unlisted attribute of each directory in the trash.
	// It has the Deletions of some entries after that cookie, as JSON. The list is empty only at the end.
	XattrTrashDeleters = "user.dfs.trash-deleters."
	// XattrTrashEarlier is the same for the names that a removed directory does not list, because they
	// were deleted before its removal.
	XattrTrashEarlier = "user.dfs.trash-earlier."
)

// Deletion says who has deleted an entry of a directory in the trash.
type Deletion struct {
	Name   []byte
	Cookie Cookie
	By     Deleter
}

// ReadDeleters returns who has deleted the entries of a directory in the trash, by their names. It
// covers at least the cookies above after, up to last. getxattr reads the directory's attributes.
func ReadDeleters(after, last Cookie, getxattr func(name string) ([]byte, error)) (map[string]Deleter, error) {
	list, err := ReadDeletions(XattrTrashDeleters, after, last, getxattr)
	found := map[string]Deleter{}
	for _, d := range list {
		found[string(d.Name)] = d.By
	}
	return found, err
}

// ReadDeletions reads the pages of XattrTrashDeleters or XattrTrashEarlier, as ReadDeleters does.
func ReadDeletions(xattr string, after, last Cookie, getxattr func(name string) ([]byte, error)) (list []Deletion, _ error) {
	for after < last {
		var page []Deletion
		text, err := getxattr(fmt.Sprintf("%s%d", xattr, after))
		if err == nil {
			err = json.Unmarshal(text, &page)
		}
		if err != nil || len(page) == 0 || page[len(page)-1].Cookie <= after {
			return list, err
		}
		list, after = append(list, page...), page[len(page)-1].Cookie
	}
	return list, nil
}
