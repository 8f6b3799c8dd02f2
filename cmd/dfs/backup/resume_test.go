package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"dfs/cmd/dfs/internal/bulk"
	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
	"dfs/test/tier"
)

func (w *world) restoreConfig() RestoreConfig {
	return RestoreConfig{To: w.fs, Quotas: w, Temp: w.t.TempDir(), Logger: slog.New(slog.DiscardHandler),
		Report: func(error) {}, Progress: func(_, _ uint64) {}}
}

// stopping interrupts a restore when one of its transactions has been decided.
type stopping struct {
	*memleader.Mount
	left atomic.Int32
	stop func()
}

func (s *stopping) Commit(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
	r, err := s.Mount.Commit(ctx, tx)
	if s.left.Add(-1) == 0 {
		s.stop()
	}
	return r, err
}

// restoreUntil restores through a new mount, and interrupts that after so many transactions. It
// returns false if the restore has ended earlier.
func (w *world) restoreUntil(d *Repository, cfg RestoreConfig, transactions int32) bool {
	ctx, cancel := context.WithCancel(w.t.Context())
	defer cancel()
	meta := &stopping{Mount: w.Mount(nil), stop: cancel}
	meta.left.Store(transactions)
	cfg.To = must.Get(vfs.New(ctx, vfs.Config{}, meta, w.Store))
	if _, err := d.Restore(ctx, cfg); !errors.Is(err, context.Canceled) {
		must.Succeed(w.t, err)
	}
	must.Succeed(w.t, cfg.To.Close(w.t.Context()))
	return ctx.Err() != nil
}

// fillMany makes files for several transactions, with hard links and flags that cross them.
func (w *world) fillMany() {
	ctx, root := w.t.Context(), w.fs.Root()
	dir := must.Get(w.fs.Mkdir(ctx, vfs.Caller{}, root, "many", 0o2755)).Ino
	for i := range 600 {
		name := strconv.Itoa(i)
		if i%100 > 0 {
			must.Get(w.fs.Symlink(ctx, vfs.Caller{GID: 3}, dir, name, name))
			continue
		}
		ino := w.write(dir, name, 0o644, uint64(i), bytes.Repeat([]byte(name), 10+i*100))
		must.Get(w.fs.Link(ctx, ino, root, name))
		must.Succeed(w.t, w.fs.SetFlags(ctx, ino, fs.Immutable))
	}
	w.fill()
}

func isUnfinished(files map[string]string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(files)), func(p string) bool { return strings.Contains(p, ".dfs-restore-") })
}

func TestRestore_GoesOnAfterEachTransaction(t *testing.T) {
	tier.Slow.Test(t)
	old, d := newWorld(t), openDir(t)
	old.fillMany()
	create(t, d, old, 1)
	want, continued := old.list(), 0
	content := func(text string) string { _, tail, _ := strings.Cut(text, "ends with"); return tail }
	for n, stopped := int32(1), true; stopped && !t.Failed(); n++ {
		w := newWorld(t)
		stopped = w.restoreUntil(d.Repository, w.restoreConfig(), n)
		got := w.list()
		for path, text := range got {
			if was, real := want[path]; real && content(text) != content(was) {
				t.Errorf("after %d transactions, %q has its name but not its content", n, path)
			}
		}
		if isUnfinished(got) {
			continued++
			w.restore(d.Repository, "")
			got = w.list()
		}
		requireEqual(t, got, want)
	}
	if continued < 6 {
		t.Errorf("only %d restores were continued", continued)
	}
}

// tapped calls a function before each read of a blob.
type tapped struct {
	objects
	before func(name string) error
}

func (o tapped) get(ctx context.Context, name string) (io.ReadCloser, error) {
	if strings.HasPrefix(name, blobsDir) {
		if err := o.before(name); err != nil {
			return nil, err
		}
	}
	return o.objects.get(ctx, name)
}

func (d repository) tapped(before func(name string) error) *Repository {
	return &Repository{tapped{d.objects, before}, d.temp}
}

