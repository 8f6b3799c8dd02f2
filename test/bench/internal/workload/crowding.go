package workload

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"time"

	"dfs/fs/retry"
	"dfs/test/bench/internal/testbed"
)

// Crowding times small fsyncs on one mount, while another mount unpacks and removes many small files.
var Crowding = Workload{Name: "crowding", Program: "tar", run: (*job).crowding}

func (j *job) crowding(ctx context.Context) error {
	files := make([]sourceFile, max(30_000/j.Shrink, 1))
	for i := range files {
		files[i] = sourceFile{fmt.Sprintf("%d/%d", i/100, i), content(0, i, 100+i%7*1000)}
	}
	archive, err := archiveOf("tree", files)
	if err != nil {
		return err
	}
	log := &smallJob{job: j, blocks: blocks{size: 4 << 10, stride: 4 << 10}}
	if err := log.runBeside(ctx, "nothing", func() error { return retry.Sleep(ctx, j.Duration) }); err != nil {
		return err
	}
	for _, step := range [][]string{{"tar", "-x"}, {"rm", "-rf", "tree"}} {
		name, cmd, began := step[0]+" "+step[1], exec.CommandContext(ctx, step[0], step[1:]...), time.Now()
		cmd.Dir, cmd.Stdin, cmd.Stderr = j.path(0, ""), archive, os.Stderr
		if err := log.runBeside(ctx, name, func() error { return errors.Join(cmd.Run(), testbed.SyncFilesystem(cmd.Dir)) }); err != nil {
			return err
		}
		j.report(name+" beside these fsyncs", float64(len(files))/time.Since(began).Seconds(), "files/s")
	}
	return errors.Join(j.Refresh(ctx, 0), log.check(j.path(0, "log"), times(ctx, log.written)))
}

// smallJob appends to a file on the second mount, and syncs it, with pauses of 10 ms.
type smallJob struct {
	*job
	blocks
	written int
}

func (s *smallJob) runBeside(ctx context.Context, name string, load func() error) error {
	f, err := os.OpenFile(s.path(1, "log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	loaded := make(chan error, 1)
	go func() { loaded <- load() }()
	var took []time.Duration
	_, err = loopWhile(ctx, func(n int) bool { return n == 0 || len(loaded) == 0 })(func(int) error {
		began := time.Now()
		_, err := f.Write(content(s.writer, s.written, s.size))
		err = errors.Join(err, f.Sync())
		took, s.written = append(took, time.Since(began)), s.written+1
		return errors.Join(err, retry.Sleep(ctx, 10*time.Millisecond))
	})
	slices.Sort(took)
	s.reportCost("99th percentile of a small fsync beside "+name, took[len(took)*99/100].Seconds()*1000, "ms")
	return errors.Join(err, <-loaded, f.Close())
}
