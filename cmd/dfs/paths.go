package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path"
	"slices"
	"strings"

	"dfs/cluster/pki"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/mountpath"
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
	within, err := local.FromRoot(ctx, node)
	if err != nil {
		return "", fmt.Errorf("%s is in the mount %s: %w; give the path from the root of the filesystem, as %s/PATH",
			arg, local.Mount.Dir, err, remotePrefix)
	}
	if !path.IsAbs(arg) || path.Clean(arg) == within {
		return within, nil
	}
	switch _, err := node.Explain(ctx, arg); {
	case err == nil:
		return "", usageError("%s exists in the filesystem, and is also %s in the mount %s; write %s or %s",
			arg, within, local.Mount.Dir, remotePrefix+path.Clean(arg), remotePrefix+within)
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
func (a *admin) mountedPath(ctx context.Context, arg string) (string, error) {
	if local, err := locate(arg); err != nil || local != nil {
		return arg, err
	}
	places, err := a.placesOf(ctx, arg)
	if err != nil {
		return "", err
	}
	return places[0], nil
}

// placesOf returns the places where mounts on this machine show a path from the root of the
// filesystem. There is at least one.
func (a *admin) placesOf(ctx context.Context, arg string) (places []string, err error) {
	if err := checkDir(arg); err != nil {
		return nil, err
	}
	mounts, err := readMounts()
	if slices.ContainsFunc(mounts, func(m mountpath.Mount) bool { return m.DFS }) {
		err = a.askAboutMounts(ctx, func(ctx context.Context, node fs.Admin) (err error) {
			places, err = mountpath.Find(ctx, node, mounts, config.CleanPath(arg))
			return err
		})
	}
	if err == nil && len(places) == 0 {
		err = usageError("%s is not in a mount of dfs on this machine, and this command needs one; see dfsmount --help", arg)
	}
	return places, err
}

// localPaths is placesOf for commands whose paths are on this machine, unless they have the prefix.
func (a *admin) localPaths(ctx context.Context, arg string) ([]string, error) {
	if !isRemote(arg) {
		return []string{arg}, nil
	}
	return a.placesOf(ctx, arg)
}

// filePath is treePath for commands that use HTTP. Their users may be unable to ask the cluster
// about mounts, and an account has a root of its own. So a path that exists means itself, unless it
// is relative and contains "." or "..".
func (a *admin) filePath(ctx context.Context, c *fileClient, arg string) (name string, err error) {
	name = remotePath(arg)
	names := strings.Split(arg, "/")
	dotted := !path.IsAbs(arg) && (slices.Contains(names, ".") || slices.Contains(names, ".."))
	if local, err := locate(arg); err != nil || local == nil || c.token != "" && !dotted {
		return name, err
	}
	if c.token != "" {
		return "", errAccountInMount(arg)
	}
	if !dotted {
		if _, err := c.command(ctx, http.MethodGet, href(name), "list&limit=1"); !hasCode(err, "not_found") {
			return name, nil
		}
	}
	err = a.askAboutMounts(ctx, func(ctx context.Context, node fs.Admin) (err error) {
		name, err = treePath(ctx, node, arg)
		return err
	})
	if err != nil && !dotted {
		err = fmt.Errorf("%s%s does not exist, and the path leads into a mount on this machine: %w",
			remotePrefix, remotePath(arg), err)
	}
	return name, err
}

// changedPath is filePath for commands that change something. A path that leads into a mount means
// what the user sees there, also if the root of the filesystem has a file of that name.
func (a *admin) changedPath(ctx context.Context, c *fileClient, arg string) (string, error) {
	switch local, err := locate(arg); {
	case err != nil:
		return "", err
	case local == nil:
		return remotePath(arg), checkDir(arg)
	case c.token != "":
		return "", errAccountInMount(arg)
	}
	return a.clusterPath(ctx, arg)
}

func errAccountInMount(arg string) error {
	return usageError("%s is in a mount, and an account has a root of its own; write %s/PATH", arg, remotePrefix)
}

// remotePath is config.CleanPath for commands that use HTTP. It keeps a slash at the end, which says
// that a directory is meant. It does not clean a path that leads above the root, so that the node
// refuses it.
func remotePath(arg string) string {
	name := strings.TrimLeft(strings.TrimPrefix(arg, remotePrefix), "/")
	if first, _, _ := strings.Cut(path.Clean(name), "/"); first == ".." {
		return "/" + name
	}
	if clean := config.CleanPath(arg); clean == "/" || !strings.HasSuffix(name, "/") && !strings.HasSuffix(name, "/.") {
		return clean
	}
	return config.CleanPath(arg) + "/"
}

// mountinfo lists the mounts of this machine. Tests replace it.
var mountinfo = mountpath.Table

// locate returns nil if a path does not lead into a mount of dfs.
func locate(arg string) (*mountpath.Path, error) { return mountpath.Locate(mountinfo, arg) }

// readMounts returns all mounts of this machine.
func readMounts() ([]mountpath.Mount, error) { return mountpath.Read(mountinfo) }
