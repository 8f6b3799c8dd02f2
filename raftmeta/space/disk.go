// Package space reserves disk space for a node's metadata, which shares the disk with blobs and
// perhaps with other programs. [Cluster] computes the space for file data on all nodes.
//
// Deleting files needs disk space too: a removal is written to the log and to the state, and space
// is freed only after the next snapshot. A completely full disk could therefore never recover. In
// addition, the state database (Badger) writes through memory maps, and the kernel kills a process
// that writes to a mapped page when the disk is full. So there are four thresholds of free space:
//
//	growthThreshold   below it the metadata must not grow (Disk.Free returns 0); removals and changes continue.
//	                  Some space above it is reserved for data that mounts have already accepted (Accepted)
//	asideThreshold    below it a follower takes only log entries that the leader needs it for (Disk.Exhausted)
//	ballastThreshold  below it the ballast file is deleted, whose only purpose is to reserve space
//	writeThreshold    below it nothing is written (Disk.Admit fails), so the node stops or waits instead of being killed
//
// Caveat: a program that fills the disk between Admit and the write can still get the node killed.
// That loses no committed data, as with any other crash.
package space

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/durable"
)

const (
	unitMin = 16 << 20
	unitMax = 64 << 20

	// One byte of a log entry takes up to this many bytes on the disk until the log and the state
	// are compacted: in the log, in the write-ahead log and a table of the state database, in the
	// next snapshot, and one more for keys.
	perLogByte = 5

	// Accepted is the space, in bytes of log entries, that is reserved for data that mounts
	// accepted before they learned that the disk is full.
	Accepted = 4 * fs.TxBytesMax
)

// Disk watches the free space on the disk that holds a node's metadata. All methods are safe for
// concurrent use. A nil Disk admits all writes.
type Disk struct {
	dir    string
	unit   uint64 // all thresholds are multiples of it
	twice  uint64 // btrfs counts a memtable's log twice until its pages are written back
	logger *slog.Logger
	free   func() (uint64, error) // free bytes for this process; tests replace it

	stateSize atomic.Pointer[func() int64] // see SetState
	ample     atomic.Pointer[measurement]  // the last one that was far from all thresholds

	mu      sync.Mutex
	ballast uint64 // size of the ballast file
}

// Open returns the Disk for dir and creates dir if necessary. It uses the ballast file of an
// earlier process if there is one.
func Open(dir string, logger *slog.Logger) (*Disk, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	d := &Disk{dir: dir, logger: logger}
	total, _, err := durable.DiskSpace(dir)
	if err != nil {
		return nil, err
	}
	d.unit = unitFor(total)
	if _, isBtrfs := durable.BtrfsInSys(dir); isBtrfs {
		d.twice = d.unit
	}
	d.free = d.measure
	if info, err := os.Stat(d.ballastFile()); err == nil {
		d.ballast = uint64(info.Size())
	} else if !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	return d, nil
}

// measurement is the free space at one time, bytes.
type measurement struct {
	free uint64
	at   time.Time
}

// Several checks precede one write. They share a measurement of at most this age, if the disk is far
// from all thresholds.
const sharedAgeMax = 250 * time.Microsecond

func (d *Disk) measure() (uint64, error) {
	now := time.Now()
	if m := d.ample.Load(); m != nil && now.Sub(m.at) < sharedAgeMax {
		return m.free, nil
	}
	_, free, err := durable.DiskSpace(d.dir)
	if free > d.growthThreshold()+ballastFreeUnits*d.unit {
		d.ample.Store(&measurement{free, now})
	}
	return free, err
}

// unitFor returns 1/128 of the disk size, rounded down to a power of two and limited to [unitMin,
// unitMax].
func unitFor(total uint64) uint64 {
	unit := uint64(unitMin)
	for unit < unitMax && 2*unit <= total/128 {
		unit *= 2
	}
	return unit
}

// Unit is the suitable size for one metadata file on this disk, for example a log segment or a
// memtable: 16 to 64 MiB.
func (d *Disk) Unit() int64 { return int64(d.unit) }

// SetState sets the function that returns the size of the state in bytes. Snapshots and compaction
// need space for another copy of the state.
func (d *Disk) SetState(size func() int64) { d.stateSize.Store(&size) }

func (d *Disk) growthThreshold() uint64 {
	keep := 8 * d.unit
	if size := d.stateSize.Load(); size != nil {
		keep += uint64(max((*size)(), 0)) * 5 / 4
	}
	return keep
}

func (d *Disk) asideThreshold() uint64   { return d.growthThreshold() - 4*d.unit }
func (d *Disk) ballastThreshold() uint64 { return 3 * d.unit }
func (d *Disk) writeThreshold() uint64   { return d.unit + d.unit/2 + d.twice }
func (d *Disk) ballastSize() uint64      { return 4 * d.unit }

// missingBallast returns by how much the ballast file is too small. The caller holds mu.
func (d *Disk) missingBallast() uint64 { return d.ballastSize() - min(d.ballast, d.ballastSize()) }

// Reserve returns how many bytes other writers on this disk, such as the blob store, must leave
// free for the metadata.
func (d *Disk) Reserve() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.growthThreshold() + d.missingBallast() + perLogByte*Accepted
}

