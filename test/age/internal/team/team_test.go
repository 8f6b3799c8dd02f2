package team

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"dfs/test/must"
	"dfs/test/tier"
)

func bytesIn(dir string) (total int64) {
	must.Do(filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			total += must.Get(e.Info()).Size()
		}
		return err
	}))
	return total
}

func TestTasks_KeepTheirSizeAndNoticeAnyDifference(t *testing.T) {
	tier.Slow.Test(t)
	for _, task := range Tasks {
		dir := t.TempDir()
		var sizes []int64
		for n := range KeptDays + 1 {
			must.Succeed(t, task.Do(Day{n, dir, dir}), task.Check(Day{n, dir, dir}))
			sizes = append(sizes, bytesIn(dir))
		}
		if sizes[KeptDays] != sizes[KeptDays-1] {
			t.Errorf("%s: the bytes after each day are %v", task.Name, sizes)
		}
		if task.Name != "queue" && task.Check(Day{KeptDays - 1, dir, dir}) == nil {
			t.Errorf("%s: the files pass for those of the day before", task.Name)
		}
		must.Succeed(t, os.WriteFile(filepath.Join(dir, task.Name, "stray"), nil, 0o644))
		if task.Name != "mail" && task.Check(Day{KeptDays, dir, dir}) == nil {
			t.Errorf("%s: a stray file goes unnoticed", task.Name)
		}
	}
}
