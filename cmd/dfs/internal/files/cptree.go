package files

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sync/errgroup"

	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/dfs/internal/remote"
	"dfs/cmd/internal/printable"
)

// hostname names this machine. Tests replace it.
var hostname = os.Hostname

// copyToNewDir copies a directory to a name that is free. It gives the copy that name last: if it
// existed after an interruption, the same command would copy into it. The name until then depends
// only on the source and the target, so that the next attempt takes it over. abs is src from the root.
func (c *copier) copyToNewDir(ctx context.Context, src, abs, dst string) error {
	source := c.from.show(abs)
	if _, local := c.from.(localSide); local { // another machine may be copying other files from that path
		host, err := hostname()
		if err != nil {
			return err
		}
		source += "\x00" + host
	}
	sum := sha256.Sum256([]byte(source + "\x00" + path.Base(dst)))
	staged := path.Join(path.Dir(dst), fmt.Sprintf("%s%x", tempPrefix, sum[:8]))
	// Others can predict the name. If it were a symlink, the files at its target would be removed.
	switch err := c.to.remove(ctx, staged); {
	case errors.Is(err, os.ErrNotExist), remote.HasCode(err, "not_found"):
	case errors.Is(err, syscall.ENOTEMPTY), remote.HasCode(err, "not_empty"): // an earlier attempt
	case err != nil:
		return fmt.Errorf("copy to %s: %w", c.to.show(dst), err)
	}
	err := c.copyTree(ctx, src, staged, true)
	if err == nil && c.failures.temporary {
		err = c.failures.err()
	}
	if err == nil && c.failures.count > 0 { // a broken download does not tell whether the file or the node has failed
		_, err = c.from.dirPerm(ctx, src)
	}
	if err == nil {
		err = c.to.rename(ctx, staged, dst)
	}
	if err != nil {
		if begun, _ := c.to.isDir(context.WithoutCancel(ctx), staged); begun {
			err = fmt.Errorf("%w; run the command again, or remove the incomplete copy %s", err, c.to.show(staged))
		}
		return err
	}
	if err := c.failures.err(); err != nil {
		return fmt.Errorf("%w; %s has the rest. To try again, give %s/. as the source", err, c.to.show(dst),
			c.from.show(path.Clean(src)))
	}
	return nil
}

// copyTree copies what is in the directory src to dst, which it creates if necessary. With exact, it
// removes other files from dst. Errors of single entries are only in c.failures.
//
// It lists the whole source first. dst may lie in src, also through a mount or a symlink, and a walk
// during the copy would then never end.
func (c *copier) copyTree(ctx context.Context, src, dst string, exact bool) error {
	perm, err := c.from.dirPerm(ctx, src)
	if err != nil {
		return err
	}
	levels, err := c.scan(ctx, c.from, src, dst, &c.failures)
	defer levels.close()
	merges := false
	if err == nil && !exact { // prune removes all symlinks
		merges, err = isTargetDir(ctx, c.to, dst)
	}
	if err == nil {
		err = c.to.mkdir(ctx, dst, perm|ownerPerm)
	}
	if err == nil && exact {
		err = c.prune(ctx, dst, levels, pruneBatch)
	}
	if err != nil {
		return err
	}
	var unmade dirSet
	if err := c.makeDirs(ctx, src, dst, levels, &unmade, merges); err != nil {
		return err
	}
	files, total := uint64(0), int64(0)
	err = levels.each(ctx, func(e dirEntry) error {
		switch {
		case unmade.covers(e.name): // that failure is reported
		case e.kind == kindFile:
			files, total = files+1, total+e.size
		case e.kind == kindOther:
			return c.failures.note(ctx, c.from.show(path.Join(src, e.name)), errSpecialFile)
		}
		return nil
	})
	if err != nil {
		return err
	}
	p := output.NewProgress(c.stderr, c.position+printable.Plural(files, "file"), total)
	defer p.End()
	err = levels.inParallel(ctx, c.parallel, kindFile, func(ctx context.Context, e dirEntry) error {
		if unmade.covers(e.name) {
			return nil
		}
		from, to := path.Join(src, e.name), path.Join(dst, e.name)
		var err error
		if merges {
			err = c.checkNoLink(ctx, to)
		}
		if err == nil {
			err = c.copyFile(ctx, from, to, func(r io.Reader, _ int64) io.Reader { return p.Reader(r) })
		}
		return c.failures.note(ctx, c.from.show(from), err)
	})
	if err != nil {
		return err
	}
	return levels.inParallel(ctx, c.parallel, kindLink, func(ctx context.Context, e dirEntry) error {
		if unmade.covers(e.name) {
			return nil
		}
		from := path.Join(src, e.name)
		return c.failures.note(ctx, c.from.show(from), c.copyLink(ctx, from, path.Join(dst, e.name)))
	})
}

