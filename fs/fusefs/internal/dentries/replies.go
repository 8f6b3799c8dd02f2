package dentries

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/procfs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/internal/ledger"
	"dfs/fs/retry"
)

const (
	// replyPoll is how often a request that waits for a pending reply checks it.
	replyPoll = 2 * time.Millisecond
	// confirmEvery is how often all pending replies are checked.
	confirmEvery = 100 * time.Millisecond
	// replyWaitMax is how long a request waits for an outdated reply. Then it fails.
	replyWaitMax = time.Minute
	// tickSlack covers the coarse clock of the kernel's time-outs.
	tickSlack = 50 * time.Millisecond
	// unknownIno is the inode of a reply of an earlier process.
	unknownIno = ^fs.Ino(0)
)

// reply is pending until there is evidence that the kernel has processed it. Until then, the name's
// time-out has not begun, and the reply may make an expired name valid again.
type reply struct {
	ledger.Reply
	fs.Name
	ino   fs.Ino        // 0: the name is missing
	valid time.Duration // 0: the reply is to a RENAME, and makes the kernel move the name away

	record   *ledger.Dentry
	progress procfs.Progress
}

func (p *reply) isMove() bool { return p.valid == 0 }

// canConfirm reports whether there will be evidence that the kernel has processed the reply to r.
func (t *Table) canConfirm(r *protocol.Request) bool {
	return r.Pid != 0 && (t.conn.Can.Walks || procfs.ShowsProgress(r.Pid))
}

// confirm reports whether a reply is processed, and records that. mu is not held.
func (t *Table) confirm(p *reply) bool {
	if !t.conn.HasLaterRequest(p.Thread, p.Unique) &&
		(t.conn.IsServing(p.Unique) || !p.progress.HasProcessed("/proc", p.Thread)) {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if slices.Contains(t.pending[p.Thread], p) {
		t.processed(p.Thread, time.Now())
	}
	return true
}

// confirmAll repeats while replies are pending. It does not use the ledger, so it may outlast the mount.
func (t *Table) confirmAll() {
	t.mu.Lock()
	threads := slices.Collect(maps.Values(t.pending))
	t.mu.Unlock()
	for _, replies := range threads {
		t.confirm(replies[0])
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.confirming = len(t.pending) > 0; t.confirming {
		time.AfterFunc(confirmEvery, t.confirmAll)
	}
}

// awaitOutdated waits until the kernel has processed the replies that are no longer true.
func (t *Table) awaitOutdated(ctx context.Context, r *protocol.Request, replies []*reply) error {
	for _, p := range replies {
		if t.confirm(p) || p.isMove() || p.isTrue(r) {
			continue
		}
		for start := time.Now(); !t.confirm(p); {
			if time.Since(start) > replyWaitMax {
				return fmt.Errorf("thread %d is stuck in a lookup of %q, which has changed; let it run or end it: %w",
					p.Thread, p.Name.Name, context.DeadlineExceeded)
			}
			if err := retry.Sleep(ctx, replyPoll); err != nil {
				return err
			}
		}
	}
	return nil
}

// isTrue returns true if the name certainly has not changed. It does not wait for an outage to end.
func (p *reply) isTrue(r *protocol.Request) bool {
	ctx, cancel := context.WithTimeout(r, time.Second)
	defer cancel()
	a, err := r.FS().Lookup(ctx, p.Dir, p.Name.Name)
	return err == nil && a.Ino == p.ino || errors.Is(err, fs.ErrNotExist) && p.ino == 0
}

// The methods below are called with mu held.

func (t *Table) addPending(p *reply) {
	p.record = ledger.AddDentry(t.records, p.Dir, p.Name.Name, p.Reply)
	d := t.add(p.Dir, p.Name.Name, time.Time{})
	d.replies = append(d.replies, p)
	t.pending[p.Thread] = append(t.pending[p.Thread], p)
	if !t.confirming {
		t.confirming = true
		time.AfterFunc(confirmEvery, t.confirmAll)
	}
}

// processed starts the time-out of the names in a thread's pending reply.
func (t *Table) processed(thread uint32, now time.Time) {
	for _, p := range t.pending[thread] {
		d := t.add(p.Dir, p.Name.Name, now.Add(p.valid+tickSlack)) // the name has its record already
		d.replies = slices.DeleteFunc(d.replies, func(other *reply) bool { return other == p })
		t.spent = append(t.spent, p.record)
	}
	delete(t.pending, thread)
}

// follow records that the pending replies with an inode may now renew another name, because the kernel
// moves a cached name there. It reports whether there are any.
func (t *Table) follow(ino fs.Ino, to fs.Name) (found bool) {
	for _, replies := range t.pending {
		if p := replies[0]; p.ino == ino && !slices.ContainsFunc(replies, func(p *reply) bool { return p.Name == to }) {
			t.addPending(&reply{Reply: p.Reply, Name: to, ino: ino, valid: p.valid})
			found = true
		}
	}
	return found
}

func (d *directory) isPending(name string) bool {
	return slices.ContainsFunc(d.replies, func(p *reply) bool { return p.Name.Name == name })
}
