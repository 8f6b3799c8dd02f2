package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/test/harness"
	"dfs/test/must"
	"dfs/test/tier"
)

func TestMain(m *testing.M) {
	scryptCost = 4
	os.Exit(harness.Main(m))
}

// repository is a Repository of a test.
type repository struct {
	*Repository
	path string // of the directory with its files; the S3 server stores each object as a file, too
}

func openDir(t *testing.T) repository {
	t.Helper()
	path := filepath.Join(t.TempDir(), "backups")
	return repository{must.Get(Open(t.Context(), path)), path}
}

// startS3 starts a server, and returns the place of a new repository in its bucket, and the path of
// its files. The test may not be parallel.
func startS3(t *testing.T) (place, path string) {
	t.Helper()
	s := harness.StartS3(t)
	for _, v := range s.Env {
		name, value, _ := strings.Cut(v, "=")
		t.Setenv(name, value)
	}
	return "s3://" + harness.S3Bucket + "/some/backups", filepath.Join(s.Dir, harness.S3Bucket, "some/backups")
}

// onEachStorage runs a test with a new directory, and with S3.
func onEachStorage(t *testing.T, test func(t *testing.T, d repository)) {
	t.Run("directory", func(t *testing.T) { test(t, openDir(t)) })
	t.Run("S3", func(t *testing.T) {
		place, path := startS3(t)
		test(t, repository{must.Get(Open(t.Context(), place)), path})
	})
}

func tryCreate(ctx context.Context, d *Repository, from Source, keep int) (*Result, error) {
	return d.Create(ctx, CreateConfig{Cluster: "c1", From: from, Keep: keep, Progress: func(_, _ uint64) {}})
}

func create(t *testing.T, d repository, from Source, keep int) *Result {
	t.Helper()
	return must.Get(tryCreate(t.Context(), d.Repository, from, keep))
}

// backups returns the names of all backups.
func backups(t *testing.T, d repository) (names []string) {
	t.Helper()
	for _, b := range must.Get(d.Backups(t.Context())) {
		names = append(names, b.Name)
	}
	return names
}

