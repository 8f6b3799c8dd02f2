package vfs

import (
	"context"
	"testing"

	"dfs/fs"
	"dfs/test/must"
)

// The file's last writes are only in the memory of the other mount.
func TestFsyncAndRead_FailIfTheWritesOfAnotherMountCannotBeAskedFor(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, other *mount) {
		h := m.stored("f", []byte("old"))
		other.open("f", rw).mustWrite(t, []byte("new"), 0)
		m.sw.set("getattr", errFinal)
		mustBeErr(t, h.Fsync(ctxT(t), false), errFinal)
		mustBeErr(t, errOf(h.Read(ctxT(t), make([]byte, 3), 0)), errFinal)
		m.sw.set("getattr", nil)
		h.mustFlush(t)
		h.mustBe(t, []byte("new"))
	})
}

func TestClose_OfAFileWhoseLeaseHasExpiredFailsIfItCannotFlush(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		h := m.stored("f", nil)
		h.mustWrite(t, []byte("unflushed"), 0)
		m.cutOff()
		mustBeErr(t, h.Flush(ctxT(t)), fs.ErrUnavailable)
	})
}

func TestFsyncOfADirectory_FailsWhileItsNamesCannotBeCommitted(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		m.stored("f", nil)
		d := m.openRoot()
		m.sw.set("commit", fs.ErrUnavailable)
		m.mkdir(fs.RootIno, "d")
		mustBeErr(t, d.Fsync(ctxT(t)), fs.ErrUnavailable)
		m.sw.set("commit", nil)
		must.Succeed(t, d.Fsync(ctxT(t)))
	})
}

func TestCallThatFlushesFirst_FailsIfTheDataIsLost(t *testing.T) {
	const size = 2 * cloneMin
	for name, call := range map[string]func(ctx context.Context, m *mount, dirty, clean *Handle) error{
		"punch": func(ctx context.Context, _ *mount, dirty, _ *Handle) error {
			return dirty.Allocate(ctx, fs.Allocate{Mode: fs.AllocatePunch, Len: 1, KeepSize: true})
		},
		"clone from it": func(ctx context.Context, _ *mount, dirty, clean *Handle) error {
			return errOf(dirty.CopyTo(ctx, clean, fs.Clone{Len: size}))
		},
		"clone into it": func(ctx context.Context, _ *mount, dirty, clean *Handle) error {
			return errOf(clean.CopyTo(ctx, dirty, fs.Clone{Len: size}))
		},
		"seek": func(ctx context.Context, _ *mount, dirty, _ *Handle) error {
			return errOf(dirty.Seek(ctx, 0, SeekData))
		},
		"identity": func(ctx context.Context, m *mount, dirty, _ *Handle) error {
			return errOf(m.Getxattr(ctx, dirty.Ino(), XattrIdentity))
		},
		"replace": func(ctx context.Context, m *mount, dirty, _ *Handle) error {
			return errOf(dirty.Replace(ctx, m.now("clean")))
		},
		"replace from": func(ctx context.Context, m *mount, _, _ *Handle) error {
			return errOf(m.ReplaceFrom(ctx, new(m.entryOf("clean").Attr), m.entryOf("dirty"), "aside", Metadata{}))
		},
		"rename with metadata": func(ctx context.Context, m *mount, _, _ *Handle) error {
			_, _, err := m.RenameWith(ctx, m.entryOf("dirty"), NewName{Parent: fs.RootIno, Name: "new"}, Metadata{})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
				dirty, clean := m.stored("dirty", pattern(1, size)), m.stored("clean", pattern(2, size))
				dirty.mustWrite(t, pattern(3, size), 0)
				m.sw.set("stage", errFinal)
				mustBeErr(t, call(ctxT(t), m, dirty, clean), errFinal)
				clean.mustBe(t, pattern(2, size))
			})
		})
	}
}
