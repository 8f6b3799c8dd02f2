package redo

import (
	"cmp"
	"context"
	"fmt"

	"dfs/fs"
	"dfs/fs/vfs/dirty"
)

// extentsPerWrite bounds the extents of one Write operation.
const extentsPerWrite = 1024

// plan is a transaction that commits steps if the cluster is as they expect, and is refused
// otherwise.
type plan struct {
	*delivery
	ops     []fs.Op
	actors  fs.Actors
	checked map[fs.Ino]bool

	// Consecutive writes are joined, so that small ones do not each become an extent.
	written []*written
}

type written struct {
	ino      fs.Ino
	data     dirty.Segments
	killPriv bool
}

func (d *delivery) plan(ctx context.Context, steps []*step) (*plan, error) {
	p := &plan{delivery: d, checked: map[fs.Ino]bool{}}
	for _, s := range steps {
		// A session for a subtree or for some users may create only the inodes that were allocated
		// to it.
		if create, is := s.Op.(*fs.Create); is && d.isLate && d.cluster.Session().HidesFiles() {
			if err := d.renumber(ctx, create.Ino); err != nil {
				return nil, err
			}
		}
		p.checkVersions(s)
		if write, is := s.Op.(*fs.Write); is {
			p.addData(write)
			continue
		}
		p.endWrites()
		p.checkNames(s)
		if op := d.keepingCopyPrivate(s); op != nil {
			p.add(s.by, d.translate(op))
		}
	}
	p.endWrites()
	p.actors.Add(len(p.ops), fs.Actor{}) // the leader may add operations
	return p, nil
}

// keepingCopyPrivate returns what is left of a step without its changes to the rights of a conflict
// copy, or nil.
func (d *delivery) keepingCopyPrivate(s *step) fs.Op {
	if !changesRights(s.Op) || !d.bases[s.subject()].IsCopy {
		return s.Op
	}
	if set, is := s.Op.(*fs.Setattr); is {
		return changed(set, func(op *fs.Setattr) { op.Set &^= fs.SetMode | fs.SetUID | fs.SetGID })
	}
	return nil
}

func (p *plan) add(by fs.Actor, op fs.Op) {
	p.actors.Add(len(p.ops), by)
	p.ops = append(p.ops, op)
}

// checkVersions adds a Check for each file that the transaction has not touched yet. Even a rename
// needs one: its result would otherwise make a change of others look like the mount's own.
func (p *plan) checkVersions(s *step) {
	for _, ino := range s.inos() {
		if b := p.bases[ino]; p.isLate && b.Type != fs.TypeDir && !b.IsNew && !b.IsForeign && !p.checked[ino] {
			p.ops = append(p.ops, &fs.Check{Ino: p.at(ino), Version: b.Version})
		}
		p.checked[ino] = true
	}
}

func (p *plan) checkNames(s *step) {
	if e := s.Op.Effects(); !e.NewNames {
		for i, name := range e.Names {
			switch place, dir := p.placeOf(name), p.seen[name.Dir]; {
			case !p.isOld:
				p.ops = append(p.ops, &fs.CheckName{Parent: place.Dir, Name: place.Name, Ino: p.at(s.Was[i])})
			case p.isLate && place.Dir == dir.Ino: // examine has looked the name up since
				p.ops = append(p.ops, &fs.Check{Ino: dir.Ino, Version: dir.Version})
			}
		}
	}
}

func (p *plan) addData(op *fs.Write) {
	var w *written
	for _, earlier := range p.written {
		if earlier.ino == op.Ino {
			w = earlier
		}
	}
	if w == nil {
		w = &written{ino: op.Ino}
		p.written = append(p.written, w)
	}
	w.data.Write(op.Extents[0].Off, op.Extents[0].Data, fs.BlobMax)
	w.killPriv = w.killPriv || op.KillPriv
}

// endWrites adds the writes since the last other step.
func (p *plan) endWrites() {
	for _, w := range p.written {
		for _, op := range writesOf(p.at(w.ino), w.data, p.bases[w.ino].WrittenAt, w.killPriv) {
			p.add(fs.Actor{}, op)
		}
	}
	p.written = nil
}

// writesOf returns the operations that write data to a file.
func writesOf(ino fs.Ino, data dirty.Segments, t fs.Time, killPriv bool) (ops []fs.Op) {
	for _, run := range data.Runs(fs.SizeMax, extentsPerWrite) {
		op := &fs.Write{Ino: ino, Time: t, KillPriv: killPriv}
		for _, s := range run {
			op.Extents = append(op.Extents, fs.Extent{Off: s.Off, Len: uint64(len(s.Data)), Data: s.Data})
		}
		ops = append(ops, op)
	}
	return ops
}

// at returns the inode that takes the changes of an inode in the cluster.
func (d *delivery) at(ino fs.Ino) fs.Ino {
	if b := d.bases[ino]; b != nil {
		return cmp.Or(b.Stand, ino)
	}
	return ino
}

// placeOf returns what a name of the mount is in the cluster.
func (d *delivery) placeOf(name fs.Name) fs.Name {
	return cmp.Or(d.places[name], fs.Name{Dir: d.at(name.Dir), Name: name.Name})
}

// renumber gives a new inode another number. Programs that have it open get ErrStale.
func (d *delivery) renumber(ctx context.Context, ino fs.Ino) error {
	stand, err := d.cluster.NewIno(ctx)
	if err == nil {
		d.update(ino, func(b *base) { b.Stand = stand })
	}
	return err
}

// translate returns an operation with the cluster's inodes and names in place of the mount's.
func (d *delivery) translate(op fs.Op) fs.Op {
	name := func(dir *fs.Ino, name *string) {
		place := d.placeOf(fs.Name{Dir: *dir, Name: *name})
		*dir, *name = place.Dir, place.Name
	}
	// partial: the journal has no other operations
	switch op := op.(type) {
	case *fs.Create:
		return changed(op, func(op *fs.Create) {
			op.Ino = d.at(op.Ino)
			name(&op.Parent, &op.Name)
		})
	case *fs.Link:
		return changed(op, func(op *fs.Link) {
			op.Ino = d.at(op.Ino)
			name(&op.Parent, &op.Name)
		})
	case *fs.Unlink:
		return changed(op, func(op *fs.Unlink) { name(&op.Parent, &op.Name) })
	case *fs.Rmdir:
		return changed(op, func(op *fs.Rmdir) { name(&op.Parent, &op.Name) })
	case *fs.Rename:
		return changed(op, func(op *fs.Rename) {
			name(&op.Parent, &op.Name)
			name(&op.NewParent, &op.NewName)
		})
	case *fs.Setattr:
		return changed(op, func(op *fs.Setattr) { op.Ino = d.at(op.Ino) })
	case *fs.Allocate:
		return changed(op, func(op *fs.Allocate) { op.Ino = d.at(op.Ino) })
	case *fs.Setxattr:
		return changed(op, func(op *fs.Setxattr) { op.Ino, op.Flags = d.at(op.Ino), 0 }) // the mount has checked the flags
	case *fs.Removexattr:
		return changed(op, func(op *fs.Removexattr) { op.Ino = d.at(op.Ino) })
	}
	panic(fmt.Sprintf("the redo log has a %T", op))
}

// changed returns a changed copy of an operation.
func changed[T any](op *T, change func(*T)) *T {
	op = new(*op)
	change(op)
	return op
}
