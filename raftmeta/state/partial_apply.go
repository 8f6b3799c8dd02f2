package state

import (
	"errors"

	"dfs/fs"
)

// applyExtentsMax bounds the extents that the operations of one Apply may touch, so that the
// cluster does not refuse a transaction with very many of them (fs.TxExtentsMax).
const applyExtentsMax = 64

// Apply executes operations on the records that are here, all of them or none. The mount must hold
// exclusive leases on all inodes that they change. The results are those that the cluster will
// give, except that Versions stay as they are: the cluster raises them.
//
// ErrUnknown: the cluster must decide the operations, because a record is missing, because they
// change much data, or because the outcome depends on inodes that other mounts may change. That is
// so for every rename of a directory into another one. An error that wraps an fs sentinel is the
// refusal that the cluster would give.
func (p *Partial) Apply(ops []fs.Op) ([]fs.Result, error) {
	for _, op := range ops {
		if !appliesLocally(op) {
			return nil, ErrUnknown
		}
	}
	results, err := p.run(ops, nil, applyExtentsMax)
	if errors.Is(err, fs.ErrTooManyExtents) {
		err = ErrUnknown
	}
	return results, err
}

// Follow executes operations that the cluster has executed at a Raft index, with the blobs of their
// transaction. If that is not possible it returns an error and changes nothing; the records of the
// inodes that the operations change are then out of date.
func (p *Partial) Follow(ops []fs.Op, blobs []fs.BlobInfo, index uint64) error {
	if _, err := p.run(ops, blobs, fs.TxExtentsMax); err != nil {
		return err
	}
	for _, op := range ops {
		if m := p.files[fs.Changed(op)]; m != nil {
			m.index = max(m.index, index)
		}
	}
	return nil
}

func (p *Partial) run(ops []fs.Op, blobs []fs.BlobInfo, extentsMax int) ([]fs.Result, error) {
	ns, refs := &p.rules, p.refs
	ns.extentsLeft, ns.inlineMax = extentsMax, p.inlineMax
	defer func() {
		ns.reset()
		refs.reset()
	}()
	for _, b := range blobs {
		refs.learn(b)
	}
	results := make([]fs.Result, 0, len(ops))
	for _, op := range ops {
		r, err := ns.apply(op, 0)
		if errors.Is(err, ErrUnknown) {
			return nil, ErrUnknown
		}
		if err != nil {
			return nil, err
		}
		results = append(results, r.result())
	}
	if err := refs.store(); err != nil {
		return nil, err
	}
	for _, i := range ns.loaded {
		if i.Type != fs.TypeRegular || i.Used == 0 {
			continue
		}
		if old := p.inodes[i.Ino]; old == nil || old.Used == 0 {
			p.learnWritten(i.Ino)
		}
	}
	if err := ns.kv.Flush(p); err != nil {
		return nil, err
	}
	for _, i := range ns.loaded {
		if i.dirty {
			p.setInode(i)
		}
		p.limit(i)
	}
	for _, op := range ops {
		// partial: the other operations add no directory and no extents
		switch o := op.(type) {
		case *fs.Create:
			if o.Type == fs.TypeDir {
				n := p.namesOf(o.Ino)
				n.all, n.order = true, true // it is new, so it has no other entries
			}
		case *fs.Write:
			p.countExtents(o.Ino, len(o.Extents))
		case *fs.Clone:
			p.countExtents(o.Dst, len(p.extents(o.Dst, o.DstOff, o.DstOff+o.Len)))
		}
	}
	return results, nil
}

// limit removes records of an inode that take too much memory, or are not needed any more.
func (p *Partial) limit(i *inode) {
	if i.xattrBytes > XattrsBundled {
		p.forgetKinds(inodeKey(i.Ino)[1:], keyXattr)
	}
	if i.Type == fs.TypeRegular && i.Used == 0 {
		delete(p.files, i.Ino)
	}
}

// countExtents notes that a file has got so many more extents, perhaps.
func (p *Partial) countExtents(ino fs.Ino, n int) {
	if m := p.files[ino]; m != nil {
		if m.extents += n; m.extents > fileExtentsMax {
			p.ForgetLayout(ino)
		}
	}
}

func appliesLocally(op fs.Op) bool {
	// partial: the leader decides all other operations
	switch o := op.(type) {
	case *fs.Create:
		return o.Parent != 0
	case *fs.Allocate:
		return o.Mode == fs.AllocatePlain
	case *fs.Link, *fs.Unlink, *fs.Rmdir, *fs.Rename, *fs.Setattr, *fs.Setxattr, *fs.Removexattr:
		return true
	}
	return false
}

// mountLedger is the ledger of a mount. It counts references to blobs, and leaves to the cluster
// what other records of the cluster decide.
type mountLedger struct{ refs *blobRefs }

func (mountLedger) checkNewIno(fs.Ino) error { return nil }
func (mountLedger) addInode(i *inode)        { i.counted = true }
func (mountLedger) addOrphan(*inode) error   { return nil }
func (mountLedger) dropOrphan(*inode) error  { return nil }

// joinTreeForLink leaves links between directories of quota trees to the cluster.
func (mountLedger) joinTreeForLink(i, dir *inode) error {
	beside := i.Nlink == 1 && i.parentDir == dir.Ino // the new name is next to the only one
	if !beside && (i.tree != 0 || dir.tree != 0) {
		return ErrUnknown
	}
	return nil
}

// joinTreeForRename leaves moves between quota trees to the cluster, and those of files with hard
// links in a tree. So it does with directories that move to another one: whether that makes a loop
// depends on all directories above.
func (mountLedger) joinTreeForRename(i, from, to *inode) error {
	if from != to && (i.IsDir() || from.tree != to.tree || i.tree != from.tree || i.tree != 0 && i.Nlink > 1) {
		return ErrUnknown
	}
	return nil
}

func (l mountLedger) checkMapping(e *fs.Extent) error {
	_, err := l.refs.blob(e.Blob)
	return err
}

func (l mountLedger) addReference(_ *inode, e *fs.Extent) error { return l.refs.change(e, 1) }
func (l mountLedger) dropReference(e *fs.Extent) error          { return l.refs.change(e, -1) }
