package fs

import (
	"context"
	"fmt"
)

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

// Doubted names the copies that do not count for a removal.
type Doubted struct {
	Nodes []NodeID // all their copies
	// Copies are single damaged ones. Those of the node that goes are no loss. They need feature level 18.
	Copies map[NodeID][]BlobID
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
	Single                  uint64 `json:",omitempty"` // of Last, the blobs that want only one replica; 0 below feature level 18
	// MinReplicas is how many replicas a commit would need without the node, and MinReplicasNow how
	// many it needs now.
	MinReplicas, MinReplicasNow int
	// A drain of the node cannot end before the cluster has so many more servers, or so much more space on
	// the others. Older leaders report 0.
	LacksServers int    `json:",omitempty"`
	LacksBytes   uint64 `json:",omitempty"`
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
