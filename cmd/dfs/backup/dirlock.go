package backup

import (
	"context"
	"errors"
	"os"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/durable"
	"dfs/fs/retry"
)

// lockFile is an empty file that writers lock. The NFS and SMB clients of Linux do not send the lock of a
// directory to the server, so that one would not exclude other machines.
const lockFile = "writer.lock"

// lock locks the directory itself, too. That needs no space, and earlier versions know no other lock.
func (d dir) lock(ctx context.Context) (context.Context, func() error, error) {
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return nil, nil, err
	}
	f, err := durable.Lock(string(d))
	if err != nil {
		return nil, nil, err
	}
	unlockFile, err := d.lockForOtherMachines()
	if err != nil {
		return nil, nil, errors.Join(err, durable.Unlock(f))
	}
	locked, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		for retry.Sleep(locked, time.Second) == nil {
			if d.isReplaced(f) {
				cancel(errPlaceGone)
			}
		}
	})
	return locked, func() error {
		cancel(nil)
		watching.Wait()
		return errors.Join(unlockFile(), durable.Unlock(f))
	}, nil
}

// lockForOtherMachines locks lockFile. It fails only if another process has that lock: a full or
// read-only disk, or a server without locks, must not stop the commands.
func (d dir) lockForOtherMachines() (unlock func() error, _ error) {
	f, err := durable.Lock(d.in(lockFile))
	if errors.Is(err, fs.ErrBusy) {
		return nil, err
	}
	if err != nil {
		return func() error { return nil }, nil
	}
	d.giveToOwner(f, lockFile)
	return func() error {
		if _, err := os.Stat(d.in(clusterFile)); errors.Is(err, os.ErrNotExist) && isEmpty(f) {
			_ = os.Remove(f.Name()) // the directory has not become a place; a leftover does no harm
		}
		return durable.Unlock(f)
	}, nil
}

func isEmpty(f *os.File) bool {
	info, err := f.Stat()
	return err == nil && info.Size() == 0
}

// isReplaced reports whether the path certainly no longer leads to the open directory. If its disk was
// unmounted, further writes would fill the disk below the mount point.
func (d dir) isReplaced(opened *os.File) bool {
	was, err := opened.Stat()
	if err != nil {
		return false // the writes fail, too
	}
	now, err := os.Stat(string(d))
	return errors.Is(err, os.ErrNotExist) || err == nil && !os.SameFile(was, now)
}
