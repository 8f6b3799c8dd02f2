package files

import (
	"context"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/paths"
	"dfs/cmd/dfs/internal/remote"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/fs/fusefs"
)

const rmLong = `Remove files, or with -r directories with everything in them.

The name of a directory is gone at once, and the cluster removes the rest in the background. If you
may not remove all of it, or the cluster runs an older version, the command goes through the tree and
removes what rm(1) would. Run it again after an interruption.

Removed files stay in the trash for a day, unless it is off there: "dfs undelete" brings them back.

A path in a mount on this machine is removed through that mount, with your permissions. Any other path
begins at the root of the filesystem, and is removed over HTTP. The prefix "dfs:" says so.`

type rmOptions struct {
	config.Files
	recursive, force bool
}

func rmCommand(a *admin.Options) *cobra.Command {
	o := &rmOptions{}
	cmd := &cobra.Command{
		Use:     "rm PATH...",
		Short:   "Remove files, or whole trees at once",
		Long:    rmLong,
		Example: "  dfs rm -r /mnt/dfs/build\n  dfs rm -r dfs:/scratch/run-17",
		Args:    cli.Args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) (failed error) {
			for _, arg := range args {
				failed = errors.Join(failed, rm(a, cmd, o, arg))
				if cmd.Context().Err() != nil {
					break
				}
			}
			return failed
		},
	}
	cmd.Flags().BoolVarP(&o.recursive, "recursive", "r", false, "remove directories with everything in them")
	cmd.Flags().BoolVarP(&o.force, "force", "f", false, "do not complain about paths that do not exist")
	o.Register(cmd.Flags())
	return cmd
}

func rm(a *admin.Options, cmd *cobra.Command, o *rmOptions, arg string) error {
	name := strings.TrimRight(strings.TrimPrefix(arg, remote.Prefix), "/")
	dir, base := path.Split(name)
	if base == "" || base == "." || base == ".." {
		return admin.UsageError("refusing to remove %q: give the name of a file or directory other than the root", arg)
	}
	if !paths.IsRemote(arg) {
		local, err := paths.Locate(dir + ".")
		if err != nil {
			return err
		}
		if local != nil && o.TokenFile != "" {
			return paths.AccountInMountError(arg)
		}
		if local != nil {
			return o.rmLocal(cmd.Context(), name, cmd.ErrOrStderr())
		}
		if paths.Exists(name) { // the user may have mistaken this command for rm(1)
			return admin.UsageError("%s is not inside a mount of dfs; for a path from the root of the filesystem, write %s%s",
				arg, remote.Prefix, paths.RemotePath(name))
		}
	}
	c, err := remote.Open(cmd.Context(), a, cmd.Flags(), &o.Files)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // errors do not matter after the last response
	return o.rmRemote(cmd.Context(), c, paths.RemotePath(name), cmd.ErrOrStderr())
}

func (o *rmOptions) rmLocal(ctx context.Context, name string, errs io.Writer) error {
	info, err := os.Lstat(name)
	switch {
	case o.force && errors.Is(err, iofs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.IsDir():
		return os.Remove(name)
	case !o.recursive:
		return admin.UsageError("%s is a directory; remove it with -r", name)
	}
	return removeTree(ctx, name, errs)
}

// removeTree removes a directory in a mount with everything in it, as far as the caller may.
func removeTree(ctx context.Context, dir string, errs io.Writer) error {
	err := fusefs.RemoveTree(dir)
	if err == nil {
		return nil
	}
	if errors.Is(err, unix.EROFS) {
		return fmt.Errorf("remove %s: %w", dir, err)
	}
	above, base := filepath.Split(strings.TrimRight(dir, "/"))
	parent, err := openLocalDir(unix.AT_FDCWD, above+".", unix.O_PATH)
	if err != nil {
		return fmt.Errorf("remove %s: %w", dir, err)
	}
	defer parent.close()
	return removeByWalk(ctx, parent, walkEntry{name: base, isDir: true}, dir, errs)
}

func (o *rmOptions) rmRemote(ctx context.Context, c *remote.Client, name string, errs io.Writer) error {
	_, err := c.Command(ctx, http.MethodDelete, remote.Href(name), "")
	switch {
	case o.force && remote.HasCode(err, "not_found"):
		return nil
	case !remote.HasCode(err, "not_empty"):
		return err
	case !o.recursive:
		return admin.UsageError("%s%s is a directory with files; remove it with -r", remote.Prefix, name)
	}
	if _, err = c.Command(ctx, http.MethodDelete, remote.Href(name), "recursive"); err == nil {
		return nil
	}
	if _, refused := errors.AsType[*remote.Error](err); !refused {
		return err
	}
	top := walkEntry{name: path.Base(name), isDir: true, href: remote.Href(name)}
	return removeByWalk(ctx, remoteDir{c: c}, top, remote.Prefix+name, errs)
}
