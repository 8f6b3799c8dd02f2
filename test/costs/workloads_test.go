package costs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/test/must"
)

// operations is how many files or writes each workload has.
const operations = 1000

type workload struct {
	name    string
	prepare func(context.Context, *vfs.FS) // runs on another mount; may be nil
	work    func(context.Context, *vfs.FS)
	want    cost
}

var workloads = []workload{
	{"create", nil, createFiles, cost{18, 4, 7, 51_190, 5614, 5036, 144_000, 47_040_000}},
	{"unpack", nil, unpackFiles, cost{18, 4, 7, 91_070, 6619, 5040, 183_000, 50_000_000}},
	{"read", createFiles, readFiles, cost{8, 20, 1, 20_880, 9529, 1002, 145_400, 35_800_000}},
	{"remove", createFiles, removeFiles, cost{20, 0, 5, 17_800, 19_700, 11_020, 292_700, 26_550_000}},
	{"append", nil, appendAndSync, cost{1036, 4, 1033, 8_236_000, 15_860, 8193, 263_100, 91_140_000}},
	{"deliver", nil, deliverMail, cost{1093, 12, 1082, 20_580_000, 21_390, 14_420, 492_100, 195_500_000}},
	{"stream", nil, stream, cost{21, 16, 18, 941, 771, 151, 15_180, 216_700_000}},
}

const fileSize = 10 << 10

var data = bytes.Repeat([]byte("x"), 64<<10)

// repeat lets the background work of each operation end before the next, so that counts are steady.
func repeat(operation func(i uint64, name string)) {
	for i := range uint64(operations) {
		operation(i, fmt.Sprint(i))
		time.Sleep(101 * time.Microsecond)
	}
}

// create first looks the name up, as the kernel does.
func create(ctx context.Context, f *vfs.FS, name string) (fs.Ino, *vfs.Handle) {
	if _, err := f.Lookup(ctx, fs.RootIno, name); !errors.Is(err, fs.ErrNotExist) {
		must.Do(err)
	}
	attr, h, err := f.Create(ctx, vfs.Caller{}, fs.RootIno, name, 0o644, syscall.O_WRONLY)
	return attr.Ino, must.Get(h, err)
}

func createFiles(ctx context.Context, f *vfs.FS) {
	repeat(func(_ uint64, name string) {
		_, h := create(ctx, f, name)
		defer h.Release()
		must.Get(h.Write(ctx, data[:fileSize], 0))
		must.Do(h.Flush(ctx))
	})
}

// unpackFiles makes the calls of tar when root runs it.
func unpackFiles(ctx context.Context, f *vfs.FS) {
	repeat(func(_ uint64, name string) {
		ino, h := create(ctx, f, name)
		defer h.Release()
		must.Get(h.Write(ctx, data[:fileSize], 0))
		must.Get(f.Setattr(ctx, ino, fs.Setattr{Set: fs.SetUID | fs.SetGID, UID: 1000, GID: 1000}))
		must.Get(f.Setattr(ctx, ino, fs.Setattr{Set: fs.SetMode, Mode: 0o664}))
		must.Get(f.Setattr(ctx, ino, fs.Setattr{Set: fs.SetAtime | fs.SetMtime, Atime: 9e17, Mtime: 9e17}))
		must.Do(h.Flush(ctx))
	})
}

func readFiles(ctx context.Context, f *vfs.FS) {
	p := make([]byte, fileSize)
	repeat(func(_ uint64, name string) {
		_, h, _, err := f.Open(ctx, must.Get(f.Lookup(ctx, fs.RootIno, name)).Ino, syscall.O_RDONLY)
		defer must.Get(h, err).Release()
		if n := must.Get(h.Read(ctx, p, 0)); !bytes.Equal(p[:n], data[:fileSize]) {
			panic("wrong content in file " + name)
		}
	})
}

func removeFiles(ctx context.Context, f *vfs.FS) {
	repeat(func(_ uint64, name string) {
		must.Get(f.Lookup(ctx, fs.RootIno, name))
		must.Do(f.Unlink(ctx, fs.RootIno, name))
	})
}

func appendAndSync(ctx context.Context, f *vfs.FS) {
	_, h := create(ctx, f, "log")
	defer h.Release()
	repeat(func(i uint64, _ string) {
		must.Get(h.Write(ctx, data[:4096], i*4096))
		must.Do(h.Fsync(ctx, false))
	})
}

func deliverMail(ctx context.Context, f *vfs.FS) {
	repeat(func(_ uint64, name string) {
		_, h := create(ctx, f, "new")
		must.Get(h.Write(ctx, data[:fileSize], 0))
		must.Do(h.Fsync(ctx, false))
		h.Release()
		_, _ = f.Lookup(ctx, fs.RootIno, name) // it does not exist yet
		must.Do(f.Rename(ctx, fs.RootIno, "new", fs.RootIno, name, 0))
	})
}

func stream(ctx context.Context, f *vfs.FS) {
	_, h := create(ctx, f, "large")
	defer h.Release()
	repeat(func(i uint64, _ string) { must.Get(h.Write(ctx, data, i*uint64(len(data)))) })
}
