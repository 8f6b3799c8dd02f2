package backup

import (
	"context"
	"fmt"
	"io"
	"time"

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

// dumpBetweenMarks dumps the metadata. A cluster that lists the second mark has all changes that the dump
// has. The first mark is in the dump, and tells a mirror to demand the second; see state.View.BackupMark.
func (c *creation) dumpBetweenMarks(ctx context.Context, to io.Writer) error {
	b := Backup{Name: c.result.Name}
	at := fs.TimeOf(b.Time())
	if err := c.mark(ctx, at); err != nil {
		return err
	}
	if err := c.From.DumpMetadata(ctx, to); err != nil {
		return err
	}
	return c.mark(ctx, state.MarkAfterDump(at))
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
