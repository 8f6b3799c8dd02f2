package catalog

import (
	"context"
	"fmt"

	"dfs/blob"
	"dfs/fs"
	"dfs/raftmeta/state"
)

// sessionOf returns the session that a request refers to, if it belongs to the caller. A session's
// epoch is the log index at which it was opened, and its owner and scope never change. So any state
// that has applied that index gives the right result.
func sessionOf(v state.View, id fs.SessionID, epoch fs.Epoch, caller fs.Owner) (*state.SessionRecord, error) {
	record, ok, err := v.Session(id)
	switch {
	case err != nil:
		return nil, err
	case !ok || record.Epoch != epoch:
		return nil, fmt.Errorf("session %d: %w", id, fs.ErrFenced)
	case record.Owner != caller:
		return nil, fmt.Errorf("session %d belongs to another certificate: %w", id, fs.ErrPermission)
	}
	return &record, nil
}

// MayStage implements Catalog.
func (l *Local) MayStage(ctx context.Context, caller fs.Owner, tx blob.Tx) error {
	return l.view(ctx, uint64(tx.Epoch), func(v state.View, _ Position) error {
		s, err := sessionOf(v, tx.ID.Session, tx.Epoch, caller)
		if err == nil && s.ReadOnly {
			err = fs.ErrReadOnly
		}
		return err
	})
}

// MayGet implements Catalog.
func (l *Local) MayGet(ctx context.Context, r *Read) (*Grant, error) {
	g, file := &Grant{}, &r.File
	err := l.view(ctx, max(uint64(file.Epoch), file.Index), func(v state.View, _ Position) error {
		s, err := sessionOf(v, file.Session, file.Epoch, r.Caller)
		if err == nil {
			err = v.As(s).CheckRead(file.Ino)
		}
		if err != nil {
			return err
		}
		maps, err := v.Maps(file.Ino, file.Off, r.Blob, r.Off, r.N)
		if err == nil && !maps {
			err = fs.ErrAccess // the same error as for files that are outside or do not exist
		}
		if err != nil {
			return fmt.Errorf("inode %d: %w", file.Ino, err)
		}
		var found bool
		if g.Blob, found, err = v.Blob(r.Blob); err == nil && !found {
			err = fmt.Errorf("a file maps blob %s, but the metadata has no record of the blob: %w", r.Blob, fs.ErrCorrupt)
		}
		if err == nil && file.Off >= uint64(r.Off) {
			g.Whole, err = v.Maps(file.Ino, file.Off-uint64(r.Off), r.Blob, 0, g.Blob.Length)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return g, nil
}
