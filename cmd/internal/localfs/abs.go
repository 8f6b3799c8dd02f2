package localfs

import (
	"path/filepath"
	"strings"
)

// Abs is filepath.Abs, but it resolves ".." as the kernel does: after a symlink, also one in the working
// directory's path, ".." leads to the parent of the link's target. Symlinks after the last ".." stay.
func Abs(path string) (string, error) {
	last := strings.LastIndex("/"+path+"/", "/../")
	if last < 0 {
		return filepath.Abs(path)
	}
	up, rest := path[:last+len("..")], path[last+len(".."):]
	if !filepath.IsAbs(up) {
		dir, err := filepath.Abs(".")
		if err != nil {
			return "", err
		}
		up = dir + "/" + up
	}
	real, err := filepath.EvalSymlinks(up)
	if err != nil { // a directory on the way may have been removed, or be a dead mount
		return filepath.Abs(path)
	}
	return filepath.Join(real, rest), nil
}
