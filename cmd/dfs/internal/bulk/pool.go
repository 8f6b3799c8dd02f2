package bulk

import (
	"context"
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

// Pool is a file that is being filled.
type Pool struct {
	Plan    *Plan
	FS      *vfs.FS
	Ino     fs.Ino
	Written uint64 // bytes that the file has already

	Blob func(fs.BlobID) (fs.BlobInfo, error)
	// ReadBlob returns the verified content of a blob. It is called concurrently.
	ReadBlob func(context.Context, *fs.BlobInfo) ([]byte, error)
	// Checkpoint records how many bytes are durable. It is called every few seconds, and at the end.
	Checkpoint func(ctx context.Context, written uint64) error
	Progress   func(done, all uint64)
	Gaps       Gaps // nil: each error of ReadBlob ends Fill
	// Pace may delay the write of the next blob. It may be nil.
	Pace func(ctx context.Context, written uint64) error
}

// Gaps keeps track of unreadable blobs, so that Fill can continue without them.
type Gaps interface {
	// Has reports whether a blob is missing from the pool because it could not be read. Fill reads
	// such a blob again.
	Has(fs.BlobID) bool
	// Note gets the result of each read. If it returns nil for an error, the blob is left out.
	Note(fs.BlobID, error) error
}

// poolWriter reads many blobs at once, and writes them to the pool in order.
type poolWriter struct {
	*Pool
	file *vfs.Handle

	readers sync.WaitGroup
	queue   []*fetch
	queued  uint32    // bytes
	last    fs.BlobID // that was queued or skipped
}

// Fill copies the data that the pool lacks.
func (p *Pool) Fill(ctx context.Context) error {
	_, h, _, err := p.FS.Open(ctx, p.Ino, syscall.O_WRONLY)
	if err != nil {
		return err
	}
	defer h.Release()
	w := &poolWriter{Pool: p, file: h}
	defer w.readers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return w.run(ctx)
}

func (w *poolWriter) run(ctx context.Context) error {
	tick := time.NewTicker(checkpointEvery)
	defer tick.Stop()
	for {
		w.Progress(w.Written, w.Plan.Bytes)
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
		spans, err := w.Plan.after(w.last)
		if err != nil || len(spans) == 0 {
			return err
		}
		if w.last = spans[0].blob; spans[0].poolOff < w.Written && (w.Gaps == nil || !w.Gaps.Has(w.last)) {
			continue
		}
		info, err := w.Blob(w.last)
		if err != nil {
			return err
		}
		f := &fetch{info: info, spans: spans, done: make(chan struct{})}
		w.queue, w.queued = append(w.queue, f), w.queued+info.Length
		w.readers.Go(func() {
			defer close(f.done)
			f.data, f.err = w.ReadBlob(ctx, &f.info)
		})
	}
	return nil
}

func (w *poolWriter) writeFirst(ctx context.Context) error {
	f := w.queue[0]
	w.queue[0], w.queue, w.queued = nil, w.queue[1:], w.queued-f.info.Length
	err := f.err
	if w.Gaps != nil {
		err = w.Gaps.Note(f.info.ID, err)
	}
	if err == nil && w.Pace != nil {
		err = w.Pace(ctx, w.Written)
	}
	if err != nil {
		_ = w.checkpoint(ctx) // it only saves the next attempt some work
		return err
	}
	for _, s := range f.spans {
		if f.err == nil {
			if err := w.FS.Gate().PassOwn(ctx, 1, 0, s.to-s.from); err != nil {
				return err
			}
			if err := WriteAt(ctx, w.file, f.data[s.from:s.to], s.poolOff); err != nil {
				return err
			}
		}
		w.Written = max(w.Written, s.poolOff+s.to-s.from)
	}
	return nil
}

func (w *poolWriter) checkpoint(ctx context.Context) error {
	if err := w.file.Fsync(ctx, false); err != nil {
		return fmt.Errorf("write to the cluster: %w", err)
	}
	return w.Checkpoint(ctx, w.Written)
}

// WriteAt writes all of data. Like write(2), Handle.Write may write a part only.
func WriteAt(ctx context.Context, h *vfs.Handle, data []byte, off uint64) error {
	for len(data) > 0 {
		n, err := h.Write(ctx, data, off)
		if err != nil {
			return fmt.Errorf("write to the cluster: %w", err)
		}
		data, off = data[n:], off+uint64(n)
	}
	return nil
}
