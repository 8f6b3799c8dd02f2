package writeback

import (
	"context"
	"slices"

	"dfs/fs"
	"dfs/fs/vfs/internal/losses"
)

// Stores to a mapping have no call that could fail, so a full quota or cluster refuses them only after
// the kernel has written them back. msync and fsync are the calls that report this. Their job is
// therefore blamed only if it closes the file before one of these has failed.

// mapper is an open handle through which the kernel has written back stores. The inode's mu guards it.
type mapper struct {
	cursor *ErrorCursor // identifies the handle
	job    losses.Job
	// untold has the job while stores are refused and nothing has reported that. So the job is
	// blamed after a crash, too.
	untold losses.Authors
	told   bool // an fsync has reported a loss; the handle cannot store any more
}

// isRefusal reports whether err is a verdict on one file, and says nothing about the rest of the mount.
func isRefusal(err error) bool {
	code := fs.CodeOf(err)
	return code == fs.CodeQuota || code == fs.CodeNoSpace || code == fs.CodeAccess || code == fs.CodePermission
}

// AddMapper is called before pages are written back through the handle that has a cursor.
func (n *Inode) AddMapper(ctx context.Context, c *ErrorCursor) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !slices.ContainsFunc(n.mappers, func(m *mapper) bool { return m.cursor == c }) {
		n.mappers = append(n.mappers, &mapper{cursor: c, job: losses.JobOf(ctx)})
	}
}

// CloseMapper is called for each close(2) of a descriptor, and with last for the release of its handle.
// It blames the handle's job for refused stores that nothing has reported.
func (n *Inode) CloseMapper(c *ErrorCursor, last bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	i := slices.IndexFunc(n.mappers, func(m *mapper) bool { return m.cursor == c })
	if i < 0 {
		return
	}
	n.w.losses.Blame(n.mappers[i].untold)
	n.w.losses.ClearAuthors(&n.mappers[i].untold)
	if last {
		n.mappers = slices.Delete(n.mappers, i, i+1)
	}
}

// postponeBlame is called for a loss of data. It returns the authors to blame at once. mu is held.
func (n *Inode) postponeBlame(err error, by losses.Authors) (now losses.Authors) {
	n.refusal = nil
	if !n.hadStores || !isRefusal(err) {
		return by
	}
	n.refusal = err
	for _, m := range n.mappers {
		if !m.told && slices.Contains(by, m.job) {
			n.w.losses.AddAuthors(&m.untold, m.job)
		}
	}
	for _, job := range by {
		if !slices.ContainsFunc(n.mappers, func(m *mapper) bool { return m.job == job }) {
			now = append(now, job)
		}
	}
	return now
}

// StoreRefusal returns the cause of the file's last loss of data, if that was a refusal of stores.
func (n *Inode) StoreRefusal() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.refusal
}

// FsyncFailed is called when an fsync through the handle with a cursor returns err. If that is a refusal,
// the caller's job and the handle's know that their stores are not durable. Neither is blamed for them,
// even if the mount keeps them for now and drops them later. isLost says that the handle has failed.
func (n *Inode) FsyncFailed(ctx context.Context, c *ErrorCursor, err error, isLost bool) {
	if !isRefusal(err) {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, m := range n.mappers {
		if m.cursor != c && m.job != losses.JobOf(ctx) {
			continue
		}
		m.told = m.told || isLost
		n.w.losses.ClearAuthors(&m.untold)
		n.w.losses.RemoveAuthor(&n.authors, m.job)
		for _, p := range n.inFlight {
			n.w.losses.RemoveAuthor(&p.authors, m.job)
		}
	}
}
