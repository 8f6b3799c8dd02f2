package rescuedir

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"dfs/fs"
)

// Notes is the name of the file that explains the directory of a user.
const Notes = "README.txt"

const introduction = `Unsynced files of user %d on the dfs mount at %q, saved at %s.
Cause: %v.

The cluster may lack these changes, and others may have changed the files since. The next mount
of this filesystem delivers the changes, and removes this directory. If it cannot, "dfs rescue ls"
compares the files with the cluster, and "dfs rescue apply" puts them back. Then remove this
directory when you no longer need it.

If a program wrote to a file through a shared mapping (mmap), the copy lacks the stores that the
kernel had not yet written back, even if the file is listed as complete.
`

const aboutIncomplete = `
INCOMPLETE, in ` + incompleteTree + `/. Only the listed ranges are real. The rest was not changed, and must be taken
from the cluster. To put a range into a copy of the cluster's file:
  dd if=SAVED of=COPY bs=1M conv=notrunc iflag=skip_bytes,count_bytes oflag=seek_bytes \
     skip=OFFSET seek=OFFSET count=LENGTH
`

// replace writes a file in one step.
func (u *userDir) replace(name string, content []byte) error {
	next := u.path(name + ".new")
	err := u.root.WriteFile(next, content, 0o600)
	if err == nil {
		err = syncPath(u.root, next)
	}
	if err == nil {
		return u.root.Rename(next, u.path(name))
	}
	if removed := u.root.Remove(next); !errors.Is(removed, os.ErrNotExist) {
		return errors.Join(err, removed)
	}
	return err
}

// notes quotes all names, because they may contain any byte.
func (u *userDir) notes() string {
	var complete, incomplete, failed, names strings.Builder
	for _, e := range slices.SortedFunc(slices.Values(u.entries), func(a, b *entry) int { return cmp.Compare(a.Path, b.Path) }) {
		switch e.tree {
		case completeTree:
			fmt.Fprintf(&complete, "%s\n", e.describe())
		case incompleteTree:
			fmt.Fprintf(&incomplete, "%s\n", e.describe())
			if e.whyIncomplete != nil {
				fmt.Fprintf(&incomplete, "    because: %q\n", e.whyIncomplete)
			}
			for _, r := range e.realRanges() {
				fmt.Fprintf(&incomplete, "    offset %d length %d\n", r.From, r.To-r.From)
			}
		default:
			fmt.Fprintf(&failed, "%q: %q\n", e.Path, e.whyFailed)
		}
	}
	for _, n := range u.names {
		fmt.Fprintf(&names, "%s\n", n.describe())
	}
	return fmt.Sprintf(introduction, u.uid, u.job.Mount, u.job.Time.Format(time.RFC3339), u.job.Cause) +
		section("\nComplete, in "+completeTree+"/:\n", &complete) + section(aboutIncomplete, &incomplete) +
		section("\nNOT SAVED:\n", &failed) + section("\nLost names, with no content to save:\n", &names)
}

func section(heading string, lines *strings.Builder) string {
	if lines.Len() == 0 {
		return ""
	}
	return heading + lines.String()
}

func (e *entry) describe() string {
	text := fmt.Sprintf("%q, %d bytes, mode %04o, inode %d", e.Path, e.Attr.Size, e.Attr.Mode, e.Attr.Ino)
	if e.name != localName(e.Path) {
		text += fmt.Sprintf(", saved as %q", e.name)
	}
	return text
}

// realRanges returns the parts of the file that are not missing.
func (e *entry) realRanges() (ranges []fs.Range) {
	at := uint64(0)
	for _, r := range append(slices.Clone(e.missing), fs.Range{From: e.Attr.Size, To: e.Attr.Size}) {
		if at < r.From {
			ranges = append(ranges, fs.Range{From: at, To: r.From})
		}
		at = r.To
	}
	return ranges
}

func (n *Name) describe() string {
	switch {
	case n.Target != "":
		return fmt.Sprintf("%q was a new symlink to %q", n.Path, n.Target)
	case n.OldName != "":
		return fmt.Sprintf("%q was renamed; the cluster may still have it as %q", n.Path, n.OldName)
	}
	return fmt.Sprintf("%q was a new name", n.Path)
}
