package vfs

import (
	"cmp"
	"fmt"
	"log/slog"
	"time"

	"dfs/fs"
	"dfs/fs/spans"
	"dfs/fs/vfs/blobreader"
	"dfs/fs/vfs/cache"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/writeback"
)

// Blobs is the part of a blob store that a mount needs. In production it is a replica.Set.
type Blobs interface {
	writeback.Store
	blobreader.Store
}

// Config is how a mount behaves. A field that is zero means its default.
type Config struct {
	Mount     fs.Mount      // describes the mount to operators
	Cluster   string        // id of the only cluster that sessions may belong to; that of the first session
	DirtyMax  int64         // bytes of data that is not flushed, at most; 64 MiB, and less on a slow link
	FlushAge  time.Duration // dirty data is flushed at this age; 1 s
	BlobSize  int           // bytes in one blob; fs.BlobMax, which is the maximum
	InlineMax int           // files up to this size, in bytes, are stored in the metadata; fs.InlineMax; negative: none
	ReadAhead int           // bytes to read ahead of a sequential reader; 8 MiB; negative: none
	CacheSize int           // bytes of blobs to keep in memory for readers; 64 MiB
	OpTimeout time.Duration // how long a call waits for a cluster that makes no progress; 30 s
	ReadOnly  bool          // every change is refused with fs.ErrReadOnly
	// Hard makes calls wait for the cluster until their context ends. OpTimeout then bounds only
	// the waits that nobody could cancel.
	Hard bool
	// RescueDirs are local directories, by absolute paths. The first one that works gets the
	// unsynced work that the mount can no longer flush; see FS.DeliverSaved. Without any, the loss of
	// such work is only reported.
	RescueDirs []string
	// WriteThrough has the leader commit each change of names and attributes before the call
	// returns. It is for front ends whose users expect that a decided request is durable.
	WriteThrough bool
	// CloseSync makes Handle.Flush wait until a written file and its name are durable. Calls that add a
	// name without opening a file wait, too, and so do changes of attributes of other types than files.
	CloseSync  bool
	NoAtime    bool             // reads do not change access times; otherwise they do by the rule of relatime, see mount(8)
	NoDirAtime bool             // nor do listings of directories
	Now        func() time.Time // time.Now
	// Boottime is a clock that goes on while the machine sleeps. All processes of a mount need the
	// same one. CLOCK_BOOTTIME.
	Boottime    func() time.Duration
	MetadataMax int64 // bytes of metadata to keep in memory, about; 256 MiB
	LeasesMax   int   // how many leases to hold, about; 64 Ki; at most fs.ManyLeasesMax/2
	// Activity returns what the mount has done so far, for the keepalives that the leader gets. It
	// must not block. The default reports nothing.
	Activity func() fs.Activity
	Tracer   spans.Tracer // traces flushes that no request waits for; nil: none
	Faults   fs.Faults
	Logger   *slog.Logger // the default logs nothing

	cacheTuning    cache.Tuning  // for tests
	isForSavedWork bool          // see deliverLog
	softTimeout    time.Duration // OpTimeout as it was given, also if Hard has replaced it
}

func (c *Config) setDefaults() {
	c.DirtyMax = cmp.Or(c.DirtyMax, 64<<20)
	c.FlushAge = cmp.Or(c.FlushAge, time.Second)
	c.BlobSize = cmp.Or(c.BlobSize, fs.BlobMax)
	c.InlineMax = cmp.Or(c.InlineMax, fs.InlineMax)
	c.ReadAhead = cmp.Or(c.ReadAhead, 8<<20)
	c.CacheSize = cmp.Or(c.CacheSize, 64<<20)
	c.OpTimeout = cmp.Or(c.OpTimeout, 30*time.Second)
	if c.softTimeout = c.OpTimeout; c.Hard {
		c.OpTimeout = client.Forever
	}
	c.MetadataMax = cmp.Or(c.MetadataMax, 256<<20)
	c.LeasesMax = cmp.Or(c.LeasesMax, 64<<10)
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Activity == nil {
		c.Activity = func() fs.Activity { return fs.Activity{} }
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
}

// Validate returns an error for values that cannot work.
func (c *Config) Validate() error {
	switch {
	case c.BlobSize < 0 || c.BlobSize > fs.BlobMax:
		return fmt.Errorf("blob size %d is not 1 … %d: %w", c.BlobSize, fs.BlobMax, fs.ErrInvalid)
	case c.DirtyMax < 0 || c.CacheSize < 0 || c.MetadataMax < 0:
		return fmt.Errorf("a negative size: %w", fs.ErrInvalid)
	case c.LeasesMax < 0 || c.LeasesMax > fs.ManyLeasesMax/2:
		return fmt.Errorf("%d leases are not 1 … %d: %w", c.LeasesMax, fs.ManyLeasesMax/2, fs.ErrInvalid)
	case c.FlushAge < 0 || c.OpTimeout < 0 || c.softTimeout < 0:
		return fmt.Errorf("a negative duration: %w", fs.ErrInvalid)
	case c.InlineMax > writeback.InlineBytesMax:
		return fmt.Errorf("inline bound %d is above %d: %w", c.InlineMax, writeback.InlineBytesMax, fs.ErrInvalid)
	}
	return nil
}
