package storage

import (
	"fmt"
	"slices"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/raftmeta/state"
)

// ClassPolicies are policies for the classes that the drives have.
var ClassPolicies = []fs.Policy{{Class: fs.ClassSSD}, {Class: fs.ClassHDD}, {Class: fs.PolicyAny, OldClass: fs.PolicyAny},
	{Class: fs.ClassSSD, OldAfter: 3 * time.Second, OldClass: fs.ClassHDD},
	{Class: fs.ClassSSD, OldAfter: time.Hour, OldClass: fs.ClassHDD}} // this data leaves only early

// classOfDrive gives two nodes of three a fast first drive.
func classOfDrive(node, drive int) string {
	if drive == 0 && node%3 != 2 {
		return fs.ClassSSD
	}
	return fs.ClassHDD
}

func (o *openDrive) Class() string { return o.d.class }

func (n *node) hasClass(class string) bool {
	return slices.ContainsFunc(n.drives, func(d *drive) bool { return d.class == class })
}

// checkClass fails the run if a repair or a heal asks for a class that the blob has never wanted.
func (w watchedStore) checkClass(tx blob.Tx, b *blob.Blob) {
	if tx.ID.Session != blob.RepairSession && tx.ID.Session != blob.HealSession {
		return
	}
	for index := w.p.s.index(); index > 0; index-- {
		if r := needed(w.p.s.at(index).View, b.ID); r != nil && r.Class() == b.Class {
			return
		}
	}
	w.failf("class: node %s gets a copy of blob %v for the class %q", w.p.id, b.ID, b.Class)
}

// wrongClass describes a blob that is too young for its age, or has a copy that could be on its class.
func (s *Nodes) wrongClass() error {
	for _, r := range neededBlobs(s.View()) {
		if r.YoungKey() != nil && time.Since(s.at(r.Index).Time) > 2*r.Policy.OldAfter {
			return fmt.Errorf("class: blob %v does not get old: %+v", r.ID, r)
		}
		if r.Class() != "" && !s.isOnItsClass(&r) {
			return fmt.Errorf("class: blob %v is not on disks of class %s: %+v", r.ID, r.Class(), r)
		}
	}
	return nil
}

func (s *Nodes) isOnItsClass(r *state.BlobRecord) bool {
	class, holders := r.Class(), s.holders(&r.BlobInfo)
	isWrong := func(d *drive) bool { return d.class != class && d.copies[r.ID] != nil }
	for _, n := range holders {
		couldReplace := func(other *node) bool {
			return other.hasClass(class) && other.heard.Zone == n.heard.Zone && !slices.Contains(holders, other)
		}
		if n.hasClass(class) && slices.ContainsFunc(n.drives, isWrong) ||
			!n.hasClass(class) && !r.InStripe() && r.Policy.Zones() == nil && slices.ContainsFunc(s.members, couldReplace) {
			return false
		}
	}
	return true
}
