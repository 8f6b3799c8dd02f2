package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/test/must"
	"dfs/test/tier"
)

var errInjected = errors.New("injected")

// faulty are objects of which one call fails: before it does anything, or after it has done its work.
type faulty struct {
	objects
	fail  int32 // number of the call that fails
	after bool  // it fails after its work
	dead  bool  // all further calls fail, too, as if the process had been killed
	calls atomic.Int32
}

// call runs the next call.
func (f *faulty) call(work func() error) error {
	n := f.calls.Add(1)
	if n == f.fail && f.after {
		return errors.Join(work(), errInjected)
	}
	if n == f.fail || f.dead && n > f.fail {
		return errInjected
	}
	return work()
}

func (f *faulty) lock(ctx context.Context) (locked context.Context, unlock func() error, err error) {
	if _, ok := f.objects.(*bucket); ok {
		return lockWithObject(ctx, f)
	}
	return f.objects.lock(ctx)
}

func (f *faulty) put(ctx context.Context, name string, content io.Reader) error {
	return f.call(func() error { return f.objects.put(ctx, name, content) })
}

func (f *faulty) get(ctx context.Context, name string) (r io.ReadCloser, err error) {
	err = f.call(func() error { r, err = f.objects.get(ctx, name); return err })
	return r, err
}

func (f *faulty) remove(ctx context.Context, name string) error {
	return f.call(func() error { return f.objects.remove(ctx, name) })
}

func (f *faulty) sync() error { return f.call(f.objects.sync) }

// list fails at once, or after the first object.
func (f *faulty) list(ctx context.Context, dir string) iter.Seq2[object, error] {
	return func(yield func(object, error) bool) {
		err := f.call(func() error { return nil })
		if err != nil && !f.after {
			yield(object{}, err)
			return
		}
		for o, listErr := range f.objects.list(ctx, dir) {
			if !yield(o, listErr) {
				if err != nil { // the caller wants only one object, so the next call gets the fault
					f.calls.Add(-1)
				}
				return
			}
			if err != nil {
				break
			}
		}
		if err != nil {
			yield(object{}, err)
		}
	}
}

// requireWhole checks that everything that the complete backups need is stored.
func requireWhole(t *testing.T, d repository) {
	t.Helper()
	for _, b := range must.Get(d.Backups(t.Context())) {
		if _, err := d.newMetadataCheck().backup(t.Context(), b.Name); err != nil {
			t.Error(err)
		}
		for needed, err := range d.blobsOf(t.Context(), d.newCache(t.Context()), b.Name) {
			must.Succeed(t, err)
			data, err := os.ReadFile(filepath.Join(d.path, blobName(needed.info())))
			if !b.Incomplete && (err != nil || blob.SumsOf(data).Root() != needed.Sum) {
				t.Errorf("backup %s lacks the blob %s: %v", b.Name, needed.ID, err)
			}
		}
	}
}

// The test makes a backup that copies a blob, and deletes the backup before it and a blob. It
// repeats that with a fault in each call of the storage. Whatever happens, all backups that are
// listed are whole, and the next attempt succeeds.
func TestFaultInAnyStep_LeavesAllBackupsWhole(t *testing.T) {
	tier.Slow.Test(t)
	type mode struct{ after, dead bool }
	test := func(t *testing.T, place, files string, modes ...mode) {
		w := newWorld(t)
		old := w.fs.Root()
		w.write(old, "stays", 0o644, 0, make([]byte, 100_000))
		w.write(old, "goes", 0o644, 0, append(make([]byte, 100_000), 1))
		top := must.Get(Open(t.Context(), place))
		open := func(name string) repository {
			r := must.Get(Open(t.Context(), place+"/"+name))
			if b, ok := top.objects.(*bucket); ok { // the idle connections of hundreds of clients would fill the server
				r.objects = &bucket{client: b.client, uploads: b.uploads, name: b.name, prefix: b.prefix + name + "/"}
			}
			return repository{r, filepath.Join(files, name)}
		}
		first := open("first")
		create(t, first, w, 1)
		w.remove(old, "goes")
		w.write(old, "new", 0o644, 0, append(make([]byte, 100_000), 2))
		for _, mode := range modes {
			for step, ended := int32(1), false; !ended; step++ {
				name := fmt.Sprintf("step %d, %+v", step, mode)
				d := open(strings.ReplaceAll(name, " ", "-"))
				must.Succeed(w.t, os.CopyFS(d.path, os.DirFS(first.path)))
				f := &faulty{objects: d.objects, fail: step, after: mode.after, dead: mode.dead}
				_, err := tryCreate(t.Context(), &Repository{f, d.temp}, w, 1)
				ended = f.calls.Load() < step
				if (err == nil) != ended || err != nil && !errors.Is(err, errInjected) {
					t.Errorf("%s of %d: %v", name, f.calls.Load(), err)
				}
				requireWhole(t, d)
				t.Run("restore", func(t *testing.T) {
					if done, damaged := newWorld(t).restore(d.Repository, ""); len(damaged) > 0 {
						t.Errorf("%s: %+v, %v", name, done, damaged)
					}
				})
				expireLocks(t, d)
				create(t, d, w, 1)
				requireWhole(t, d)
				if n := len(backups(t, d)); n != 1 || len(blobFiles(t, d)) != 2 {
					t.Errorf("%s: after another backup, there are %d, with the blobs %q", name, n, blobFiles(t, d))
				}
				requireNoUnneededPiece(t, d)
				if t.Failed() {
					return
				}
			}
		}
	}
	t.Run("directory", func(t *testing.T) {
		path := t.TempDir()
		test(t, path, path, mode{false, false}, mode{true, false}, mode{false, true}, mode{true, true})
	})
	t.Run("S3", func(t *testing.T) {
		place, path := startS3(t)
		test(t, place, path, mode{false, true}, mode{true, true})
	})
}

