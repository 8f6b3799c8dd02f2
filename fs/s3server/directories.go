package s3server

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"

	"github.com/versity/versitygw/s3err"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/vfs"
)

// S3 has no directories, so clients expect that "a/" is gone with the last key that begins with it.
// But a directory that somebody has made or set up must stay. So a directory is removed only if it
// is implicit: this package has created it for an object, and has stored a fingerprint of it that
// still matches.

// markerContent is the content of an object whose key ends in a slash, a folder marker. It is
// usually empty. Some clients write a few bytes, which are kept in the directory's metadata.
type markerContent []byte

// markerMax bounds a markerContent, bytes.
const markerMax = 1024

// receive reads the content of a folder marker from the body of a request.
func (c *markerContent) receive(body io.Reader) (size uint64, err error) {
	if *c, err = io.ReadAll(io.LimitReader(body, markerMax+1)); err != nil {
		return 0, fmt.Errorf("%w: %w", access.ErrBody, err)
	}
	if len(*c) > markerMax {
		return 0, s3err.GetAPIError(s3err.ErrDirectoryObjectContainsData)
	}
	return uint64(len(*c)), nil
}

// putDirectory makes a directory an object of its own, with metadata. It creates it if it is
// missing.
func (t *tree) putDirectory(p access.Path, m metadata, pre access.Condition) (fs.Attr, error) {
	for try := 1; ; try++ {
		// An implicit directory is removed if its last object is deleted just now.
		if a, err := t.putDirectoryOnce(p, m, pre); !errors.Is(err, fs.ErrNotExist) || try == tries {
			return a, err
		}
	}
}

func (t *tree) putDirectoryOnce(p access.Path, m metadata, pre access.Condition) (fs.Attr, error) {
	text := m.encode()
	put := access.Put{If: pre, Base: 1, Xattrs: func(_, _ fs.Time) []vfs.Xattr {
		return []vfs.Xattr{{Name: metadataXattr, Value: text}}
	}}
	done, err := t.EnsureDir(t.life, p, put)
	if err != nil {
		return fs.Attr{}, err
	}
	if done.Made {
		t.markImplicit(done.Dirs)
		return done.Attr, nil
	}
	err = t.UpdateXattr(t.life, done.Attr.Ino, metadataXattr, pre, func([]byte) ([]byte, error) { return text, nil })
	if (errors.Is(err, fs.ErrAccess) || errors.Is(err, fs.ErrPermission)) && len(m.User) == 0 && m.Size == 0 {
		// As with "mkdir -p", it is enough that the directory is there and stays.
		if old, failed := t.metadataOf(&done.Attr); failed == nil && old.Implicit == "" && old.Size == 0 {
			err = nil
		}
	}
	return done.Attr, err
}

// markImplicit marks the directories that were just created for an object. After an error they
// stay when they are empty, which loses nothing.
func (t *tree) markImplicit(dirs []fs.Attr) {
	for i := range dirs {
		sum, err := t.fingerprint(&dirs[i])
		if err == nil {
			err = t.FS.Setxattr(t.life, dirs[i].Ino, metadataXattr, metadata{Implicit: sum}.encode(), fs.XattrCreate)
		}
		if err != nil && !errors.Is(err, fs.ErrExist) { // else it was put as an object meanwhile
			t.log.Warn("cannot mark a new directory; it will stay after its last object is deleted",
				"ino", dirs[i].Ino, "err", err)
		}
	}
}

// fingerprint returns a hash of what a user can set up in a directory. A copy has another one.
func (t *tree) fingerprint(dir *fs.Attr) (string, error) {
	h := sha256.New()
	fmt.Fprintf(h, "%d %o %d %d", dir.Ino, dir.Mode, dir.UID, dir.GID)
	names, err := t.FS.Listxattr(t.life, dir.Ino)
	if err != nil {
		return "", err
	}
	for _, name := range names {
		if name == metadataXattr {
			continue
		}
		value, err := t.FS.Getxattr(t.life, dir.Ino, name)
		if err != nil {
			return "", err
		}
		fmt.Fprintf(h, " %q %q", name, value)
	}
	return hex.EncodeToString(h.Sum(nil)[:16]), nil
}

// makeImplicit deletes the object of a directory that has entries. The directory goes with the last
// of them. One that was not put as an object is not changed.
func (t *tree) makeImplicit(dir *fs.Attr) error {
	m, err := t.metadataOf(dir)
	if err != nil || !m.stored {
		return err
	}
	sum, err := t.fingerprint(dir)
	if err != nil {
		return err
	}
	return t.UpdateXattr(t.life, dir.Ino, metadataXattr, nil, func([]byte) ([]byte, error) {
		return metadata{Implicit: sum}.encode(), nil
	})
}

// removeImplicit removes the implicit directories at the end of a path that have become empty.
func (t *tree) removeImplicit(names []string) {
	for ; len(names) > 1; names = names[:len(names)-1] {
		// It fails if the directory must stay, somebody has put a file there, or the user may not
		// remove it.
		if t.RmdirUnlessQuota(t.life, access.Path{Names: names}, t.checkUnused) != nil {
			return
		}
	}
}

var errInUse = errors.New("the directory is not implicit, or not empty")

// checkUnused returns nil if nothing would be lost with a directory.
func (t *tree) checkUnused(dir *fs.Attr) error {
	if !dir.IsDir() {
		return errInUse
	}
	if empty, err := t.IsEmpty(t.life, dir.Ino); !empty {
		return errors.Join(errInUse, err)
	}
	m, err := t.metadataOf(dir)
	if err != nil || m.Implicit == "" {
		return errors.Join(errInUse, err)
	}
	if sum, err := t.fingerprint(dir); sum != m.Implicit {
		return errors.Join(errInUse, err)
	}
	if quota, err := t.FS.MayHaveQuota(t.life, dir.Ino); quota || err != nil {
		return errors.Join(errInUse, err)
	}
	return nil
}
