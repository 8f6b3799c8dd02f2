// Package files has the commands that work with files and trees, through a mount or over HTTP.
package files

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/dfs/internal/paths"
	"dfs/cmd/dfs/internal/remote"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/fs/rest"
)

// Commands returns the commands of this package, in the order of the help.
func Commands(a *admin.Options) []*cobra.Command {
	return []*cobra.Command{lsCommand(a), duCommand(a), catCommand(a), cpCommand(a), cloneCommand(a), mvCommand(a),
		mkdirCommand(a), warmCommand(a), rmCommand(a)}
}

func lsCommand(a *admin.Options) *cobra.Command {
	f, long := &config.Files{}, false
	cmd := &cobra.Command{
		Use:   "ls [PATH]...",
		Short: "List files without a mount",
		Long:  "Lists the entries of directories, or single files. Without PATH, it lists the root.\n\n" + httpHelp,
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := remote.Open(cmd.Context(), a, cmd.Flags(), f)
			if err != nil {
				return err
			}
			defer func() { _ = c.Close() }() // errors do not matter after the last response
			if len(args) == 0 {
				args = []string{remote.Prefix + "/"}
			}
			var all []listedFile
			for _, arg := range args {
				name, err := paths.FilePath(cmd.Context(), a, c, arg)
				if err != nil {
					return err
				}
				files, err := ls(cmd.Context(), c, name)
				if err != nil {
					return err
				}
				if output.WantsJSON(cmd) {
					all = append(all, files...)
				} else if err := writeFiles(cmd.OutOrStdout(), files, long); err != nil {
					return err
				}
			}
			return output.Show(cmd, all, nil)
		},
	}
	cmd.Flags().BoolVarP(&long, "long", "l", false, "also show types, permissions, sizes and times")
	f.Register(cmd.Flags())
	return output.PrintsJSON[[]listedFile](cmd)
}

// listedFile is an entry of a directory, or a file that the user has named.
type listedFile struct {
	Dir        string
	Name       string
	Type, Mode string // as in rest.Entry
	Size       uint64
	Modified   time.Time

	named string // the path, if the user has named the file
}

// ls returns the entries of a directory, sorted by name, or one file.
func ls(ctx context.Context, c *remote.Client, name string) (files []listedFile, err error) {
	dir := path.Clean(name)
	err = c.List(ctx, remote.Href(name), func(e rest.Entry) error {
		files = append(files, listedFile{Dir: dir, Name: e.Name, Type: e.Type, Mode: e.Mode, Size: e.Size, Modified: e.Mtime})
		return nil
	})
	if remote.HasCode(err, "not_a_directory") {
		return lsFile(ctx, c, name)
	}
	slices.SortFunc(files, func(a, b listedFile) int { return strings.Compare(a.Name, b.Name) })
	return files, err
}

func lsFile(ctx context.Context, c *remote.Client, name string) ([]listedFile, error) {
	h, err := c.Command(ctx, http.MethodHead, remote.Href(name), "")
	if err != nil {
		return nil, err
	}
	size, errSize := strconv.ParseUint(h.Get("Content-Length"), 10, 64)
	modified, errTime := http.ParseTime(h.Get("Last-Modified"))
	if errSize != nil {
		return nil, fmt.Errorf("the node returned no valid file size: %w", errSize)
	}
	if errTime != nil {
		modified = time.Unix(0, 0) // HTTP has no header for this time
	}
	return []listedFile{{path.Dir(name), path.Base(name), "file", h.Get(rest.HeaderMode), size, modified, name}}, nil
}

func writeFiles(w io.Writer, files []listedFile, long bool) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, f := range files {
		name := output.ListedName(w, cmp.Or(f.named, f.Name))
		if f.Type == "directory" {
			name += "/"
		}
		var err error
		switch {
		case !long:
			err = output.Printf(t, "%s\n", name)
		case f.named != "": // scripts know this form
			err = output.Printf(t, "file\t\t%d\t%s\t%s\n", f.Size, f.Modified.UTC().Format(http.TimeFormat), name)
		default:
			err = output.Printf(t, "%s\t%s\t%d\t%s\t%s\n", f.Type, f.Mode, f.Size, f.Modified.Local().Format(time.DateTime), name)
		}
		if err != nil {
			return err
		}
	}
	return t.Flush()
}

func catCommand(a *admin.Options) *cobra.Command {
	f := &config.Files{}
	cmd := &cobra.Command{
		Use:   "cat PATH...",
		Short: "Print files without a mount",
		Long:  "Writes the content of files to standard output.\n\n" + httpHelp,
		Args:  cli.Args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := remote.Open(cmd.Context(), a, cmd.Flags(), f)
			if err != nil {
				return err
			}
			defer func() { _ = c.Close() }() // errors do not matter after the last response
			for _, arg := range args {
				name, err := paths.FilePath(cmd.Context(), a, c, arg)
				if err != nil {
					return err
				}
				if err := cat(cmd.Context(), c, name, cmd.OutOrStdout()); err != nil {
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
func cat(ctx context.Context, c *remote.Client, name string, w io.Writer) error {
	resp, err := c.Call(ctx, http.MethodGet, remote.Href(name), "", nil, 0)
	if remote.HasCode(err, "is_a_directory") {
		return fmt.Errorf(`%s%s is a directory; "dfs ls" lists it`, remote.Prefix, name)
	}
	if err != nil {
		return err
	}
	defer resp.Body.Close() // errors do not matter after reading
	if _, err := io.Copy(w, resp.Body); err != nil {
		return fmt.Errorf("read %s%s: %w", remote.Prefix, name, err)
	}
	return nil
}

const httpHelp = `The command needs no mount. It uses the HTTP port of one node: --http, or else port 7480 of the first
node of --addr that answers.

` + paths.Help + `

To use an account (see "dfs account"), name a file with its secret in --token-file.`