// blobFiles returns the paths of the stored blobs.
func blobFiles(t *testing.T, d repository) (paths []string) {
	t.Helper()
	err := filepath.WalkDir(filepath.Join(d.path, blobsDir), func(path string, e iofs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			paths = append(paths, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return paths
}

func requireEqual(t *testing.T, got, want map[string]string) {
	t.Helper()
	for _, path := range slices.Sorted(maps.Keys(want)) {
		if got[path] != want[path] {
			t.Errorf("%q is\n%s, but was\n%s", path, got[path], want[path])
		}
	}
	if len(got) != len(want) {
		t.Errorf("there are %d files, want %d", len(got), len(want))
	}
}

func TestRestore_GivesTheSameTree(t *testing.T) {
	tier.Slow.Test(t)
	onEachStorage(t, func(t *testing.T, d repository) {
		old := newWorld(t)
		old.fill()
		r := create(t, d, old, 3)
		if r.Blobs == 0 || r.Copied != r.Blobs || len(r.Missing) > 0 {
			t.Errorf("%+v", r)
		}
		fresh := newWorld(t)
		done, damaged := fresh.restore(d.Repository, "")
		if len(damaged) > 0 || done.Damaged > 0 || done.Name != r.Name {
			t.Errorf("%+v, %v", done, damaged)
		}
		requireEqual(t, fresh.list(), old.list())
		quotas := func(w *world) (text []string) {
			w.View(func(v state.View) {
				for _, q := range must.Get(v.Quotas(fs.QuotaID{}, fs.QuotasMax, false)) {
					text = append(text, q.ID.Of(q.Path).String(), q.State, fmt.Sprint(q.Policy),
						fs.TxID{Session: fs.SessionID(q.Limits.Bytes), Seq: q.Used.Bytes}.String())
				}
			})
			return text
		}
		if got, want := quotas(fresh), quotas(old); !slices.Equal(got, want) {
			t.Errorf("the quotas are %v, want %v", got, want)
		}
		if _, err := d.Restore(t.Context(), RestoreConfig{To: fresh.fs}); !errors.Is(err, fs.ErrNotEmpty) {
			t.Errorf("restore into a filesystem with files: %v, want %v", err, fs.ErrNotEmpty)
		}
	})
}

func TestSecondBackup_CopiesNewBlobsAndDeletesUnneededOnes(t *testing.T) {
	tier.Slow.Test(t)
	onEachStorage(t, func(t *testing.T, d repository) {
		w := newWorld(t)
		root, data := w.fs.Root(), make([]byte, 100_000)
		w.write(root, "a", 0o644, 0, append(data, 'a'))
		w.write(root, "b", 0o644, 0, append(data, 'b'))
		first := create(t, d, w, 2)
		before := w.list()
		w.remove(root, "a")
		w.write(root, "c", 0o644, 0, append(data, 'c'))
		second := create(t, d, w, 2)
		if first.Copied != 2 || second.Copied != 1 || second.Blobs != 2 || len(blobFiles(t, d)) != 3 {
			t.Errorf("%+v, then %+v, with %d blobs in the directory", first, second, len(blobFiles(t, d)))
		}
		old := newWorld(t)
		old.restore(d.Repository, first.Name)
		requireEqual(t, old.list(), before)
		third := create(t, d, w, 2)
		if names := backups(t, d); !slices.Equal(names, []string{second.Name, third.Name}) || third.Copied != 0 ||
			len(blobFiles(t, d)) != 2 {
			t.Errorf("%v: %+v, with %d blobs in the directory", names, third, len(blobFiles(t, d)))
		}
	})
}

// source is a world in which something happens while a backup is made.
type source struct {
	*world
	get func(info *fs.BlobInfo) error
}

func (s *source) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	if err := s.get(info); err != nil {
		return nil, err
	}
	return s.world.Get(ctx, info, off, n)
}

func TestFileRemovedDuringABackup_IsLeftOut(t *testing.T) {
	tier.Slow.Test(t)
	onEachStorage(t, func(t *testing.T, d repository) {
		w := newWorld(t)
		w.write(w.fs.Root(), "stays", 0o644, 0, make([]byte, 100_000))
		w.write(w.fs.Root(), "goes", 0o644, 0, append(make([]byte, 100_000), 1))
		removed := false
		s := &source{w, func(info *fs.BlobInfo) error {
			if info.Length != 100_001 {
				return nil
			}
			if !removed {
				w.remove(w.fs.Root(), "goes")
				removed = true
			}
			return fs.ErrNotExist
		}}
		if r := create(t, d, s, 1); r.Blobs != 1 || len(r.Missing) > 0 || !removed {
			t.Errorf("%+v", r)
		}
		fresh := newWorld(t)
		fresh.restore(d.Repository, "")
		requireEqual(t, fresh.list(), w.list())
	})
}

func TestManyBlobsDeletedDuringABackup_AreLeftOut(t *testing.T) {
	tier.Slow.Test(t)
	onEachStorage(t, func(t *testing.T, d repository) {
		w := newWorld(t)
		w.write(w.fs.Root(), "stays", 0o644, 0, make([]byte, 100_000))
		w.writeBlobs("goes", failuresMax+100)
		var remove sync.Once
		s := &source{w, func(info *fs.BlobInfo) error {
			if info.Length != 1 {
				return nil
			}
			remove.Do(func() { w.remove(w.fs.Root(), "goes") })
			return fs.ErrNotExist
		}}
		if r := create(t, d, s, 1); r.Blobs != 1 || len(r.Missing) > 0 {
			t.Errorf("%+v", r)
		}
	})
}

func TestNodeThatFailsDuringABackup_IsNoFailure(t *testing.T) {
	onEachStorage(t, func(t *testing.T, d repository) {
		w := newWorld(t)
		w.write(w.fs.Root(), "f", 0o644, 0, make([]byte, 100_000))
		calls := 0
		s := &source{w, func(*fs.BlobInfo) error {
			if calls++; calls < 3 {
				return fs.ErrUnavailable
			}
			return nil
		}}
		if r := create(t, d, &failingDump{s, 2}, 1); r.Blobs != 1 || r.Copied != 1 || len(r.Missing) > 0 {
			t.Errorf("%+v", r)
		}
	})
}

// failingDump is a source whose first dumps break off.
type failingDump struct {
	*source
	failures int
}

func (s *failingDump) DumpMetadata(ctx context.Context, to io.Writer) error {
	if s.failures--; s.failures >= 0 {
		_, err := to.Write([]byte("the beginning of a dump"))
		return errors.Join(err, fs.ErrUnavailable)
	}
	return s.source.DumpMetadata(ctx, to)
}

func TestLostBlob_DamagesOnlyItsFile(t *testing.T) {
	onEachStorage(t, func(t *testing.T, d repository) {
		w := newWorld(t)
		w.write(w.fs.Root(), "good", 0o644, 0, make([]byte, 100_000))
		w.write(w.fs.Root(), "lost", 0o644, 0, append(make([]byte, 100_000), 1))
		s := &source{w, func(info *fs.BlobInfo) error {
			if info.Length == 100_001 {
				return fs.ErrNotExist
			}
			return nil
		}}
		if r := create(t, d, s, 1); r.Blobs != 2 || len(r.Missing) != 1 {
			t.Errorf("%+v", r)
		}
		fresh := newWorld(t)
		done, damaged := fresh.restore(d.Repository, "")
		if done.Damaged != 1 || len(damaged) != 1 {
			t.Errorf("%+v, %v", done, damaged)
		}
		if got, want := fresh.list()["/good"], w.list()["/good"]; got != want {
			t.Errorf("the good file is %s, want %s", got, want)
		}
	})
}

func TestBlobOnlyOnARemovedNode_DoesNotPreventBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := newWorld(t), openDir(t)
		w.write(w.fs.Root(), "good", 0o644, 0, make([]byte, 100_000))
		w.write(w.fs.Root(), "unreadable", 0o644, 0, append(make([]byte, 100_000), 1))
		s := &source{w, func(info *fs.BlobInfo) error {
			if info.Length == 100_001 {
				return fs.ErrUnavailable
			}
			return nil
		}}
		if r := create(t, d, s, 1); r.Blobs != 2 || r.Copied != 1 || len(r.Missing) != 1 {
			t.Errorf("%+v", r)
		}
		fresh := newWorld(t)
		fresh.restore(d.Repository, "")
		if got, want := fresh.list()["/good"], w.list()["/good"]; got != want {
			t.Errorf("the good file is %s, want %s", got, want)
		}
	})
}

