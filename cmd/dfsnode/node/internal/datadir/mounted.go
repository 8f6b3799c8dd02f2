package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/moby/sys/mountinfo"

	"dfs/fs"
	"dfs/fs/textfile"
)

// fstabEscapes undoes the escapes of getmntent(3).
var fstabEscapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`, `\\`, `\`)

// checkMounted refuses a new data directory whose disk is in fstab(5), but is not mounted. The node would
// take its disk for replaced, and copy its data to the disk below. LIBMOUNT_FSTAB names another table, as
// it does for mount(8).
func checkMounted(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, nodeName)); !errors.Is(err, os.ErrNotExist) {
		return nil
	}
	fstab := cmp.Or(os.Getenv("LIBMOUNT_FSTAB"), "/etc/fstab")
	table, _ := textfile.Read(fstab) // without a table, no disk is expected
	dir, _ = filepath.Abs(dir)       // the later steps report a lost working directory
	resolved := resolve(dir)
	for line := range strings.Lines(string(table)) {
		fields := strings.Fields(line)
		if len(fields) < 2 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		point := filepath.Clean(fstabEscapes.Replace(fields[1]))
		if !strings.HasPrefix(dir+"/", point+"/") && !strings.HasPrefix(resolved+"/", point+"/") {
			continue // and do not touch it: it may be a network filesystem that hangs
		}
		if mounted, err := mountinfo.Mounted(point); err == nil && !mounted || errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("the disk for the data directory %s is not mounted: mount %s, or remove its line from %s: %w",
				dir, point, fstab, fs.ErrNotExist)
		}
	}
	return nil
}

// resolve follows the symbolic links in the part of an absolute path that exists.
func resolve(path string) string {
	if resolved, err := filepath.EvalSymlinks(path); err == nil || path == filepath.Dir(path) {
		return resolved
	}
	return filepath.Join(resolve(filepath.Dir(path)), filepath.Base(path))
}
