package vfs

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/internal/savedwork"
	"dfs/fs/vfs/redo"
	"dfs/fs/vfs/savedlog"
)

// This file saves the work that a mount must drop, and delivers saved work. See redo/DESIGN.md, "Saved
// work".

// SavedStatus names the directories with saved work that a mount has not delivered.
type SavedStatus = savedwork.Status

// DeliverSaved delivers the work that this mount and earlier ones have saved in Config.RescueDirs, until
// ctx ends. It calls idle each time that it has tried all work which is due. It must have returned
// before Leave, Close, and the next DeliverSaved.
func (f *FS) DeliverSaved(ctx context.Context, idle func()) { f.rescuer.logs.Run(ctx, idle) }

// SavedStatus returns what DeliverSaved has left to do.
func (f *FS) SavedStatus() SavedStatus { return f.rescuer.logs.Status() }

// isTemporary reports whether work that is dropped for a cause can be delivered later, without a
// person's help.
func isTemporary(cause error) bool {
	return fs.LacksRoom(cause) || errors.Is(cause, fs.ErrClosed) || errors.Is(cause, redo.ErrFatal)
}

// needsLog reports whether a rescue gets a log. A mount whose certificate is refused keeps its work.
// For another cluster, or for other users, the numbers and rights in a log would be wrong.
func (r *rescuer) needsLog(cause error) bool {
	return r.redo != nil && cause != errRefused && !errors.Is(cause, fs.ErrWrongCluster) &&
		!errors.Is(cause, client.ErrOtherSquash)
}

// keep implements writeback.Config.Keep.
func (r *rescuer) keep(work savedlog.Work, cause error) bool {
	// The file is gone. That was a removal, unless its creation is saved.
	isGone := errors.Is(cause, fs.ErrStale) || errors.Is(cause, fs.ErrNotExist)
	isSaved := func(b savedlog.Base) bool { return r.logs.Has(b.Ino) }
	if !r.needsLog(cause) || isGone && !slices.ContainsFunc(work.Bases, isSaved) {
		return false
	}
	work.Paths = r.pathsOf(work.Bases)
	err := r.logs.Keep(work)
	if errors.Is(err, fs.ErrClosed) && (isTemporary(cause) || isGone) { // the work has no file to copy
		r.start(nil, cause)
		err = r.logs.Keep(work)
	}
	if err != nil && !errors.Is(err, fs.ErrClosed) {
		r.cfg.Logger.Error("cannot save unsynced work on the local disk; put its copies back with dfs rescue", "err", err)
	}
	return err == nil
}

// pathsOf returns savedlog.Work.Paths.
func (r *rescuer) pathsOf(bases []savedlog.Base) map[fs.Ino]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	paths := map[fs.Ino]string{}
	for _, b := range bases {
		dir := b.Name.Dir
		if b.Type == fs.TypeDir {
			dir = b.Ino
		}
		if _, has := paths[dir]; !has && dir != 0 {
			paths[dir] = r.pathOf(dir)
		}
	}
	return paths
}

// deliverLog implements savedwork.Config.Deliver. It starts a second mount, which has the saved work as
// the backlog of an ended session. To this mount and its programs, that is just another machine.
func (e *engine) deliverLog(ctx context.Context, meta fs.Meta, blobs Blobs, log *savedlog.Log) error {
	state, err := log.Read()
	if err != nil {
		return err
	}
	cfg := Config{Mount: e.cfg.Mount, InlineMax: e.cfg.InlineMax, OpTimeout: e.cfg.softTimeout, Now: e.cfg.Now,
		Boottime: e.cfg.Boottime, Faults: e.cfg.Faults, Logger: slog.New(slog.DiscardHandler), isForSavedWork: true}
	cfg.Mount.Path, cfg.Mount.Courteous = "saved work of "+cfg.Mount.Path, false
	second, err := assemble(ctx, cfg, meta, blobs, ledger.Private(), func(cfg client.Config) (*client.Client, error) {
		return client.After(cfg, &ledger.Sessions{Latest: state.Origin.Session, Abandoned: state.Ended}), nil
	})
	if err != nil {
		return err
	}
	defer second.Close(ctx) // the log has all that is not delivered
	work := state.Work()
	if err := second.writer.LoadSaved(work, log.Advance); err != nil {
		return err
	}
	refusals := make(chan error, 1)
	second.OnLoss(func(ino fs.Ino, err error) {
		if c, is := errors.AsType[*Conflict](err); is {
			named := *c
			named.DirPath = work.Paths[c.Name.Dir]
			e.writer.ReportConflict(ino, &named)
		} else if len(refusals) == 0 { // the table of losses makes one call at a time
			refusals <- err
		}
	})
	second.start(nil)
	if _, err := second.client.AwaitSession(ctx); err != nil || len(refusals) == 0 {
		return err
	}
	return <-refusals
}
