// Package rescue compares the files that a mount has saved on a local disk with the cluster, and
// puts them back.
//
// It makes only ordinary calls on a mount. Caveat: the owner of saved files can change their index,
// so it must run as that user.
package rescue

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/vfs"
)

// State says how a saved file relates to the file at its path.
type State string

const (
	Same     State = "same"     // the cluster has the saved content
	New      State = "new"      // the file was never committed, and its name is free
	Newer    State = "newer"    // nobody has changed the cluster's file since the mount changed it
	Conflict State = "conflict" // the cluster's file was changed, replaced, moved or removed
)

// Set is the files that one rescue has saved for one user.
type Set struct {
	vfs.SavedFiles
	saved, mount *os.Root
}

// Open opens the directory of a user. If mountPoint is empty, it is that of the mount which has
// saved the files.
func Open(dir, mountPoint string) (s *Set, err error) {
	s = new(Set)
	if s.SavedFiles, err = vfs.ReadSavedFiles(dir); err != nil {
		return nil, fmt.Errorf("%w; README.txt there says how to copy the files back", err)
	}
	s.Mount = cmp.Or(mountPoint, s.Mount)
	if s.mount, err = os.OpenRoot(s.Mount); err != nil {
		return nil, fmt.Errorf("%w; name the mount with --mount", err)
	}
	if err = s.checkMount(); err == nil {
		s.saved, err = os.OpenRoot(dir)
	}
	if err != nil {
		return nil, errors.Join(err, s.mount.Close())
	}
	return s, nil
}

// Close closes the set.
func (s *Set) Close() error { return errors.Join(s.saved.Close(), s.mount.Close()) }

func (s *Set) checkMount() error {
	root, err := s.mount.Open(".")
	if err != nil {
		return err
	}
	defer root.Close()
	if id, err := identityOf(root); err != nil || id.Cluster != s.Root.Cluster || id.Ino != s.Root.Ino {
		return errors.Join(fmt.Errorf("the files are not from the mount on %s; name the right one with --mount", s.Mount), err)
	}
	return nil
}

func identityOf(f *os.File) (id vfs.Identity, err error) {
	value := make([]byte, 512)
	n, err := unix.Fgetxattr(int(f.Fd()), vfs.XattrIdentity, value)
	if err == nil {
		err = json.Unmarshal(value[:n], &id)
	}
	return id, err
}

// Compare returns the state of a file, and describes the difference.
func (s *Set) Compare(f *vfs.SavedFile) (_ State, detail string, err error) {
	info, err := s.mount.Lstat(f.Path)
	switch missing := errors.Is(err, os.ErrNotExist); {
	case missing && f.Base.Ino == 0:
		return New, "not in the cluster", nil
	case missing:
		return Conflict, "the cluster's file has another name, or was removed", nil
	case err != nil:
		return "", "", err
	case !info.Mode().IsRegular():
		return Conflict, "no regular file has that name now", nil
	}
	now, err := s.mount.Open(f.Path)
	if err != nil {
		return "", "", err
	}
	defer now.Close()
	if same, err := s.hasContent(now, f); same || err != nil {
		return Same, "nothing is missing", err
	}
	detail = fmt.Sprintf("the cluster has %d bytes of %s", info.Size(), info.ModTime().Format(time.DateTime))
	if id, err := identityOf(now); err != nil || id != f.Base {
		return Conflict, detail, err
	}
	return Newer, detail, nil
}

func (s *Set) hasContent(now *os.File, f *vfs.SavedFile) (same bool, err error) {
	if info, err := now.Stat(); err != nil || uint64(info.Size()) != f.Size {
		return false, err
	}
	same = true
	err = s.eachDifference(now, f, func([]byte, int64) error { same = false; return nil })
	return same, err
}

// chunkBytes is the unit in which files are compared and written.
const chunkBytes = 256 << 10

