package vfs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
)

// This file serves a front end that tells programs of the changes by other mounts.

// StillWriting is fs.WriterChecker.CheckWriter under the mount's session. It also works with a leader of
// an older version. Then it takes seconds, a file counts while any other mount has it open, and Index is 0.
func (f *FS) StillWriting(ctx context.Context, writer fs.SessionID, inos []fs.Ino) (fs.Writing, error) {
	s, err := f.awaitSession(ctx)
	if err != nil {
		return fs.Writing{}, err
	}
	if w, err := f.client.CheckWriter(ctx, s, writer, inos); !errors.Is(err, fs.ErrNotSupported) {
		return w, err
	}
	// A mount reports a file that it has opened under a lease with its next keepalive. Two are due by then.
	if err := retry.Sleep(ctx, s.Timeout()/5); err != nil {
		return fs.Writing{}, err
	}
	defer f.client.Pins.ReportNow() // another mount that asks would take these pins for a writer's
	var w fs.Writing
	for _, ino := range inos {
		open, err := f.isOpenElsewhere(ctx, ino)
		if err != nil && !slices.Contains([]fs.Code{fs.CodeNotExist, fs.CodeStale, fs.CodeAccess}, fs.CodeOf(err)) {
			return fs.Writing{}, fmt.Errorf("ask whether inode %d is open: %w", ino, err)
		}
		if open {
			w.Inos = append(w.Inos, ino)
		}
	}
	return w, nil
}

func (f *FS) isOpenElsewhere(ctx context.Context, ino fs.Ino) (bool, error) {
	if _, err := f.client.Hold(ctx, ino, false); err != nil {
		return false, err
	}
	defer f.client.Pins.Release(ino)
	if _, err := f.client.ReportPin(ctx, ino); err != nil {
		return false, err
	}
	return f.locks.IsOpenElsewhere(ctx, ino)
}

// FreezeAttr returns the attributes of a file, and keeps other mounts from changing it until thaw is called,
// or for at most limit. thaw may be called twice. ErrBusy: other mounts change the file all the time.
func (f *FS) FreezeAttr(ctx context.Context, ino fs.Ino, limit time.Duration) (a fs.Attr, thaw func(), err error) {
	for try := range coverTries {
		if _, _, err := f.client.LeasedAttr(ctx, ino); err != nil {
			return fs.Attr{}, nil, err
		}
		if f.cache.Freeze(ino) {
			end := time.AfterFunc(limit, func() { f.cache.Thaw(ino) })
			thaw = func() {
				if end.Stop() {
					f.cache.Thaw(ino)
				}
			}
			if a, _, ok := f.Known(ino); ok {
				return a, thaw, nil
			}
			thaw()
		}
		_ = retry.Sleep(ctx, time.Duration(try)*time.Millisecond) // the next request notices the end of ctx
	}
	return fs.Attr{}, nil, fmt.Errorf("keep a lease on inode %d: %w", ino, fs.ErrBusy)
}
