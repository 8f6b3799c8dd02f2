// Package mountpath translates between paths on this machine that lead into a mount of dfs, and
// paths from the root of the filesystem. It reads the kernel's table of mounts and asks the cluster
// for their sessions. It never accesses a mount, so it works while they hang, and it does not follow
// symlinks inside them.
package mountpath

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"dfs/cmd/internal/config"
	"dfs/fs"
	"dfs/fs/mounttable"
)

// Path is a path that leads into a mount on this machine.
type Path struct {
	Mount Mount
	Name  string  // from the root of what dfsmount has mounted
	All   []Mount // all of this machine
}

// Locate returns nil if a path does not lead into a mount of dfs. table is the file that lists the
// mounts, normally Table.
func Locate(table, arg string) (*Path, error) {
	if arg == "" || strings.HasPrefix(arg, config.PathPrefix) {
		return nil, nil
	}
	mounts, err := Read(table)
	if err != nil {
		return nil, err
	}
	if !path.IsAbs(arg) {
		dir, err := os.Readlink("/proc/self/cwd") // os.Getwd would access the mount
		if err != nil {
			return nil, fmt.Errorf("find the directory that %s begins in: %w", arg, err)
		}
		arg = dir + "/" + arg
	}
	real := followLinks(arg, mounts)
	m := MountOf(real, mounts)
	if !m.DFS {
		return nil, nil
	}
	return &Path{Mount: m, Name: path.Join(m.Root, strings.TrimPrefix(real, m.Dir)), All: mounts}, nil
}

// FromRoot returns the path from the root of the filesystem.
func (l *Path) FromRoot(ctx context.Context, node fs.Admin) (string, error) {
	root, err := l.root(ctx, node)
	return path.Join("/", root, l.Name), err
}

// root returns the directory of the filesystem that the mount has as its root. The session of the
// mount says that, whether --subtree or the certificate has chosen it.
func (l *Path) root(ctx context.Context, node fs.Admin) (string, error) {
	host, err := os.Hostname()
	if err != nil {
		return "", err
	}
	s, err := node.Status(ctx)
	if err != nil {
		return "", err
	}
	sessions := slices.DeleteFunc(s.Sessions, func(x fs.SessionStatus) bool {
		if x.Mount.Host != host || !path.IsAbs(x.Mount.Path) {
			return true
		}
		dir := followLinks(x.Mount.Path, l.All)
		m := MountOf(dir, l.All)
		return m.Dir != dir || m.Device != l.Mount.Device
	})
	if len(sessions) == 0 {
		return "", errors.New("the cluster shows no session for that: it may belong to another cluster, " +
			"or your certificate is restricted")
	}
	isAway := func(x fs.SessionStatus) bool { return x.Away }
	if present := slices.DeleteFunc(slices.Clone(sessions), isAway); len(present) > 0 {
		sessions = present // the others are those of earlier mounts that were killed
	}
	own := sessions[0]
	if slices.ContainsFunc(sessions, func(x fs.SessionStatus) bool { return x.Root != own.Root }) {
		return "", errors.New("the cluster knows several mounts of different directories there")
	}
	if own.Mount.Subtree == "" {
		return "/", nil
	}
	e, err := node.Explain(ctx, own.Mount.Subtree)
	if errors.Is(err, fs.ErrNotExist) || err == nil && e.Attr.Ino != own.Root {
		err = fmt.Errorf("its directory %s has been moved or removed since it was mounted", own.Mount.Subtree)
	}
	return own.Mount.Subtree, err
}

// Find returns the places where mounts show a clean path of the filesystem, first those of mounts
// that can write.
func Find(ctx context.Context, node fs.Admin, mounts []Mount, wanted string) ([]string, error) {
	var writable, readOnly []string
	for _, m := range mounts {
		if !m.DFS {
			continue
		}
		top, err := (&Path{Mount: m, Name: m.Root, All: mounts}).FromRoot(ctx, node)
		if errors.Is(err, fs.ErrUnavailable) {
			return nil, err
		}
		if err != nil || !IsBelow(wanted, top) {
			continue // such as a mount of another cluster
		}
		switch name := path.Join(m.Dir, strings.TrimPrefix(wanted, top)); {
		case MountOf(name, mounts) != m: // another mount covers the place
		case m.ReadOnly:
			readOnly = append(readOnly, name)
		default:
			writable = append(writable, name)
		}
	}
	return append(writable, readOnly...), nil
}

// linksMax is how many symlinks Linux follows in one path; see path_resolution(7).
const linksMax = 40

// followLinks returns the clean form of an absolute path, without the symlinks that are outside the
// mounts of dfs.
func followLinks(name string, mounts []Mount) string {
	done, rest := "/", strings.Split(name, "/")
	for links := 0; len(rest) > 0; {
		next := filepath.Join(done, rest[0])
		rest = rest[1:]
		target := ""
		if !MountOf(next, mounts).DFS && links < linksMax {
			target, _ = os.Readlink(next) // empty for other files, and for missing ones
		}
		if target == "" {
			done = next
			continue
		}
		if links++; path.IsAbs(target) {
			done = "/"
		}
		rest = append(strings.Split(target, "/"), rest...)
	}
	return done
}

// Mount is a line of mountinfo; see proc_pid_mountinfo(5).
type Mount struct {
	Device   string // the same for a mount and its bind mounts
	Root     string // "/", unless this is a bind mount of a directory inside
	Dir      string
	DFS      bool
	ReadOnly bool
}

// MountOf returns the mount that a clean, absolute path leads into. A later mount covers earlier ones.
func MountOf(name string, mounts []Mount) (found Mount) {
	for _, m := range mounts {
		if IsBelow(name, m.Dir) && len(m.Dir) >= len(found.Dir) {
			found = m
		}
	}
	return found
}

// IsBelow reports whether a clean path is dir, or leads through it.
func IsBelow(name, dir string) bool {
	return name == dir || strings.HasPrefix(name, strings.TrimSuffix(dir, "/")+"/")
}

// Table is the file that lists the mounts of this machine.
const Table = mounttable.Self

// Read returns all mounts in a file such as Table.
func Read(table string) (list []Mount, err error) {
	all, err := mounttable.Read(table)
	for _, m := range all {
		list = append(list, Mount{m.Device(), m.Root, m.Mountpoint, m.IsDFS(), strings.HasPrefix(m.Options, "ro")})
	}
	return list, err
}
