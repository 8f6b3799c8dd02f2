package writeback

import "dfs/fs"

// This file decides which files may share a flush. See DESIGN.md, "Shared flushes".

// storage says where the data of a flush goes.
type storage struct {
	inline bool   // all of it goes into the transaction; the other fields are zero then
	tree   fs.Ino // whose policy the blob gets; see changes.tree
	class  string // of the disks that should get the blob; "": any
}

// sharing is what the files of one data flush have in common.
type sharing struct {
	storage
	// If a program waits, its file joins only files that must follow the same flushes. Those of another
	// file may be waiting for storage nodes.
	journal, previous *flush
}

// sharingOf is called before the dirty data of n is packed; n.mu is held.
func (p *packer) sharingOf(n *Inode) sharing {
	s, bytes := sharing{storage: n.blobStorage()}, n.dirty.Bytes()
	needsNoBlob := p.f.staysInline(n.size(), bytes)
	isAwaited := p.sync || n.fsyncs.Load() > 0 // a flush in the background may take the data of a waiting group
	if isAwaited && bytes <= p.f.inlineSyncMax() || needsNoBlob && (isAwaited || n.tree == n.ino) {
		s.storage = storage{inline: true}
	}
	if isAwaited {
		s.journal = p.f.pendingFlush(n.ino)
		if last := len(n.inFlight) - 1; last >= 0 {
			s.previous = n.inFlight[last].flush
		}
	}
	return s
}

// blobStorage returns the storage of a blob with the file's dirty data; n.mu is held.
func (n *Inode) blobStorage() storage { return storage{tree: n.tree, class: n.class()} }

// presentTree returns changes.tree for data that is written now.
func (n *Inode) presentTree() fs.Ino {
	if !n.w.client.Nodes.Limited() { // no directory but the root has a policy
		return 0
	}
	if tree, known := n.w.space.table.TreeOf(n.ino); known {
		return tree
	}
	return n.ino
}

// forgetTreesOfMoved is called after the leader has decided operations. A rename may have brought a file
// under another policy, so its next write must ask for the tree again.
func (w *Writer) forgetTreesOfMoved(ops []fs.Op, results []fs.Result) {
	for i, op := range ops[:min(len(ops), len(results))] {
		if rename, ok := op.(*fs.Rename); ok && rename.Parent != rename.NewParent {
			w.space.table.ForgetTree(results[i].Attr.Ino)
			w.space.table.ForgetTree(results[i].Replaced.Ino) // of an exchange
		}
	}
}