// Free returns how many bytes of log entries may still be added to the metadata. full means that
// the rest is reserved for data that mounts have already accepted: nothing else may make the
// metadata grow.
func (d *Disk) Free() (bytes uint64, full bool, err error) {
	free, err := d.free()
	if err != nil {
		return 0, false, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	bytes = subtract(free, d.growthThreshold()+d.missingBallast()) / perLogByte
	return bytes, bytes < Accepted, nil
}

// Low reports whether space should be freed immediately.
func (d *Disk) Low() bool {
	if d == nil {
		return false
	}
	_, full, err := d.Free()
	return err == nil && full
}

// Exhausted reports whether the metadata has used a part of the space that is kept for removals. A
// follower then steps aside if it can. It still has space for another copy of its state, unless
// another program has filled the disk.
func (d *Disk) Exhausted() bool {
	if d == nil {
		return false
	}
	free, err := d.free()
	d.mu.Lock()
	defer d.mu.Unlock()
	return err == nil && free < d.asideThreshold()+d.missingBallast()
}

// Fits reports whether n more bytes leave space for one more file above the threshold at which Admit
// fails. The ballast counts as free. A follower refuses what does not fit, even if the leader needs it.
func (d *Disk) Fits(n int64) bool {
	if d == nil {
		return true
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	free, err := d.free()
	return err != nil || free+d.ballast >= d.writeThreshold()+d.unit+uint64(max(n, 0)) // Admit reports the error
}

// Admit is called before n bytes are written. It returns ErrNoSpace if the disk is too full,
// because a write to a memory-mapped page would kill the process. Before that it deletes the
// ballast file.
func (d *Disk) Admit(n int) error {
	if d == nil {
		return nil
	}
	free, err := d.free()
	if err != nil || free >= d.ballastThreshold()+uint64(n) {
		return err
	}
	if err := d.releaseBallast(uint64(n)); err != nil {
		return err
	}
	return d.checkFree(d.writeThreshold() + uint64(n))
}

// AdmitOptional is Admit for writes that can be postponed or skipped. It requires more free space and never
// uses the ballast.
func (d *Disk) AdmitOptional(n int) error {
	if d == nil {
		return nil
	}
	return d.checkFree(d.ballastThreshold() + uint64(n))
}

// freeFor returns the free bytes. If they are fewer than want, it first waits for the space of deleted
// files, which XFS and btrfs show late.
func (d *Disk) freeFor(want uint64) (uint64, error) {
	if free, err := d.free(); err != nil || free >= want {
		return free, err
	}
	durable.AwaitFreed(d.dir)
	return d.free()
}

func (d *Disk) checkFree(want uint64) error {
	free, err := d.freeFor(want)
	if err != nil || free >= want {
		return err
	}
	return fmt.Errorf("the disk of %s is full: %d MiB are free and %d are needed; free space on it: %w",
		d.dir, free>>20, want>>20, fs.ErrNoSpace)
}

func subtract(a, b uint64) uint64 { return a - min(a, b) }

func (d *Disk) ballastFile() string { return filepath.Join(d.dir, "ballast") }

// ballastFreeUnits is the free space, in units, below which the ballast file is created. A disk
// with more free space does not need one.
const ballastFreeUnits = 64

// Maintain creates the ballast file when the disk has begun to fill but still has enough space for it.
// On a full disk it makes the space of deleted files show. Call it about every second.
func (d *Disk) Maintain() error {
	free, err := d.freeFor(d.Reserve())
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if missing := d.missingBallast(); missing == 0 || free > ballastFreeUnits*d.unit || free < d.growthThreshold()+missing {
		return nil
	}
	return d.allocateBallast()
}

// allocateBallast creates the ballast file. The caller holds mu.
func (d *Disk) allocateBallast() error {
	f, err := os.OpenFile(d.ballastFile(), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	err = unix.Fallocate(int(f.Fd()), 0, 0, int64(d.ballastSize()))
	if errors.Is(err, unix.EOPNOTSUPP) {
		err = nil // this filesystem cannot reserve space; the thresholds still apply
	} else if err == nil {
		d.ballast = d.ballastSize()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("create the ballast file: %w", errors.Join(err, os.Remove(d.ballastFile())))
	}
	return nil
}

// releaseBallast deletes the ballast file if a write of n bytes needs its space.
func (d *Disk) releaseBallast(n uint64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.ballast == 0 {
		return nil
	}
	want := d.ballastThreshold() + n
	free, err := d.freeFor(want)
	if err != nil || free >= want {
		return err
	}
	d.logger.Warn("the disk is nearly full: deleting the ballast file to keep the metadata writable",
		"dir", d.dir, "freeMiB", free>>20, "ballastMiB", d.ballast>>20)
	_ = os.Truncate(d.ballastFile(), 0) // XFS then frees the space at once; otherwise the removal does it
	if err := os.Remove(d.ballastFile()); err != nil {
		return fmt.Errorf("delete the ballast file: %w", err)
	}
	d.ballast = 0
	durable.AwaitFreed(d.dir) // Fits no longer counts the ballast
	return nil
}
