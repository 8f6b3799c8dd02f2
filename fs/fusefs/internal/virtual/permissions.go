package virtual

import (
	"errors"
	"sync"

	"dfs/fs"
	"dfs/fs/fusefs/internal/procfs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs"
)

// The kernel checks the permissions that a file in a snapshot had then. The rules of
// vfs.FS.MayUsePast apply, too, and the mount checks them itself. So that it sees each
// step of each path, the kernel caches no names in snapshots.

// pastPlaces has the vfs.Place of each node in a snapshot that the kernel knows.
type pastPlaces struct {
	records ledger.Records[ledger.Place]

	mu    sync.Mutex
	nodes map[uint64]*ledger.Place
}

func (p *pastPlaces) of(node uint64) vfs.Place {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := p.nodes[node]; n != nil {
		return vfs.Place{Dir: n.Name.Dir, Name: n.Name.String()}
	}
	return vfs.Place{}
}

// cycleOf returns the cycle of the snapshot in which the last lookup has found a node.
func (p *pastPlaces) cycleOf(node uint64) (cycle uint16, known bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := p.nodes[node]; n != nil {
		return n.Cycle, true
	}
	return 0, false
}

// found counts a lookup of a node, which has found it at a place.
func (p *pastPlaces) found(node uint64, at vfs.Place, cycle uint16) {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := p.nodes[node]
	if n == nil {
		n = ledger.AddPlace(p.records, node)
		p.nodes[node] = n
	}
	n.Lookups++
	n.Cycle = cycle
	n.Name.Set(at.Dir, at.Name, false)
}

func (p *pastPlaces) forget(node, lookups uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := p.nodes[node]; n != nil && n.Lookups > lookups {
		n.Lookups -= lookups
	} else {
		p.records.Remove(n)
		delete(p.nodes, node)
	}
}

func (d *snapshotDirs) Forget(node, lookups uint64) {
	if protocol.IsPast(node) {
		d.places.forget(node, lookups)
		return
	}
	d.RawFileSystem.Forget(node, lookups)
}

// placeOf returns the place of an inode that a LOOKUP has found under a name.
func (d *snapshotDirs) placeOf(r *protocol.Request, name string, ino fs.Ino) (vfs.Place, error) {
	if !d.conn.ACL || !protocol.IsPast(r.In.NodeId) || name == "." || name == ".." {
		return d.places.of(uint64(ino)), nil
	}
	return d.conn.FS.PlaceBelow(r, r.Ino(), d.places.of(r.In.NodeId), name)
}

// mayUse returns fs.ErrAccess unless the rules for the past allow the caller what it wants with the
// inode of a request.
func (d *snapshotDirs) mayUse(r *protocol.Request, want uint32) error {
	if !d.conn.ACL || !protocol.IsPast(r.In.NodeId) {
		return nil
	}
	uid, gid := protocol.IDs(r.In)
	if uid == 0 {
		return nil
	}
	user, readsAll := procfs.Credentials(r.Pid, uid, gid)
	if readsAll {
		return nil
	}
	then, err := d.attr(r)
	if err != nil {
		return protocol.StaleInode(err)
	}
	at := d.places.of(r.In.NodeId)
	err = d.conn.FS.MayUsePast(r, user, &then, at, want)
	if errors.Is(err, fs.ErrAccess) && r.In.Uid == protocol.NoID { // the user may have other ids on this mount
		err = d.conn.FS.MayUsePastUnknown(r, &then, at, want)
	}
	return err
}
