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

	"dfs/cluster/pki"
	"dfs/cmd/internal/config"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

// pathHelp is a paragraph in the help of all commands that call treePath.
const pathHelp = `A path begins at the root of the filesystem, or leads into a mount on this machine. If it could mean
both, the command refuses it. With the prefix "dfs:" it always begins at the root of the filesystem.`

// clusterPath returns the clean path from the root of the filesystem for a path that a user has
// typed. It is checkDir and treePath for a command that has no client yet, and it asks the cluster
// only if the path leads into a mount.
func (a *admin) clusterPath(ctx context.Context, arg string) (name string, err error) {
	if err := checkDir(arg); err != nil {
		return "", err
	}
	if local, err := locate(arg); err != nil || local == nil {
		return config.CleanPath(arg), err
	}
	err = a.askAboutMounts(ctx, func(ctx context.Context, node fs.Admin) (err error) {
		name, err = treePath(ctx, node, arg)
		return err
	})
	return name, err
}

// askAboutMounts is like connect, but a mount's certificate is enough.
func (a *admin) askAboutMounts(ctx context.Context, fn func(context.Context, fs.Admin) error) error {
	role := a.reportRole()
	if a.lacks(role) {
		role = pki.RoleMount
	}
	return a.withRole(role, func(c *metarpc.Client, _ *pki.Credentials, renew func(context.Context)) error {
		return a.timed(ctx, renew, func(ctx context.Context) error { return fn(ctx, c) })
	})
}

// treePath returns the clean path from the root of the filesystem for a path that a user has typed,
// or "" for "". It does not access the mounts, so it works while they hang.
func treePath(ctx context.Context, node fs.Admin, arg string) (string, error) {
	local, err := locate(arg)
	if err != nil || arg == "" {
		return "", err
	}
	if local == nil {
		return config.CleanPath(arg), nil
	}
	within, err := local.fromRoot(ctx, node)
	if err != nil {
		return "", fmt.Errorf("%s is in the mount %s: %w; give the path from the root of the filesystem, as %s/PATH",
			arg, local.mount.dir, err, remotePrefix)
	}
	if !path.IsAbs(arg) || path.Clean(arg) == within {
		return within, nil
	}
	switch _, err := node.Explain(ctx, arg); {
	case err == nil:
		return "", usageError("%s exists in the filesystem, and is also %s in the mount %s; write %s or %s",
			arg, within, local.mount.dir, remotePrefix+path.Clean(arg), remotePrefix+within)
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrNotDir):
	case fs.CodeOf(err) != fs.CodePermission: // a mount's certificate cannot ask
		return "", err
	}
	return within, nil
}

// checkDir refuses paths that probably do not mean what treePath makes of them: an empty one, which
// may come from an unset variable in a script, and a relative one that names something on this
// machine outside the mounts. Commands call it before they change or remove anything.
func checkDir(arg string) error {
	if local, err := locate(arg); err != nil || local != nil {
		return err
	}
	name := strings.TrimPrefix(arg, remotePrefix)
	if name == "" {
		return usageError("the path is empty; the root is /")
	}
	if err := config.CheckPath(arg); err != nil {
		return usageError("%v", err)
	}
	if name == arg && !path.IsAbs(arg) {
		if _, err := os.Lstat(arg); err == nil {
			return usageError("%s is on this machine, and not in a mount of dfs; for the path in the filesystem, write %s",
				arg, remotePrefix+config.CleanPath(arg))
		}
	}
	return nil
}

// literalPath is clusterPath for an option whose directory need not exist yet. An absolute path
// means itself, unless it does not exist and names a directory below the root of the filesystem in
// a mount. So a mount on this machine never turns a restriction into none.
func (a *admin) literalPath(ctx context.Context, arg string) (string, error) {
	if arg == "" {
		return "", nil
	}
	if local, err := locate(arg); err != nil || local == nil || !path.IsAbs(arg) {
		return a.clusterPath(ctx, arg)
	}
	name := config.CleanPath(arg)
	_ = a.askAboutMounts(ctx, func(ctx context.Context, node fs.Admin) error { // without a reply, name stays
		if _, err := node.Explain(ctx, arg); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		within, err := treePath(ctx, node, arg)
		if err != nil || within == "/" {
			return err
		}
		if _, err = node.Explain(ctx, within); err == nil {
			name = within
		}
		return err
	})
	return name, nil
}

// mountedPath is the opposite of clusterPath, for commands that work through a mount. It returns a
// path that leads into a mount as it is. For any other path, it returns the place where a mount on
// this machine shows that path of the filesystem.
func (a *admin) mountedPath(ctx context.Context, arg string) (name string, err error) {
	if local, err := locate(arg); err != nil || local != nil {
		return arg, err
	}
	if err := checkDir(arg); err != nil {
		return "", err
	}
	mounts, err := readMounts()
	if err != nil {
		return "", err
	}
	wanted := config.CleanPath(arg)
	if slices.ContainsFunc(mounts, func(m mountLine) bool { return m.dfs }) {
		err = a.askAboutMounts(ctx, func(ctx context.Context, node fs.Admin) (err error) {
			name, err = findInMounts(ctx, node, mounts, wanted)
			return err
		})
	}
	if err == nil && name == "" {
		err = usageError("%s is not in a mount of dfs on this machine, and this command needs one; see dfsmount --help", arg)
	}
	return name, err
}

// findInMounts returns the place where a mount shows a clean path of the filesystem, or "". It
// prefers mounts that can write.
func findInMounts(ctx context.Context, node fs.Admin, mounts []mountLine, wanted string) (found string, err error) {
	for _, m := range mounts {
		if !m.dfs {
			continue
		}
		top, err := (&localPath{mount: m, name: m.root, mounts: mounts}).fromRoot(ctx, node)
		if errors.Is(err, fs.ErrUnavailable) {
			return "", err
		}
		if err != nil || !isBelow(wanted, top) {
			continue // such as a mount of another cluster
		}
		if name := path.Join(m.dir, strings.TrimPrefix(wanted, top)); mountOf(name, mounts) == m {
			if found = name; !m.readOnly {
				break
			}
		}
	}
	return found, nil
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

// fromRoot returns the path from the root of the filesystem.
func (l *localPath) fromRoot(ctx context.Context, node fs.Admin) (string, error) {
	root, err := l.root(ctx, node)
	return path.Join("/", root, l.name), err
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

	readOnly bool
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
		if fields := strings.Fields(head); len(fields) >= 6 {
			list = append(list, mountLine{fields[2], unescape(fields[3]), unescape(fields[4]),
				strings.HasPrefix(tail, "fuse.dfs ") || strings.HasPrefix(tail, "fuseblk.dfs "),
				strings.HasPrefix(fields[5], "ro")})
		}
	}
	return list, lines.Err()
}
