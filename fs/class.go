package fs

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
)

// Each disk with file data has a class: one of these, or a name that the operator has given.
const (
	ClassSSD   = "ssd"
	ClassHDD   = "hdd"
	ClassOther = "other" // the kernel does not say whether the disk rotates
)

var classNames = regexp.MustCompile(`^[a-z][a-z0-9-]{0,15}$`)

// CheckClass returns ErrInvalid if a disk cannot have a class with this name.
func CheckClass(name string) error {
	if !classNames.MatchString(name) || name == PolicyAny {
		return fmt.Errorf("class %q: want %s, %s, or another name of up to 16 small letters, digits and dashes: %w",
			name, ClassSSD, ClassHDD, ErrInvalid)
	}
	return nil
}

// ClassSpace is the space on the disks of one class.
type ClassSpace struct {
	Class      string
	TotalBytes uint64
	FreeBytes  uint64 // with the space that is being freed
}

// IsFull reports whether the upkeep moves no more data to the class. The last tenth is for new data.
func (c ClassSpace) IsFull() bool { return c.FreeBytes <= c.TotalBytes/10 }

// IsTight reports whether the oldest data leaves the class early, and none returns to it.
func (c ClassSpace) IsTight() bool { return c.FreeBytes <= c.TotalBytes/20*3 }

// NodeClasses has the classes of a node's working disks, and then empty entries. It is an array so that a
// Load stays comparable; in JSON it is a list. The zero value means that the classes are unknown.
type NodeClasses [4]ClassSpace

// List returns the entries that are not empty.
func (n *NodeClasses) List() []ClassSpace {
	if end := slices.IndexFunc(n[:], func(c ClassSpace) bool { return c.Class == "" }); end >= 0 {
		return n[:end]
	}
	return n[:]
}

// Add adds the space of a disk. It ignores a class for which no entry is left.
func (n *NodeClasses) Add(disk ClassSpace) {
	for i, c := range n {
		if c.Class == disk.Class || c.Class == "" {
			n[i] = ClassSpace{disk.Class, c.TotalBytes + disk.TotalBytes, c.FreeBytes + disk.FreeBytes}
			return
		}
	}
}

// Of returns the space of a class, and whether the node has it.
func (n *NodeClasses) Of(class string) (ClassSpace, bool) {
	for _, c := range n.List() {
		if c.Class == class {
			return c, true
		}
	}
	return ClassSpace{}, false
}

// MarshalJSON implements json.Marshaler.
func (n NodeClasses) MarshalJSON() ([]byte, error) { return json.Marshal(n.List()) }
