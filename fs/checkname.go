package fs

import "fmt"

// CheckName is a precondition: the transaction fails with ErrStale unless a name refers to the inode Ino.
// With Ino 0, the name must not exist. Unlike a [Check] of the directory, it ignores changes of other
// names. Its Result is empty. It needs feature level 17.
type CheckName struct {
	Parent Ino
	Name   string
	Ino    Ino
}

func (o *CheckName) Effects() Effects { return Effects{Reads: []Ino{o.Parent}} }
func (o *CheckName) Describe() string {
	return fmt.Sprintf("check that %d/%s is %d", o.Parent, o.Name, o.Ino)
}
func (*CheckName) isOp() {}