func TestIncompleteBackup_DeletesNoOlderOnes(t *testing.T) {
	onEachStorage(t, func(t *testing.T, d repository) {
		w := newWorld(t)
		w.write(w.fs.Root(), "old", 0o644, 0, make([]byte, 100_000))
		complete := create(t, d, w, 1)
		before := w.list()
		w.remove(w.fs.Root(), "old")
		w.write(w.fs.Root(), "lost", 0o644, 0, append(make([]byte, 100_000), 1))
		incomplete := create(t, d, &source{w, func(*fs.BlobInfo) error { return fs.ErrNotExist }}, 1)
		if all, want := must.Get(d.Backups(t.Context())), []Backup{{Name: complete.Name},
			{Name: incomplete.Name, Incomplete: true}}; !slices.Equal(all, want) {
			t.Errorf("the backups are %v, want %v", all, want)
		}
		old := newWorld(t)
		if done, _ := old.restore(d.Repository, ""); done.Name != complete.Name || done.Newer != incomplete.Name {
			t.Errorf("without a name: %+v", done)
		}
		requireEqual(t, old.list(), before)
		if done, _ := newWorld(t).restore(d.Repository, incomplete.Name); done.Name != incomplete.Name || done.Damaged != 1 {
			t.Errorf("the incomplete backup: %+v", done)
		}
		create(t, d, w, 1)
		if names := backups(t, d); len(names) != 1 || len(blobFiles(t, d)) != 1 {
			t.Errorf("after a complete backup, there are %v, with %d blobs", names, len(blobFiles(t, d)))
		}
	})
}

func TestName_IsTheTimeOfTheLastDump(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := newWorld(t), openDir(t)
		began := time.Now()
		r := create(t, d, &failingDump{&source{w, func(*fs.BlobInfo) error { return nil }}, 2}, 1)
		if now := time.Now(); r.Name != now.UTC().Format(nameFormat) || now.Equal(began) {
			t.Errorf("the name is %s, but the last dump was made at %v", r.Name, now)
		}
		const future = "2999-01-01T00-00-00.000Z" // the clock was wrong
		must.Succeed(w.t, os.Rename(filepath.Join(d.path, dumpsDir, r.Name), filepath.Join(d.path, dumpsDir, future)))
		if r := create(t, d, w, 2); r.Name <= future {
			t.Errorf("the name %s is not later than %s", r.Name, future)
		}
	})
}

