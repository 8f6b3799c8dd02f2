package record

import (
	"dfs/fs"
	"dfs/fs/wire"
	"dfs/raftmeta/command"
)

// DirSize is the size that stat(2) reports for every directory, in bytes.
const DirSize = 4096

// Config is the configuration of the cluster. Init sets it, and it never changes.
type Config struct {
	Cluster        string
	Replicas       int
	MinReplicas    int   // the configured number; View.MinReplicas returns the one that applies now
	InlineMax      int   // bytes
	SessionTimeout int64 // milliseconds
	Created        fs.Time
}

func (r *Config) wire(c *wire.Coder) {
	c.String(&r.Cluster)
	wire.Int(c, &r.Replicas)
	wire.Int(c, &r.MinReplicas)
	wire.Int(c, &r.InlineMax)
	c.Int64(&r.SessionTimeout)
	wire.Int(c, &r.Created)
}

// Stats are counts that the state keeps up to date, so that reading them costs one lookup.
type Stats struct {
	Inodes          uint64 // including the root and orphans
	Orphans         uint64
	Blobs           uint64 // in the blob table, including garbage
	BlobBytes       uint64 // sum of the blobs' lengths, not multiplied by replicas
	LiveBytes       uint64 // mapped by extents; bytes that are mapped twice count twice
	UnderReplicated uint64
	Garbage         uint64
	CodedBytes      uint64 // sum of the lengths of data blobs in stripes
}

// Counters hold the last numbers that were allocated, the number of storing nodes, and Stats.
type Counters struct {
	LastVersion uint64 // the last fs.Attr.Version assigned at feature level 0
	NextIno     fs.Ino
	NextSession fs.SessionID
	Storing     uint64 // nodes that count for MinReplicas
	Stats       Stats
	Level       uint64 // the feature level; see level.go

	LastSnapshot fs.SnapshotID // the last number that was given to a snapshot
	Newest       fs.SnapshotID // the newest snapshot that exists; 0: there is none
	HistoryBytes uint64        // of stats.LiveBytes, mapped only by extents in the history
}

func (r *Counters) wire(c *wire.Coder) {
	c.Uint64(&r.LastVersion)
	wire.Uint(c, &r.NextIno)
	wire.Uint(c, &r.NextSession)
	c.Uint64(&r.Storing)
	s := &r.Stats
	for _, n := range []*uint64{&s.Inodes, &s.Orphans, &s.Blobs, &s.BlobBytes, &s.LiveBytes, &s.UnderReplicated, &s.Garbage} {
		c.Uint64(n)
	}
	// These fields have no tags, so they alone never cause the tagged form, which "dfs backup" of
	// older versions cannot read. frozenTail has them in the frozen forms.
	if c.Tagged() {
		c.Uint64(&r.Level)
		wire.Uint(c, &r.LastSnapshot)
		wire.Uint(c, &r.Newest)
		c.Uint64(&r.HistoryBytes)
		c.Uint64(&s.CodedBytes)
	}
}

func MinReplicas(config *Config, n *Counters) int {
	return int(max(1, min(uint64(config.MinReplicas), n.Storing)))
}

// NodeIDMax bounds the length of a node's name, in bytes.
const NodeIDMax = 255

// Node is a member of the cluster, or the tombstone of a removed one.
type Node struct {
	Addr, Zone string
	Storing    bool // it has stored blobs and counts for MinReplicas
	Removed    bool
	Draining   bool // its replicas are to be moved to other nodes
	Witness    bool // implies Draining
	// VoidedAt is the index of the last entry that has voided its votes; see fs.Tx.StagedAfter.
	VoidedAt uint64

	// A removed node that is draining is still listed as a replica by blobs with ids above past.
	Past fs.BlobID
}

// Listed reports whether blobs may list the node as a replica, although it was removed.
func (r *Node) Listed() bool { return r.Removed && r.Draining }

func (r *Node) wire(c *wire.Coder) {
	c.String(&r.Addr)
	c.String(&r.Zone)
	c.Bool(&r.Storing)
	c.Bool(&r.Removed)
	wire.Required(c, 1, &r.Draining, (*wire.Coder).Bool)
	wire.Required(c, 2, &r.Past, command.WireBlobID)
	wire.Required(c, 3, &r.VoidedAt, wire.Uint)
	wire.Required(c, 4, &r.Witness, (*wire.Coder).Bool)
}

// ListedNode returns a removed node that blobs may still list as a replica, or "" if there is none.
func ListedNode(r Reader) (id fs.NodeID, n Node, err error) {
	err = List(r, KeyNode, nil, func(key []byte, next *Node) bool {
		if next.Listed() {
			id, n = fs.NodeID(key[1:]), *next
		}
		return id == ""
	})
	return id, n, err
}
