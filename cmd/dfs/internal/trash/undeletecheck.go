package trash

import (
	"cmp"
	"context"
	"fmt"
	"io"
	iofs "io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// To the cluster, the unlink calls of "rm -r" look like any other deletion. So a directory in the
// trash has all files that were deleted from it in the hour before its removal. This file finds
// those that were probably deleted before "rm -r" began, so that "dfs undelete" can leave them out.

const (
	removalPause = 2 * time.Second // one "rm -r" rarely stops for longer between two files
	namedMax     = 10              // paths in a warning
)

// deletion is a file or directory of a tree in the trash.
type deletion struct {
	path string // within the tree, whose top is "."
	time time.Time
}

// chooseFiles sets c.earlier, unless all is true. It returns what the user must know about the copy
// at to.
func (c *oldCopy) chooseFiles(ctx context.Context, to string, all bool, errs io.Writer) (notes string, err error) {
	if !c.inTrash {
		return "", nil
	}
	if stat, s, err := findInTrash(ctx, c.path, errs); err != nil || stat.Mode&unix.S_IFMT != unix.S_IFDIR || s.Exact {
		return "", err
	}
	list, err := listDeletions(ctx, c.path)
	if err != nil {
		return "", fmt.Errorf("find out when the removal of %s began: %w", to, err)
	}
	start := removalStart(list)
	// If the directory was emptied first, as by "rm -r d/*", nobody wants it back empty.
	if !all && slices.ContainsFunc(list[1:], func(d deletion) bool { return !d.time.Before(start) }) {
		c.earlier, notes = deletedBefore(list, start), describeEarlier(list, c.path, to)
		list = slices.DeleteFunc(list, func(d deletion) bool { return d.time.Before(start) })
	}
	return notes + describeJournals(list, to), nil
}

// leaveOut removes files from a copy. Their directories keep their times.
func leaveOut(copied string, files []deletion) error {
	for _, d := range files {
		path := filepath.Join(copied, d.path)
		dir, err := os.Stat(filepath.Dir(path))
		if err != nil {
			return err
		}
		if err := cmp.Or(os.RemoveAll(path), os.Chtimes(filepath.Dir(path), time.Time{}, dir.ModTime())); err != nil {
			return fmt.Errorf("leave out a file that was deleted earlier (--all keeps it): %w", err)
		}
	}
	return nil
}

// listDeletions returns each directory before its files.
func listDeletions(ctx context.Context, top string) (list []deletion, err error) {
	err = filepath.WalkDir(top, func(path string, e iofs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		changed := info.Sys().(*syscall.Stat_t).Ctim
		list = append(list, deletion{filepath.Join(".", strings.TrimPrefix(path, top)), time.Unix(changed.Unix())})
		return ctx.Err()
	})
	return list, err
}

// removalStart returns the time of the first deletion after the last pause before the top was removed.
func removalStart(list []deletion) time.Time {
	start := list[0].time
	for _, d := range slices.SortedFunc(slices.Values(list), func(a, b deletion) int { return b.time.Compare(a.time) }) {
		if start.Sub(d.time) > removalPause {
			break
		}
		if d.time.Before(start) {
			start = d.time
		}
	}
	return start
}

// deletedBefore does not list the files in a directory that it lists.
func deletedBefore(list []deletion, start time.Time) (earlier []deletion) {
	for _, d := range list {
		if d.time.Before(start) && (len(earlier) == 0 || !strings.HasPrefix(d.path, earlier[len(earlier)-1].path+"/")) {
			earlier = append(earlier, d)
		}
	}
	return earlier
}

func describeEarlier(list []deletion, from, to string) string {
	start := removalStart(list)
	earlier := deletedBefore(list, start)
	if len(earlier) == 0 {
		return ""
	}
	text := "warning: these were deleted before the rest of the directory, and are left out; --all --to OTHER has them:\n"
	for _, d := range earlier[:min(len(earlier), namedMax)] {
		text += fmt.Sprintf("  %q, %v earlier\n", filepath.Join(to, d.path), start.Sub(d.time).Round(time.Second))
	}
	if len(earlier) > namedMax {
		text += fmt.Sprintf("  and %d more: in %q, they have a ctime before %s\n",
			len(earlier)-namedMax, from, start.Format(time.DateTime))
	}
	return text
}

// describeJournals names the rollback journals of SQLite. A transaction ends with the deletion of its
// journal, which may be a moment before "rm -r". SQLite would then silently undo that transaction.
func describeJournals(list []deletion, to string) (text string) {
	journals := map[string]bool{}
	for _, d := range list {
		if database, ok := strings.CutSuffix(d.path, "-journal"); ok {
			journals[database] = true
		}
	}
	for _, d := range list {
		if journals[d.path] {
			text += fmt.Sprintf("warning: with %q, SQLite undoes the last transaction; remove it before you open the "+
				"database, unless that transaction was interrupted\n", filepath.Join(to, d.path+"-journal"))
		}
	}
	return text
}
