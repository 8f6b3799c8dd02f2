package gossip

import (
	"fmt"
	"time"

	"github.com/hashicorp/memberlist"

	"dfs/fs"
)

// delegate implements the interfaces through which memberlist calls the Ring. memberlist holds its
// own lock during all of these calls but NodeMeta, so they must not call memberlist or block.
type delegate Ring

// NodeMeta returns the report that memberlist sends with its next message about this node.
func (d *delegate) NodeMeta(int) []byte {
	rep := (*Ring)(d).report()
	return rep.encode()
}

// NotifyAlive rejects nodes that do not belong to this ring, whichever node the message about them
// came from.
func (d *delegate) NotifyAlive(n *memberlist.Node) error {
	rep, err := decodeReport(n.Meta)
	if err != nil {
		err = fmt.Errorf("node %s at %s: %w", n.Name, n.Address(), err)
		d.filter.refuse(fs.NodeID(n.Name), n.Address(), err)
		return err
	}
	if err = d.filter.admit(fs.NodeID(n.Name), n.Address(), rep.cluster); err != nil {
		d.table.sawForeign(fs.NodeID(n.Name), n.Address(), time.Now())
	}
	return err
}

// NotifyMerge rejects the whole exchange of state with a peer that knows foreign nodes. The peer
// then sees an error as well.
func (d *delegate) NotifyMerge(peers []*memberlist.Node) error {
	for _, n := range peers {
		if n.State != memberlist.StateAlive {
			continue // a dead node may have belonged to another cluster at its time
		}
		if err := d.NotifyAlive(n); err != nil {
			return err
		}
	}
	return nil
}

func (d *delegate) NotifyJoin(n *memberlist.Node) { d.updateMember(n) }

func (d *delegate) NotifyUpdate(n *memberlist.Node) { d.updateMember(n) }

func (d *delegate) updateMember(n *memberlist.Node) {
	rep, err := decodeReport(n.Meta)
	if err != nil {
		return // NotifyAlive has already rejected the node
	}
	id := fs.NodeID(n.Name)
	before := d.table.alive(id, n.Address(), rep, time.Now())
	if before != fs.NodeAlive && id != d.cfg.Node {
		d.log.Info("node is alive", "node", id, "addr", rep.addr, "gossip", n.Address(), "was", before)
	}
}

func (d *delegate) NotifyLeave(n *memberlist.Node) {
	id := fs.NodeID(n.Name)
	m, known := d.table.markGone(id, time.Now())
	if !known || id == d.cfg.Node {
		return
	}
	if m.State == fs.NodeLeft {
		d.log.Info("node has left", "node", id, "addr", m.Addr)
		return
	}
	d.log.Warn("node does not answer and is declared dead", "node", id, "addr", m.Addr)
	if d.cfg.Dialer != nil {
		d.cfg.Dialer.Break(m.Addr)
	}
}

// NotifyConflict records that two machines use the same node id. A node that has moved looks the
// same until its old address has been declared dead.
func (d *delegate) NotifyConflict(existing, other *memberlist.Node) {
	err := fmt.Errorf("node id %s is used at %s and at %s: unless the node has just moved, a data directory was copied: %w",
		existing.Name, existing.Address(), other.Address(), fs.ErrExist)
	d.filter.refuse(fs.NodeID(existing.Name), other.Address(), err)
}

// These methods do nothing, because the ring sends no data but the reports.
func (d *delegate) NotifyMsg([]byte)                {}
func (d *delegate) GetBroadcasts(int, int) [][]byte { return nil }
func (d *delegate) LocalState(bool) []byte          { return nil }
func (d *delegate) MergeRemoteState([]byte, bool)   {}
