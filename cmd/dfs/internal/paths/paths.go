// Package paths converts between paths as users type them, paths from the root of the filesystem,
// and places in the mounts of this machine.
package paths

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/remote"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/mountpath"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
)

// Help is a paragraph in the help of all commands that call InTree.
const Help = `A path begins at the root of the filesystem, or leads into a mount on this machine. If it could mean
both, the command refuses it. With the prefix "dfs:" it always begins at the root of the filesystem.`

// ClusterPath returns the clean path from the root of the filesystem for a path that a user has
// typed. It is CheckDir and InTree for a command that has no client yet, and it asks the cluster
// only if the path leads into a mount.
func ClusterPath(ctx context.Context, a *admin.Options, arg string) (name string, err error) {
	if err := CheckDir(arg); err != nil {
		return "", err
	}
	if local, err := Locate(arg); err != nil || local == nil {
		return config.CleanPath(arg), err
	}
	err = askAboutMounts(ctx, a, func(ctx context.Context, node fs.Admin) (err error) {
		name, err = InTree(ctx, node, arg)
		return err
	})
	return name, err
}

// askAboutMounts is like Options.Connect, but a mount's certificate is enough.
func askAboutMounts(ctx context.Context, a *admin.Options, fn func(context.Context, fs.Admin) error) error {
	role := a.ReportRole()
	if a.Lacks(role) {
		role = pki.RoleMount
	}
	return a.WithRole(ctx, role, func(c *metarpc.Client, _ *pki.Credentials) error {
		return a.Timed(ctx, func(ctx context.Context) error { return fn(ctx, c) })
	})
}

// InTree returns the clean path from the root of the filesystem for a path that a user has typed,
// or "" for "". It does not access the mounts, so it works while they hang.
func InTree(ctx context.Context, node fs.Admin, arg string) (string, error) {
	local, err := Locate(arg)
	if err != nil || arg == "" {
		return "", err
	}
	if local == nil {
		return config.CleanPath(arg), checkNotLocal(arg)
	}
	within, err := local.FromRoot(ctx, node)
	if errors.Is(err, fs.ErrUnavailable) { // another form of the path would not help
		return "", err
	}
	if err != nil {
		return "", fmt.Errorf("%s is in the mount %s: %w; give the path from the root of the filesystem, as %s/PATH",
			arg, local.Mount.Dir, err, remote.Prefix)
	}
	if !path.IsAbs(arg) || path.Clean(arg) == within {
		return within, nil
	}
	switch _, err := node.Explain(fs.WithoutSnapshotSizes(ctx), arg); {
	case err == nil:
		return "", admin.UsageError("%s exists in the filesystem, and is also %s in the mount %s; write %s or %s",
			arg, within, local.Mount.Dir, remote.Prefix+path.Clean(arg), remote.Prefix+within)
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrNotDir):
	case fs.CodeOf(err) != fs.CodePermission: // a mount's certificate cannot ask
		return "", err
	}
	return within, nil
}

// CheckDir refuses paths that probably do not mean what InTree makes of them: an empty one, which
// may come from an unset variable in a script, and a relative one that names something on this
// machine outside the mounts. Commands call it before they change or remove anything.
func CheckDir(arg string) error {
	if local, err := Locate(arg); err != nil || local != nil {
		return err
	}
	if strings.TrimPrefix(arg, remote.Prefix) == "" {
		return admin.UsageError("the path is empty; the root is /")
	}
	if err := config.CheckPath(arg); err != nil {
		return admin.UsageError("%v", err)
	}
	return checkNotLocal(arg)
}

// checkNotLocal refuses a relative path outside the mounts that names something on this machine.
func checkNotLocal(arg string) error {
	if IsRemote(arg) || path.IsAbs(arg) || !Exists(arg) {
		return nil
	}
	return admin.UsageError("%s is on this machine, and not in a mount of dfs; for the path in the filesystem, write %s",
		arg, remote.Prefix+config.CleanPath(arg))
}

// LiteralPath is ClusterPath for an option whose directory need not exist yet. An absolute path
// means itself, unless it does not exist and names a directory below the root of the filesystem in
// a mount. So a mount on this machine never turns a restriction into none.
func LiteralPath(ctx context.Context, a *admin.Options, arg string) (string, error) {
	if arg == "" {
		return "", nil
	}
	if local, err := Locate(arg); err != nil || local == nil || !path.IsAbs(arg) {
		return ClusterPath(ctx, a, arg)
	}
	name := config.CleanPath(arg)
	_ = askAboutMounts(ctx, a, func(ctx context.Context, node fs.Admin) error { // without a reply, name stays
		if _, err := node.Explain(fs.WithoutSnapshotSizes(ctx), arg); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		within, err := InTree(ctx, node, arg)
		if err != nil || within == "/" {
			return err
		}
		if _, err = node.Explain(fs.WithoutSnapshotSizes(ctx), within); err == nil {
			name = within
		}
		return err
	})
	return name, nil
}

