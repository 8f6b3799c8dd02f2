package backup

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"dfs/fs"
	"dfs/test/must"
)

func flipBit(t *testing.T, path string) {
	t.Helper()
	data := must.Get(os.ReadFile(path))
	data[len(data)/2] ^= 1
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
}

func verify(t *testing.T, d repository, name string) []VerifiedBackup {
	t.Helper()
	v, err := d.Verify(t.Context(), VerifyConfig{Name: name, Temp: t.TempDir(), Logger: slog.New(slog.DiscardHandler),
		Progress: func(uint64) {}})
	if err != nil || v.NotRecorded != nil {
		t.Fatalf("%+v, %v", v, err)
	}
	return v.Backups
}

// createUnchecked makes a backup that checks only what is known to be damaged.
func createUnchecked(t *testing.T, d repository, from Source) *Result {
	t.Helper()
	return must.Get(d.Create(t.Context(), CreateConfig{Cluster: "c1", From: from, Keep: 9, CheckPercent: -1,
		Progress: func(_, _ uint64) {}}))
}

func TestFlippedBit_IsMendedByTheNextBackup(t *testing.T) {
	onEachStorage(t, func(t *testing.T, d repository) {
		w := newWorld(t)
		w.write(w.fs.Root(), "f", 0o644, 0, make([]byte, 100_000))
		create(t, d, w, 2)
		flipBit(t, blobFiles(t, d)[0])
		if r := create(t, d, w, 2); r.Mended != 1 || r.CheckedBytes != 100_000 || len(r.Missing) > 0 {
			t.Errorf("%+v", r)
		}
		requireWhole(t, d)
	})
}

func TestDamageThatCannotBeMended_KeepsLaterBackupsIncomplete(t *testing.T) {
	w, d := newWorld(t), openDir(t)
	w.write(w.fs.Root(), "f", 0o644, 0, make([]byte, 100_000))
	create(t, d, w, 1)
	flipBit(t, blobFiles(t, d)[0])
	lost := &source{w, func(*fs.BlobInfo) error { return fs.ErrNotExist }}
	if first, second := create(t, d, lost, 1), createUnchecked(t, d, lost); len(first.Missing) != 1 || len(second.Missing) != 1 {
		t.Errorf("%+v, then %+v", first, second)
	}
	flipBit(t, filepath.Join(d.path, checksFile)) // the note of the damage is lost, too
	if r := createUnchecked(t, d, w); r.Mended != 1 || len(r.Missing) > 0 {
		t.Errorf("%+v", r)
	}
	if r := createUnchecked(t, d, w); r.CheckedBytes > 0 {
		t.Errorf("after the blob was mended: %+v", r)
	}
}

func TestShares_ReachEveryBlobWithinTheirNumber(t *testing.T) {
	const blobs, runs = 10_000, 100 / DefaultCheckPercent
	c, seen := checks{Next: 12345}, map[string]bool{}
	for range runs {
		size, n := c.shareSize(DefaultCheckPercent, 1<<40), 0
		for i := range uint64(blobs) {
			if name := blobName(&fs.BlobInfo{ID: fs.BlobID{Session: 1, Counter: i}}); c.isDue(name, size) {
				seen[name] = true
				n++
			}
		}
		if n > 2*blobs/runs {
			t.Errorf("one share has %d of %d blobs", n, blobs)
		}
		c.Next += uint32(size)
	}
	if len(seen) != blobs {
		t.Errorf("%d of %d blobs were checked", len(seen), blobs)
	}
}

func TestVerify_NamesDamagedFilesAndHasThemMended(t *testing.T) {
	onEachStorage(t, func(t *testing.T, d repository) {
		w := newWorld(t)
		w.write(w.fs.Root(), "a", 0o644, 0, make([]byte, 100_000))
		first := create(t, d, w, 9).Name
		w.write(w.fs.Root(), "b", 0o644, 0, make([]byte, 100_001))
		create(t, d, w, 9)
		w.write(w.fs.Root(), "c", 0o644, 0, make([]byte, 100_002))
		create(t, d, w, 9)
		want := func(want ...string) {
			t.Helper()
			var got []string
			for _, b := range verify(t, d, "") {
				got = append(got, fmt.Sprint(b.Intact(), b.Blobs, b.Files))
			}
			if !slices.Equal(got, want) {
				t.Errorf("verify finds %q, want %q", got, want)
			}
		}
		const intact = "true 0 []"
		want(intact, intact, intact)
		files := blobFiles(t, d)
		flipBit(t, files[1])
		must.Succeed(w.t, os.Remove(files[2]))
		want(intact, "false 1 [/b]", "false 2 [/b /c]")
		createUnchecked(t, d, w)
		want(intact, intact, intact, intact)
		flipBit(t, filepath.Join(d.path, dumpsDir, first))
		if got := verify(t, d, first); len(got) != 1 || !errors.Is(got[0].Dump, fs.ErrCorrupt) {
			t.Errorf("a damaged dump: %+v", got)
		}
	})
}

