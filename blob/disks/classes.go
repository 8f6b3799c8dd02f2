package disks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"dfs/blob"
	"dfs/fs"
)

// classOf returns the class of a store's disk.
func classOf(store Store) string {
	if c, ok := store.(interface{ Class() string }); ok {
		return c.Class()
	}
	return fs.ClassOther
}

// preferClass moves the disks of a class to the front, unless they hang.
func preferClass(list []member, class string) {
	if class == "" {
		return
	}
	front := 0
	for i, m := range list {
		if m.class == class && !m.store.Hangs() {
			copy(list[front+1:i+1], list[front:i])
			list[front], front = m, front+1
		}
	}
}

func spaceOf(m member, u *blob.Usage) fs.ClassSpace {
	space := fs.ClassSpace{Class: m.class, TotalBytes: u.TotalBytes, FreeBytes: u.FreeingBytes}
	if !u.ReadOnly {
		space.FreeBytes += u.FreeBytes
	}
	return space
}

// Classes returns the space of each class, without the disks that are being drained. It is zero while a
// disk is being opened.
func (s *Set) Classes(ctx context.Context) (all fs.NodeClasses) {
	open, complete := s.working()
	var spaces filesystemSpaces
	for _, m := range open {
		if u, err := m.store.Usage(ctx); err == nil && complete && !m.draining {
			spaces.add(s.deviceOf(m, &u), spaceOf(m, &u))
		}
	}
	for _, space := range spaces {
		all.Add(space.ClassSpace)
	}
	return all
}

// Place moves the copy of a blob to a disk of a class, and reports whether it has. ErrNoSpace: the
// node has no such disk in use, or they are all full.
func (s *Set) Place(ctx context.Context, info *fs.BlobInfo, class string) (moved bool, err error) {
	open, _ := s.working()
	order(open, info.ID)
	targets := slices.DeleteFunc(slices.Clone(open), func(m member) bool { return m.class != class || m.draining })
	if len(targets) == 0 {
		return false, fmt.Errorf("this node uses no disk of class %s: %w", class, fs.ErrNoSpace)
	}
	for _, from := range open {
		if from.class == class || !from.mayHave(info.ID) {
			continue
		}
		switch _, failed := from.store.Get(ctx, info, 0, 1); {
		case failed == nil:
			failed = s.moveToAny(ctx, from, targets, info.ID)
			moved, err = moved || failed == nil, cmp.Or(err, failed)
		case errors.Is(failed, fs.ErrCorrupt):
			s.cfg.Bad(info.ID)
			fallthrough
		case !errors.Is(failed, fs.ErrNotExist):
			err = cmp.Or(err, fmt.Errorf("disk %s: %w", from.path, failed))
		}
	}
	return moved, err
}

func (s *Set) moveToAny(ctx context.Context, from member, targets []member, id fs.BlobID) error {
	err := fmt.Errorf("the disks of class %s are full: %w", targets[0].class, fs.ErrNoSpace)
	for _, to := range targets {
		u, failed := to.store.Usage(ctx)
		if failed == nil && spaceOf(to, &u).IsFull() {
			continue
		}
		if failed = cmp.Or(failed, to.admit(ctx)); failed == nil {
			failed = s.transfer(ctx, from, to, id, func() {}) // the caller compresses the copy
		}
		if err = failed; err == nil || ctx.Err() != nil {
			break
		}
	}
	return err
}
