package importing

import (
	"errors"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"dfs/fs/durable"
	"dfs/fs/treecopy"
)

// pattern is a value of --exclude.
type pattern struct {
	text       string
	names      []string // for path.Match
	isAnchored bool     // it matches the whole path, and not only its end
	isForDirs  bool
}

// patterns implements pflag.Value.
type patterns []pattern

func (all *patterns) Type() string { return "pattern" }

func (all *patterns) String() string {
	var texts []string
	for _, p := range *all {
		texts = append(texts, p.text)
	}
	return strings.Join(texts, " ")
}

func (all *patterns) Set(text string) error {
	rest, isForDirs := strings.CutSuffix(text, "/")
	isAnchored := strings.HasPrefix(rest, "/") || strings.HasPrefix(rest, "./")
	rest = strings.TrimPrefix(path.Clean(rest), "/")
	names := strings.Split(strings.ReplaceAll(rest, "[!", "[^"), "/") // the shell's negation
	for _, name := range names {
		_, err := path.Match(name, "")
		switch {
		case name == "" || name == "." || name == "..":
			return errors.New("it names nothing below SOURCE")
		case strings.Contains(name, "**"):
			return errors.New("** is not supported; a pattern without a slash at its start matches at any depth")
		case err != nil:
			return errors.New(`a [ is not closed, or a \ is at the end; write \[ and \\ for these characters`)
		}
	}
	*all = append(*all, pattern{text, names, isAnchored, isForDirs})
	return nil
}

// match reports whether a pattern matches a path from the source.
func (all patterns) match(origin string, isDir bool) bool {
	if len(all) == 0 {
		return false
	}
	names := strings.Split(origin, "/")
	return slices.ContainsFunc(all, func(p pattern) bool {
		above := len(names) - len(p.names)
		if above < 0 || p.isAnchored && above > 0 || p.isForDirs && !isDir {
			return false
		}
		return slices.EqualFunc(p.names, names[above:], func(want, name string) bool {
			isMatch, _ := path.Match(want, name) // Set has checked the syntax
			return isMatch
		})
	})
}

// isExcluded reports whether --exclude covers a name that the copy of a directory has.
func (s *source) isExcluded(dir *treecopy.Entry, name string, isDir bool) bool {
	return s.exclude.match(path.Join(dir.Origin, name), isDir)
}

const otherFilesystem = "it is another filesystem"

// isLeftOutByPath decides without touching the entry, which may be a mount that hangs.
func (s *source) isLeftOutByPath(e *treecopy.Entry) bool {
	m, isMount := s.mounts[e.Origin]
	switch {
	case s.exclude.match(e.Origin, isMount):
	case m.DFS:
		s.leaveOut(e, "it is a mount of dfs")
	case isMount && s.oneFileSystem:
		s.leaveOut(e, otherFilesystem)
	default:
		return false
	}
	return true
}

// isDirLeftOut decides for a directory in the open directory parent.
func (s *source) isDirLeftOut(parent *os.File, st *unix.Stat_t, e *treecopy.Entry) bool {
	switch {
	case s.exclude.match(e.Origin, true):
	case s.oneFileSystem && uint64(st.Dev) != s.device:
		s.leaveOut(e, otherFilesystem)
	case hasSnapshots(parent, e.Origin, st.Ino):
		s.leaveOut(e, "it has snapshots of the source; to copy one, import it as SOURCE")
	default:
		return false
	}
	return true
}

func (s *source) leaveOut(e *treecopy.Entry, why string) {
	s.report.say(&s.report.LeftOut, e, "is left out, because "+why)
}

const (
	zfsMagic       = 0x2fc12fc1
	gpfsMagic      = 0x47504653
	btrfsSubvolume = 256 // the inode number of the top of each subvolume
)

var fileServers = []uint32{unix.NFS_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC}

// snapshotDirs has the names under which filesystems show their snapshots. On other filesystems,
// these are ordinary names: test tools, for example, keep their files in .snapshots.
var snapshotDirs = map[string][]uint32{
	".zfs":      append([]uint32{zfsMagic}, fileServers...),
	".snapshot": fileServers, "~snapshot": fileServers, "#snapshot": fileServers, "@Recently-Snapshot": fileServers,
	".snapshots": {gpfsMagic},
}

// hasSnapshots reports whether a directory shows the past of its filesystem. On btrfs, that is a
// subvolume with such a name, or below one.
func hasSnapshots(parent *os.File, origin string, ino uint64) bool {
	types := snapshotDirs[path.Base(origin)]
	if ino == btrfsSubvolume && slices.ContainsFunc(strings.Split(origin, "/"), isSnapshotName) {
		types = append(slices.Clip(types), unix.BTRFS_SUPER_MAGIC)
	}
	return len(types) > 0 && isOn(parent, types...)
}

// isOn reports whether a file is on a filesystem of one of the types; see statfs(2).
func isOn(f *os.File, types ...uint32) bool {
	var st unix.Statfs_t
	err := durable.Uninterrupted(func() error { return unix.Fstatfs(int(f.Fd()), &st) })
	return err == nil && slices.Contains(types, uint32(st.Type))
}

func isSnapshotName(name string) bool { return snapshotDirs[name] != nil }
