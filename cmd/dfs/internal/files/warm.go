package files

import (
	"context"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/dustin/go-humanize"
	"github.com/prometheus/procfs"
	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/dfs/internal/paths"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/printable"
	"dfs/fs"
	"dfs/fs/fusefs"
)

const warmLong = `Loads a file, or a directory with everything in it, into the cache of the mount that it lies in, so that
a job need not wait for the cluster. PATH leads into a mount on this machine, or has the prefix "dfs:".

A mount with --cache-dir keeps the data on its disk, also for the next mount. Otherwise the data is only
in memory, until other programs need that. If the data does not fit, the command fails before it
loads any. It does not follow symlinks below PATH, and does not enter other filesystems.`

func warmCommand(a *admin.Options) *cobra.Command {
	parallel := 0
	cmd := &cobra.Command{
		Use:     "warm PATH",
		Short:   "Load files into the cache of a mount",
		Long:    warmLong,
		Example: "  dfs warm /mnt/x/dataset",
		Args:    cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if parallel < 1 || parallel > copiesMax {
				return admin.UsageError("--parallel must be between 1 and %d", copiesMax)
			}
			top, err := paths.MountedPath(cmd.Context(), a, args[0])
			if err == nil {
				top, err = filepath.EvalSymlinks(top)
			}
			if err != nil {
				return err
			}
			return warm(cmd, top, parallel)
		},
	}
	cmd.Flags().IntVar(&parallel, "parallel", 16, "how many files, or parts of large files, are loaded at the same time")
	return output.PrintsJSON[warmed](cmd)
}

// warmed is the result of "dfs warm".
type warmed struct {
	Files, Bytes uint64
	OnDisk       bool
}

func warm(cmd *cobra.Command, top string, parallel int) error {
	ctx, errs := cmd.Context(), cmd.ErrOrStderr()
	var plan warmPlan
	if err := plan.scan(ctx, top); err != nil {
		return err
	}
	cache, err := cacheOf(top)
	if err != nil {
		return err
	}
	if plan.stored > cache.capacity {
		return fmt.Errorf("%s has %s of data, which does not fit into %s (%s): warm a part of it, or %s",
			top, humanize.IBytes(plan.stored), cache.name, humanize.IBytes(cache.capacity), cache.advice)
	}
	p := output.NewProgress(errs, printable.Plural(plan.files, "file"), plan.size)
	defer p.Clear()
	err = inParallel(ctx, parallel, plan.parts, func(ctx context.Context, part *filePart) error {
		defer p.Add(part.length)
		// Under a rate limit a part can take minutes, and only the exit of this process ends its call.
		loaded := make(chan error, 1)
		go func() { loaded <- part.load(cache.onDisk) }()
		select {
		case err := <-loaded:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	if err != nil {
		return err
	}
	p.Clear()
	return output.Showf(cmd, warmed{plan.files, plan.stored, cache.onDisk}, "loaded %s with %s into %s%s\n",
		printable.Plural(plan.files, "file"), humanize.IBytes(plan.stored), cache.name, cache.caveat)
}

// mountCache is where a mount keeps file data.
type mountCache struct {
	onDisk               bool
	capacity             uint64 // bytes
	name, caveat, advice string // for messages
}

func cacheOf(name string) (mountCache, error) {
	f, err := os.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return mountCache{}, err
	}
	defer f.Close() // nothing was written
	size, err := fusefs.DiskCacheSize(f)
	switch {
	case errors.Is(err, fs.ErrNotSupported):
		return mountCache{}, fmt.Errorf("%s cannot be warmed: it is not a file or directory of the present, "+
			`or its mount runs an older version of dfs (see "dfs mount upgrade")`, name)
	case err != nil:
		return mountCache{}, fmt.Errorf("ask the mount of %s about its cache: %w", name, err)
	case size > 0:
		return mountCache{onDisk: true, capacity: size, name: "the disk cache", advice: "mount with a larger --cache-size"}, nil
	}
	available, err := availableMemory()
	if err != nil {
		return mountCache{}, err
	}
	return mountCache{capacity: available, name: "free memory", advice: "mount the whole filesystem with --cache-dir",
		caveat: ". This mount uses no disk cache (--cache-dir), so the data stays only until other programs need the memory"}, nil
}

// availableMemory returns how many bytes the kernel could give to its cache.
func availableMemory() (uint64, error) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return 0, err
	}
	m, err := proc.Meminfo()
	if err != nil {
		return 0, err
	}
	if m.MemAvailableBytes == nil {
		return 0, errors.New("/proc/meminfo does not say how much memory is available")
	}
	return *m.MemAvailableBytes, nil
}

