package redo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"dfs/fs"
)

// This file decides what becomes of a step if others have changed what it is about. Their work
// stays as it is. See DESIGN.md, "Conflicts".

// Conflict is the error for a change that has met one of another mount. It wraps no error of
// package fs, so programs get EIO.
type Conflict struct {
	Name fs.Name // that the mount had for the inode; zero if that is unknown
	// Copy is the name of the mount's version, in the same directory or in StandIn. If it is empty,
	// the change has no data, and is left out.
	Copy    string
	StandIn string // a directory at the root of the mount, because that of Name is gone
	DirPath string // of Name.Dir, if the change is from a saved log; the front end may not know it
	IsMixed bool   // where the mount has not written, the copy has the bytes of the other version, or zeros
}

func (c *Conflict) Error() string {
	if c.Copy == "" {
		return fmt.Sprintf("%q was also changed elsewhere, and stays as it is", c.Name.Name)
	}
	text := fmt.Sprintf("%q was also changed elsewhere; the version of this mount is %q", c.Name.Name, c.Copy)
	if c.StandIn != "" {
		text += fmt.Sprintf(", in %q at the root of the mount", c.StandIn)
	}
	if c.IsMixed {
		text += "; where this mount has not written, it has the bytes of the other version, or zeros"
	}
	return text
}

// needsLook reports whether a step must be examined before its first attempt.
func (d *delivery) needsLook(s *step) bool {
	e := s.Op.Effects()
	isMoved := func(name fs.Name) bool { return d.places[name].Dir != 0 }
	return slices.ContainsFunc(e.Names, isMoved) || slices.ContainsFunc(s.inos(), d.isForeign) || d.refusalOf(s) != nil ||
		slices.ContainsFunc(s.Was[:], d.isLiveCopy) || d.isLate && d.isOld && s.Was[0] != 0 ||
		d.isLate && changesRights(s.Op) && d.bases[s.subject()].Type == fs.TypeDir && !d.bases[s.subject()].IsNew
}

func (d *delivery) isForeign(ino fs.Ino) bool {
	return d.isLate && d.bases[ino] != nil && d.bases[ino].IsForeign
}

// isLiveCopy reports whether a conflict copy stands for a file that the mount has not removed.
func (d *delivery) isLiveCopy(ino fs.Ino) bool {
	return d.bases[ino] != nil && d.bases[ino].IsCopy && !d.bases[ino].IsUnnamed
}

// mayLoseName reports whether the mount may remove or replace a name of a file. A conflict copy keeps
// its last one, because the other hard links that the mount has seen lead to the version of others.
func (d *delivery) mayLoseName(ino fs.Ino) bool {
	return !d.isForeign(ino) && !(d.isLiveCopy(ino) && d.seen[ino].Nlink == 1)
}

func changesRights(op fs.Op) bool {
	// partial: no other operation does
	switch op := op.(type) {
	case *fs.Setattr:
		return op.Set&(fs.SetMode|fs.SetUID|fs.SetGID) != 0
	case *fs.Setxattr:
		return op.Name == fs.XattrACLAccess || op.Name == fs.XattrACLDefault
	case *fs.Removexattr:
		return op.Name == fs.XattrACLAccess || op.Name == fs.XattrACLDefault
	}
	return false
}

var errIncomplete = errors.New("earlier writes to the file are lost, so it does not get its new name")

// refusalOf returns an error if a step must be held back because the cluster has refused an earlier one.
// That is so if the step would give a name to a file that lacks data, or would change a name or remove
// an inode that the refused step needs when it is delivered later.
func (d *delivery) refusalOf(s *step) error {
	e := s.Op.Effects()
	for _, name := range e.Names {
		if err := d.lostNames[name]; err != nil {
			return err
		}
	}
	if err := d.anchored[s.unnamed()]; err != nil {
		return err
	}
	if _, isRename := s.Op.(*fs.Rename); len(e.Names) > 0 && !e.NewNames && !isRename {
		return nil
	}
	if len(e.Names) > 0 && e.Creates == 0 && d.bases[s.subject()].LacksData {
		return Refusal{errIncomplete}
	}
	for _, ino := range append(e.Changes, s.Was[0]) {
		if err := d.refused[ino]; err != nil && (d.bases[ino].IsNew || e.Data != 0 || len(e.Names) > 0 || !changesRights(s.Op)) {
			return err
		}
	}
	return nil
}