var errSpecialFile = errors.New(`it is a device, a pipe or a socket; "dfs import" and "dfs clone" copy those`)

// ownerPerm is added to the permissions of new directories, so that the command can fill them.
const ownerPerm = 0o700

// dirSet is a set of relative paths.
type dirSet struct{ names sync.Map }

// covers reports whether a path is below one in the set.
func (s *dirSet) covers(name string) bool {
	for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
		if _, found := s.names.Load(dir); found {
			return true
		}
	}
	return false
}

// makeDirs creates the directories of a tree in dst, and adds those that fail to unmade. merges says
// that dst has existed before.
func (c *copier) makeDirs(ctx context.Context, src, dst string, levels spools, unmade *dirSet, merges bool) error {
	for _, level := range levels {
		err := spools{level}.inParallel(ctx, c.parallel, kindDir, func(ctx context.Context, e dirEntry) error {
			if unmade.covers(e.name) {
				return nil
			}
			var err error
			if merges {
				err = c.checkNoLink(ctx, path.Join(dst, e.name))
			}
			if err == nil {
				err = c.to.mkdir(ctx, path.Join(dst, e.name), e.perm|ownerPerm)
			}
			if err != nil {
				unmade.names.Store(e.name, true)
			}
			return c.failures.note(ctx, c.from.show(path.Join(src, e.name)), err)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// scan lists a tree, level by level, with names that are paths from its top. The last level is empty.
// It leaves out an incomplete copy with the name of target, which may lie in the tree. If failed is not
// nil, it gets the errors of subdirectories. The caller closes the result, also after an error.
func (c *copier) scan(ctx context.Context, s side, top, target string, failed *failures) (spools, error) {
	level := &spool{}
	list := func(ctx context.Context, dir dirEntry) error {
		err := s.each(ctx, path.Join(top, dir.name), func(e dirEntry) error {
			if strings.HasPrefix(e.name, tempPrefix) && e.name == path.Base(target) {
				return nil
			}
			e.name = path.Join(dir.name, e.name)
			return level.add(e)
		})
		if failed == nil || dir.name == "" || level.failure() != nil {
			return err
		}
		return failed.note(ctx, s.show(path.Join(top, dir.name)), err)
	}
	levels, err := spools{level}, list(ctx, dirEntry{})
	for err == nil && level.count > 0 {
		above := spools{level}
		level = &spool{}
		levels = append(levels, level)
		err = above.inParallel(ctx, c.parallel, kindDir, list)
	}
	return levels, err
}

// pruneBatch is how many entries of an earlier attempt are in memory. Each batch reads one level of the
// source's list.
const pruneBatch = 1 << 19

// prune removes what an earlier attempt has left in a directory, unless it is wanted.
func (c *copier) prune(ctx context.Context, dir string, wanted spools, batchMax int) error {
	found, err := c.scan(ctx, c.to, dir, "", nil)
	defer found.close()
	for depth := len(found) - 1; depth >= 0 && err == nil; depth-- {
		batch, left := map[string]dirEntry{}, found[depth].count
		err = found[depth].each(ctx, func(e dirEntry) error {
			batch[e.name], left = e, left-1
			if len(batch) < batchMax && left > 0 {
				return nil
			}
			defer clear(batch)
			return c.removeUnwanted(ctx, dir, batch, wanted[min(depth, len(wanted)-1)])
		})
	}
	return err
}

func (c *copier) removeUnwanted(ctx context.Context, dir string, found map[string]dirEntry, wanted *spool) error {
	err := wanted.each(ctx, func(source dirEntry) error {
		if found[source.name].mayBecome(source) {
			delete(found, source.name)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return inParallel(ctx, c.parallel, slices.Sorted(maps.Keys(found)), func(ctx context.Context, name *string) error {
		return c.to.remove(ctx, path.Join(dir, *name))
	})
}

// mayBecome reports whether an entry of an earlier attempt can be used for the copy of source. A file
// must be writable, and keeps its permissions.
func (e dirEntry) mayBecome(source dirEntry) bool {
	return e.kind == source.kind && (e.kind == kindDir || e.kind == kindFile && e.perm&0o200 != 0 && e.perm&^source.perm == 0)
}

// inParallel calls do for each element, at most limit times at once, until one call fails.
func inParallel[T any](ctx context.Context, limit int, list []T, do func(context.Context, *T) error) error {
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(limit)
	for i := 0; i < len(list) && running.Err() == nil; i++ {
		group.Go(func() error { return do(running, &list[i]) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return ctx.Err()
}
