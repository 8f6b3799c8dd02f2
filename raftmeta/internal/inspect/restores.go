package inspect

import (
	"encoding/binary"
	"errors"
	"strings"

	"dfs/fs"
	"dfs/raftmeta/state"
)

// unfinishedRestores returns the paths of the work directories that the root lists, if they still exist.
func unfinishedRestores(v state.View) (paths []string, err error) {
	names, err := v.Listxattr(fs.RootIno)
	if errors.Is(err, fs.ErrNotExist) { // the node has no metadata
		return nil, nil
	}
	for _, name := range names {
		if !strings.HasPrefix(name, fs.XattrRestorePrefix) {
			continue
		}
		value, err := v.Getxattr(fs.RootIno, name)
		if err != nil {
			return nil, err
		}
		if len(value) != 8 {
			continue
		}
		// An operator gives a restore up by removing the directory, and root can store any number here.
		if path, err := v.Path(fs.Ino(binary.BigEndian.Uint64(value))); err == nil {
			paths = append(paths, path)
		}
	}
	return paths, err
}