// scatter writes a file at random places, so that neighbouring extents are in different blobs, and
// makes a copy that shares a part of it.
func (w *world) scatter(blobs int) {
	ctx, random := w.t.Context(), rand.NewChaCha8([32]byte{})
	a, h, err := w.fs.Create(ctx, vfs.Caller{}, w.fs.Root(), "scattered", 0o644, syscall.O_RDWR)
	must.Succeed(w.t, err)
	for range blobs {
		for range 4 {
			data := make([]byte, 20_000)
			_, _ = random.Read(data) // it never fails
			must.Succeed(w.t, bulk.WriteAt(ctx, h, data, random.Uint64()%(32<<20)))
		}
		must.Succeed(w.t, w.fs.Sync(ctx))
	}
	h.Release()
	shared := w.write(w.fs.Root(), "shared", 0o644, 0, nil)
	must.Get(w.fs.Transact(ctx, nil, &fs.Clone{Src: a.Ino, SrcOff: 1e6, Dst: shared, Len: 3e6, Time: 1}))
}

func TestRestore_ReadsEachBlobOnceAndManyAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, w, d := newWorld(t), newWorld(t), openDir(t)
		old.scatter(160)
		blobs, began := create(t, d, old, 1).Blobs, time.Now()
		var reads atomic.Uint64
		w.restore(d.tapped(func(string) error { reads.Add(1); time.Sleep(time.Second); return nil }), "")
		if took := time.Since(began); blobs < 100 || reads.Load() != blobs || took.Seconds() > float64(blobs/16) {
			t.Errorf("%d reads of %d blobs, of a second each, in %v", reads.Load(), blobs, took)
		}
		requireEqual(t, w.list(), old.list())
	})
}

func TestRestore_KeepsItsDataAndItsBackupOverAnOutage(t *testing.T) {
	old, w, d := newWorld(t), newWorld(t), openDir(t)
	for _, name := range []string{"lost", "early", "late"} {
		old.write(old.fs.Root(), name, 0o644, 0, bytes.Repeat([]byte(name), 25_000))
	}
	first, want, blobs := create(t, d, old, 2), old.list(), blobFiles(t, d)
	_, err := d.tapped(func(name string) error {
		return map[string]error{blobs[0]: os.ErrNotExist, blobs[2]: errInjected}[filepath.Join(d.path, name)]
	}).Restore(t.Context(), w.restoreConfig())
	if !errors.Is(err, errInjected) {
		t.Fatal(err)
	}
	other := w.restoreConfig()
	other.Name = create(t, d, old, 2).Name
	if _, err := d.Restore(t.Context(), other); !errors.Is(err, fs.ErrExist) {
		t.Errorf("another backup: %v", err)
	}
	var reads atomic.Int32
	done, damaged := w.restore(d.tapped(func(string) error { reads.Add(1); return nil }), "")
	if done.Name != first.Name || len(damaged) > 0 || reads.Load() != 2 {
		t.Errorf("%+v, %v after %d reads", done, damaged, reads.Load())
	}
	requireEqual(t, w.list(), want)
}

// noQuotas stops a restore after it has published the files.
type noQuotas struct{ *world }

func (noQuotas) SetQuota(context.Context, fs.QuotaOf, fs.LimitChange) error { return errInjected }

func TestRestore_ReportsWhatIsLostOrRemovedAlsoAfterAnInterruption(t *testing.T) {
	old, w, d := newWorld(t), newWorld(t), openDir(t)
	old.write(fs.RootIno, strings.Repeat("n", fs.NameMax), 0o644, 0, make([]byte, 100_000))
	must.Get(old.fs.Mkdir(t.Context(), vfs.Caller{}, fs.RootIno, "d", 0o755))
	must.Succeed(old.t, old.fs.Sync(t.Context()))
	must.Succeed(old.t, old.SetQuota(t.Context(), fs.QuotaOf{Path: "/d"}, fs.LimitChange{SetBytes: true, Limits: fs.Limits{Bytes: 1e9}}))
	create(t, d, old, 1)
	cfg := w.restoreConfig()
	cfg.Quotas = noQuotas{w}
	if _, err := d.tapped(func(string) error { return os.ErrNotExist }).Restore(t.Context(), cfg); !errors.Is(err, errInjected) {
		t.Fatal(err)
	}
	must.Succeed(w.t, w.fs.Rmdir(t.Context(), fs.RootIno, "d"))
	_, damaged := w.restore(d.Repository, "") // the file, the directory and its quota
	if got := slices.Sorted(maps.Keys(w.list())); len(damaged) != 3 || len(got) != 2 || !strings.HasSuffix(got[1], ".dfs-damaged") {
		t.Errorf("%v: %q", damaged, got)
	}
}

