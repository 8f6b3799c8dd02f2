package badgerstore

import (
	"bytes"
	"context"
	"errors"
	"testing"

	"dfs/blob"
	"dfs/blob/blobtest"
	"dfs/fs"
	"dfs/test/must"
)

// holds checks that a store returns the right bytes.
func holds(t *testing.T, s *Store, b *blob.Blob) {
	t.Helper()
	info := b.Info(nil)
	r, err := s.Get(t.Context(), &info, 0, info.Length)
	if err != nil {
		t.Fatal(err)
	}
	if data, err := r.Verify(&info, 0, info.Length); err != nil || !bytes.Equal(data, b.Data) {
		t.Fatalf("blob %s has other bytes: %v", b.ID, err)
	}
}

// Blobs are compressed and decompressed again, in stores with each configuration. Each blob is rewritten
// once for each change, and not again after a restart.
func TestCompress_ChangesEachBlobOnce(t *testing.T) {
	keys := testKeys(t, t.TempDir())
	for name, change := range map[string]func(*Config){
		"plain": func(*Config) {}, "compressed": func(c *Config) {
			c.Compress = true
		}, "encrypted": func(c *Config) { c.Keys = keys },
		"both": func(c *Config) { c.Compress, c.Keys = true, keys },
	} {
		t.Run(name, func(t *testing.T) {
			cfg := testConfig(t, t.TempDir())
			change(&cfg)
			s := openStore(t, cfg)
			blobs := []*blob.Blob{blob.New(blobtest.ID(1, 1), text(300_000, 1)), blob.New(blobtest.ID(1, 2), text(100_000, 2)),
				seeded(1, 3, 300_000), blob.New(blobtest.ID(1, 4), []byte{1})}
			ids := []fs.BlobID{blobtest.ID(1, 9)} // the store does not have this one
			for _, b := range blobs {
				ids = append(ids, b.ID)
				if _, err := s.Stage(t.Context(), blobtest.Tx(1, 7), b); err != nil {
					t.Fatal(err)
				}
			}
			if err := s.Commit(t.Context(), ids[:3]); err != nil {
				t.Fatal(err)
			}
			for _, on := range []bool{true, false, true} {
				if err := s.Compress(t.Context(), ids, on); err != nil {
					t.Fatal(err)
				}
				if n := s.counts.bytes.Load(); on != (n < 600_000) {
					t.Errorf("compression %v: the blobs take %d bytes", on, n)
				}
				closeStore(t, s)
				s = openStore(t, cfg)
				for _, id := range ids {
					if worked, err := s.repack(t.Context(), id, on); worked || err != nil {
						t.Errorf("compression %v: blob %s is rewritten again, %v", on, id, err)
					}
				}
				for _, b := range blobs {
					holds(t, s, b)
				}
				staged, err := s.Staged(t.Context())
				if err != nil || len(staged) != 2 || staged[0].ID != blobs[2].ID || staged[0].Tx != blobtest.Tx(1, 7) {
					t.Errorf("staged: %+v, %v", staged, err)
				}
			}
		})
	}
}

// Versions of dfs that cannot read compressed blobs must refuse the directory from the first one on.
func TestCompress_ChangesTheFormatFirst(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	s := openStore(t, cfg)
	b := blob.New(blobtest.ID(1, 1), text(100_000, 1))
	if _, err := s.Stage(t.Context(), blobtest.Tx(1, 1), b); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		on   bool
		want int
	}{{false, 1}, {true, 2}, {false, 2}} {
		if err := s.Compress(t.Context(), []fs.BlobID{b.ID}, step.on); err != nil {
			t.Fatal(err)
		}
		if f, err := readFormat(cfg.Dir); err != nil || f.version != step.want || f.cluster != "c1" {
			t.Errorf("compression %v: format %+v, %v; want version %d", step.on, f, err, step.want)
		}
	}
}

func TestCompress_LeavesBlobsAloneWhenTheDiskIsFullOrTheyAreDamaged(t *testing.T) {
	cfg := testConfig(t, t.TempDir())
	cfg.MaxBytes = 80 * mib
	s := openStore(t, cfg)
	full, damaged := blob.New(blobtest.ID(1, 1), text(mib, 1)), blob.New(blobtest.ID(1, 2), text(mib, 2))
	for _, b := range []*blob.Blob{full, damaged} {
		if _, err := s.Stage(t.Context(), blobtest.Tx(1, 1), b); err != nil {
			t.Fatal(err)
		}
	}
	damage(t, cfg.Dir, damaged.ID, 70_000)
	if err := s.Compress(t.Context(), []fs.BlobID{damaged.ID}, true); err != nil {
		t.Errorf("compress a damaged blob: %v", err)
	}
	rightOrCorrupt(t, s, damaged)
	stageUntilFull(t, s, 2)
	if err := s.Compress(t.Context(), []fs.BlobID{full.ID}, true); !errors.Is(err, fs.ErrNoSpace) {
		t.Errorf("compress a blob on a full disk: %v", err)
	}
	holds(t, s, full)
}

func TestCompress_KeepsAChangeThatComesAfterItHasReadTheBlob(t *testing.T) {
	s := openStore(t, testConfig(t, t.TempDir()))
	deleted, live := seeded(1, 1, 5000), seeded(1, 2, 5000)
	for b, change := range map[*blob.Blob]func(context.Context, []fs.BlobID) error{deleted: s.Delete, live: s.Commit} {
		ids := []fs.BlobID{b.ID}
		must.Do(stageCall(t, s, b)())
		must.Succeed(t, queueInOrder(t, s, func() error { return change(t.Context(), ids) },
			func() error { _, err := s.repack(t.Context(), b.ID, true); return err })...)
	}
	if list := must.Get(s.List(t.Context(), fs.BlobID{}, 10)); len(list) != 1 || list[0].ID != live.ID || list[0].Staged {
		t.Errorf("got %+v, want only the second blob, live", list)
	}
	holds(t, s, live)
}

func TestCompress_KeepsTheOldCopyIfTheNewOneCannotBeRead(t *testing.T) {
	s, b := openStore(t, testConfig(t, t.TempDir())), seeded(1, 1, 5000)
	must.Do(stageCall(t, s, b)())
	s.codec.decoder.Close()
	if _, err := s.repack(t.Context(), b.ID, true); !errors.Is(err, fs.ErrInternal) {
		t.Errorf("got %v", err)
	}
	holds(t, s, b)
}
