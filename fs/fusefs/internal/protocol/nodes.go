package protocol

import (
	"encoding/binary"

	"dfs/fs"

	"github.com/google/uuid"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// Node ids from FirstStandIn up are those of stand-ins; see package moved. The lower bits, below
// StandInShift, are the inode number. The bits above distinguish stand-ins for the same inode.
// They are never all zero: those ids belong to the fake inodes of package inotify.
const (
	FirstStandIn uint64 = 1 << 62
	StandInShift        = 42
)

// StandIn returns the node id of the nth stand-in, which is for the inode ino.
func StandIn(n uint64, ino fs.Ino) uint64 {
	return FirstStandIn | (1+n%(FirstStandIn>>StandInShift-1))<<StandInShift | uint64(ino)
}

// InoOf returns the inode number of a FUSE node id. They are equal, except for stand-ins and for the
// root of the mount: its node id is always 1, even if the mount shows only a subtree.
func (c *Conn) InoOf(node uint64) fs.Ino {
	if node == fuse.FUSE_ROOT_ID {
		return c.FS.Root()
	}
	if node >= FirstStandIn {
		node &= 1<<StandInShift - 1
	}
	return fs.Ino(node)
}

func (c *Conn) NodeOf(ino fs.Ino) uint64 {
	if ino == c.FS.Root() {
		return fuse.FUSE_ROOT_ID
	}
	return uint64(ino)
}

// StatusDirNode is the inode number of the status directory. Its files have the numbers after it.
// The cluster allocates inode numbers from 2 up, and never reaches this one.
const StatusDirNode uint64 = 1 << 63

// IsPast reports whether a node is in a snapshot, or is a directory that lists snapshots.
func IsPast(node uint64) bool {
	s, _ := fs.Ino(node).Snapshot()
	return node < FirstStandIn && s != 0
}

// IsStatusNode reports whether a node is the status directory or one of its files.
func IsStatusNode(ino uint64) bool { return ino >= StatusDirNode }

// IsVirtual reports whether a node can only be read.
func IsVirtual(node uint64) bool { return IsStatusNode(node) || IsPast(node) }

// generationOf returns the generation of all inodes of a cluster. A cluster never reuses an inode
// number, but every other cluster uses the same ones. The generation is a part of each file handle
// (name_to_handle_at(2)), so the kernel refuses a handle of another cluster with ESTALE.
//
// The id of a cluster is a UUID of version 7, unless an older version has formed the cluster. Then
// the generation is 1, because NFS clients and overlayfs keep handles with that.
func generationOf(cluster string) uint32 {
	id, err := uuid.Parse(cluster)
	if err != nil || id.Version() != 7 {
		return 1
	}
	return binary.BigEndian.Uint32(id[12:]) | 2 // these bits are random; 0 and 1 are taken
}
