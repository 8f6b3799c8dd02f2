package localfs

import (
	"path/filepath"
	"strings"
)

// Abs returns an absolute path. Unlike filepath.Abs, it treats ".." as the kernel does: "link/.." is the
// parent of the link's target. That also holds for symlinks in the path of the working directory.
// Symlinks after the last ".." are not resolved.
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