// eachDifference compares a saved copy with an open file of the same size, and calls fn for each
// chunk that differs. It skips equal chunks, so a restore keeps the holes of the file.
func (s *Set) eachDifference(now *os.File, f *vfs.SavedFile, fn func(chunk []byte, off int64) error) error {
	saved, err := s.saved.Open(f.Copy)
	if err != nil {
		return err
	}
	defer saved.Close()
	want, have := make([]byte, chunkBytes), make([]byte, chunkBytes)
	for _, r := range f.Ranges {
		for off := r.From; off < r.To && err == nil; off += chunkBytes {
			n := min(chunkBytes, r.To-off)
			_, err1 := saved.ReadAt(want[:n], int64(off))
			_, err2 := now.ReadAt(have[:n], int64(off))
			if err = cmp.Or(err1, err2); err == nil && !bytes.Equal(want[:n], have[:n]) {
				err = fn(want[:n], int64(off))
			}
		}
	}
	return err
}

// Apply writes a saved file to the mount, syncs it, and returns its path there. If the state is
// Conflict, Apply writes to NAME.rescued-TIME and leaves the existing file alone.
func (s *Set) Apply(f *vfs.SavedFile, state State) (string, error) {
	if info, err := s.saved.Stat(f.Copy); err != nil || uint64(info.Size()) != f.Size {
		return "", cmp.Or(err, errors.New("the saved copy was changed; copy it back yourself"))
	}
	switch {
	case state == Same:
		return f.Path, nil
	case state == New:
		return f.Path, s.create(f)
	case state == Newer:
		return f.Path, s.update(f)
	case !f.Complete:
		return "", errors.New("only the changed parts are saved, and the rest has changed since; see README.txt")
	}
	beside := *f
	beside.Path, beside.Base = conflictName(f.Path, s.Time), vfs.Identity{}
	if state, _, err := s.Compare(&beside); err != nil || state == Same {
		return beside.Path, err
	}
	return beside.Path, s.create(&beside)
}

func conflictName(path string, saved time.Time) string {
	dir, name := filepath.Split(path)
	suffix := ".rescued-" + saved.UTC().Format("2006-01-02T15-04-05Z")
	if room := fs.NameMax - len(suffix); len(name) > room {
		name = strings.ToValidUTF8(name[:room], "")
	}
	return dir + name + suffix
}

// update writes in place, so that the file keeps its links and permissions.
func (s *Set) update(f *vfs.SavedFile) error {
	now, err := s.mount.OpenFile(f.Path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer now.Close() // fill syncs
	_ = now.Sync()    // takes the error of the loss that is being mended
	if id, err := identityOf(now); err != nil || id != f.Base {
		return cmp.Or(err, errors.New("it has just been changed; run the command again"))
	}
	return s.fill(now, f.Path, f)
}

// create writes a temporary file and links it into place, so it never replaces a file or leaves
// half of one. It makes missing directories with mode 0700, because their modes were not saved.
func (s *Set) create(f *vfs.SavedFile) error {
	if err := s.mount.MkdirAll(filepath.Dir(f.Path), 0o700); err != nil {
		return err
	}
	temporary := filepath.Join(filepath.Dir(f.Path), ".rescue-"+rand.Text())
	made, err := s.mount.OpenFile(temporary, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer made.Close() // it is synced
	mode := os.FileMode(f.Mode).Perm()
	if made.Chown(-1, int(f.GID)) != nil { // another group must not get the permissions
		mode &^= 0o070
	}
	if err = cmp.Or(made.Chmod(mode), s.fill(made, temporary, f)); err == nil {
		err = s.mount.Link(temporary, f.Path)
	}
	return errors.Join(err, s.mount.Remove(temporary), made.Sync())
}

func (s *Set) fill(to *os.File, path string, f *vfs.SavedFile) error {
	if err := to.Truncate(int64(f.Size)); err != nil {
		return err
	}
	if err := s.eachDifference(to, f, func(chunk []byte, off int64) error {
		_, err := to.WriteAt(chunk, off)
		return err
	}); err != nil {
		return err
	}
	_ = s.mount.Chtimes(path, time.Time{}, f.Mtime.Std()) // only the owner may
	return to.Sync()
}
