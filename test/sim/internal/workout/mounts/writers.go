package mounts

import (
	"fmt"
	"slices"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/test/must"
	"dfs/test/sim/internal/workout"
)

// writtenFile is a file that one mount appends to.
type writtenFile struct {
	ino     fs.Ino
	size    uint64
	writers []*handle
}

type writers struct {
	*site
	writer, watcher *mount
	files           []*writtenFile
}

// Writers lets one mount open, write and close files, while another asks which of them are finished. A file
// is finished only if it is closed and all its data is committed, and then it must be so soon.
func Writers(r *workout.Run) {
	w := &writers{site: newSite(r, 2, vfs.Config{FlushAge: workout.Pick(r, 0, 20*time.Millisecond), WriteThrough: r.OneIn(5)})}
	w.writer, w.watcher = w.mounts[0], w.mounts[1]
	for i := range 1 + r.IntN(3) {
		w.files = append(w.files, &writtenFile{ino: w.create(fmt.Sprint("f", i))})
	}
	on := func(step func(*writtenFile)) func() { return func() { step(workout.Pick(r, w.files...)) } }
	r.Add("open", 4, on(func(f *writtenFile) { f.writers = append(f.writers, w.writer.open(f.ino, syscall.O_WRONLY)) }))
	r.Add("write", 8, on(w.write))
	r.Add("close", 6, on(w.close))
	r.Add("ask", 10, func() { w.ask() })
	r.MayAdd("read", 1, on(func(f *writtenFile) { w.pickMount().open(f.ino, syscall.O_RDONLY) }))
	r.MayAdd("stat", 3, on(func(f *writtenFile) { must.Get(w.watcher.Getattr(r.Ctx, f.ino)) }))
	r.MayAdd("pause", 2, func() { r.Pause(2 * time.Second) })
	r.MayAdd("upgrade", 1, func() { w.pickMount().upgrade() })
	r.MayAdd("election", 1, w.cluster.Failover)
	r.Repeat()
	for _, f := range w.files {
		for len(f.writers) > 0 {
			w.close(f)
		}
	}
	for end := time.Now().Add(sessionTimeout); w.ask() > 0; time.Sleep(time.Second) {
		if time.Now().After(end) {
			r.Failf("writers: a closed file is never finished")
		}
	}
	w.unmount()
}

func (w *writers) write(f *writtenFile) {
	if len(f.writers) > 0 {
		_, err := workout.Pick(w.Run, f.writers...).Write(w.Ctx, []byte{1}, f.size)
		w.Must("write", err)
		f.size++
	}
}

func (w *writers) close(f *writtenFile) {
	if len(f.writers) > 0 {
		f.writers[0].Release()
		f.writers = f.writers[1:]
	}
}

// ask returns the number of files that are not finished.
func (w *writers) ask() int {
	var inos []fs.Ino
	for _, f := range w.files {
		inos = append(inos, f.ino)
	}
	reply, err := w.watcher.StillWriting(w.Ctx, w.writer.Session(), inos)
	w.Must("writers", err)
	for _, f := range w.files {
		size := must.Get(w.cluster.View().Getattr(f.ino)).Size
		if !slices.Contains(reply.Inos, f.ino) && (len(f.writers) > 0 || size != f.size) {
			w.Failf("writers: inode %d is finished with %d writers, and %d of %d bytes", f.ino, len(f.writers), size, f.size)
		}
	}
	return len(reply.Inos)
}
