package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"syscall"
	"testing"
	"time"

	"dfs/blob/memstore"
	"dfs/cmd/dfs/internal/bulk"
	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/memleader"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// world is a cluster in memory with one mount.
type world struct {
	*memleader.Cluster
	*memstore.Store
	t  *testing.T
	fs *vfs.FS
}

func newWorld(t *testing.T) *world { return newWorldAt(t, state.NewestLevel) }

func newWorldAt(t *testing.T, level uint64) *world {
	t.Helper()
	meta, err := memleader.New(memleader.Config{Level: level})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(meta.Close)
	w := &world{Cluster: meta, Store: memstore.New(memstore.Config{Node: "n1"}), t: t}
	if w.fs, err = vfs.New(t.Context(), vfs.Config{OpTimeout: 10 * time.Second, FlushAge: time.Hour}, meta.Mount(nil),
		w.Store); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := w.fs.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return w
}

// SetQuota implements that method of fs.Quotas.
func (w *world) SetQuota(_ context.Context, of fs.QuotaOf, change fs.LimitChange) error {
	return w.Cluster.SetQuota(of, &change)
}

// SetPolicy implements that method of fs.Quotas.
func (w *world) SetPolicy(_ context.Context, path string, p fs.Policy) error {
	return w.Cluster.SetPolicy(path, p)
}

// RemovePolicy and RemoveQuota implement fs.Quotas, but are not needed.
func (w *world) RemovePolicy(context.Context, string) error { return fs.ErrNotSupported }

func (w *world) RemoveQuota(context.Context, fs.QuotaOf) error { return fs.ErrNotSupported }

// Quotas implements that method of fs.Quotas.
func (w *world) Quotas(_ context.Context, after fs.QuotaID, limit int, all bool) (list []fs.Quota, err error) {
	w.View(func(v state.View) { list, err = v.Quotas(after, limit, all) })
	return list, err
}

// write creates a file whose data begins at off.
func (w *world) write(dir fs.Ino, name string, mode uint32, off uint64, data []byte) fs.Ino {
	w.t.Helper()
	a, h, err := w.fs.Create(w.t.Context(), vfs.Caller{UID: 5, GID: 6}, dir, name, mode, syscall.O_WRONLY|syscall.O_EXCL)
	must.Succeed(w.t, err)
	defer h.Release()
	must.Succeed(w.t, bulk.WriteAt(w.t.Context(), h, data, off))
	must.Succeed(w.t, w.fs.Sync(w.t.Context()))
	return a.Ino
}

// writeBlobs creates a file with n blobs of one byte in the root directory. No node has the blobs.
func (w *world) writeBlobs(name string, n int) {
	w.t.Helper()
	m := w.Mount(nil)
	s := must.Get(m.OpenSession(w.t.Context(), fs.Mount{}))
	ino := must.Get(m.AllocInos(w.t.Context(), s, 1)).From
	data := &fs.Write{Ino: ino, Time: 1}
	tx := &fs.Tx{ID: fs.TxID{Session: s.ID, Seq: 1}, Epoch: s.Epoch, Done: 1, Replicas: 1, Ops: []fs.Op{
		&fs.Create{Parent: fs.RootIno, Name: name, Ino: ino, Type: fs.TypeRegular, Time: 1}, data}}
	for i := range uint64(n) {
		id := fs.BlobID{Session: s.ID, Counter: i + 1}
		tx.Blobs = append(tx.Blobs, fs.BlobInfo{ID: id, Length: 1, Replicas: []fs.NodeID{"n1"}})
		data.Extents = append(data.Extents, fs.Extent{Off: i, Len: 1, Blob: id})
	}
	r := must.Get(m.Commit(w.t.Context(), tx))
	must.Succeed(w.t, fs.FromCode(r.Err))
	must.Succeed(w.t, m.CloseSession(w.t.Context(), s))
}

