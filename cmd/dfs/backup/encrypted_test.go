package backup

import (
	"errors"
	"fmt"
	iofs "io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/test/must"
	"dfs/test/tier"
)

func (d repository) encrypted(t *testing.T, secret string) repository {
	t.Helper()
	return repository{must.Get(d.Encrypt(t.Context(), secret)), d.path}
}

// stored returns what the storage sees.
func (d repository) stored(t *testing.T) map[string]string {
	files := map[string]string{}
	err := filepath.WalkDir(d.path, func(path string, e iofs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && e.Name() != lockFile {
			files[path] = string(must.Get(os.ReadFile(path)))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func TestEncryptedBackup_ShowsNothingAndStaysIncremental(t *testing.T) {
	onEachStorage(t, func(t *testing.T, plain repository) {
		w, d := newWorld(t), plain.encrypted(t, "one")
		w.fill()
		for extra := range 3 { // around the end of a chunk
			w.write(w.fs.Root(), strconv.Itoa(extra), 0o644, 0, make([]byte, chunkBytes-len(blobName(&fs.BlobInfo{}))-extra))
		}
		create(t, d, w, 1)
		secrets := []string{"hard link", "a few bytes", "0123456789abcdef0123"}
		w.View(func(v state.View) {
			for _, b := range must.Get(v.Blobs(fs.BlobID{}, 100)) {
				secrets = append(secrets, fmt.Sprintf("-%08x", b.Sum))
			}
		})
		for path, content := range d.stored(t) {
			if i := slices.IndexFunc(secrets, func(s string) bool { return strings.Contains(path+content, s) }); i >= 0 {
				t.Errorf("%s shows %q", path, secrets[i])
			}
		}
		w.remove(w.fs.Root(), "sparse")
		r := must.Get(plain.encrypted(t, "one").Create(t.Context(),
			CreateConfig{Cluster: "c1", From: w, CheckPercent: -1, Progress: func(_, _ uint64) {}}))
		if r.Copied != 0 || r.CheckedBytes != 0 || r.DeletedBlobs != 1 {
			t.Errorf("the second backup: %+v", r)
		}
		fresh := newWorld(t)
		fresh.restore(d.Repository, "")
		requireEqual(t, fresh.list(), w.list())
	})
}

func TestEncryptedBackup_NoticesEachChangeOfAnObject(t *testing.T) {
	requireChangesNoticed(t, func(was string, _ map[string]string) []string {
		flipped := []byte(was)
		flipped[len(was)/2] ^= 1
		return []string{"", was[:len(was)-1], was + "x", string(flipped), was}
	})
}

func TestEncryptedBackup_NoticesEachObjectInThePlaceOfEachOther(t *testing.T) {
	tier.Slow.Test(t)
	requireChangesNoticed(t, func(_ string, all map[string]string) []string { return slices.Collect(maps.Values(all)) })
}

// requireChangesNoticed overwrites each object of an encrypted backup with each result of contents.
// Verify must report damage exactly if the object has changed.
func requireChangesNoticed(t *testing.T, contents func(was string, all map[string]string) []string) {
	synctest.Test(t, func(t *testing.T) {
		w, plain := newWorld(t), openDir(t)
		d := plain.encrypted(t, "one")
		for _, name := range []string{"a", "b"} {
			w.write(w.fs.Root(), name, 0o644, 0, make([]byte, 100_000))
			create(t, d, w, 2)
		}
		intact := func() bool {
			r, err := plain.WithSecret(t.Context(), "one")
			if err != nil || must.Get(r.readChecks(t.Context())).All {
				return false
			}
			v, err := r.Verify(t.Context(), VerifyConfig{Progress: func(uint64) {}})
			return err == nil && v.DamagedCopies == nil && v.Backups[0].Intact() && v.Backups[1].Intact()
		}
		files := d.stored(t)
		for path, was := range files {
			for i, content := range contents(was, files) {
				must.Succeed(w.t, os.WriteFile(path, []byte(content), 0o600))
				if intact() != (content == was) {
					t.Errorf("%s with content %d: changed is %v, but Verify disagrees", path, i, content != was)
				}
			}
			must.Succeed(w.t, os.WriteFile(path, []byte(was), 0o600))
		}
	})
}

func TestWrongKey_IsRefusedBeforeAnythingIsWritten(t *testing.T) {
	w, secret, open := newWorld(t), openDir(t), openDir(t)
	create(t, secret.encrypted(t, "one"), w, 1)
	create(t, open, w, 1)
	for _, d := range []repository{secret, open} {
		before := d.stored(t)
		if _, err := d.Encrypt(t.Context(), "two"); !errors.Is(err, ErrKey) || !maps.Equal(before, d.stored(t)) {
			t.Errorf("another key: %v", err)
		}
	}
	if _, err := tryCreate(t.Context(), secret.Repository, w, 1); !errors.Is(err, ErrKey) {
		t.Errorf("a backup without the key: %v", err)
	}
	if _, err := secret.Restore(t.Context(), w.restoreConfig()); !errors.Is(err, ErrKey) {
		t.Errorf("a restore without the key: %v", err)
	}
}

func TestKey_IsReplacedButTheLastOneStays(t *testing.T) {
	w, plain := newWorld(t), openDir(t)
	w.write(w.fs.Root(), "f", 0o644, 0, make([]byte, 100_000))
	one := plain.encrypted(t, "one")
	create(t, one, w, 1)
	first, second := must.Get(one.Keys(t.Context()))[0].Name, must.Get(one.AddKey(t.Context(), "two"))
	two := plain.encrypted(t, "two")
	must.Succeed(w.t, two.RemoveKey(t.Context(), first))
	for _, d := range []repository{one, two, plain} {
		if d.RemoveKey(t.Context(), second) == nil || d.RemoveKey(t.Context(), "../cluster") == nil {
			t.Error("the last key, or another object, was removed")
		}
	}
	if _, err := plain.WithSecret(t.Context(), "one"); !errors.Is(err, ErrKey) {
		t.Errorf("the removed key: %v", err)
	}
	fresh := newWorld(t)
	fresh.restore(plain.encrypted(t, "two").Repository, "")
	requireEqual(t, fresh.list(), w.list())
}
