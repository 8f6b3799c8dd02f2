package backup

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"

	"dfs/fs"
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