func TestInterruptedBackup_IsContinued(t *testing.T) {
	onEachStorage(t, func(t *testing.T, d repository) {
		w := newWorld(t)
		for i := range 50 {
			w.write(w.fs.Root(), string(rune('a'+i)), 0o644, 0, append(make([]byte, 100_000), byte(i)))
		}
		first := create(t, d, w, 5)
		for i := range 50 {
			w.write(w.fs.Root(), string(rune('a'+i))+"2", 0o644, 0, append(make([]byte, 100_001), byte(i)))
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var calls atomic.Int32
		s := &source{w, func(*fs.BlobInfo) error {
			if calls.Add(1) == 20 {
				cancel()
			}
			return nil
		}}
		if _, err := tryCreate(ctx, d.Repository, s, 5); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		if names := backups(t, d); !slices.Equal(names, []string{first.Name}) {
			t.Errorf("the backups are %v", names)
		}
		if r := create(t, d, w, 5); r.Copied == 0 || r.Copied >= 50 || r.Blobs != 100 {
			t.Errorf("the second attempt: %+v", r)
		}
		fresh := newWorld(t)
		fresh.restore(d.Repository, "")
		requireEqual(t, fresh.list(), w.list())
	})
}

func TestDamageInABackup_IsReported(t *testing.T) {
	onEachStorage(t, func(t *testing.T, d repository) {
		w := newWorld(t)
		w.write(w.fs.Root(), "f", 0o644, 0, make([]byte, 100_000))
		r := create(t, d, w, 1)
		for _, path := range blobFiles(t, d) {
			flipBit(t, path)
		}
		if done, damaged := newWorld(t).restore(d.Repository, ""); done.Damaged != 1 || !errors.Is(damaged[0], fs.ErrCorrupt) {
			t.Errorf("a damaged blob: %+v, %v", done, damaged)
		}
		flipBit(t, filepath.Join(d.path, dumpsDir, r.Name))
		if _, err := d.Restore(t.Context(), RestoreConfig{To: newWorld(t).fs, Temp: t.TempDir(),
			Logger: slog.New(slog.DiscardHandler)}); !errors.Is(err, fs.ErrCorrupt) {
			t.Errorf("a damaged dump: %v", err)
		}
	})
}

func TestRepository_RefusesAnotherClusterAndOtherFiles(t *testing.T) {
	onEachStorage(t, func(t *testing.T, d repository) {
		w := newWorld(t)
		create(t, d, w, 1)
		as := func(cluster string) error {
			_, err := d.Create(t.Context(), CreateConfig{Cluster: cluster, From: w, Keep: 1, Progress: func(_, _ uint64) {}})
			return err
		}
		if err := as("c2"); !errors.Is(err, fs.ErrWrongCluster) {
			t.Errorf("another cluster: %v, want %v", err, fs.ErrWrongCluster)
		}
		must.Succeed(w.t, os.Remove(filepath.Join(d.path, clusterFile)))
		if err := as("c2"); !errors.Is(err, fs.ErrWrongCluster) {
			t.Errorf("another cluster, by the spare: %v, want %v", err, fs.ErrWrongCluster)
		}
		must.Succeed(w.t, os.RemoveAll(filepath.Join(d.path, sparesDir)))
		if err := as("c2"); !errors.Is(err, fs.ErrWrongCluster) {
			t.Errorf("another cluster, by the dump: %v, want %v", err, fs.ErrWrongCluster)
		}
		must.Succeed(w.t, os.RemoveAll(filepath.Join(d.path, dumpsDir)))
		if err := as("c1"); !errors.Is(err, fs.ErrExist) {
			t.Errorf("other files: %v, want %v", err, fs.ErrExist)
		}
	})
}

func TestRepository_IsUsedByOneProcessAtATime(t *testing.T) {
	onEachStorage(t, func(t *testing.T, d repository) {
		w := newWorld(t)
		w.write(w.fs.Root(), "f", 0o644, 0, make([]byte, 100_000))
		var second error
		create(t, d, &source{w, func(*fs.BlobInfo) error {
			_, second = tryCreate(t.Context(), d.Repository, w, 1)
			return nil
		}}, 1)
		if !errors.Is(second, fs.ErrBusy) {
			t.Errorf("a second backup during the first: %v, want %v", second, fs.ErrBusy)
		}
		create(t, d, w, 1)
	})
}