func TestFaultInAnyStepOfAnIncompleteBackup_NeverMakesItLookComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.write(w.fs.Root(), "lost", 0o644, 0, make([]byte, 100_000))
		s := &source{w, func(*fs.BlobInfo) error { return fs.ErrNotExist }}
		for step, ended := int32(1), false; !ended; step++ {
			d := openDir(t)
			f := &faulty{objects: d.objects, fail: step, dead: true}
			r, err := tryCreate(t.Context(), &Repository{f, d.temp}, s, 1)
			if ended = f.calls.Load() < step; ended != (err == nil && len(r.Missing) == 1) {
				t.Errorf("call %d of %d fails: %+v, %v", step, f.calls.Load(), r, err)
			}
			requireWhole(t, d)
		}
	})
}

// expireLocks makes locks in S3 so old that their owners must be dead.
func expireLocks(t *testing.T, d repository) {
	t.Helper()
	locks, err := filepath.Glob(filepath.Join(d.path, locksDir, "*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range locks {
		if err := os.Chtimes(l, time.Time{}, time.Now().Add(-lockDeadAfter)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestLostConnectionDuringARestore_IsReported(t *testing.T) {
	d, w := openDir(t), newWorld(t)
	w.write(w.fs.Root(), "f", 0o644, 0, make([]byte, 100_000))
	create(t, d, w, 1)
	for step := int32(1); ; step++ {
		f := &faulty{objects: d.objects, fail: step, dead: true}
		var damaged []error
		done, err := (&Repository{f, d.temp}).Restore(t.Context(), RestoreConfig{To: newWorld(t).fs, Temp: t.TempDir(),
			Logger: slog.New(slog.DiscardHandler),
			Report: func(err error) { damaged = append(damaged, err) }, Progress: func(_, _ uint64) {}})
		if f.calls.Load() < step {
			break
		}
		if len(damaged) > 0 || !errors.Is(err, errInjected) {
			t.Errorf("call %d fails: %+v, %v", step, done, err)
		}
	}
}

// unsorted lists its objects in the reverse order.
type unsorted struct{ objects }

func (u unsorted) list(ctx context.Context, dir string) iter.Seq2[object, error] {
	return func(yield func(object, error) bool) {
		var all []object
		for o, err := range u.objects.list(ctx, dir) {
			if err != nil {
				yield(o, err)
				return
			}
			all = append([]object{o}, all...)
		}
		for _, o := range all {
			if !yield(o, nil) {
				return
			}
		}
	}
}

func TestStorageThatListsInAnotherOrder_LosesNoBlobs(t *testing.T) {
	d, w := openDir(t), newWorld(t)
	for i := range 3 {
		w.write(w.fs.Root(), "f"+string(rune('a'+i)), 0o644, 0, append(make([]byte, 100_000), byte(i)))
	}
	create(t, d, w, 1)
	if r, err := tryCreate(t.Context(), &Repository{unsorted{d.objects}, d.temp}, w, 1); err == nil {
		t.Errorf("%+v, but the lists are not sorted", r)
	}
	requireWhole(t, d)
}
