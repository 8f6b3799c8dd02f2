package backup

import (
	"context"
	"log/slog"
	"path"
	"time"

	"dfs/fs/retry"
)

const (
	// scheduleCheckEvery is how often Schedule looks for new backups, which others may have made.
	scheduleCheckEvery = time.Hour
	scheduleRetryMin   = time.Minute
	scheduleRetryMax   = time.Hour
)

// Schedule calls create whenever the newest backup is older than period, until ctx ends. It logs
// errors, and tries again after a pause that grows.
func (r *Repository) Schedule(ctx context.Context, period time.Duration, create func(context.Context) error, log *slog.Logger) {
	Schedule(ctx, period, func(context.Context) (*Repository, error) { return r, nil }, create, log)
}

// Schedule is like that method of Repository, but opens the repository each time that it lists the
// backups, because credentials expire.
func Schedule(ctx context.Context, period time.Duration, open func(context.Context) (*Repository, error),
	create func(context.Context) error, log *slog.Logger) {
	pause := retry.Backoff{Min: scheduleRetryMin, Max: scheduleRetryMax}
	newest := Backup{}
	var seen time.Time        // the latest time at which the newest backup can have been made
	var tried, made time.Time // when the last call of create began, and the last one that a backup has followed
	for ctx.Err() == nil {
		var all []Backup
		r, err := open(ctx)
		if err == nil {
			all, err = r.Backups(ctx)
		}
		if n := len(all); n > 0 && all[n-1] != newest {
			newest, seen, made = all[n-1], r.storedAt(ctx, all[n-1]), tried
		}
		// If the clock was wrong, the backup may seem to be from the future.
		due := min(time.Until(newest.Date().Add(period)), time.Until(seen.Add(period)))
		due = max(due, period-elapsed(made)) // or from the past, if it has the date of the cluster
		if err == nil && due > 0 {
			pause.Reset()
			_ = retry.Sleep(ctx, min(due, scheduleCheckEvery)) // the loop checks ctx
			continue
		}
		if err == nil {
			tried = time.Now()
			err = create(ctx)
		}
		if err == nil || ctx.Err() != nil {
			continue
		}
		log.Error("The backup has failed or is incomplete", "err", err)
		_ = pause.Sleep(ctx) // the loop checks ctx
	}
}

// storedAt returns when a backup was stored, if its date is from the future and the storage tells a time
// that is not. Otherwise it returns the present time. Without that, each restart would put off
// the next backup by a whole period.
func (r *Repository) storedAt(ctx context.Context, b Backup) time.Time {
	now := time.Now()
	if !b.Date().After(now) {
		return now
	}
	for o, err := range r.list(ctx, dumpsDir) {
		if err == nil && o.name == path.Join(dumpsDir, b.Name) && o.modified.Before(now) {
			return o.modified
		}
	}
	return now
}
