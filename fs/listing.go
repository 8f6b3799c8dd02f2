package fs

// Dirent is a directory entry, with the attributes of the inode that it refers to.
type Dirent struct {
	Name   string
	Cookie Cookie
	Attr   Attr
	// NoXattrs promises that the inode has no extended attributes. Only listings of snapshots set it.
	NoXattrs bool
}

// SortKey returns the name, followed by a slash for a directory. A walk in the order of these keys
// finds the paths of a tree in ascending order.
func (e *Dirent) SortKey() string {
	if e.Attr.IsDir() {
		return e.Name + "/"
	}
	return e.Name
}

// SortKeyMax is one more than the longest Dirent.SortKey, so that a key can lie behind any other; bytes.
const SortKeyMax = NameMax + 2

// Listing is the reply of one Readdir call.
type Listing struct {
	Entries []Dirent // by rising cookie
	// End is the cookie that the next new entry of the directory will get. All present entries have
	// smaller cookies.
	End Cookie
	// Sorted says that the entries are in another order; see LeaseCall.Sorted.
	Sorted bool
}
