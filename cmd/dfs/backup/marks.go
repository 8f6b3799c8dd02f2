package backup

import (
	"context"
	"fmt"
	"time"

	"dfs/cmd/internal/pieces"
	"dfs/fs"
	"dfs/raftmeta/state"
)

// markTimeout bounds the two log entries of a mark.
const markTimeout = time.Minute

// Sessions has methods of fs.Sessions.
type Sessions interface {
	OpenSession(context.Context, fs.Mount) (fs.Session, error)
	CloseSession(context.Context, fs.Session) error
}

// copyBetweenMarks is copyMetadata. A cluster that lists the second mark has all changes that the backup
// has. The first mark is in the backup, and tells a mirror to demand the second; see state.View.BackupMark.
func (c *creation) copyBetweenMarks(ctx context.Context) (root pieces.ID, err error) {
	b := Backup{Name: c.result.Name}
	at := fs.TimeOf(b.Time())
	if err := c.mark(ctx, at); err != nil {
		return root, err
	}
	if root, err = c.copyMetadata(ctx); err != nil {
		return root, err
	}
	return root, c.mark(ctx, state.MarkAfterDump(at))
}

// mark opens a session, because the cluster lists when the sessions of backups were opened.
func (c *creation) mark(ctx context.Context, at fs.Time) error {
	if c.Sessions == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, markTimeout)
	defer cancel()
	s, err := c.Sessions.OpenSession(ctx, fs.Mount{Path: fs.BackupPath, ReadOnly: true, Opened: at})
	if err != nil {
		return fmt.Errorf("mark the backup in the cluster: %w", err)
	}
	_ = c.Sessions.CloseSession(ctx, s) // otherwise it expires
	return nil
}
