package fs

import (
	"context"
	"fmt"
)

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
	MetadataAlways MetadataWish = iota // the node's version of dfs cannot do without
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
}

// Membership changes the members of a running cluster. Its methods run on the leader.
type Membership interface {
	// Join makes a node a member. If more members should hold the metadata, it becomes a Raft learner.
	// A node calls it at each start, and every few seconds while it holds no metadata. A repetition
	// updates the node's address and zone. cluster is the id of the cluster that the node belongs to,
	// or empty.
	//
	// ErrWrongCluster: the ids differ, or the node's metadata is older than the moment in which
	// another node was made the only voter. ErrRemoved: a node of this name was removed from the
	// cluster. ErrNotSupported: the node's version of dfs is too old for this cluster.
	Join(ctx context.Context, node NodeInfo, cluster string) (Joined, error)
	// Removal returns what the removal of a node would cause now. ErrNotExist: there never was such
	// a node.
	Removal(ctx context.Context, node NodeID) (*Removal, error)
	// RemoveNode removes a node for good. Its replicas no longer count, so that they are repaired
	// elsewhere, and its name cannot be used again. Repeating the call changes nothing.
	//
	// ErrBusy: there are Objections; force overrules these. ErrInvalid: the cluster would have no
	// quorum without the node; force does not help.
	RemoveNode(ctx context.Context, node NodeID, force bool) error
	// DrainNode says whether a node's replicas are to be moved to other nodes; it then gets no new
	// ones. It returns before they are moved. ErrNotExist, ErrRemoved; ErrNotSupported: some nodes
	// run a version of dfs that cannot do this.
	DrainNode(ctx context.Context, node NodeID, drain bool) error
	// GiveUpReplicas says that a node does not have intact replicas of some blobs, and cannot store
	// them. They are made on other nodes. A blob's last replica stays in its list.
	GiveUpReplicas(ctx context.Context, node NodeID, blobs []BlobID) error
}

// Joined is what a member learns from the leader.
type Joined struct {
	Cluster string // id
	// Metadata says that the member is in Raft's configuration. Otherwise it only stores file data, and
	// must delete its own metadata, because nobody updates that.
	Metadata bool
	// Recovered tells when the cluster was recovered last after it had lost most voters: a higher number
	// means later, and 0 never.
	Recovered uint64
}

// Removal describes what the removal of a node would cause, as the leader sees it.
type Removal struct {
	Node    NodeID
	Removed bool // the node has been removed already
	Alive   bool // the node responds to the leader, or gossip heard from it a moment ago
	Voter   bool
	// VotersLeft is how many voters there would be without the node, and VotersAlive how many of
	// these respond to the leader.
	VotersLeft, VotersAlive int
	Blobs                   uint64 // live blobs with a replica on the node
	Bytes                   uint64 // sum of their lengths; 0 from nodes of older versions
	Last                    uint64 // blobs that the other living nodes can neither read nor compute; at most Blobs
	// MinReplicas is how many replicas a commit would need without the node, and MinReplicasNow how
	// many it needs now.
	MinReplicas, MinReplicasNow int
}

// Quorum reports whether a majority of the remaining voters responds. Without one, neither the
// removal nor any later change could be committed.
func (r *Removal) Quorum() bool { return r.VotersAlive > r.VotersLeft/2 }

// Objections returns the reasons against the removal that an operator may overrule.
func (r *Removal) Objections() []string {
	var list []string
	if r.Removed {
		return nil
	}
	if r.Alive {
		list = append(list, "it is alive, or was moments ago: stop it first, and wait until the cluster reports it as dead")
	}
	if r.Last > 0 {
		list = append(list,
			fmt.Sprintf("%d blobs have no replica on any other node that is alive: their data would be lost", r.Last))
	}
	return list
}

// ErrForeignNode is an ErrUnavailable: the node at an address has refused a call, because it
// belongs to another cluster than the caller. The caller's own cluster may be at other addresses.
var ErrForeignNode = fmt.Errorf("the node belongs to another cluster: %w", ErrUnavailable)