// examine looks at what a step is about, and prepares the next attempt. isDone says that the step
// needs none.
func (d *delivery) examine(ctx context.Context, s *step) (isDone bool, err error) {
	if err := d.refusalOf(s); err != nil {
		return false, err
	}
	for _, ino := range s.inos() {
		if err := d.inspect(ctx, ino); err != nil {
			return false, err
		}
	}
	rename, isRename := s.Op.(*fs.Rename)
	switch e := s.Op.Effects(); {
	case s.doesNothing():
		return true, nil
	case isRename:
		return d.examineRename(ctx, s, rename)
	case e.NewNames:
		return d.examineNewName(ctx, s, e.Names[0])
	case len(e.Names) > 0:
		return d.examineRemoval(ctx, s, e.Names[0])
	case e.Data != 0:
		return d.examineContent(ctx, s)
	}
	return d.examineAttributes(s), nil
}

// inspect finds out whether others have changed or removed an inode.
func (d *delivery) inspect(ctx context.Context, ino fs.Ino) error {
	a, err := d.cluster.Getattr(ctx, d.at(ino))
	if err != nil {
		return err
	}
	d.seen[ino] = a
	d.update(ino, func(b *base) {
		switch {
		case b.IsNew || b.IsForeign || b.Type == fs.TypeDir || a.Ino != 0 && a.Version == b.Version:
		case a.Ino != 0 && (!d.isLate || slices.Contains(d.ownTimes[ino], a.Ctime)): // the reply to a commit is lost
			b.learn(&a)
		default:
			b.IsForeign = true
		}
	})
	return nil
}

// isGone reports whether an inode had no name at the last look.
func (d *delivery) isGone(ino fs.Ino) bool { return d.seen[ino].Nlink == 0 }

// mayBeHidden reports whether an inode that seems to be deleted may only have left the reach of the
// session.
func (d *delivery) mayBeHidden(ino fs.Ino) bool {
	return d.isLate && d.seen[ino].Ino == 0 && d.cluster.Session().HidesFiles()
}

// mayChange reports whether the mount may add or remove a name of its own.
func (d *delivery) mayChange(name fs.Name) bool {
	return d.places[name].Dir != 0 || !d.isGone(name.Dir) && !d.isForeign(name.Dir)
}

func (d *delivery) examineNewName(ctx context.Context, s *step, name fs.Name) (isDone bool, err error) {
	ino := s.subject()
	_, creates := s.Op.(*fs.Create)
	switch {
	case creates && d.seen[ino].Ino != 0: // an earlier attempt has created it
		d.update(ino, func(b *base) { b.IsNew = false })
		return true, nil
	case !creates && d.isGone(ino):
		return d.leaveOut(s, name), nil
	}
	found, err := d.cluster.Lookup(ctx, d.placeOf(name))
	if err != nil || found == d.at(ino) {
		return err == nil, err
	}
	if found == 0 && d.mayChange(name) {
		return false, nil
	}
	return false, d.displace(ctx, s, name)
}

func (d *delivery) examineRemoval(ctx context.Context, s *step, name fs.Name) (isDone bool, err error) {
	ino := s.Was[0]
	found, err := d.cluster.Lookup(ctx, d.placeOf(name))
	switch isDir := d.bases[ino].Type == fs.TypeDir; {
	case err != nil:
		return false, err
	case found != d.at(ino) && (d.isGone(ino) && !d.mayBeHidden(ino) || !d.bases[ino].IsUnnamed):
		return true, nil // others have removed the name, too
	case found != d.at(ino) || !d.mayChange(name) || !isDir && !d.mayLoseName(ino):
		return d.leaveOut(s, name), nil
	}
	return false, nil
}

func (d *delivery) examineRename(ctx context.Context, s *step, op *fs.Rename) (isDone bool, err error) {
	from, to := fs.Name{Dir: op.Parent, Name: op.Name}, fs.Name{Dir: op.NewParent, Name: op.NewName}
	moved, err := d.cluster.Lookup(ctx, d.placeOf(from))
	if err != nil {
		return false, err
	}
	replaced, err := d.cluster.Lookup(ctx, d.placeOf(to))
	isExchange := op.Flags&fs.RenameExchange != 0
	isAsSeen := replaced == d.at(s.Was[1]) && d.mayChange(to)
	switch {
	case err != nil:
		return false, err
	case moved != d.at(s.Was[0]) && replaced == d.at(s.Was[0]): // it is there already
		return true, nil
	case moved != d.at(s.Was[0]) || !d.mayChange(from) || isExchange && !isAsSeen:
		if s.Was[1] != 0 { // it keeps its name
			d.report(Report{Ino: s.Was[1], Err: &Conflict{Name: to}})
		}
		return d.leaveOut(s, from), nil
	case isExchange || isAsSeen && (replaced == 0 || d.mayLoseName(s.Was[1])):
		if place := d.places[to]; place.Dir != 0 {
			d.conflict(s, d.describe(to, place))
		}
		if place := d.places[from]; place.Dir != 0 && isExchange {
			d.report(Report{Ino: s.Was[1], OfData: d.bases[s.Was[1]].Type == fs.TypeRegular, Err: d.describe(from, place)})
		}
		return false, nil
	}
	s.Was[1] = 0
	if replaced == 0 && d.mayChange(to) {
		return false, nil
	}
	return false, d.displace(ctx, s, to)
}

