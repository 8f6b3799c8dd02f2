package fusefs

import (
	"encoding/binary"

	"github.com/google/uuid"
)

// generationOf returns the generation of all inodes of a cluster. A cluster never reuses an inode
// number, but every other cluster uses the same ones. The generation is a part of each file handle
// (name_to_handle_at(2)), so the kernel refuses a handle of another cluster with ESTALE.
//
// The id of a cluster is a UUID of version 7, unless an older version has formed the cluster. Then
// the generation is 1, because NFS clients and overlayfs keep handles with that.
func generationOf(cluster string) uint32 {
	id, err := uuid.Parse(cluster)
	if err != nil || id.Version() != 7 {
		return generation
	}
	return binary.BigEndian.Uint32(id[12:]) | 2 // these bits are random; 0 and 1 are taken
}
