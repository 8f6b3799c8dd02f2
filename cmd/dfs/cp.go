package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/fs/rest"
)

// copier runs one invocation of cp.
type copier struct {
	*fileClient
	recursive bool
	stdin     io.Reader
	stdout    io.Writer
	stderr    io.Writer
}

func (a *admin) cpCommand() *cobra.Command {
	f, recursive := &config.Files{}, false
	cmd := &cobra.Command{
		Use:     "cp SOURCE TARGET",
		Short:   "Copy files between this machine and the cluster, without a mount",
		Long:    filesLong,
		Example: "  dfs cp report.pdf dfs:/docs/\n  dfs cp -r dfs:/docs ./docs\n  tar c . | dfs cp - dfs:/backup.tar",
		Args:    cli.Args(cobra.ExactArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.client(cmd.Context(), cmd.Flags(), f)
			if err != nil {
				return err
			}
			defer func() { _ = c.Close() }() // errors do not matter after the last response
			cp := &copier{c, recursive, cmd.InOrStdin(), cmd.OutOrStdout(), cmd.ErrOrStderr()}
			return cp.run(cmd.Context(), args[0], args[1])
		},
	}
	cmd.Flags().BoolVarP(&recursive, "recursive", "r", false,
		"copy directories with their content; symlinks, devices and the like are skipped with a warning")
	f.Register(cmd.Flags())
	return cmd
}

func (c *copier) run(ctx context.Context, src, dst string) error {
	fromRemote, toRemote := strings.HasPrefix(src, remotePrefix), strings.HasPrefix(dst, remotePrefix)
	switch {
	case fromRemote == toRemote:
		return usageError("exactly one of SOURCE and TARGET must start with %q", remotePrefix)
	case toRemote:
		return c.upload(ctx, src, remotePath(dst))
	}
	return c.download(ctx, remotePath(src), dst)
}

// upload copies a file, a directory or, for "-", standard input.
func (c *copier) upload(ctx context.Context, src, dst string) error {
	if src == "-" {
		return c.put(ctx, dst, c.stdin, -1, "standard input")
	}
	into := strings.HasSuffix(dst, "/")
	if !into {
		var err error
		if into, err = c.isDir(ctx, dst); err != nil {
			return err
		}
	}
	if into {
		abs, err := filepath.Abs(src)
		if err != nil {
			return err
		}
		dst = path.Join(dst, filepath.Base(abs))
	}
	info, err := os.Stat(src)
	switch {
	case err != nil:
		return err
	case !info.IsDir():
		return c.putFile(ctx, src, dst)
	case !c.recursive:
		return usageError("%s is a directory: use -r", src)
	}
	return c.uploadTree(ctx, src, dst)
}

func (c *copier) uploadTree(ctx context.Context, src, dst string) error {
	src, err := filepath.EvalSymlinks(src) // WalkDir does not follow a symlink at its root
	if err != nil {
		return err
	}
	return filepath.WalkDir(src, func(name string, d iofs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		within, err := filepath.Rel(src, name)
		if err != nil {
			return err
		}
		to := path.Join(dst, filepath.ToSlash(within))
		switch {
		case d.IsDir():
			_, err := c.command(ctx, http.MethodPut, href(to), "mkdir")
			if hasCode(err, "already_exists") {
				err = nil // if it is a file, uploading into it fails
			}
			return err
		case d.Type().IsRegular():
			return c.putFile(ctx, name, to)
		}
		return c.warnSkipped(name)
	})
}

func (c *copier) warnSkipped(name string) error {
	return printf(c.stderr, "skipped %s: neither a file nor a directory\n", name)
}

func (c *copier) putFile(ctx context.Context, name, dst string) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close() // errors do not matter after reading
	info, err := f.Stat()
	if err != nil {
		return err
	}
	size := info.Size()
	if !info.Mode().IsRegular() || size == 0 {
		size = -1 // unknown, as for pipes, devices and files in /proc
	}
	return c.put(ctx, dst, f, size, name)
}

