package badgerstore

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"dfs/fs/durable"
)

// prepareLogs runs before Badger opens, and reads the first page of each log. Badger would read them one
// after the other, each with the whole read-ahead of the device.
func prepareLogs(dir string) error {
	names, err := namesIn(dir)
	var group errgroup.Group
	group.SetLimit(16)
	for _, name := range names {
		if kind := filepath.Ext(name); kind == ".vlog" || kind == ".mem" {
			group.Go(func() error { return prepareLog(filepath.Join(dir, name)) })
		}
	}
	return errors.Join(err, group.Wait())
}

// evictNewestLogs runs before anything reads the logs. After a failed sync the kernel may keep pages in
// its cache that are not on the disk, and never writes them again. If the store read those pages, it would
// vote for a blob that a power cut loses. Only the logs of the last write can have them.
func evictNewestLogs(dir string) error {
	newest, err := newestLog(dir)
	if err != nil {
		return err
	}
	names, err := namesIn(dir)
	for _, name := range names {
		if filepath.Ext(name) == ".mem" || name == logName(newest) || name == logName(newest-1) {
			err = errors.Join(err, evict(filepath.Join(dir, name)))
		}
	}
	return err
}

// evict removes the clean pages of a file from the kernel's cache.
func evict(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) // a filesystem may take no advice
	return f.Close()
}

// prepareLog mends two things for which Badger would refuse the whole store:
//   - A power cut leaves an empty file if it comes while Badger creates it. Nothing was synced to such a
//     file, because that would have stored its size, too.
//   - A log begins with the id of a key. Badger does not encrypt here, so any other than 0 is damage.
func prepareLog(path string) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_RANDOM)
	var keyID, none [8]byte
	_, err = f.Read(keyID[:])
	switch {
	case errors.Is(err, io.EOF):
		err = os.Remove(path)
	case keyID != none:
		_, err = f.WriteAt(none[:], 0)
	}
	return errors.Join(err, f.Close())
}

// sealDamagedLog runs before Badger opens. Badger truncates its newest value-log file at the first
// damaged record, even one that is garbage, and so would lose the sound blobs behind it. It leaves
// older files alone. So sealDamagedLog adds an empty file after a damaged one.
//
// A write that a crash has torn looks like damage. Badger does not count its bytes as garbage, so
// they stay unless other deletions have the file rewritten.
func sealDamagedLog(dir string) error {
	number, err := newestLog(dir)
	if err != nil || number == 0 {
		return err
	}
	path := filepath.Join(dir, logName(number))
	at, err := firstDamaged(path)
	if err != nil || at < vlogHeader {
		return err
	}
	end, size, err := endOfContent(path, at)
	if err != nil || end == at {
		return err
	}
	// After a crash the file is much longer than its content, and would never seem to have enough
	// garbage. The last record may end in zeros.
	err = os.Truncate(path, min(size, end+valueMax))
	if err == nil {
		err = durable.SyncFile(path)
	}
	if err == nil {
		err = durable.WriteFile(filepath.Join(dir, logName(number+1)), make([]byte, vlogHeader), 0o600)
	}
	if err != nil {
		return fmt.Errorf("seal the damaged value-log file %s: %w", logName(number), err)
	}
	return nil
}

// endOfContent returns the first position, not before from, after which a file has only zeros.
func endOfContent(path string, from int64) (end, size int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, 0, err
	}
	defer f.Close() // it is only read
	chunk, zeros := make([]byte, 64<<10), make([]byte, 64<<10)
	for end, size = from, from; err == nil; {
		var n int
		n, err = f.ReadAt(chunk, size)
		if !bytes.Equal(chunk[:n], zeros[:n]) {
			end = size + int64(len(bytes.TrimRight(chunk[:n], "\x00")))
		}
		size += int64(n)
	}
	if errors.Is(err, io.EOF) {
		return end, size, nil
	}
	return 0, 0, err
}
