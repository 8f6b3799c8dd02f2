package state

import (
	"errors"
	"math"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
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

// Permit returns the refusal that the cluster would give for operations because of a session's Squash.
// It does not look at the directories above their inodes. ErrUnknown: a record is missing.
func (p *Partial) Permit(s fs.Squash, ops []fs.Op) error {
	if !s.On() {
		return nil
	}
	if len(ops) != 1 { // an operation may depend on an earlier one
		return ErrUnknown
	}
	defer p.rules.Reset()
	return p.rules.Squashed(s).Permit(ops[0])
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
	ns.ExtentsLeft, ns.InlineMax = extentsMax, p.inlineMax
	defer func() {
		ns.Reset()
		refs.reset()
	}()
	for _, b := range blobs {
		refs.learn(b)
	}
	results := make([]fs.Result, 0, len(ops))
	for _, op := range ops {
		if o, is := op.(*fs.Create); is && o.Parent == 0 && o.Near != 0 { // the cluster chooses its directory
			return nil, ErrUnknown
		}
		r, err := ns.Apply(op, 0)
		if errors.Is(err, ErrUnknown) {
			return nil, ErrUnknown
		}
		if err != nil {
			return nil, err
		}
		results = append(results, r.Result())
	}
	if err := refs.store(); err != nil {
		return nil, err
	}
	for _, i := range ns.Loaded {
		if i.Type != fs.TypeRegular || i.Used == 0 {
			continue
		}
		if old := p.inodes[i.Ino]; old == nil || old.Used == 0 {
			p.learnWritten(i.Ino)
		} else if p.files[i.Ino] == nil && i.Used > old.Used {
			// A write behind the end needs no other extents. Without an entry in files, its extent would
			// never be removed, and would show in a later hole.
			p.files[i.Ino] = &fileMap{}
		}
	}
	if err := ns.KV.Flush(p); err != nil {
		return nil, err
	}
	for _, i := range ns.Loaded {
		if i.Dirty {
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
			p.countExtents(o.Ino, o.Extents)
		case *fs.Clone:
			p.countExtents(o.Dst, p.extents(o.Dst, o.DstOff, o.DstOff+o.Len))
		}
	}
	return results, nil
}

// limit removes records of an inode that take too much memory, or are not needed any more.
func (p *Partial) limit(i *record.Inode) {
	if i.XattrBytes > XattrsBundled {
		p.forgetKinds(record.InodeKey(i.Ino)[1:], record.KeyXattr)
	}
	if i.Type == fs.TypeRegular && i.Used == 0 {
		delete(p.files, i.Ino)
	}
}

// countExtents notes that a file has got some extents, and forgets a layout that has become too large.
func (p *Partial) countExtents(ino fs.Ino, added []fs.Extent) {
	m := p.files[ino]
	if m == nil {
		return
	}
	if m.extents += weigh(added); m.extents > fileExtentsMax { // but many may have replaced each other
		if m.extents = weigh(p.extents(ino, 0, math.MaxUint64)); m.extents > fileExtentsMax/2 {
			p.ForgetLayout(ino)
		}
	}
}

func weigh(list []fs.Extent) (extents int) {
	for i := range list {
		extents += 1 + len(list[i].Data)/inlineBytesPerExtent
	}
	return extents
}

func appliesLocally(op fs.Op) bool {
	// partial: the leader decides all other operations
	switch o := op.(type) {
	case *fs.Create:
		return o.Parent != 0
	case *fs.Allocate:
		return o.Mode == fs.AllocatePlain
	case *fs.Setattr:
		return o.Set&fs.SetTail == 0
	case *fs.Link, *fs.Unlink, *fs.Rmdir, *fs.Rename, *fs.Setxattr, *fs.Removexattr:
		return true
	}
	return false
}

// mountLedger is the ledger of a mount. It counts references to blobs, and leaves to the cluster
// what other records of the cluster decide.
type mountLedger struct{ refs *blobRefs }

func (mountLedger) CheckNewIno(fs.Ino) error { return nil }

func (mountLedger) CountInode(i *record.Inode) { i.Counted = true }

func (mountLedger) AddOrphan(*record.Inode) error { return nil }

func (mountLedger) DropOrphan(*record.Inode) error { return nil }

func (mountLedger) KeepName(_, _ *record.Inode, _ string, _ fs.Time) error { return nil }

// JoinTreeForLink leaves links between directories of quota trees to the cluster.
func (mountLedger) JoinTreeForLink(i, dir *record.Inode) error {
	if i.Nameless && i.ParentDir != 0 { // no lease covers the count of orphans in that directory
		return ErrUnknown
	}
	beside := i.Nlink == 1 && i.ParentDir == dir.Ino // the new name is next to the only one
	if !beside && (i.Tree != 0 || dir.Tree != 0) {
		return ErrUnknown
	}
	return nil
}

// JoinTreeForRename leaves moves between quota trees to the cluster, and those of files with hard
// links in a tree. So it does with directories that move to another one: whether that makes a loop
// depends on all directories above.
func (mountLedger) JoinTreeForRename(i, from, to *record.Inode) error {
	if from != to && (i.IsDir() || from.Tree != to.Tree || i.Tree != from.Tree || i.Tree != 0 && i.Nlink > 1) {
		return ErrUnknown
	}
	return nil
}

func (l mountLedger) CheckMapping(e *fs.Extent) error {
	_, err := l.refs.blob(e.Blob)
	return err
}

func (l mountLedger) AddReference(_ *record.Inode, e *fs.Extent) error { return l.refs.change(e, 1) }

func (l mountLedger) DropReference(e *fs.Extent) error { return l.refs.change(e, -1) }
