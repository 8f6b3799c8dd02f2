package localfs

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"strings"

	"github.com/moby/sys/mountinfo"

	"dfs/fs"
	"dfs/fs/mounttable"
	"dfs/fs/textfile"
)

// fstabEscapes undoes the escapes of getmntent(3).
var fstabEscapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`, `\\`, `\`)

// fstabLine is a line of fstab(5).
type fstabLine struct {
	source, point string
	options       []string
}

// CheckMounted returns fs.ErrNotExist if the disk of a directory is in fstab(5), but is not mounted. The
// directory need not exist. LIBMOUNT_FSTAB names another table, as it does for mount(8).
func CheckMounted(dir string) error {
	fstab := cmp.Or(os.Getenv("LIBMOUNT_FSTAB"), "/etc/fstab")
	dir, _ = Abs(dir) // the later steps report a path that leads nowhere
	resolved := resolve(dir)
	for _, line := range readFstab(fstab) {
		if !strings.HasPrefix(dir+"/", line.point+"/") && !strings.HasPrefix(resolved+"/", line.point+"/") {
			continue // and do not touch it: it may be a network filesystem that hangs
		}
		if line.isMissing() && !hasDiskBetween(line.point, resolved) {
			return fmt.Errorf("the disk for %s is not mounted: mount %s, or remove its line from %s: %w",
				dir, line.point, fstab, fs.ErrNotExist)
		}
	}
	return nil
}

func readFstab(path string) (lines []fstabLine) {
	table, _ := textfile.Read(path) // without a table, no disk is expected
	for text := range strings.Lines(string(table)) {
		fields := strings.Fields(text)
		if len(fields) < 2 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		line := fstabLine{source: pathOf(fields[0]), point: pathOf(fields[1])}
		if len(fields) > 3 {
			line.options = strings.Split(fields[3], ",")
		}
		lines = append(lines, line)
	}
	return lines
}

func pathOf(field string) string { return filepath.Clean(fstabEscapes.Replace(field)) }

// isMissing reports whether the line's filesystem is known not to be mounted.
func (l fstabLine) isMissing() bool {
	if mounted, err := mountinfo.Mounted(l.point); err != nil || !mounted {
		return err == nil || errors.Is(err, os.ErrNotExist)
	}
	chain := mountsOf(l.point)
	return isOnlyBoundOntoItself(chain) && !l.asksFor(chain[0])
}

// hasDiskBetween reports whether a filesystem is mounted at dir, or above it and below top.
func hasDiskBetween(top, dir string) bool {
	for ; strings.HasPrefix(dir, top+"/"); dir = filepath.Dir(dir) {
		if mounted, _ := mountinfo.Mounted(dir); mounted && !isOnlyBoundOntoItself(mountsOf(dir)) { // it may not exist
			return true
		}
	}
	return false
}

// isOnlyBoundOntoItself reports whether all mounts at the mount point of chain[0] show the directory that is
// there without them. systemd makes such a mount for each path of ReadWritePaths= and StateDirectory=.
func isOnlyBoundOntoItself(chain []mounttable.Mount) bool {
	for ; len(chain) > 1; chain = chain[1:] {
		m, parent := chain[0], chain[1]
		covered := filepath.Join(parent.Root, strings.TrimPrefix(m.Mountpoint, parent.Mountpoint))
		if m.Device() != parent.Device() || m.Root != covered {
			return false
		}
		if m.Mountpoint != parent.Mountpoint {
			return true
		}
	}
	return false
}

// asksFor reports whether the line itself mounts a directory onto itself: as a bind mount, or as a subvolume of
// btrfs that has the same path in the filesystem above.
func (l fstabLine) asksFor(m mounttable.Mount) bool {
	if l.source == l.point {
		return true
	}
	shown := strings.Split(m.VFSOptions, ",")
	return slices.Contains(shown, "subvol="+m.Root) && slices.ContainsFunc(l.options, func(option string) bool {
		name, value, _ := strings.Cut(option, "=")
		return name == "subvol" && filepath.Join("/", value) == m.Root || name == "subvolid" && slices.Contains(shown, option)
	})
}

// resolve follows the symbolic links in the part of an absolute path that exists.
func resolve(path string) string {
	names := strings.Split(path, "/")
	missing := sort.Search(len(names), func(i int) bool {
		_, err := os.Stat("/" + filepath.Join(names[:i+1]...))
		return err != nil
	})
	resolved, err := filepath.EvalSymlinks("/" + filepath.Join(names[:missing]...))
	if err != nil { // it has just been removed
		return path
	}
	return filepath.Join(resolved, filepath.Join(names[missing:]...))
}
