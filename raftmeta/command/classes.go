package command

import "dfs/fs"

// MarkAge records the leader's time at this entry, so that the ages of blobs are known. It needs feature
// level 16, as the other commands of this file do.
type MarkAge struct{ Time fs.Time }

// AgeBlobs makes young blobs old; see fs.Policy.OldAfter. It ignores other blobs.
type AgeBlobs struct{ Blobs []fs.BlobID }

// SetClasses records the classes of a member's disks, which are sorted.
type SetClasses struct {
	Node    fs.NodeID
	Classes []string
}

func (*MarkAge) isCommand()    {}
func (*AgeBlobs) isCommand()   {}
func (*SetClasses) isCommand() {}
