package vfs

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"dfs/fs"
	"dfs/fs/vfs/journal"
	"dfs/fs/vfs/writeback"
)

// Guard is a precondition of a change. It is checked when the change is applied: if the inode is
// not at Version then, the change is refused with fs.ErrConflict.
type Guard struct {
	Ino     fs.Ino
	Version uint64
	// Name, if it is set, is checked instead of Version. The change is refused with fs.ErrStale unless
	// the name refers to Ino; with Ino 0, unless it is missing. Only UnlinkIf, RmdirIf, RemoveTree and the
	// renames that take Guards support that, for their own names.
	Name fs.Name
}

func (g Guard) isOfName() bool { return g.Name.Dir != 0 }

// Guards are preconditions that must all hold.
type Guards []Guard

// before puts the guards before operations, in the same transaction. Those of names come first.
func (g Guards) before(ops ...fs.Op) []fs.Op {
	all := make([]fs.Op, 0, len(g)+len(ops))
	for _, one := range g {
		if one.isOfName() {
			all = append(all, &fs.CheckName{Parent: one.Name.Dir, Name: one.Name.Name, Ino: one.Ino})
		}
	}
	for _, one := range g {
		if !one.isOfName() {
			all = append(all, &fs.Check{Ino: one.Ino, Version: one.Version})
		}
	}
	return append(all, ops...)
}

// KeepNames keeps other mounts from changing the names in some directories until the caller calls
// release. Calls on this mount go on. A mount that needs one of the directories waits for at most a quarter
// of the session's time-out; then the names may change after all. So a change still needs its Guards.
func (f *FS) KeepNames(ctx context.Context, dirs ...fs.Ino) (release func(), err error) {
	ctx, cancel := context.WithTimeout(f.client.Begin(ctx), f.cfg.OpTimeout)
	defer cancel()
	dirs = journal.Distinct(slices.Clone(dirs))
	for {
		done, held, err := f.client.Acquire(ctx, dirs...)
		if err != nil {
			return nil, err
		}
		release, kept := f.cache.KeepLeases(dirs)
		done()
		if kept {
			return release, nil
		}
		if !held || ctx.Err() != nil { // otherwise the release of a lease has just begun
			return nil, fmt.Errorf("no lease on directories %v: %w", dirs, fs.ErrUnavailable)
		}
	}
}

// AwaitHolders returns when each mount that had a lease on the inode of one of the names has given
// it back, or has lost its session. Call it before KeepNames, which ends sooner than a dead mount's
// leases. It reports no error: the change that follows does.
func (f *FS) AwaitHolders(ctx context.Context, names ...fs.Name) {
	ctx, cancel := context.WithTimeout(f.client.Begin(ctx), f.cfg.OpTimeout)
	defer cancel()
	for _, name := range names {
		a, err := f.Lookup(ctx, name.Dir, name.Name)
		if err != nil {
			continue
		}
		if done, _, err := f.client.Acquire(ctx, a.Ino); err == nil {
			done()
		}
	}
}

// doGuarded is Writer.DoAfter with guards.
func (f *FS) doGuarded(ctx context.Context, needs writeback.Data, g Guards, ops ...fs.Op) ([]fs.Result, error) {
	ctx = f.client.Begin(ctx)
	results, err := f.writer.DoAfter(ctx, needs, g.before(ops...)...)
	mayBeTooOld := errors.Is(err, fs.ErrNotSupported) || errors.Is(err, fs.ErrInvalid) // or cannot decode the operation
	if !mayBeTooOld || !slices.ContainsFunc(g, Guard.isOfName) {
		return results, err
	}
	return f.doWithoutNameChecks(ctx, needs, g, ops)
}

// doWithoutNameChecks is doGuarded for a cluster that does not know fs.CheckName. The mount checks
// the names itself, and the leader checks that their directories have not changed since.
func (f *FS) doWithoutNameChecks(ctx context.Context, needs writeback.Data, g Guards, ops []fs.Op) ([]fs.Result, error) {
	var dirs []fs.Ino
	for _, one := range g {
		if one.isOfName() {
			dirs = append(dirs, one.Name.Dir)
		}
	}
	dirs = journal.Distinct(dirs)
	if release, err := f.KeepNames(ctx, dirs...); err == nil { // otherwise the change reports an error that lasts
		defer release()
	}
	others := slices.DeleteFunc(slices.Clone(g), Guard.isOfName)
	var last Guards
	for {
		versions, err := f.checkNamesHere(ctx, dirs, g)
		if err != nil {
			return nil, err
		}
		if slices.Equal(versions, last) { // so the conflict had another cause
			return nil, fs.ErrConflict
		}
		results, err := f.writer.DoAfter(ctx, needs, slices.Concat(versions, others).before(ops...)...)
		if !errors.Is(err, fs.ErrConflict) {
			return results, err
		}
		last = versions
	}
}

// checkNamesHere checks the guards of names. It returns guards for the Versions that their
// directories had before.
func (f *FS) checkNamesHere(ctx context.Context, dirs []fs.Ino, g Guards) (versions Guards, err error) {
	for _, dir := range dirs {
		a, _, err := f.client.FetchAttr(ctx, dir)
		if err != nil {
			return nil, err
		}
		versions = append(versions, Guard{Ino: dir, Version: a.Version})
	}
	for _, one := range g {
		if !one.isOfName() {
			continue
		}
		a, _, err := f.client.Lookup(ctx, one.Name.Dir, one.Name.Name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if a.Ino != one.Ino {
			return nil, fs.ErrStale
		}
	}
	return versions, nil
}