func TestRestore_KeepsCapabilitiesAndReflinksWhereverATransactionEnds(t *testing.T) {
	tier.Slow.Test(t)
	old, w, d := newWorld(t), newWorld(t), openDir(t)
	ctx, first := t.Context(), old.write(fs.RootIno, "first", 0o644, 0, bytes.Repeat([]byte("x"), 100_000))
	for i := range 1200 {
		ino, size := must.Get(old.fs.NewIno(ctx)), uint64(i%2)
		if i < 100 {
			size = 50_000
		}
		must.Get(old.fs.Transact(ctx, nil,
			&fs.Create{Parent: fs.RootIno, Name: strconv.Itoa(i), Ino: ino, Type: fs.TypeRegular},
			&fs.Clone{Src: first, Dst: ino, Len: size},
			&fs.Setxattr{Ino: ino, Name: fs.CapabilityXattr, Value: []byte{3: 2, 4: 4, 19: 0}}))
	}
	old.remove(fs.RootIno, "first")
	create(t, d, old, 1)
	w.restore(d.Repository, "")
	requireEqual(t, w.list(), old.list())
}

func TestRestorePath_EndsInAnAppendOnlyDirectory(t *testing.T) {
	w, d := newWorld(t), openDir(t)
	w.fill()
	create(t, d, w, 1)
	before := w.list()
	must.Succeed(w.t, w.restorePath(d.Repository, "/sparse", "/dir/copy"))
	if got := w.list(); len(got) != len(before)+2 || got[""] != before[""] {
		t.Errorf("want the file, an empty directory and no mark: %q", got)
	}
}

func TestRestore_TakesNoPassingFaultForDamage(t *testing.T) {
	old, w, d := newWorld(t), newWorld(t), openDir(t)
	old.write(old.fs.Root(), "f", 0o644, 0, make([]byte, 100_000))
	create(t, d, old, 1)
	unmount := sync.OnceValue(func() error { return os.Rename(d.path, d.path+".away") })
	for _, fault := range []func() error{func() error { return syscall.EIO }, unmount} {
		if done, err := d.tapped(func(string) error { return fault() }).Restore(t.Context(), w.restoreConfig()); err == nil {
			t.Fatalf("%+v", done)
		}
	}
	must.Succeed(w.t, os.Rename(d.path+".away", d.path))
	lie := error(os.ErrNotExist)
	w.restore(d.tapped(func(string) (err error) { err, lie = lie, nil; return err }), "")
	requireEqual(t, w.list(), old.list())
}

func TestRestore_StopsWhenAnotherProcessHasTakenOver(t *testing.T) {
	old, w, d := newWorld(t), newWorld(t), openDir(t)
	old.fillMany()
	create(t, d, old, 1)
	twin, cfg := openDir(t), w.restoreConfig()
	must.Succeed(w.t, os.CopyFS(twin.path, os.DirFS(d.path)))
	cfg.Progress = func(done, _ uint64) {
		if done == 1 {
			w.restoreUntil(twin.Repository, w.restoreConfig(), 1)
		}
	}
	if _, err := d.Restore(t.Context(), cfg); !errors.Is(err, fs.ErrConflict) {
		t.Fatal(err)
	}
	w.restore(d.Repository, "")
	requireEqual(t, w.list(), old.list())
}

func TestRestorePath_NeedsNoSecondQuota(t *testing.T) {
	old, w, d := newWorld(t), newWorld(t), openDir(t)
	old.write(old.fs.Root(), "f", 0o644, 0, make([]byte, 16<<20))
	create(t, d, old, 1)
	must.Succeed(w.t, w.SetQuota(t.Context(), fs.QuotaOf{Path: "/"}, fs.LimitChange{SetBytes: true, Limits: fs.Limits{Bytes: 21 << 20}}))
	must.Succeed(w.t, w.restorePath(d.Repository, "/f", ""))
	w.wantPaths("/f")
}

func TestInterruptedCheck_IsContinued(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := newWorld(t), openDir(t)
		w.scatter(160)
		blobs := create(t, d, w, 1).Blobs
		var checked sync.Map
		var reads atomic.Uint64
		slow := d.tapped(func(name string) error {
			if time.Sleep(saveChecksEvery); reads.Add(1) == 120 {
				return errInjected
			}
			checked.Store(name, true)
			return nil
		})
		if _, err := tryCreate(t.Context(), slow, w, 1); !errors.Is(err, errInjected) {
			t.Fatal(err)
		}
		must.Get(tryCreate(t.Context(), slow, w, 1))
		if n := uint64(len(maps.Collect(checked.Range))); n != blobs || reads.Load() > blobs+4*copiesMax {
			t.Errorf("%d reads have checked %d of %d blobs", reads.Load(), n, blobs)
		}
	})
}
