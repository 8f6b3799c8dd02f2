package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"dfs/fs"
)

// pathHelp is a paragraph in the help of all commands that call treePath.
const pathHelp = `A path begins at the root of the filesystem, or leads into a mount on this machine. If it could mean
both, the command refuses it. With the prefix "dfs:" it always begins at the root of the filesystem.`

// treePath returns the path from the root of the filesystem for a path that a user has given. It
// does not access the mounts, so it works while they hang.
func treePath(ctx context.Context, node fs.Admin, arg string) (string, error) {
	local, err := locate(arg)
	if err != nil || local == nil {
		return strings.TrimPrefix(arg, remotePrefix), err
	}
	root, err := local.root(ctx, node)
	if err != nil {
		return "", fmt.Errorf("%s is in the mount %s: %w; give the path from the root of the filesystem, as %s/PATH",
			arg, local.mount.dir, err, remotePrefix)
	}
	within := path.Join("/", root, local.name)
	if !path.IsAbs(arg) || path.Clean(arg) == within {
		return within, nil
	}
	switch _, err := node.Explain(ctx, arg); {
	case err == nil:
		return "", usageError("%s exists in the filesystem, and is also %s in the mount %s; write %s or %s",
			arg, within, local.mount.dir, remotePrefix+path.Clean(arg), remotePrefix+within)
	case !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrNotDir):
		return "", err
	}
	return within, nil
}

// checkDir checks the name of a directory that a command is to change, before it asks the cluster.
// A path from the root that is empty or ends with a slash may come from an unset variable in a
// script, so it does not mean the directory above.
func checkDir(arg string) error {
	if local, err := locate(arg); err != nil || local != nil {
		return err
	}
	name := strings.TrimPrefix(arg, remotePrefix)
	if name == "" {
		return usageError("the name of the directory is empty; the root is /")
	}
	if _, err := fs.ParseSubtree(name); err != nil {
		return usageError("%v", err)
	}
	return nil
}

// localPath is a path that leads into a mount on this machine.
type localPath struct {
	mount  mountLine
	name   string      // from the root of what dfsmount has mounted
	mounts []mountLine // all of this machine
}

// locate returns nil if a path does not lead into a mount of dfs.
func locate(arg string) (*localPath, error) {
	if arg == "" || strings.HasPrefix(arg, remotePrefix) {
		return nil, nil
	}
	mounts, err := readMounts()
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
	m := mountOf(real, mounts)
	if !m.dfs {
		return nil, nil
	}
	return &localPath{mount: m, name: path.Join(m.root, strings.TrimPrefix(real, m.dir)), mounts: mounts}, nil
}

// root returns the directory of the filesystem that the mount has as its root. The session of the
// mount says that, whether --subtree or the certificate has chosen it.
func (l *localPath) root(ctx context.Context, node fs.Admin) (string, error) {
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
		dir := followLinks(x.Mount.Path, l.mounts)
		m := mountOf(dir, l.mounts)
		return m.dir != dir || m.device != l.mount.device
	})
	if len(sessions) == 0 {
		return "", errors.New("the cluster at --addr has no session for that, so it may belong to another cluster")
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

// linksMax is how many symlinks Linux follows in one path; see path_resolution(7).
const linksMax = 40

// followLinks returns the clean form of an absolute path, without the symlinks that are outside the
// mounts of dfs.
func followLinks(name string, mounts []mountLine) string {
	done, rest := "/", strings.Split(name, "/")
	for links := 0; len(rest) > 0; {
		next := filepath.Join(done, rest[0])
		rest = rest[1:]
		target := ""
		if !mountOf(next, mounts).dfs && links < linksMax {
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

// mountLine is a line of mountinfo; see proc_pid_mountinfo(5).
type mountLine struct {
	device string // the same for a mount and its bind mounts
	root   string // "/", unless this is a bind mount of a directory inside
	dir    string
	dfs    bool
}

// mountOf returns the mount that a clean, absolute path leads into. A later mount covers earlier ones.
func mountOf(name string, mounts []mountLine) (found mountLine) {
	for _, m := range mounts {
		if isBelow(name, m.dir) && len(m.dir) >= len(found.dir) {
			found = m
		}
	}
	return found
}

// isBelow reports whether a clean path is dir, or leads through it.
func isBelow(name, dir string) bool {
	return name == dir || strings.HasPrefix(name, strings.TrimSuffix(dir, "/")+"/")
}

// mountinfo lists the mounts of this machine. Tests replace it.
var mountinfo = "/proc/self/mountinfo"

// readMounts returns all mounts of this machine.
func readMounts() (list []mountLine, err error) {
	f, err := os.Open(mountinfo)
	if err != nil {
		return nil, fmt.Errorf("list the mounts: %w", err)
	}
	defer f.Close() // errors do not matter after reading
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, 1<<20) // overlay mounts have long lines
	for lines.Scan() {
		head, tail, _ := strings.Cut(lines.Text(), " - ")
		if fields := strings.Fields(head); len(fields) >= 5 {
			list = append(list, mountLine{fields[2], unescape(fields[3]), unescape(fields[4]),
				strings.HasPrefix(tail, "fuse.dfs ") || strings.HasPrefix(tail, "fuseblk.dfs ")})
		}
	}
	return list, lines.Err()
}
