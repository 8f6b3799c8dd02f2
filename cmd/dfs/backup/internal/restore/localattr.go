package restore

import (
	"cmp"
	"errors"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/treecopy"
)

// setAttributes sets as many as it can, and returns the first error. The owner comes first, because a
// change of it removes capabilities and set-id bits.
func (l *localJob) setAttributes(dir localDir, name string, a *fs.Attr) error {
	mode, ownerErr := l.setOwner(dir, name, a)
	lacksACL, xattrErr := l.setXattrs(dir, name, a)
	if lacksACL { // these bits are the mask of the ACL, which may allow more than the group had
		mode &^= unix.S_IRWXG
	}
	times := []unix.Timespec{unix.NsecToTimespec(int64(a.Atime)), unix.NsecToTimespec(int64(a.Mtime))}
	err := uninterrupted("set the times", func() error {
		return unix.UtimesNanoAt(dir.fd(), name, times, unix.AT_SYMLINK_NOFOLLOW)
	})
	if a.Type != fs.TypeSymlink {
		err = cmp.Or(err, dir.chmod(name, mode))
	}
	return cmp.Or(ownerErr, xattrErr, err)
}

// setOwner returns the mode for the file. Like cp(1), it drops set-id bits that would stand for another
// owner. A user other than root keeps only the group, if the user is a member.
func (l *localJob) setOwner(dir localDir, name string, a *fs.Attr) (mode uint32, err error) {
	uid := int(a.UID)
	if !l.asRoot {
		uid = -1
	}
	err = uninterrupted("chown", func() error {
		return unix.Fchownat(dir.fd(), name, uid, int(a.GID), unix.AT_SYMLINK_NOFOLLOW)
	})
	mode = a.Mode
	if !a.IsDir() && (err != nil || !l.asRoot && int(a.UID) != os.Geteuid()) {
		mode &^= fs.ModeSetuid | fs.ModeSetgid
	}
	if !l.asRoot && concernsOneFile(err) {
		return mode, nil
	}
	return mode, err
}

func (l *localJob) setXattrs(dir localDir, name string, a *fs.Attr) (lacksACL bool, failure error) {
	keys, err := l.from.Listxattr(a.Ino)
	if err != nil || len(keys) == 0 {
		return false, err
	}
	// A user needs the permission to write. An earlier name of the file, or its ACL, may take that away.
	if !l.asRoot && a.Type != fs.TypeSymlink {
		failure = dir.chmod(name, 0o700)
	}
	if i := slices.Index(keys, fs.XattrACLAccess); i >= 0 {
		keys = append(slices.Delete(keys, i, i+1), fs.XattrACLAccess)
	}
	for _, key := range keys {
		needsRoot := strings.HasPrefix(key, "trusted.") || strings.HasPrefix(key, "security.")
		if treecopy.IsOverlayXattr(key) && !l.hasMetOverlay {
			l.hasMetOverlay = true
			l.Logger.Warn("Some files belong to a layer of an overlay, and lose its attributes; " +
				"to mount that layer again, restore it into a cluster")
		}
		if needsRoot && !l.asRoot || treecopy.IsPrivateXattr(key) || strings.HasPrefix(key, fs.XattrRestorePrefix) {
			continue
		}
		value, err := l.from.Getxattr(a.Ino, key)
		if err != nil {
			return true, err
		}
		err = uninterrupted("set "+key, func() error {
			err := unix.Lsetxattr(dir.pathOf(name), key, value, 0)
			if errors.Is(err, unix.ENOSPC) { // ext4 has one block for all attributes of a file
				return unix.EOVERFLOW
			}
			return err
		})
		lacksACL, failure = err != nil && key == fs.XattrACLAccess, cmp.Or(failure, err)
	}
	return lacksACL, failure
}