// warmPlan is what there is to load.
type warmPlan struct {
	parts  []filePart
	files  uint64
	size   int64  // bytes of the parts
	stored uint64 // the same without holes
}

// scan adds the regular files below top, each once.
func (p *warmPlan) scan(ctx context.Context, top string) error {
	var device uint64
	linked := map[uint64]bool{}
	var visit func(name string) error
	visit = func(name string) error {
		info, err := onPath(name, os.Lstat)
		if err != nil {
			return err
		}
		s := info.Sys().(*syscall.Stat_t)
		if name == top {
			device = s.Dev
		}
		switch {
		case s.Dev != device:
		case info.IsDir():
			entries, err := onPath(name, os.ReadDir)
			for i := 0; err == nil && i < len(entries); i++ {
				err = visit(filepath.Join(name, entries[i].Name()))
				if errors.Is(err, iofs.ErrNotExist) { // it has just been removed
					err = nil
				}
			}
			return err
		case info.Mode().IsRegular() && !linked[s.Ino]:
			if s.Nlink > 1 {
				linked[s.Ino] = true
			}
			if err := p.add(name, s); err != nil {
				return err
			}
		}
		return ctx.Err()
	}
	return visit(top)
}

// add divides a file into parts. It leaves out large holes.
func (p *warmPlan) add(name string, s *syscall.Stat_t) error {
	p.files, p.stored = p.files+1, p.stored+uint64(min(s.Size, s.Blocks*512))
	next := func(off int64) (int64, error) { return off, nil }
	if s.Size-s.Blocks*512 > fusefs.WarmMax {
		f, err := onPath(name, os.Open)
		if err != nil {
			return err
		}
		defer f.Close() // nothing was written
		next = func(off int64) (int64, error) { return f.Seek(off, unix.SEEK_DATA) }
	}
	for off := int64(0); off < s.Size; off += fusefs.WarmMax {
		var err error
		if off, err = next(off); errors.Is(err, syscall.ENXIO) || off >= s.Size { // the rest is a hole
			break
		} else if err != nil {
			return err
		}
		part := filePart{name, off, min(s.Size-off, fusefs.WarmMax)}
		p.parts, p.size = append(p.parts, part), p.size+part.length
	}
	return nil
}

type filePart struct {
	name        string
	off, length int64
}

// load puts a part into the disk cache, or else into memory. It also reads small files in any case,
// because their data may be a part of the metadata.
func (p *filePart) load(onDisk bool) error {
	f, err := onPath(p.name, func(short string) (*os.File, error) {
		return os.OpenFile(short, os.O_RDONLY|syscall.O_NONBLOCK|syscall.O_NOFOLLOW, 0)
	})
	if errors.Is(err, iofs.ErrNotExist) { // it has just been removed
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close() // nothing was written
	if onDisk {
		if err := fusefs.Warm(f, uint64(p.off), uint64(p.length)); err != nil {
			return fmt.Errorf("load %s into the disk cache: %w", p.name, err)
		}
		if p.length > fs.InlineMax {
			return nil
		}
	}
	_, err = io.Copy(io.Discard, io.NewSectionReader(f, p.off, p.length))
	return err
}