func (d *delivery) examineContent(ctx context.Context, s *step) (isDone bool, err error) {
	ino := s.subject()
	switch b, exists := d.bases[ino], d.seen[ino].Ino != 0; {
	case exists && !d.isForeign(ino):
		return false, nil
	case b.IsUnnamed && exists:
		d.tell(s, &Conflict{Name: (&base{Base: b}).name()}, true)
		return true, nil
	case b.IsUnnamed: // its open descriptors get ErrStale
		return true, nil
	case b.IsNew: // the cluster has refused its creation before the delivery
		d.refused[ino] = Refusal{fs.ErrNotExist}
		return false, d.refused[ino]
	}
	return false, d.fork(ctx, s)
}

func (d *delivery) examineAttributes(s *step) (isDone bool) {
	ino := s.subject()
	b, now := &base{Base: d.bases[ino]}, d.seen[ino]
	set, isSetattr := s.Op.(*fs.Setattr)
	isChanged := d.isForeign(ino)
	if b.Type == fs.TypeDir { // each new name changes its Version
		isChanged = d.isLate && changesRights(s.Op) && (now.Mode != b.Mode || now.UID != b.UID || now.GID != b.GID)
	}
	switch {
	case d.mayBeHidden(ino) && !b.IsUnnamed:
		return d.leaveOut(s, b.name())
	case now.Ino == 0, isChanged && isSetattr && set.Set == 0:
		return true
	case isChanged:
		return d.leaveOut(s, b.name())
	}
	return false
}

// displace chooses another place for the inode that a step gives a name to.
func (d *delivery) displace(ctx context.Context, s *step, name fs.Name) error {
	place, err := d.freePlace(ctx, name, d.bases[s.subject()])
	if err == nil {
		d.places[name] = place
		d.conflict(s, d.describe(name, place))
	}
	return err
}

// leaveOut reports a step that is not committed. It returns true.
func (d *delivery) leaveOut(s *step, name fs.Name) (isDone bool) {
	d.conflict(s, &Conflict{Name: name})
	return true
}

func (d *delivery) conflict(s *step, c *Conflict) { d.tell(s, c, c.Copy != "") }

// tell reports an error for the inode of a step, and for the directories of its names.
func (d *delivery) tell(s *step, err error, ofData bool) {
	ino := s.subject()
	d.report(Report{Ino: ino, OfData: ofData && d.bases[ino].Type == fs.TypeRegular, Err: err})
	for _, name := range s.Op.Effects().Names {
		d.report(Report{Ino: name.Dir, Err: err})
	}
}

// lose drops the first step, which the cluster has refused.
func (d *delivery) lose(s *step, refusal error) {
	e := s.Op.Effects()
	switch code := fs.CodeOf(refusal); {
	case code == fs.CodeNotEmpty:
		d.leaveOut(s, e.Names[len(e.Names)-1])
		d.finish(s)
		return
	case code == fs.CodeStale: // that would say that the file was removed, and that nobody misses the change
		d.tell(s, fmt.Errorf("%v: %w", refusal, fs.ErrFenced), e.Data != 0)
	default:
		d.tell(s, refusal, e.Data != 0)
	}
	d.log.deliveryMu.Lock()
	if ino := cmp.Or(e.Creates, e.Data); ino != 0 {
		d.refused[ino] = refusal
	}
	for _, name := range e.Names {
		d.lostNames[name], d.anchored[name.Dir] = refusal, refusal
	}
	if s.givesName() {
		d.anchored[s.subject()] = refusal
	}
	d.lost, s.entry.isLost = append(d.lost, s), true
	d.log.deliveryMu.Unlock()
	d.finish(s)
}
