package fs

import "time"

// DiskState is the state of a disk with file data.
type DiskState string

// States of a disk.
const (
	DiskWorks   DiskState = "works"
	DiskOpening DiskState = "opening" // the node reads the index; the disk takes part soon
	DiskHangs   DiskState = "hangs"   // it has not responded for some seconds, and gets no new blobs
	DiskFailed  DiskState = "failed"  // the node continues without it
)

// DiskStatus describes one of a node's disks with file data.
type DiskStatus struct {
	Path       string // the value of --store, or the directory "blobs" in the data directory
	State      DiskState
	Draining   bool   // its blobs are moved to other disks
	Error      string // why it has failed, or why its drain is stuck
	Failures   int    // since the node was started
	TotalBytes uint64
	FreeBytes  uint64 // space for further blobs
	Blobs      uint64
	ReadOnly   bool // it is full
	// Unmovable counts the blobs that its drain has left, because they are damaged beyond repair.
	Unmovable uint64 `json:",omitempty"`
	// SyncTime is the median time of its last three small, synced writes.
	SyncTime time.Duration `json:",omitempty"`
	// Opened is when it last began to work, and WorkedFor is how long it had worked before its last failure.
	Opened    Time          `json:",omitempty"`
	WorkedFor time.Duration `json:",omitempty"`
	// Class is empty until the disk has been opened.
	Class string `json:",omitempty"`
	// HasMetadata says that the node's data directory is on this disk, so the node stops with it.
	HasMetadata bool `json:",omitempty"`
}

// DiskChange is what an operator wants to change about a disk.
type DiskChange string

// Changes of a disk.
const (
	DiskDrain   DiskChange = "drain"   // move its blobs to other disks
	DiskUndrain DiskChange = "undrain" // store blobs on it again
	DiskOpen    DiskChange = "open"    // use it again after a failure
	DiskNew     DiskChange = "new"     // the same, and create a new store if it is empty
)
