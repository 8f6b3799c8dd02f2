package dentries

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/procfs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/retry"
)

// lockWaitMin is how long Expire waits for the directory's lock although the names have timed out.
const lockWaitMin = 100 * time.Millisecond

// Expire is called before each reply that may let the kernel cache the attributes of a directory. It
// returns when the thread can use no dropped name. If done is false, such names remain, and the kernel
// may not cache the attributes.
func (t *Table) Expire(r *protocol.Request) (done bool, err error) {
	t.mu.Lock()
	dropped := t.isDropped(r.Ino())
	t.mu.Unlock()
	if !dropped {
		return true, nil
	}
	r.MayWait()
	if t.conn.Can.Walks && !procfs.MayWalkPath("/proc", r.Pid) && !t.mayExpireEarly(r) {
		return false, nil
	}
	return t.expire(r, r.Ino())
}

// mayExpireEarly reports whether a thread that uses none of the dropped names can wait for them anyway.
// The holder of the directory's lock may wait for a helper.
func (t *Table) mayExpireEarly(r *protocol.Request) bool {
	if _, gone := t.conn.FS.SinceContact(); gone || r.Pid == 0 || t.conn.IsHelper(r.Pid) {
		return false
	}
	r.MayWait()
	return procfs.OnlyReads("/proc", r.Pid)
}

func (t *Table) expire(r *protocol.Request, ino fs.Ino) (done bool, err error) {
	t.mu.Lock()
	if !t.isDropped(ino) {
		t.mu.Unlock()
		return true, nil
	}
	d := t.dirs[ino]
	replies := slices.Clone(d.replies)
	t.mu.Unlock()
	ctx, cancel := r.DespiteRefusal()
	defer cancel()
	if err := t.awaitOutdated(ctx, r, replies); err != nil {
		return false, err
	}
	t.mu.Lock()
	until := d.until
	t.mu.Unlock()

	for t.wouldBlockStatus(ino) {
		if time.Now().After(until) {
			return false, nil
		}
		if err := retry.Sleep(ctx, lockWaitMin); err != nil {
			return false, err
		}
	}
	waiting, stop := context.WithCancel(context.Background())
	expired := make(chan error, 1)
	go func() { expired <- t.expireNames(waiting, ino, d) }() // it returns when the connection ends, at the latest
	select {
	case err = <-expired:
	case <-ctx.Done():
		err = ctx.Err()
	case now := <-time.After(max(time.Until(until), lockWaitMin)):
		t.mu.Lock()
		t.removeTimedOut(ino, d, now)
		if until.After(r.Start) {
			t.lastDrop[ino] = lastDrop{at: now, uncached: true}
		}
		t.mu.Unlock()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	stop()
	return !t.isDropped(ino), err
}

// wouldBlockStatus reports whether a notification could wait for the root's lock until an outage ends.
// The LOOKUP of the status directory would wait behind it.
func (t *Table) wouldBlockStatus(ino fs.Ino) bool {
	_, gone := t.conn.FS.SinceContact()
	return gone && ino == t.conn.FS.Root() && t.conn.RootReaders.Load() > 0
}

// expireNames keeps the records of names that a reply may make valid again. It removes none after ctx has
// ended, because without a request in flight, the ledger may belong to the next process.
func (t *Table) expireNames(ctx context.Context, ino fs.Ino, d *directory) error {
	d.expiring.Lock()
	defer d.expiring.Unlock()
	t.mu.Lock()
	names := maps.Clone(d.names)
	t.mu.Unlock()
	for name, e := range names {
		if err := t.kernel.ExpireName(ino, name); err != nil {
			return fmt.Errorf("invalidate the name %q in the kernel: %w", name, err)
		}
		t.mu.Lock()
		if ctx.Err() == nil && d.names[name] == e && !d.isPending(name) {
			t.remove(ino, d, name)
		}
		t.mu.Unlock()
	}
	return nil
}
