package fs

import (
	"encoding/json"
	"fmt"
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
	// deleted below it are kept; see ParseTrashTime. The nearest directory with a valid one decides.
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

// ParseTrashTime decodes a value of XattrTrash: TrashOff, which is 0, or a time as
// time.ParseDuration takes it. The state machine depends on it, so what it accepts must not change.
func ParseTrashTime(value []byte) (keep time.Duration, ok bool) {
	if len(value) == 0 || string(value) == TrashOff {
		return 0, len(value) > 0
	}
	keep, err := time.ParseDuration(string(value))
	return keep, err == nil && keep >= TrashTimeMin && keep <= TrashTimeMax
}

// TrashState describes the trash of one directory.
type TrashState struct {
	KeepSeconds uint64 `json:"keep_seconds"` // how long files that are deleted now are kept; 0: not at all
	// Incomplete says of a removed directory that some of its files may not be in the trash.
	Incomplete bool `json:"incomplete"`
	// Exact says of a removed directory that it lists no file that was deleted before its removal.
	Exact    bool `json:"exact,omitempty"`
	Emptying bool `json:"emptying"` // XattrEmptyTrash was set on it, and the leader has not finished
	// NamesLeft is set while Emptying. It counts the names in the trash of all directories.
	NamesLeft uint64 `json:"names_left,omitempty"`
}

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

// XattrTrashDeleters, followed by a Cookie, is an unlisted attribute of each directory in the trash. It has
// the Deletions of some entries after that cookie, as JSON. The list is empty only at the end.
const XattrTrashDeleters = "user.dfs.trash-deleters."

// Deletion says who has deleted an entry of a directory in the trash.
type Deletion struct {
	Name   []byte
	Cookie Cookie
	By     Deleter
}

// ReadDeleters returns who has deleted the entries of a directory in the trash, by their names. It
// covers at least the cookies above after, up to last. getxattr reads the directory's attributes.
func ReadDeleters(after, last Cookie, getxattr func(name string) ([]byte, error)) (map[string]Deleter, error) {
	found := map[string]Deleter{}
	for after < last {
		var page []Deletion
		text, err := getxattr(fmt.Sprintf("%s%d", XattrTrashDeleters, after))
		if err == nil {
			err = json.Unmarshal(text, &page)
		}
		if err != nil || len(page) == 0 || page[len(page)-1].Cookie <= after {
			return found, err
		}
		for _, d := range page {
			found[string(d.Name)], after = d.By, d.Cookie
		}
	}
	return found, nil
}
