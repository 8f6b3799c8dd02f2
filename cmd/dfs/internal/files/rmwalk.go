package files

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"net/http"
	"os"

	"golang.org/x/sys/unix"

	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/dfs/internal/remote"
	"dfs/cmd/internal/printable"
	"dfs/fs/rest"
)

// walkDir is an open directory, in a mount or over HTTP.
type walkDir interface {
	list(ctx context.Context) ([]walkEntry, error)
	open(e walkEntry) (walkDir, error)
	remove(ctx context.Context, e walkEntry) error // a file, or an empty directory
	close()
}

type walkEntry struct {
	name  string
	isDir bool
	href  string // over HTTP
}

// removeByWalk removes an entry of a directory file by file. Like "rm -r", it reports what it cannot
// remove and goes on. name is the path of the entry, for messages.
func removeByWalk(ctx context.Context, in walkDir, top walkEntry, name string, errs io.Writer) error {
	w := &removalWalk{errs: errs, progress: output.NewProgress(errs, "files", -1)}
	w.progress.Units = output.Count
	if printable.IsTerminal(errs) {
		w.total = countEntries(ctx, in, top)
	}
	w.remove(ctx, in, top, name)
	w.progress.Clear()
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("%s is only partly removed: interrupted; run the command again", name)
	case w.failures > 0:
		return fmt.Errorf("%s is only partly removed: %s of its files and directories cannot be removed",
			name, output.Count(w.failures))
	}
	return nil
}

// countEntries counts an entry and all that can be listed below it.
func countEntries(ctx context.Context, in walkDir, e walkEntry) (n uint64) {
	if !e.isDir || ctx.Err() != nil {
		return 1
	}
	dir, err := in.open(e)
	if err != nil {
		return 1
	}
	defer dir.close()
	entries, _ := dir.list(ctx) // the removal reports the error
	for _, below := range entries {
		n += countEntries(ctx, dir, below)
	}
	return n + 1
}

type removalWalk struct {
	errs                  io.Writer
	progress              *output.Progress
	done, total, failures uint64
}

func (w *removalWalk) remove(ctx context.Context, in walkDir, e walkEntry, name string) {
	before := w.failures
	var unlisted error
	if e.isDir {
		unlisted = w.empty(ctx, in, e, name)
	}
	if w.failures > before || ctx.Err() != nil { // the directory is not empty
		return
	}
	// An empty directory can be removed without the permission to list it.
	if err := in.remove(ctx, e); err != nil && !errors.Is(err, iofs.ErrNotExist) && !remote.HasCode(err, "not_found") {
		w.failures++
		w.progress.Clear()
		// If this cannot be written, the exit status still tells.
		_ = output.Printf(w.errs, "cannot remove %s: %v\n", printable.Name(name), cmp.Or(unlisted, err))
	}
	w.done++
	w.progress.Update(w.done, w.total)
}

// empty returns an error if it cannot list the directory.
func (w *removalWalk) empty(ctx context.Context, in walkDir, e walkEntry, name string) error {
	dir, err := in.open(e)
	if err != nil {
		return err
	}
	defer dir.close()
	entries, err := dir.list(ctx)
	for n := 0; n < len(entries) && ctx.Err() == nil; n++ {
		w.remove(ctx, dir, entries[n], name+"/"+entries[n].name)
	}
	return err
}

// localDir works with descriptors, so that nobody can lead the walk elsewhere with a symlink.
type localDir struct {
	file   *os.File
	device uint64
}

func openLocalDir(at int, name string, flags int) (walkDir, error) {
	fd, err := unix.Openat(at, name, flags|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	var stat unix.Stat_t
	if err := unix.Fstat(fd, &stat); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return localDir{os.NewFile(uintptr(fd), name), stat.Dev}, nil
}

func (d localDir) open(e walkEntry) (walkDir, error) {
	below, err := openLocalDir(int(d.file.Fd()), e.name, unix.O_RDONLY)
	if err == nil && below.(localDir).device != d.device {
		below.close()
		return nil, errors.New("another filesystem is mounted there")
	}
	return below, err
}

func (d localDir) list(context.Context) (list []walkEntry, err error) {
	entries, err := d.file.ReadDir(-1)
	for _, e := range entries {
		list = append(list, walkEntry{name: e.Name(), isDir: e.IsDir()})
	}
	return list, err
}

func (d localDir) remove(_ context.Context, e walkEntry) error {
	if e.isDir {
		return unix.Unlinkat(int(d.file.Fd()), e.name, unix.AT_REMOVEDIR)
	}
	return unix.Unlinkat(int(d.file.Fd()), e.name, 0)
}

func (d localDir) close() { _ = d.file.Close() } // nothing was written

type remoteDir struct {
	c    *remote.Client
	href string
}

func (d remoteDir) open(e walkEntry) (walkDir, error) { return remoteDir{d.c, e.href}, nil }

func (d remoteDir) list(ctx context.Context) (list []walkEntry, err error) {
	err = d.c.List(ctx, d.href, func(e rest.Entry) error {
		list = append(list, walkEntry{e.Name, e.Type == "directory", e.Href})
		return nil
	})
	return list, err
}

func (d remoteDir) remove(ctx context.Context, e walkEntry) error {
	_, err := d.c.Command(ctx, http.MethodDelete, e.href, "")
	return err
}

func (remoteDir) close() {}
