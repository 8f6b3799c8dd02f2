package badgerstore

import (
	"cmp"
	"fmt"
	"log/slog"
	"time"

	"dfs/fs"
	"dfs/fs/keyring"
)

const (
	memTableBytes   = 8 << 20 // size of a Badger memtable; also limits the size of one transaction
	valueThreshold  = 1 << 10 // smaller values are stored in the LSM tree
	valueLogFileMin = 8 << 20
	valueLogFileMax = 512 << 20
	reclaimEveryMin = 10 * time.Millisecond
)

// Config configures a Store.
type Config struct {
	Dir    string    // used by this store alone; created if it does not exist
	NodeID fs.NodeID // whose disk this is
	// ClusterID may be empty if it is not known yet. SetCluster sets it later.
	ClusterID string

	// Keys encrypt the blobs; nil: they are not encrypted. Compress compresses them. Both apply to
	// new blobs. Older ones stay as they are, and can be read in any case. A directory that has been
	// opened with one of them is refused by versions of dfs that know neither.
	Keys     *keyring.Keys
	Compress bool

	// ReserveBytes is the disk space that the store keeps free for Badger's own work. 0: 1 GiB or
	// 5% of the disk, whichever is more, but at most half of the disk.
	ReserveBytes uint64
	// Shared represents other programs or packages that write to the same disk. nil: there are
	// none.
	Shared SharedDisk
	// MaxBytes limits the total size of the store's files. 0: only the disk limits it. It is meant
	// for demonstrations and tests.
	MaxBytes uint64
	// ValueLogFileBytes is the size of one value-log file. Space is freed one such file at a time.
	// 0: 16 to 512 MiB, depending on the size of the disk.
	ValueLogFileBytes int64

	// ReclaimEvery is how often the reclaimer checks whether there is space to free; 0: 10 s.
	ReclaimEvery time.Duration
	// ReclaimBytes is how many bytes must have been deleted before the reclaimer starts; 0: the
	// size of one value-log file. It frees smaller amounts once a minute.
	ReclaimBytes uint64

	// Fence reports whether the session with this epoch has ended, so that nothing more may be
	// staged under it; nil: no session has. The writer calls it; it must not block.
	Fence func(fs.Epoch, fs.SessionID) bool
	// Faults are the failpoints: "stage.before" in the caller; "batch.before" and "batch.synced" in
	// the writer, before and after the sync; "get.found" in a reader, after it has looked up a
	// value and before it reads the bytes; "merge.before" before the levels of the index are merged;
	// "merge.step" after each compaction of that merge, which an error cuts short;
	// "rewrite.read" before a value-log file is read for its rewrite.
	Faults fs.Faults
	Logger *slog.Logger // nil: slog.Default()
}

// SharedDisk represents the other users of the disk. Its methods may wait only for the filesystem, and only
// while it is nearly full.
type SharedDisk interface {
	// Reserve returns how many bytes the others need free now. The store leaves that much free, or
	// ReserveBytes if that is more.
	Reserve() uint64
	// Admit is called before n bytes are written, also when blobs are deleted. ErrNoSpace: the disk
	// is full. Badger writes through memory-mapped files, and would crash the process.
	Admit(n int) error
}

type unsharedDisk struct{}

func (unsharedDisk) Reserve() uint64 { return 0 }
func (unsharedDisk) Admit(int) error { return nil }

// Validate returns the first error in c.
func (c *Config) Validate() error {
	switch {
	case c.Dir == "":
		return fmt.Errorf("blob store: no directory given: %w", fs.ErrInvalid)
	case c.NodeID == "":
		return fmt.Errorf("blob store: no node id given: %w", fs.ErrInvalid)
	case c.ValueLogFileBytes != 0 && (c.ValueLogFileBytes < valueLogFileMin || c.ValueLogFileBytes > valueLogFileMax):
		return fmt.Errorf("blob store: the size of a value-log file is %d bytes, it must be %d to %d: %w",
			c.ValueLogFileBytes, valueLogFileMin, valueLogFileMax, fs.ErrInvalid)
	case c.ReclaimEvery != 0 && c.ReclaimEvery < reclaimEveryMin:
		return fmt.Errorf("blob store: the reclaim interval is %v, it must be at least %v: %w",
			c.ReclaimEvery, reclaimEveryMin, fs.ErrInvalid)
	}
	return nil
}

// withDefaults returns c with defaults for all unset fields. Some depend on the size of the disk.
func (c Config) withDefaults(diskBytes uint64) Config {
	c.Logger = cmp.Or(c.Logger, slog.Default())
	c.ValueLogFileBytes = cmp.Or(c.ValueLogFileBytes, defaultValueLogFileBytes(min(diskBytes, cmp.Or(c.MaxBytes, diskBytes))))
	c.ReserveBytes = cmp.Or(c.ReserveBytes, min(max(1<<30, diskBytes/20), diskBytes/2))
	c.ReclaimEvery = cmp.Or(c.ReclaimEvery, 10*time.Second)
	c.ReclaimBytes = cmp.Or(c.ReclaimBytes, uint64(c.ValueLogFileBytes))
	if c.Shared == nil {
		c.Shared = unsharedDisk{}
	}
	return c
}

// defaultValueLogFileBytes returns the size of a value-log file for a disk. The files are small
// compared with the disk, but there are at most some tens of thousands of them, because Badger
// keeps each one open and mapped.
func defaultValueLogFileBytes(diskBytes uint64) int64 {
	switch {
	case diskBytes < 4<<30:
		return 16 << 20
	case diskBytes < 1<<40:
		return 64 << 20
	case diskBytes < 4<<40:
		return 128 << 20
	case diskBytes < 12<<40:
		return 256 << 20
	}
	return valueLogFileMax
}

// reserveMin returns the space that Badger needs in the worst case: for the rewritten half of a
// value-log file, the next active value-log file, the write-ahead logs of its memtables, and a
// compaction.
func (c *Config) reserveMin() uint64 { return uint64(c.ValueLogFileBytes) + 3*memTableBytes }

// batchBytes returns the maximum size of one transaction. If a transaction exceeded twice the size
// of a value-log file, Badger would remap the file while readers use the old mapping. Half the size
// of a file is far below that.
func (c *Config) batchBytes() int { return int(min(32<<20, c.ValueLogFileBytes/2)) }
