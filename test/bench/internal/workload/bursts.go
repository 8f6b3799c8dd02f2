package workload

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"dfs/test/bench/internal/testbed"
)

// Bursts are workloads whose steps take a fraction of a second. Two systems that take turns at them meet
// the same load of the machine, so many rounds show small differences. The first mount writes, and the
// second one checks.
var Bursts = []Workload{
	{Name: "burst-appends", run: func(j *job, ctx context.Context) error { return j.burstOfAppends(ctx, 1, 100) }},
	{Name: "burst-threads", run: func(j *job, ctx context.Context) error { return j.burstOfAppends(ctx, 32, 15) }},
	{Name: "burst-files", run: (*job).burstOfFiles},
	{Name: "burst-large", run: (*job).burstOfBlocks},
	{Name: "burst-tree", Program: "rm", run: (*job).burstOnOwnTree},
	{Name: "burst-handover", Program: "find", run: (*job).burstOnAnotherTree},
}

// burst reports the time that work takes, and the processor time until its effects are stored.
func (j *job) burst(ctx context.Context, name string, work func() error) error {
	return j.measureProcessor(name, func() error {
		began := time.Now()
		err := work()
		j.reportCost(name+": time", time.Since(began).Seconds(), "s")
		return errors.Join(err, j.Settle(ctx))
	})
}

func (j *job) burstOfAppends(ctx context.Context, threads threadCount, appends int) error {
	const size = 4 << 10
	each := times(ctx, max(appends/j.Shrink, 1))
	err := j.burst(ctx, fmt.Sprint("append 4 KiB, fsync, ", threads), func() error {
		_, err := timeThreads(int(threads), func(thread int) error {
			return appendBlocks(j.path(0, fmt.Sprint(thread)), blocks{writer: thread, size: size}, each)
		})
		return err
	})
	for thread := 0; thread < int(threads) && err == nil; thread++ {
		err = blocks{writer: thread, size: size, stride: size}.check(j.path(1, fmt.Sprint(thread)), each)
	}
	return err
}

// appendBlocks appends as many blocks as the loop asks for, and syncs each.
func appendBlocks(path string, b blocks, each loop) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	_, err = each(func(n int) error {
		_, err := f.Write(content(b.writer, n, b.size))
		return errors.Join(err, f.Sync())
	})
	return errors.Join(err, f.Close())
}

func (j *job) burstOfFiles(ctx context.Context) error {
	const size = 128 << 10
	each := func(step func(n int) error) error {
		_, err := times(ctx, max(30/j.Shrink, 1))(step)
		return err
	}
	err := j.burst(ctx, "new file of 128 KiB, fsync", func() error {
		return each(func(n int) error { return appendAndSync(j.path(0, fmt.Sprint(n)), content(0, n, size)) })
	})
	if err != nil {
		return err
	}
	return j.burst(ctx, "read these files", func() error {
		return each(func(n int) error { return checkFile(j.path(1, fmt.Sprint(n)), content(0, n, size)) })
	})
}

func (j *job) burstOfBlocks(ctx context.Context) error {
	b, each := contiguous(0, 0), times(ctx, max(32/j.Shrink, 1))
	err := j.burst(ctx, "large write", func() error {
		_, err := b.write(j.path(0, "large"), each)
		return err
	})
	if err != nil {
		return err
	}
	return j.burst(ctx, "large read", func() error { return b.check(j.path(1, "large"), each) })
}

// smallTree returns files of one size, 20 in each directory below top.
func (j *job) smallTree(top string, count, size int) []sourceFile {
	files := make([]sourceFile, max(count/j.Shrink, 1))
	for i := range files {
		files[i] = sourceFile{fmt.Sprintf("%s/%d/%d", top, i/20, i), content(0, i, size)}
	}
	return files
}

// writeFiles writes files through the first mount, and does not sync them.
func (j *job) writeFiles(files []sourceFile) (err error) {
	for i := 0; i < len(files) && err == nil; i++ {
		dir := filepath.Dir(files[i].name)
		if i == 0 || dir != filepath.Dir(files[i-1].name) {
			err = os.MkdirAll(j.path(0, dir), 0o755)
		}
		err = errors.Join(err, os.WriteFile(j.path(0, files[i].name), files[i].data, 0o644))
	}
	return err
}

func (j *job) storeFiles(files []sourceFile) error {
	return errors.Join(j.writeFiles(files), j.syncMount(0))
}

// syncMount waits until the servers have all changes of a mount.
func (j *job) syncMount(mount int) error {
	return testbed.SyncFilesystem(j.path(mount, ""))
}

func (j *job) removeTree(ctx context.Context, mount int, top string) error {
	if out, err := exec.CommandContext(ctx, "rm", "-r", j.path(mount, top)).CombinedOutput(); err != nil {
		return fmt.Errorf("rm: %w: %s", err, out)
	}
	return j.syncMount(mount)
}

// burstOnOwnTree checks a single file, because the second mount would take the leases on the others.
func (j *job) burstOnOwnTree(ctx context.Context) error {
	files := append(j.smallTree("tree", 2000, 4<<10), j.smallTree("sample", 1, 4<<10)...)
	if err := j.burst(ctx, "create a tree", func() error { return j.storeFiles(files) }); err != nil {
		return err
	}
	sample := files[len(files)-1]
	return errors.Join(j.burst(ctx, "remove it", func() error { return j.removeTree(ctx, 0, "tree") }),
		checkFile(j.path(1, sample.name), sample.data))
}

func (j *job) burstOnAnotherTree(ctx context.Context) error {
	files := j.smallTree("tree", 1000, 100)
	if err := errors.Join(j.storeFiles(files), j.Settle(ctx)); err != nil {
		return err
	}
	return errors.Join(
		j.burst(ctx, "list another mount's tree", func() error { return j.listTree(ctx, 1, "tree", files) }),
		checkFile(j.path(1, files[0].name), files[0].data),
		j.burst(ctx, "remove another mount's tree", func() error { return j.removeTree(ctx, 1, "tree") }))
}

// listTree compares the names and sizes below top with those of files.
func (j *job) listTree(ctx context.Context, mount int, top string, files []sourceFile) error {
	find := exec.CommandContext(ctx, "find", top, "-type", "f", "-printf", `%p %s\n`)
	find.Dir, find.Stderr = j.path(mount, ""), os.Stderr
	listing, err := find.Output()
	if err != nil {
		return fmt.Errorf("find: %w", err)
	}
	return checkListing(files, listing, nil)
}
