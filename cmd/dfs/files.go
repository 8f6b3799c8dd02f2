package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/fs/rest"
)

func (a *admin) lsCommand() *cobra.Command {
	f, long := &config.Files{}, false
	cmd := &cobra.Command{
		Use:   "ls [PATH]...",
		Short: "List files without a mount",
		Long:  filesLong,
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.client(cmd.Context(), cmd.Flags(), f)
			if err != nil {
				return err
			}
			defer func() { _ = c.Close() }() // errors do not matter after the last response
			if len(args) == 0 {
				args = []string{remotePrefix + "/"}
			}
			for _, arg := range args {
				name, err := a.filePath(cmd.Context(), c, arg)
				if err != nil {
					return err
				}
				if err := c.ls(cmd.Context(), name, long, cmd.OutOrStdout()); err != nil {
					return err
				}
			}
			return nil
		},
	}
	cmd.Flags().BoolVarP(&long, "long", "l", false, "also show types, permissions, sizes and times")
	f.Register(cmd.Flags())
	return cmd
}

// ls prints the entries of a directory, or one line for a file.
func (c *fileClient) ls(ctx context.Context, path string, long bool, w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	show := func(e rest.Entry) error {
		name := e.Name
		if e.Type == "directory" {
			name += "/"
		}
		if !long {
			return printf(t, "%s\n", name)
		}
		return printf(t, "%s\t%s\t%d\t%s\t%s\n", e.Type, e.Mode, e.Size, e.Mtime.Local().Format(time.DateTime), name)
	}
	err := c.list(ctx, href(path), show)
	if hasCode(err, "not_a_directory") {
		err = c.lsFile(ctx, path, long, t)
	}
	if err != nil {
		return err
	}
	return t.Flush()
}

func (c *fileClient) lsFile(ctx context.Context, path string, long bool, w io.Writer) error {
	h, err := c.command(ctx, http.MethodHead, href(path), "")
	if err != nil {
		return err
	}
	if !long {
		return printf(w, "%s\n", path)
	}
	size, err := strconv.ParseUint(h.Get("Content-Length"), 10, 64)
	if err != nil {
		return fmt.Errorf("the node returned no valid file size: %w", err)
	}
	return printf(w, "file\t\t%d\t%s\t%s\n", size, h.Get("Last-Modified"), path)
}

func (a *admin) catCommand() *cobra.Command {
	f := &config.Files{}
	cmd := &cobra.Command{
		Use:   "cat PATH...",
		Short: "Print files without a mount",
		Long:  filesLong,
		Args:  cli.Args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.client(cmd.Context(), cmd.Flags(), f)
			if err != nil {
				return err
			}
			defer func() { _ = c.Close() }() // errors do not matter after the last response
			for _, arg := range args {
				name, err := a.filePath(cmd.Context(), c, arg)
				if err != nil {
					return err
				}
				if err := c.cat(cmd.Context(), href(name), cmd.OutOrStdout()); err != nil {
					return err
				}
			}
			return nil
		},
	}
	f.Register(cmd.Flags())
	return cmd
}

// cat writes the content of a file. If the connection ends early, net/http returns an error,
// because it knows the length.
func (c *fileClient) cat(ctx context.Context, href string, w io.Writer) error {
	resp, err := c.call(ctx, http.MethodGet, href, "", nil, 0)
	if err != nil {
		return err
	}
	defer resp.Body.Close() // errors do not matter after reading
	if _, err := io.Copy(w, resp.Body); err != nil {
		return fmt.Errorf("read %s%s: %w", remotePrefix, href[len(rest.Prefix):], err)
	}
	return nil
}
