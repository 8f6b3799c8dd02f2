// Package rescue compares the files that a mount has saved on a local disk with the cluster, and
// puts them back.
//
// The files of one directory are judged (plan.go) and applied (apply.go) together, through a mount.
//
// Caveat: the owner of saved files can change their index, so it must run as that user. Root only
// creates directories for the user, from an index of its own (asroot.go).
package rescue

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/vfs"
)

// Set is the files that one rescue has saved for one user.
type Set struct {
	vfs.SavedFiles
	saved, mount *os.Root
	inos         map[fs.Ino]bool // of the saved files
}

// Open opens the directory of a user. If mountPoint is empty, it is that of the mount which has
// saved the files.
func Open(dir, mountPoint string) (s *Set, err error) {
	s = &Set{inos: map[fs.Ino]bool{}}
	if s.SavedFiles, err = vfs.ReadSavedFiles(dir); err != nil {
		return nil, fmt.Errorf("%w; README.txt there says how to copy the files back", err)
	}
	for i := range s.Files {
		s.inos[s.Files[i].Ino] = true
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