func TestFaultInAnyStepOfVerify_IsNeitherDamageNorSuccess(t *testing.T) {
	w, d := newWorld(t), openDir(t)
	w.write(w.fs.Root(), "f", 0o644, 0, make([]byte, 100_000))
	create(t, d, w, 1)
	for step, ended := int32(1), false; !ended; step++ {
		f := &faulty{objects: d.objects, fail: step}
		v, err := (&Repository{f, d.temp}).Verify(t.Context(), VerifyConfig{Progress: func(uint64) {}})
		if ended = f.calls.Load() < step; ended != (err == nil) || ended && !v.Backups[0].Intact() {
			t.Errorf("call %d of %d fails: %+v, %v", step, f.calls.Load(), v, err)
		}
	}
}

func TestBackup_NeedsNoDataOfSnapshotsAndOrphans(t *testing.T) {
	w, d := newWorld(t), openDir(t)
	root := w.fs.Root()
	w.write(root, "stays", 0o644, 0, make([]byte, 100_000))
	w.write(root, "deleted", 0o644, 0, make([]byte, 100_001))
	cut := w.write(root, "cut", 0o644, 0, make([]byte, 100_002))
	must.Succeed(w.t, w.CreateSnapshot(t.Context(), "monday", 1))
	w.remove(root, "deleted")
	must.Get(w.fs.Setattr(t.Context(), cut, fs.Setattr{Set: fs.SetSize, Size: 10}))
	_, h, _, err := w.fs.Open(t.Context(), w.write(root, "open", 0o644, 0, make([]byte, 100_003)), syscall.O_RDONLY)
	must.Succeed(w.t, err)
	defer h.Release()
	must.Succeed(w.t, errors.Join(w.fs.Unlink(t.Context(), root, "open"), w.fs.Sync(t.Context())))
	r := create(t, d, &source{w, func(info *fs.BlobInfo) error {
		if info.Length%2 == 1 {
			return fs.ErrNotExist
		}
		return nil
	}}, 1)
	if len(r.Missing) > 0 || r.Blobs != 2 || r.Unflushed || !verify(t, d, "")[0].Intact() {
		t.Errorf("%+v", r)
	}
	fresh := newWorld(t)
	fresh.restore(d.Repository, "")
	requireEqual(t, fresh.list(), w.list())
}

func TestCommandsOfRoot_LeaveThePlaceToItsOwner(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give files to other users")
	}
	w, d := newWorld(t), openDir(t)
	w.write(w.fs.Root(), "f", 0o644, 0, make([]byte, 100_000))
	must.Succeed(w.t, errors.Join(os.Mkdir(d.path, 0o700), os.Chown(d.path, 7, 8)))
	create(t, d, w, 1)
	flipBit(t, blobFiles(t, d)[0])
	verify(t, d, "")
	must.Succeed(w.t, filepath.Walk(d.path, func(path string, info os.FileInfo, err error) error {
		if err == nil && info.Sys().(*syscall.Stat_t).Uid != 7 {
			t.Errorf("%s belongs to another user", path)
		}
		return err
	}))
}

// The blobs have been moved to a larger disk.
func TestRemove_KeepsASymbolicLinkAboveTheFile(t *testing.T) {
	place, disk := t.TempDir(), t.TempDir()
	err := errors.Join(os.Symlink(disk, filepath.Join(place, "blobs")), os.Mkdir(filepath.Join(disk, "1"), 0o700),
		os.WriteFile(filepath.Join(disk, "1", "old"), nil, 0o600), os.WriteFile(filepath.Join(disk, "kept"), nil, 0o600))
	if err := errors.Join(err, dir(place).remove(t.Context(), "blobs/1/old")); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(filepath.Join(place, "blobs")); err != nil || len(left) != 1 {
		t.Errorf("%v are left, %v", left, err)
	}
}

func TestDefaultCheck_IsBoundedInBytesAndAGivenOneIsNot(t *testing.T) {
	for _, c := range []struct {
		percent int
		bytes   uint64
		backups uint32
	}{{0, 100 << 20, 1}, {0, 1 << 30, 4}, {0, 1 << 40, 20}, {0, 200 << 40, 3200}, {5, 200 << 40, 20}, {100, 200 << 40, 1}, {-1, 1, 0}} {
		if got := backupsPerPass(c.percent, c.bytes); got != c.backups {
			t.Errorf("%+v: a pass takes %d backups", c, got)
		}
	}
}