// remove deletes a file, and its blob at once, as the leader does after a while.
func (w *world) remove(dir fs.Ino, name string) {
	w.t.Helper()
	ino := must.Get(w.fs.Lookup(w.t.Context(), dir, name)).Ino
	must.Succeed(w.t, w.fs.Unlink(w.t.Context(), dir, name))
	must.Succeed(w.t, w.fs.Sync(w.t.Context()))
	must.Eventually(w.t, 10*time.Second, func() (err error) { // a keepalive unpins the file
		w.View(func(v state.View) {
			if a, gone := v.Getattr(ino); gone == nil && a.Nlink == 0 {
				err = fmt.Errorf("the removed file %s is not freed yet", name)
			}
		})
		return err
	})
}

// fill makes a tree with everything that a backup has to keep.
func (w *world) fill() {
	w.t.Helper()
	ctx, root, who := w.t.Context(), w.fs.Root(), vfs.Caller{UID: 5, GID: 6}
	acl := []byte{2, 0, 0, 0, 1, 0, 6, 0, 255, 255, 255, 255, 2, 0, 6, 0, 7, 0, 0, 0, 4, 0, 4, 0, 255, 255, 255, 255,
		16, 0, 6, 0, 255, 255, 255, 255, 32, 0, 0, 0, 255, 255, 255, 255}
	dir := must.Get(w.fs.Mkdir(ctx, who, root, "dir", 0o2750)).Ino
	must.Succeed(w.t, w.fs.Setxattr(ctx, dir, fs.XattrACLDefault, acl, 0))
	program := w.write(dir, "program", 0o755, 0, []byte("#!/bin/sh"))
	must.Succeed(w.t, w.fs.Setxattr(ctx, program, fs.CapabilityXattr, []byte{0, 0, 0, 2, 4, 0, 0, 0, 0, 0, 0, 0, 0, 0,
		0, 0, 0, 0, 0, 0}, 0))
	file := w.write(dir, "small", 0o4711, 0, []byte("a few bytes"))
	must.Succeed(w.t, w.fs.Setxattr(ctx, file, "user.note", []byte{0, 1, 255}, 0))
	large := w.write(dir, "large \xff", 0o640, 0, bytes.Repeat([]byte("0123456789abcdef"), 9<<16))
	must.Succeed(w.t, w.fs.Setxattr(ctx, large, fs.XattrACLAccess, acl, 0))
	sparse := w.write(root, "sparse", 0o600, 3<<30, bytes.Repeat([]byte("x"), 100_000))
	must.Get(w.fs.Setattr(ctx, sparse, fs.Setattr{Set: fs.SetSize, Size: 5 << 30}))
	w.write(root, "empty", 0, 0, nil)
	must.Get(w.fs.Link(ctx, large, root, "hard link"))
	must.Get(w.fs.Link(ctx, large, dir, "another"))
	must.Get(w.fs.Symlink(ctx, who, root, "symlink", "dir/small"))
	must.Get(w.fs.Mknod(ctx, who, root, "fifo", fs.TypeFIFO, 0o622, 0))
	must.Get(w.fs.Mknod(ctx, who, root, "device", fs.TypeChar, 0o666, 0x103))
	sub := must.Get(w.fs.Mkdir(ctx, who, dir, "sub", 0o1777)).Ino
	for i, to := range []fs.Ino{file, large, sparse, sub, dir, root} {
		at := fs.Time(1e18 + i)
		must.Get(w.fs.Setattr(ctx, to, fs.Setattr{Set: fs.SetAtime | fs.SetMtime, Atime: at, Mtime: at + 1e9}))
	}
	must.Succeed(w.t, w.fs.SetFlags(ctx, large, fs.Immutable|fs.NoAtime))
	must.Succeed(w.t, w.fs.SetFlags(ctx, dir, fs.AppendOnly))
	must.Succeed(w.t, w.fs.Sync(ctx))
	must.Succeed(w.t, w.SetQuota(ctx, fs.QuotaOf{}, fs.LimitChange{SetBytes: true, Limits: fs.Limits{Bytes: 1 << 40}}))
	must.Succeed(w.t, w.SetQuota(ctx, fs.QuotaOf{Path: "/dir"}, fs.LimitChange{SetBytes: true, Limits: fs.Limits{Bytes: 1 << 30}}))
	must.Succeed(w.t, w.SetPolicy(ctx, "/dir", fs.Policy{Replicas: 2, Placement: "a,b"}))
	must.Succeed(w.t, w.SetQuota(ctx, fs.QuotaOf{User: true, UID: 5}, fs.LimitChange{SetInodes: true, Limits: fs.Limits{Inodes: 1000}}))
	must.Succeed(w.t, w.SetQuota(ctx, fs.QuotaOf{Group: true, GID: 6}, fs.LimitChange{SetBytes: true, Limits: fs.Limits{Bytes: 1 << 31}}))
}