// MountedPath is the opposite of ClusterPath, for commands that work through a mount. It returns a
// path that leads into a mount as it is. For any other path, it returns the place where a mount on
// this machine shows that path of the filesystem.
func MountedPath(ctx context.Context, a *admin.Options, arg string) (string, error) {
	if local, err := Locate(arg); err != nil || local != nil {
		return arg, err
	}
	places, err := placesOf(ctx, a, arg)
	if err != nil {
		return "", err
	}
	return places[0], nil
}

// placesOf returns the places where mounts on this machine show a path from the root of the
// filesystem. There is at least one.
func placesOf(ctx context.Context, a *admin.Options, arg string) (places []string, err error) {
	if err := CheckDir(arg); err != nil {
		return nil, err
	}
	mounts, err := ReadMounts()
	if slices.ContainsFunc(mounts, func(m mountpath.Mount) bool { return m.DFS }) {
		err = askAboutMounts(ctx, a, func(ctx context.Context, node fs.Admin) (err error) {
			places, err = mountpath.Find(ctx, node, mounts, config.CleanPath(arg))
			return err
		})
	}
	if err == nil && len(places) == 0 {
		err = admin.UsageError("%s is not in a mount of dfs on this machine, and this command needs one; see dfsmount --help",
			arg)
	}
	return places, err
}

// LocalPaths is placesOf for commands whose paths are on this machine, unless they have the prefix.
func LocalPaths(ctx context.Context, a *admin.Options, arg string) ([]string, error) {
	if !IsRemote(arg) {
		return []string{arg}, nil
	}
	return placesOf(ctx, a, arg)
}

// FilePath is InTree for commands that use HTTP. It asks the cluster only if the path leads into a
// mount.
func FilePath(ctx context.Context, a *admin.Options, c *remote.Client, arg string) (string, error) {
	switch local, err := Locate(arg); {
	case err != nil:
		return "", err
	case local == nil:
		return RemotePath(arg), checkNotLocal(arg)
	case c.Token != "":
		return "", AccountInMountError(arg)
	}
	return ClusterPath(ctx, a, arg)
}

// AccountInMountError refuses a path in a mount for a command that acts as an account.
func AccountInMountError(arg string) error {
	return admin.UsageError("%s is in a mount, and an account has a root of its own; write %s/PATH", arg, remote.Prefix)
}

// RemotePath is config.CleanPath for commands that use HTTP. It keeps a slash at the end, which says
// that a directory is meant. It does not clean a path that leads above the root, so that the node
// refuses it.
func RemotePath(arg string) string {
	name := strings.TrimLeft(strings.TrimPrefix(arg, remote.Prefix), "/")
	if first, _, _ := strings.Cut(path.Clean(name), "/"); first == ".." {
		return "/" + name
	}
	if clean := config.CleanPath(arg); clean == "/" || !strings.HasSuffix(name, "/") && !strings.HasSuffix(name, "/.") {
		return clean
	}
	return config.CleanPath(arg) + "/"
}

// Mountinfo lists the mounts of this machine. Tests replace it.
var Mountinfo = mountpath.Table

// Locate returns nil if a path does not lead into a mount of dfs.
func Locate(arg string) (*mountpath.Path, error) { return mountpath.Locate(Mountinfo, arg) }

// ReadMounts returns all mounts of this machine.
func ReadMounts() ([]mountpath.Mount, error) { return mountpath.Read(Mountinfo) }

// IsRemote reports whether an argument has the prefix of paths in the cluster.
func IsRemote(arg string) bool { return strings.HasPrefix(arg, remote.Prefix) }

// MountPointsOf returns the directories in which the mounts of some paths have their status files.
// Without paths, it returns those of all mounts.
func MountPointsOf(paths []string) (points []string, err error) {
	if len(paths) == 0 {
		mounts, err := ReadMounts()
		for _, m := range mounts {
			if m.DFS && m.Root == "/" {
				points = append(points, m.Dir)
			}
		}
		return points, err
	}
	for _, path := range paths {
		l, err := Locate(path)
		if err != nil {
			return nil, err
		}
		if l == nil {
			return nil, admin.UsageError("%s is not in a mount of dfs on this machine", path)
		}
		whole := slices.IndexFunc(l.All, func(m mountpath.Mount) bool { return m.Device == l.Mount.Device && m.Root == "/" })
		if whole < 0 {
			return nil, fmt.Errorf("%s is a bind mount of a part of a mount: run dfs sync where the whole mount is visible", path)
		}
		points = append(points, l.All[whole].Dir)
	}
	return points, nil
}

// Exists reports whether a local path exists.
func Exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
