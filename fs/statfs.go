package fs

// Statfs is the reply of statfs(2). It describes the whole cluster or, in a directory tree with a
// quota or a class of disks, that tree. Bytes are as users can use them: raw disk space divided by
// the number of replicas.
type Statfs struct {
	TotalBytes  uint64
	FreeBytes   uint64
	Inodes      uint64 // in use
	InodesLimit uint64 // the tree's quota; 0: no limit
}
