package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"strings"

	"dfs/cmd/dfs/internal/scratch"
	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage"
)

// Snapshots has methods of fs.Snapshots.
type Snapshots interface {
	CreateSnapshot(ctx context.Context, name string, now fs.Time) error
	RemoveSnapshot(ctx context.Context, name string) error
	Snapshots(ctx context.Context) ([]fs.Snapshot, fs.SnapshotSchedule, error)
}

// IsFrom reports whether the backup was made from a snapshot.
func (b *Backup) IsFrom(s fs.Snapshot) bool {
	return strings.HasPrefix(s.Name, "backup-") && strings.HasSuffix(s.Name, b.Name) && s.Time == fs.TimeOf(b.Time())
}

// snapshotName keeps the snapshots for different places apart.
func (r *Repository) snapshotName(backup string) string {
	return fmt.Sprintf("backup-%.4x-%s", sha256.Sum256([]byte(r.String())), backup)
}

// removeAttempts removes the snapshots from which no backup has come.
func (c *creation) removeAttempts(ctx context.Context) error {
	newest := Backup{}
	if n := len(c.earlier); n > 0 {
		newest = c.earlier[n-1]
	}
	return c.keepOnlySnapshot(ctx, newest.Name)
}

// makeSnapshot makes that of the new backup.
func (c *creation) makeSnapshot(ctx context.Context) error {
	if err := c.removeAttempts(ctx); err != nil {
		return err
	}
	b := Backup{Name: c.result.Name}
	return c.Snapshots.CreateSnapshot(ctx, c.r.snapshotName(b.Name), fs.TimeOf(b.Time()))
}

// keepOnlySnapshot removes the snapshots for this place, apart from that of one backup and held ones.
func (c *creation) keepOnlySnapshot(ctx context.Context, backup string) error {
	if c.Snapshots == nil {
		return nil
	}
	all, _, err := c.Snapshots.Snapshots(fs.WithoutSnapshotSizes(ctx))
	for _, s := range all {
		if of := NameAt(s.Time.Std()); err == nil && of != backup && !s.Held && s.Name == c.r.snapshotName(of) {
			err = c.Snapshots.RemoveSnapshot(ctx, s.Name)
		}
	}
	return err
}

// trimToSnapshot is storage.TrimDump for the files of the new backup's snapshot.
func (c *creation) trimToSnapshot(to io.Writer, whole io.ReadSeeker) (level uint64, err error) {
	records, err := scratch.NewTable(c.r.temp)
	if err != nil {
		return 0, err
	}
	defer records.Close()
	if err := storage.ReadDump(whole, records.Set); err != nil {
		return 0, err
	}
	v := state.NewView(records)
	if m, err := v.Mirror(); err != nil || m.Active() { // the snapshot could have half of a round
		return 0, cmp.Or(err, fmt.Errorf("back up a mirror without --snapshot: %w", fs.ErrNotSupported))
	}
	files, err := v.SnapshotFiles(c.r.snapshotName(c.result.Name))
	if err == nil {
		err = storage.WriteDump(to, files, storage.Position{})
	}
	if err != nil {
		return 0, err
	}
	return v.Level()
}