// list describes all files: everything that a restored tree must have in common with the old one.
func (w *world) list() map[string]string {
	w.t.Helper()
	found, first := map[string]string{}, map[fs.Ino]string{}
	var visit func(dir fs.Ino, path string)
	describe := func(a fs.Attr, path string) {
		if first[a.Ino] == "" {
			first[a.Ino] = path
		}
		text := fmt.Sprintf("%d %o %d:%d device %x size %d/%d times %d %d links %d, first %q", a.Type, a.Mode, a.UID,
			a.GID, a.Rdev, a.Size, a.Used,
			a.Atime, a.Mtime, a.Nlink, first[a.Ino])
		if a.Type != fs.TypeSymlink {
			text += fmt.Sprintf(" flags %x", must.Get(w.fs.Flags(w.t.Context(), a.Ino)))
		}
		for _, name := range must.Get(w.fs.Listxattr(w.t.Context(), a.Ino)) {
			text += fmt.Sprintf(" %s=%x", name, must.Get(w.fs.Getxattr(w.t.Context(), a.Ino, name)))
		}
		switch a.Type {
		case fs.TypeSymlink:
			text += " to " + must.Get(w.fs.Readlink(w.t.Context(), a.Ino))
		case fs.TypeRegular:
			text += " ends with " + w.tail(a)
		}
		found[path] = text
	}
	visit = func(dir fs.Ino, path string) {
		for _, e := range must.Get(w.fs.List(w.t.Context(), dir, 0, fs.ReaddirMax)).Entries {
			describe(e.Attr, path+"/"+e.Name)
			if e.Attr.IsDir() {
				visit(e.Attr.Ino, path+"/"+e.Name)
			}
		}
	}
	describe(must.Get(w.fs.Getattr(w.t.Context(), w.fs.Root())), "")
	visit(w.fs.Root(), "")
	return found
}

// tail returns a checksum of the last bytes that the file maps.
func (w *world) tail(a fs.Attr) string {
	w.t.Helper()
	_, h, _, err := w.fs.Open(w.t.Context(), a.Ino, syscall.O_RDONLY|syscall.O_NOATIME)
	must.Succeed(w.t, err)
	defer h.Release()
	sum := uint64(0)
	for off := uint64(0); off < a.Size; {
		var err error
		if off, err = h.Seek(w.t.Context(), off, vfs.SeekData); errors.Is(err, vfs.ErrNoData) {
			break
		}
		must.Succeed(w.t, err)
		p := make([]byte, 1<<20)
		n, err := h.Read(w.t.Context(), p, off)
		must.Succeed(w.t, err)
		for i, b := range p[:n] {
			sum = sum*31 + uint64(b) + off + uint64(i)
		}
		off += uint64(n)
	}
	return fmt.Sprint(sum)
}

func (w *world) restore(d *Repository, name string) (*Restored, []error) {
	w.t.Helper()
	var damaged []error
	done, err := d.Restore(w.t.Context(), RestoreConfig{Name: name, To: w.fs, Quotas: w, Temp: w.t.TempDir(),
		Logger: slog.New(slog.DiscardHandler),
		Report: func(err error) { damaged = append(damaged, err) }, Progress: func(_, _ uint64) {}})
	must.Succeed(w.t, err)
	must.Succeed(w.t, w.Check())
	return done, damaged
}
