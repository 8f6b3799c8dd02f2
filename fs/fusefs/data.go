package fusefs

import (
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/vfs"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// Read implements fuse.RawFileSystem. It reads into the buffer that go-fuse sends to the kernel. A
// short answer means the end of the file.
func (f *handler) Read(cancel <-chan struct{}, in *fuse.ReadIn, buf []byte) (fuse.ReadResult, fuse.Status) {
	var data [][]byte
	status := f.Do(OpRead, cancel, &in.InHeader, func(r *protocol.Request) error {
		file, err := f.files.Get(in.Fh)
		if err != nil {
			return err
		}
		// A read(2) that bypasses the page cache; other READs fill pages.
		if in.ReadFlags&fuse.READ_LOCKOWNER != 0 {
			n, err := file.h.Read(r, buf, in.Offset)
			data = [][]byte{buf[:n]}
			return err
		}
		f.cache.Reading(file.ino, fs.Range{From: in.Offset, To: in.Offset + uint64(len(buf))})
		var covered bool
		data, covered, err = file.h.ReadPages(r, buf, in.Offset)
		f.reader.NoteRead(&file.random, file.ino, in.Offset, len(buf), time.Since(r.Start))
		if err == nil && !covered {
			f.cache.Uncovered(file.ino)
		}
		return err
	})
	if !status.Ok() {
		return nil, status
	}
	result := fuse.ReadResultVector(data)
	f.Stats.Read.Add(uint64(result.Size()))
	return result, fuse.OK
}

// Write implements fuse.RawFileSystem. For an append, vfs ignores the offset from the kernel and
// uses the real end of the file.
func (f *handler) Write(cancel <-chan struct{}, in *fuse.WriteIn, data []byte) (written uint32, status fuse.Status) {
	status = f.Do(OpWrite, cancel, &in.InHeader, func(r *protocol.Request) error {
		file, err := f.files.Get(in.Fh)
		if err != nil {
			return err
		}
		h, err := file.handle(r, f.cache, in.Flags&unix.O_APPEND != 0)
		if err != nil {
			return err
		}
		var n int
		if in.WriteFlags&fuse.WRITE_CACHE != 0 {
			f.cache.WroteBack(file.ino)
			n, err = h.WritePages(r, data, in.Offset)
		} else {
			n, err = f.cache.Write(r, h, file.flags, in, data)
		}
		written = uint32(n)
		f.Stats.Written.Add(uint64(n))
		if err != nil {
			return err
		}
		return syncAfter(r, h, in.Flags)
	})
	return written, status
}

// syncAfter flushes a write if the file was opened with O_SYNC or O_DSYNC. The kernel only does
// this for cached writes.
func syncAfter(r *protocol.Request, h *vfs.Handle, flags uint32) error {
	switch {
	case flags&unix.O_SYNC == unix.O_SYNC:
		return h.Fsync(r, false)
	case flags&unix.O_DSYNC != 0:
		return h.Fsync(r, true)
	}
	return nil
}
