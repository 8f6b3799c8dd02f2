package fs

import "fmt"

// Promise makes a regular file count in its quotas as if some holes were filled. So writes to them
// cannot exceed a quota. A truncation or a punched hole takes the promise back. The operation
// should have a transaction of its own, like an Announce. It needs feature level 19.
//
// The cluster keeps only the sum for each file. That stays within the file's size and the largest
// End, so a repeated Promise adds nothing, unless the file has other holes. Beyond the size, ranges
// must come in order.
//
// Errors: ErrQuota; ErrBusy if mounts keep the room reserved.
type Promise struct {
	Ino   Ino
	Bytes uint64 // of the holes
	End   uint64 // of the range that has them
}

func (o *Promise) Effects() Effects { return Effects{Changes: []Ino{o.Ino}} }
func (o *Promise) Describe() string { return fmt.Sprintf("promise %d bytes to %d", o.Bytes, o.Ino) }
func (*Promise) isOp()              {}
