package fs

// Effects is what an operation touches and adds, as far as that is known without the state. Leases,
// the subtrees of sessions, the mount's journal, the change feed and the accounting of space all
// work from it. An inode that is missing here stays in the caches of other mounts.
type Effects struct {
	// Changes lists the inodes that the operation changes by number, including the directories of
	// Names. The leader revokes the leases of other sessions on them.
	Changes []Ino
	// Reads lists the other inodes that its outcome depends on. The leader revokes exclusive leases
	// on them.
	Reads []Ino
	// Creates is the inode that it creates; 0: none.
	Creates Ino

	// Names lists the names that it adds, removes or redirects. If an inode may lose a name for good,
	// that name is the last one.
	Names []Name
	// NewNames says that the operation fails if one of Names exists. Otherwise it also changes the
	// inodes that Names refer to.
	NewNames bool

	// Data is the file among Changes whose data it changes; 0: none. See [Changed].
	Data Ino
	// Time is the ctime that it gives to the inode in Changes. Operations on names and on extended
	// attributes leave it 0.
	Time Time

	Adds Growth
	// MovesUsage says that it may move an inode into another quota.
	MovesUsage bool
}

// Name is a name in a directory.
type Name struct {
	Dir  Ino
	Name string
}

// Growth says what an operation adds to the metadata, and so whether a full disk refuses it. Higher
// values are refused earlier.
type Growth uint8

const (
	// AddsNothing only removes or changes records. That must go on when a disk is full.
	AddsNothing Growth = iota
	// AddsAcceptedData flushes data whose write(2) may have succeeded long ago. A refusal loses it.
	AddsAcceptedData
	// AddsRecords has a caller that waits, and can be told that there is no space.
	AddsRecords
)

// Changed returns the file whose data op changes, and 0 for an operation that changes no data. Such
// a change removes the file's capabilities, whoever makes it.
//
// chown(2) removes them, too, but there the kernel sends the removal itself, before the chown. The
// state machine must not do it as well: when overlayfs copies a program and sets the owner of the
// copy, the copy keeps its capabilities.
func Changed(op Op) Ino { return op.Effects().Data }