// put uploads r, which has size bytes, or -1 if that is unknown.
func (c *copier) put(ctx context.Context, dst string, r io.Reader, size int64, what string) error {
	p := newProgress(c.stderr, what, size)
	defer p.end()
	resp, err := c.call(ctx, http.MethodPut, href(dst), "", p.reader(r), size)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

// download copies a file or a directory.
func (c *copier) download(ctx context.Context, src, dst string) error {
	dir, err := c.isDir(ctx, src)
	switch {
	case err != nil:
		return err
	case dir && !c.recursive:
		return usageError("%s%s is a directory: use -r", remotePrefix, src)
	case !dir && dst == "-":
		return c.cat(ctx, href(src), c.stdout)
	}
	if info, err := os.Stat(dst); err == nil && info.IsDir() && path.Clean(src) != "/" {
		dst = filepath.Join(dst, path.Base(src))
	}
	if dir {
		return c.downloadTree(ctx, href(src), dst)
	}
	return c.getFile(ctx, href(src), dst)
}

func (c *copier) downloadTree(ctx context.Context, href, dst string) error {
	if err := os.Mkdir(dst, 0o777); err != nil && !errors.Is(err, iofs.ErrExist) {
		return err
	}
	return c.list(ctx, href, func(e rest.Entry) error {
		name, err := localName(e.Href)
		if err != nil {
			return err
		}
		to := filepath.Join(dst, name)
		switch e.Type {
		case "directory":
			return c.downloadTree(ctx, e.Href, to)
		case "file":
			return c.getFile(ctx, e.Href, to)
		}
		return c.warnSkipped(remotePrefix + strings.TrimPrefix(e.Href, rest.Prefix))
	})
}

// localName returns the last component of an entry's URL path. It refuses names that lead out of
// the target directory, because the node's reply is not trusted.
func localName(href string) (string, error) {
	name, err := url.PathUnescape(href[strings.LastIndexByte(href, '/')+1:])
	within := err == nil && strings.HasPrefix(href, rest.Prefix+"/") && filepath.IsLocal(name) && name != "."
	if !within || strings.ContainsRune(name, filepath.Separator) {
		return "", fmt.Errorf("the node's listing contains %q, which is not a valid directory entry", href)
	}
	return name, nil
}

// getFile downloads to a temporary file in the same directory and renames it to dst, so that dst is
// never incomplete. The new file keeps the permissions of the old one. If dst is a device or a
// pipe, getFile writes to it directly.
func (c *copier) getFile(ctx context.Context, href, dst string) (err error) {
	old := os.FileMode(0)
	switch info, err := os.Stat(dst); {
	case err == nil && !info.Mode().IsRegular():
		return c.getInto(ctx, href, dst)
	case err == nil:
		old = info.Mode()
		if dst, err = filepath.EvalSymlinks(dst); err != nil {
			return err
		}
	}
	f, err := os.OpenFile(filepath.Join(filepath.Dir(dst), fmt.Sprintf(".dfs-cp-%016x",
		rand.Uint64())), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o666)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.Remove(f.Name()))
		}
	}()
	if old != 0 {
		err = f.Chmod(old.Perm())
	}
	if err = errors.Join(err, c.get(ctx, href, f), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), dst)
}

// getInto downloads to an existing device or pipe.
func (c *copier) getInto(ctx context.Context, href, dst string) error {
	f, err := os.OpenFile(dst, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(c.get(ctx, href, f), f.Close())
}

// get downloads to w and shows the progress.
func (c *copier) get(ctx context.Context, href string, w io.Writer) error {
	resp, err := c.call(ctx, http.MethodGet, href, "", nil, 0)
	if err != nil {
		return err
	}
	defer resp.Body.Close() // errors do not matter after reading
	p := newProgress(c.stderr, remotePrefix+strings.TrimPrefix(href, rest.Prefix), resp.ContentLength)
	defer p.end()
	_, err = io.Copy(w, p.reader(resp.Body))
	return err
}
