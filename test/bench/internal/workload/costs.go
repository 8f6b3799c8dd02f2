package workload

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"dfs/fs"
)

// Costs writes small and large files, and reports what the servers and the mount together have used
// for that. It needs a cluster that has no garbage to collect yet.
var Costs = Workload{Name: "costs", Once: true, run: (*job).costs}

func (j *job) costs(ctx context.Context) error {
	if j.Usage == nil {
		return nil
	}
	for _, c := range []struct {
		what        string
		files, size int
	}{{"files of 4 KiB", j.Files, 4 << 10}, {"files of 16 KiB", j.Files, 16 << 10}, {"a large file", 1, j.LargeMiB * mib}} {
		if err := j.costsOf(ctx, "costs of "+c.what, c.files, c.size); err != nil {
			return err
		}
	}
	usage, err := j.Usage()
	if err != nil {
		return err
	}
	j.reportCost("costs: memory after these writes", usage.MemoryBytes/mib, "MiB")
	if err := j.Refresh(ctx, 0); err != nil {
		return err
	}
	return checkFile(j.path(0, costsName(16<<10, 0)), content(0, 0, 16<<10))
}

func costsName(size, n int) string { return fmt.Sprintf("%d-%d", size, n) }

func (j *job) costsOf(ctx context.Context, what string, files, size int) error {
	data := bytes.Repeat(content(0, 0, min(size, mib)), max(size/mib, 1))
	requests := j.fuseRequests()
	before, err := j.Usage()
	if err != nil {
		return err
	}
	if _, err := times(ctx, files)(func(n int) error { return os.WriteFile(j.path(0, costsName(size, n)), data, 0o644) }); err != nil {
		return err
	}
	if err := j.commit(ctx); err != nil {
		return err
	}
	after, err := j.Usage()
	if err != nil {
		return err
	}
	stored := float64(files * size)
	j.reportCost(what+": processor", (after.CPUSeconds-before.CPUSeconds)/stored*(1<<30), "s/GiB")
	j.reportCost(what+": bytes written for each byte", (after.WrittenBytes-before.WrittenBytes)/stored, "")
	if requests = j.fuseRequests() - requests; requests > 0 {
		j.reportCost(what+": FUSE requests for each file", float64(requests)/float64(files), "")
	}
	return nil
}

// fuseRequests returns how many requests a mount of dfs has served. For other filesystems it returns 0.
func (j *job) fuseRequests() (total int) {
	stats, _ := os.ReadFile(filepath.Join(j.Mounts[0], fs.StatusDir, "stats"))
	for line := range strings.Lines(string(stats)) {
		if fields := strings.Fields(line); len(fields) == 5 {
			count, _ := strconv.Atoi(fields[0]) // the heading counts as 0
			total += count
		}
	}
	return total
}
