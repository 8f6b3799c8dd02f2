package stores

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"dfs/blob"
	"dfs/fs"
	"dfs/test/must"
	"dfs/test/sim/internal/workout"
)

// This file has the faults of the workout Badger.

// readWritten returns a file up to its first hole. Badger's open files are large and sparse.
func readWritten(f *os.File) []byte {
	end, _ := f.Seek(0, unix.SEEK_HOLE) // it fails for an empty file
	data := make([]byte, end)
	must.Get(io.ReadFull(io.NewSectionReader(f, 0, end), data))
	return data
}

// rot flips a bit in the newest copy of a blob in the value log. It reports whether the blob is
// damaged then; compression and encryption may hide its bytes.
func (d *disk) rot(b *stored) bool {
	const markLength = 16
	mark := b.Data[d.IntN(len(b.Data)):]
	if !b.exists || len(mark) < markLength || mark[markLength-1] == 0 {
		return false
	}
	for _, path := range must.Get(filepath.Glob(filepath.Join(d.cfg.Dir, "*", "*.vlog"))) {
		f := must.Get(os.OpenFile(path, os.O_RDWR, 0))
		if at := bytes.LastIndex(readWritten(f), mark[:markLength]); at >= 0 {
			d.Notef("blob %v rots in %s at %d", b.ID, filepath.Base(path), at)
			must.Get(f.WriteAt([]byte{mark[0] ^ 1}, int64(at)))
		}
		must.Do(f.Close())
	}
	info := b.Info(nil)
	got, err := d.store.Get(d.Ctx, &info, 0, info.Length)
	if !errors.Is(err, fs.ErrCorrupt) && (err != nil || !bytes.Equal(got.Data, b.Data)) {
		d.Failf("bytes: the store does not report the damage of blob %v: %v", b.ID, err)
	}
	return err != nil
}

// damage demands that a vote for a damaged copy heals it. The damaged record stays in the value log,
// and must cost no other blob later.
func (d *disk) damage(b *stored) {
	if d.rot(b) {
		d.Must("error", d.client.Compress(d.Ctx, []fs.BlobID{b.ID}, true))
		d.drawStage(b)()
		_, err := d.client.Verify(d.Ctx, new(b.Info(nil)))
		d.Must("vote", err)
	}
}

func (d *disk) damageCache() {
	d.Must("cache", d.cache.Close())
	mask, at := byte(1<<d.IntN(8)), workout.Pick(d.Run, 12, 20, 5000, 70_000)
	for _, path := range must.Get(filepath.Glob(filepath.Join(d.Dir, "cache", "*-*"))) {
		if data := must.Get(os.ReadFile(path)); at < len(data) {
			data[at] ^= mask
			must.Do(os.WriteFile(path, data, 0o600))
		}
	}
	d.openCache()
}

// crash goes on with a copy of the files as they are while the store is open.
func (d *disk) crash() {
	old := d.cfg.Dir
	d.cfg.Dir += "+"
	must.Do(filepath.Walk(old, func(path string, info os.FileInfo, err error) error {
		to := d.cfg.Dir + strings.TrimPrefix(path, old)
		if must.Get(info, err).IsDir() {
			return os.Mkdir(to, 0o700)
		}
		f := must.Get(os.Open(path))
		return errors.Join(os.WriteFile(to, readWritten(f), 0o600), os.Truncate(to, info.Size()), f.Close())
	}))
	d.reopen()
	d.readAll()
}

var errDisk = errors.New("the disk has failed")

// failSync demands that the store gives no vote after a failed sync, even for a blob that it has.
func (d *disk) failSync(b *stored) {
	extra := blob.New(fs.BlobID{Session: 2, Counter: 1}, d.Bytes(2000))
	d.hooks.Store(workout.Pick(d.Run, "batch.before", "batch.synced"), func() error { return errDisk })
	for _, staged := range []*blob.Blob{extra, extra, b.Blob} {
		if _, err := d.client.Stage(d.Ctx, blob.Tx{ID: fs.TxID{Session: 1}}, staged); err == nil {
			d.Failf("vote: the store votes for blob %v after a failed sync", staged.ID)
		}
	}
	d.reopen()
	d.Must("error", d.store.Delete(d.Ctx, []fs.BlobID{extra.ID}))
}

// rewrite has the store free its value-log files while blobs change, or while the disk fails a read.
func (d *disk) rewrite() {
	for _, b := range d.blobs[:4] {
		d.damage(b)
		d.drawStage(b)()
	}
	filler := blob.New(fs.BlobID{Session: 2, Counter: 2}, d.Bytes(1<<20))
	must.Get(d.store.Stage(d.Ctx, blob.Tx{ID: fs.TxID{Session: 2}}, filler))
	d.Must("error", d.store.Delete(d.Ctx, []fs.BlobID{filler.ID}))
	d.reopen() // begins a new file
	defer d.changeAt("merge.before", workout.Pick(d.Run, d.blobs...))()
	defer d.changeAt("rewrite.read", workout.Pick(d.Run, d.blobs...))()
	if d.OneIn(4) {
		d.hooks.Store("rewrite.read", func() error { return errDisk })
	}
	if err := d.store.Reclaim(d.Ctx); !errors.Is(err, errDisk) {
		d.Must("error", err)
	}
	d.readAll()
	d.reopen()
}
