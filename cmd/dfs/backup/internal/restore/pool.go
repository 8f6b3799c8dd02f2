package restore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
)

const (
	// ReadsMax and readBytesMax bound the blobs that are being read, or wait to be written.
	ReadsMax     = 64
	readBytesMax = 20 * fs.BlobMax

	checkpointEvery = 5 * time.Second
)

// fetch is the read of one blob.
type fetch struct {
	info  fs.BlobInfo
	spans []span
	done  chan struct{} // closed when the fields below are set
	data  []byte
	err   error
}

// poolWriter reads many blobs at once, and writes them to the pool in order.
type poolWriter struct {
	job  *Job
	work *workDir
	plan *plan
	file *vfs.Handle

	readers sync.WaitGroup
	queue   []*fetch
	queued  uint32    // bytes
	last    fs.BlobID // that was queued or skipped

	written uint64  // bytes of the pool
	lost    []fs.Op // for the next checkpoint
}

// fillPool copies the data that the pool lacks.
func (j *Job) fillPool(ctx context.Context, w *workDir, p *plan) error {
	if w.Steps > 0 { // files were built from the pool, so it must not change any more
		return nil
	}
	_, h, _, err := j.To.fs.Open(ctx, w.pool, syscall.O_WRONLY)
	if err != nil {
		return err
	}
	defer h.Release()
	pw := &poolWriter{job: j, work: w, plan: p, file: h, written: w.PoolBytes}
	defer pw.readers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := pw.run(ctx); err != nil || len(w.lost.offsets) == 0 {
		return err
	}
	pw.last = fs.BlobID{} // the storage may have recovered meanwhile
	return pw.run(ctx)
}

func (w *poolWriter) run(ctx context.Context) error {
	tick := time.NewTicker(checkpointEvery)
	defer tick.Stop()
	for {
		w.job.DataProgress(w.written, w.plan.bytes)
		err := w.readAhead(ctx)
		if err != nil {
			return err
		}
		if len(w.queue) == 0 {
			return w.checkpoint(ctx)
		}
		select {
		case <-tick.C:
			err = w.checkpoint(ctx)
		case <-w.queue[0].done:
			err = w.writeFirst(ctx)
		}
		if err != nil {
			return err
		}
	}
}

func (w *poolWriter) readAhead(ctx context.Context) error {
	for len(w.queue) < ReadsMax && w.queued < readBytesMax {
		spans, err := w.plan.after(w.last)
		if err != nil || len(spans) == 0 {
			return err
		}
		if w.last = spans[0].blob; spans[0].poolOff < w.written && !w.work.lost.has(w.last) {
			continue
		}
		info, _, err := w.job.From.Blob(w.last) // the plan has found it
		if err != nil {
			return err
		}
		f := &fetch{info: info, spans: spans, done: make(chan struct{})}
		w.queue, w.queued = append(w.queue, f), w.queued+info.Length
		w.readers.Go(func() {
			defer close(f.done)
			f.data, f.err = w.job.ReadBlob(ctx, &f.info)
		})
	}
	return nil
}

func (w *poolWriter) writeFirst(ctx context.Context) error {
	f := w.queue[0]
	w.queue[0], w.queue, w.queued = nil, w.queue[1:], w.queued-f.info.Length
	switch lost, id := &w.work.lost, f.info.ID; {
	case f.err != nil && !errors.Is(f.err, ErrLost):
		_ = w.checkpoint(ctx) // it only saves the next attempt some work
		return f.err
	case f.err != nil && !lost.has(id):
		w.job.Logger.Warn("Data is missing or damaged in the backup; it will be tried again at the end", "blob", id)
		w.lost = append(w.lost, lost.add(id))
	case f.err == nil && lost.has(id):
		w.lost = append(w.lost, lost.remove(id))
	}
	for _, s := range f.spans {
		for off := s.from; f.err == nil && off < s.to; { // like write(2), Write may write a part only
			n, err := w.file.Write(ctx, f.data[off:s.to], s.poolOff+off-s.from)
			if err != nil {
				return fmt.Errorf("write to the cluster: %w", err)
			}
			off += uint64(n)
		}
		w.written = max(w.written, s.poolOff+s.to-s.from)
	}
	if len(w.lost) >= batchOps {
		return w.checkpoint(ctx)
	}
	return nil
}

func (w *poolWriter) checkpoint(ctx context.Context) error {
	if w.written == w.work.PoolBytes && len(w.lost) == 0 {
		return nil
	}
	if err := w.file.Fsync(ctx, false); err != nil {
		return fmt.Errorf("write to the cluster: %w", err)
	}
	lost := w.lost
	w.work.PoolBytes, w.lost = w.written, nil
	return w.work.commit(ctx, lost...)
}
