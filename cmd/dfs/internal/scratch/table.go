// Package scratch keeps temporary data in files without names, so that nothing stays behind however
// the process ends.
package scratch

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"

	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"
)

// largeTemp is the usual place of large temporary files. Many systems keep /tmp in memory.
const largeTemp = "/var/tmp"

// File returns a new file in dir. For "" that is $TMPDIR, or else /var/tmp, or else /tmp.
func File(dir string) (*os.File, error) {
	if dir == "" && os.Getenv("TMPDIR") == "" {
		if f, err := File(largeTemp); err == nil {
			return f, nil
		}
	}
	f, err := os.OpenFile(cmp.Or(dir, os.TempDir()), os.O_RDWR|unix.O_TMPFILE, 0o600)
	if err == nil {
		return f, nil
	}
	if f, err = os.CreateTemp(dir, "dfs-backup-"); err != nil { // NFS has no O_TMPFILE
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// batchBytes bounds a transaction. bbolt keeps it in memory, and splits pages only at its end.
const batchBytes = 256 << 10

// Table is a sorted map that may be larger than the memory. It implements state.Reader, for one
// goroutine at a time.
type Table struct {
	db      *bbolt.DB
	bucket  *bbolt.Bucket // of the open transaction
	pending int           // bytes that this transaction has written
}

// NewTable returns an empty table in a File.
func NewTable(dir string) (*Table, error) {
	db, err := bbolt.Open(dir, 0, &bbolt.Options{NoSync: true, NoGrowSync: true, NoFreelistSync: true,
		OpenFile: func(string, int, os.FileMode) (*os.File, error) { return File(dir) }})
	if err != nil {
		return nil, failed(err)
	}
	t := &Table{db: db}
	if err := t.begin(); err != nil {
		return nil, errors.Join(failed(err), db.Close())
	}
	return t, nil
}

// failed does not wrap the error, so that a failure of the local disk is never taken for damage of a backup.
func failed(err error) error {
	return fmt.Errorf("write a temporary file: %v; choose another directory with --temp-dir", err)
}

func (t *Table) begin() error {
	tx, err := t.db.Begin(true)
	if err != nil {
		return err
	}
	bucket, err := tx.CreateBucketIfNotExists([]byte("table"))
	if err != nil {
		return errors.Join(err, tx.Rollback())
	}
	bucket.FillPercent = 0.9 // most keys come in order
	t.bucket, t.pending = bucket, 0
	return nil
}

// Set stores copies of a key and its value. After an error only Close may be called.
func (t *Table) Set(key, value []byte) error {
	err := t.bucket.Put(bytes.Clone(key), bytes.Clone(value))
	if t.pending += len(key) + len(value); err == nil && t.pending >= batchBytes {
		if err = t.bucket.Tx().Commit(); err == nil {
			err = t.begin()
		}
	}
	if err != nil {
		return failed(err)
	}
	return nil
}

// Get returns the value of a key, or nil.
func (t *Table) Get(key []byte) ([]byte, error) { return bytes.Clone(t.bucket.Get(key)), nil }

// Scan calls fn for the keys in [from, to) until it returns false. A nil bound is no bound.
func (t *Table) Scan(from, to []byte, fn func(key, value []byte) bool) error {
	c := t.bucket.Cursor()
	key, value := c.Seek(from)
	for key != nil && (to == nil || bytes.Compare(key, to) < 0) && fn(key, value) {
		key, value = c.Next()
	}
	return nil
}

// Close frees the space of the table. Errors do not matter, because the content is not needed any more.
func (t *Table) Close() {
	_ = t.bucket.Tx().Rollback()
	_ = t.db.Close()
}
