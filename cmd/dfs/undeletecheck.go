package main

import (
	"context"
	"fmt"
	"io"
	iofs "io/fs"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// To the cluster, the unlink calls of "rm -r" look like any other deletion. So an undeleted directory
// gets all files that were deleted from it in the hour before its removal. This file finds those that
// were probably deleted before "rm -r" began, so that "dfs undelete" can warn of them.

const (
	removalPause = 2 * time.Second // one "rm -r" rarely stops for longer between two files
	namedMax     = 10              // paths in a warning
)

// deletion is a file or directory of a tree in the trash.
type deletion struct {
	path string // within the tree, whose top is "."
	time time.Time
}

// warnOfEarlierFiles warns of the files that a directory may have lost before it was removed. from is
// the directory in the trash, and to is its copy.
func warnOfEarlierFiles(ctx context.Context, from, to string, errs io.Writer) {
	list, err := listDeletions(ctx, from)
	if err != nil {
		// The copy is complete, so neither this error nor one of the terminal fails the command.
		_, _ = fmt.Fprintf(errs, "warning: %s may have files that were deleted before it; checking that failed: %v\n", to, err)
		return
	}
	_, _ = io.WriteString(errs, describeEarlier(list, from, to)+describeJournals(list, to))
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

func describeEarlier(list []deletion, from, to string) string {
	start := removalStart(list)
	var earlier []deletion
	for _, d := range list {
		if d.time.Before(start) && (len(earlier) == 0 || !strings.HasPrefix(d.path, earlier[len(earlier)-1].path+"/")) {
			earlier = append(earlier, d)
		}
	}
	if len(earlier) == 0 {
		return ""
	}
	text := "warning: these were deleted before the rest of the directory; remove those that you do not want back:\n"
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
