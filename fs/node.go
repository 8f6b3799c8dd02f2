package fs

import "fmt"

// NodeInfo describes a node. Its identity comes from the Raft state, its condition from gossip.
type NodeInfo struct {
	ID    NodeID
	Addr  string // HOST:PORT of RPC and Raft
	Zone  string // failure domain; may be empty
	State NodeState
	Load  Load
	// Draining says that the node's replicas are being moved to other nodes, and that it gets no new
	// ones.
	Draining bool
	// Witness says that the node is there for its vote. It is always Draining, so it stores file data
	// only while too few other members can. These other members are called servers.
	Witness bool `json:",omitempty"`
	// Directory is a random number that identifies the node's metadata directory. A node whose disk
	// was replaced keeps its ID but has another Directory. Empty if unknown, and for directories
	// that versions without this feature created.
	Directory string
	// Level is the newest feature level of the metadata that the node's version of dfs knows, and
	// Term the Raft term of its metadata, 0 if it has none. Only Membership.Join has them.
	Level, Term uint64 `json:"-"`
	// Metadata says whether the node is willing to hold the metadata. Only Membership.Join has it.
	Metadata MetadataWish `json:"-"`
}

// MetadataWish says whether a node is willing to hold the cluster's metadata. Only some members have
// to. The others store nothing but file data.
type MetadataWish uint8

// The wishes.
const (
	MetadataAlways MetadataWish = iota // it is a witness, or its version of dfs cannot do without
	MetadataAuto                       // the cluster decides
	MetadataYes                        // rather this node than others
	MetadataNo                         // only while there are not three others
)

// NodeState is the health of a node according to gossip. It is only a hint: Raft decides who is a
// member.
type NodeState uint8

// The states.
const (
	NodeUnknown NodeState = iota
	NodeAlive
	NodeSuspect
	NodeDead
	NodeLeft
)

// Works reports whether the node is alive or only suspect.
func (s NodeState) Works() bool { return s == NodeAlive || s == NodeSuspect }

// IsGone reports whether the node is dead or has left.
func (s NodeState) IsGone() bool { return s == NodeDead || s == NodeLeft }

func (s NodeState) String() string {
	switch s {
	case NodeAlive:
		return "alive"
	case NodeSuspect:
		return "suspect"
	case NodeDead:
		return "dead"
	case NodeLeft:
		return "left"
	}
	return "unknown"
}

// MarshalText implements encoding.TextMarshaler: JSON output has the name instead of the number.
func (s NodeState) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler. ErrInvalid: there is no state of this name.
func (s *NodeState) UnmarshalText(text []byte) error {
	for state := NodeUnknown; state <= NodeLeft; state++ {
		if state.String() == string(text) {
			*s = state
			return nil
		}
	}
	return fmt.Errorf("node state %q: %w", text, ErrInvalid)
}

// Load is what a node reports about itself by gossip. It is a few seconds old at most.
type Load struct {
	DiskTotalBytes uint64  // 0: the space is unknown
	DiskFreeBytes  uint64  // space for blobs; the disk's reserve is already subtracted
	CPU            float64 // busy share of all cores, 0 … 1
	Memory         float64 // used share, 0 … 1
	InFlight       uint32  // blob requests that the node is serving
	ReadOnly       bool    // accepts no new blobs: the disk is full or failing, or is being drained
	// MetaFreeBytes is how many bytes of Raft log entries the disk has space for, not counting the
	// space that deletions need. 0: none (then MetaFull is set), or the node's version does not
	// report it.
	MetaFreeBytes uint64 `json:"MetaRoomBytes"`
	// MetaFull says that the remaining space is kept for data that mounts have accepted already.
	// The leader then refuses everything else that would make the metadata grow.
	MetaFull bool
	// DiskFreeingBytes is the space of deleted blobs that the node has yet to free. Older versions
	// do not report it.
	DiskFreeingBytes uint64 `json:",omitempty"`
	// Degraded says that one of the node's disks does not work, or that the node is restoring its own
	// copies. These copies take any space that is freed. Older versions do not report it.
	Degraded bool `json:",omitempty"`
	// Slow says that the node's link or the disk of its metadata is too slow for a leader. NarrowLink says
	// that its link drops large packets; then Slow is set, too. Older versions report neither.
	Slow       bool `json:",omitempty"`
	NarrowLink bool `json:",omitempty"`
	// Classes is zero while a disk is being opened. Older versions do not report it.
	Classes NodeClasses `json:",omitzero"`
}
