package treecopy

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
)

// Signature tells the changes of one Updater from all others, in each run and at no cost for a file.
//
// The sender of a change chooses its time, which becomes the ctime of the inode. The Updater's
// session uses a clock that ticks once a second, and whose nanoseconds are always the Signature. No
// program can choose a ctime, so an inode with these nanoseconds was last changed by that Updater.
// Another change hits them by chance once in 10^9 times.
type Signature uint32

// SignatureOf returns the Signature for the name of a source. It is odd, so a coarse clock never
// hits it.
func SignatureOf(source string) Signature {
	sum := sha256.Sum256([]byte(source))
	return Signature(binary.BigEndian.Uint64(sum[:])%uint64(time.Second)) | 1
}

// Now is the clock for vfs.Config. It is up to a second behind, and never ahead.
func (s Signature) Now() time.Time {
	now := time.Now()
	return now.Add(-time.Duration(now.UnixNano()-int64(s)) % time.Second)
}

// isOn reports whether the last change of an inode has this signature.
func (s Signature) isOn(a *fs.Attr) bool { return a.Ctime%fs.Time(time.Second) == fs.Time(s) }

// xattr returns the name of the attribute that has the receipt of a directory.
func (s Signature) xattr() string { return fmt.Sprintf("%s%d", vfs.XattrImportPrefix, s) }
