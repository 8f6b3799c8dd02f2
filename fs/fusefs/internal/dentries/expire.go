package dentries

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/procfs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/retry"
)

const (
	// replyPoll is how often Expire checks whether the kernel has processed a reply.
	replyPoll = time.Millisecond
	// lockWaitMin is how long Expire waits for the directory's lock although the names have timed out.
	lockWaitMin = 100 * time.Millisecond
)

// Expire is called before each reply that may let the kernel cache the attributes of a directory. It
// returns when the thread can use no dropped name. If done is false, such names remain, and the kernel
// may not cache the attributes.
func (t *Table) Expire(r *protocol.Request) (done bool, err error) {
	ino := r.Ino()
	t.mu.Lock()
	if !t.isDropped(ino) {
		t.mu.Unlock()
		return true, nil
	}
	d := t.dirs[ino]
	until, replies := d.until, slices.Clone(d.replies)
	t.mu.Unlock()

	r.MayWait()
	if t.conn.Can.Walks && !procfs.MayWalkPath("/proc", r.Pid) {
		return false, nil
	}
	for t.wouldBlockStatus(ino) {
		if time.Until(until) < protocol.ReplyDelay {
			return false, nil
		}
		if err := retry.Sleep(r, lockWaitMin); err != nil {
			return false, err
		}
	}
	if err := awaitOutdated(r, replies); err != nil {
		return false, err
	}
	expired := make(chan error, 1)
	go func() { expired <- t.expireNames(ino, d) }() // it returns when the connection ends, at the latest
	select {
	case err = <-expired:
	case <-r.Done():
		err = r.Err()
	case now := <-time.After(max(time.Until(until), lockWaitMin)):
		t.mu.Lock()
		t.removeTimedOut(ino, d, now)
		if until.After(r.Start) {
			t.uncached[ino] = now.Add(uncachedFor)
		}
		t.mu.Unlock()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return !t.isDropped(ino), err
}

// wouldBlockStatus reports whether a notification could wait for the root's lock until an outage ends.
// The LOOKUP of the status directory would wait behind it.
func (t *Table) wouldBlockStatus(ino fs.Ino) bool {
	_, gone := t.conn.FS.SinceContact()
	return gone && ino == t.conn.FS.Root() && t.conn.RootReaders.Load() > 0
}

// awaitOutdated waits until the kernel has processed the replies that are no longer true.
func awaitOutdated(r *protocol.Request, replies []reply) error {
	for _, late := range slices.DeleteFunc(replies, reply.isOver) {
		if a, err := r.FS().Lookup(r, r.Ino(), late.name); err == nil && a.Ino == late.ino {
			continue
		}
		for !late.isOver() {
			if err := retry.Sleep(r, replyPoll); err != nil {
				return err
			}
		}
	}
	return nil
}

// isOver is Processed that also asks /proc.
func (p reply) isOver() bool { return p.Processed() || procfs.HasLeftFUSE("/proc", p.Thread) }

// expireNames keeps the records of names that a reply may make valid again.
func (t *Table) expireNames(ino fs.Ino, d *directory) error {
	d.expiring.Lock()
	defer d.expiring.Unlock()
	t.mu.Lock()
	names, replies := maps.Clone(d.names), slices.Clone(d.replies)
	t.mu.Unlock()
	replies = slices.DeleteFunc(replies, reply.isOver)
	for name, e := range names {
		if err := t.kernel.ExpireName(ino, name); err != nil {
			return fmt.Errorf("invalidate the name %q in the kernel: %w", name, err)
		}
		t.mu.Lock()
		if d.names[name] == e && !slices.ContainsFunc(replies, func(p reply) bool { return p.name == name }) {
			t.remove(ino, d, name)
		}
		t.mu.Unlock()
	}
	return nil
}
