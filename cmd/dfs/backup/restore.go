package backup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"

	"dfs/cmd/dfs/backup/internal/restore"
	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/state"
)

// RestoreConfig is what Restore needs in addition to the backup.
type RestoreConfig struct {
	Name string  // of the backup; empty: the newest complete one
	To   *vfs.FS // a mount of the whole filesystem
	// Path is the file or directory to restore, from the root; empty: everything. As is its new
	// path, which must not exist; empty: Path. If both are the root, the filesystem must be empty.
	Path, As string
	Quotas   fs.Quotas // sets the quotas; nil: they are not restored
	// Access gets the backup's machines and revoked names, before the first file is restored. It is
	// not called if only a part is restored, and may be nil.
	Access func(context.Context, fs.Machines, []fs.RevokedCertificate) error
	Temp   string      // directory for temporary files; empty: the system's
	Report func(error) // gets the error of each file that cannot be restored; called often if there are many
	Logger *slog.Logger
	// A restore first copies the data, and then makes the files. DataProgress is called often with the
	// copied bytes and all bytes, and may be nil. Progress does the same for names.
	Progress, DataProgress func(done, all uint64)
}

// Restored says what Restore has done.
type Restored struct {
	Name    string
	Inodes  uint64
	Damaged uint64 // files that could not be restored completely; see RestoreConfig.Report
	// Newer names the newest backup if it was passed over because it is incomplete.
	Newer string
}

// Restore copies all files of a backup into a cluster: with data, holes, owners, modes, times,
// extended attributes, flags, ACLs and hard links, and then the quotas. Files whose data is missing
// or damaged in the backup are reported, and get other names. ErrNotEmpty: the filesystem has files.
// After an interruption, the same call continues the work.
//
// With cfg.Path it copies one file or tree, and the directories above it that are missing.
// ErrExist: the new path is in use. ErrNotExist: the backup does not have the path.
func (r *Repository) Restore(ctx context.Context, cfg RestoreConfig) (done *Restored, err error) {
	if err := r.requireKey(ctx); err != nil {
		return nil, err
	}
	if _, err := r.choose(ctx, cfg.Name); err != nil { // before any advice about the destination
		return nil, err
	}
	to, err := restore.FindTarget(ctx, cfg.To, cfg.Path, cfg.As)
	if err != nil {
		return nil, err
	}
	return r.runRestore(ctx, &cfg, to, func(job *restore.Job) (restore.Result, error) {
		job.To = to
		return job.Run(ctx)
	})
}

// destination is where a restore goes, in a cluster or on this machine.
type destination interface {
	Unfinished() string
	WorkPath() string
}

// runRestore chooses the backup, and calls run with a job that reads it.
func (r *Repository) runRestore(ctx context.Context, cfg *RestoreConfig, to destination,
	run func(*restore.Job) (restore.Result, error)) (done *Restored, err error) {
	job := &restore.Job{Quotas: cfg.Quotas, Access: cfg.Access, Temp: cfg.Temp, Report: cfg.Report, Logger: cfg.Logger,
		Progress: cfg.Progress, DataProgress: cfg.DataProgress}
	if job.DataProgress == nil {
		job.DataProgress = func(_, _ uint64) {}
	}
	done = &Restored{}
	if done.Name, done.Newer, err = r.findFor(ctx, to, cfg); err != nil {
		return nil, err
	}
	job.Backup = done.Name
	job.ReadBlob = func(ctx context.Context, info *fs.BlobInfo) ([]byte, error) {
		return r.restoreBlob(ctx, job.Backup, info)
	}
	err = r.withMetadata(ctx, done.Name, cfg.Temp, func(from state.View) error {
		job.From = from
		result, err := run(job)
		done.Inodes, done.Damaged = result.Inodes, result.Damaged
		return err
	})
	if err != nil {
		return nil, err
	}
	return done, nil
}

// restoreBlob reads a blob of a backup. It returns restore.ErrLost only with evidence.
func (r *Repository) restoreBlob(ctx context.Context, backup string, info *fs.BlobInfo) ([]byte, error) {
	data, err := r.readBlob(ctx, info)
	switch {
	case !isDamage(err):
		return data, err
	case !errors.Is(err, os.ErrNotExist) && !errors.Is(err, fs.ErrCorrupt):
		return nil, fmt.Errorf("%w; if the disk cannot read this file again, move it away", err)
	}
	// All blobs seem to be missing from a disk that was unmounted.
	if _, err := r.choose(ctx, backup); err != nil {
		return nil, err
	}
	return nil, restore.ErrLost
}

// findFor is find for a restore that may have begun already. That one goes on with its backup.
func (r *Repository) findFor(ctx context.Context, t destination, cfg *RestoreConfig) (name, newer string, err error) {
	name, newer, err = r.find(ctx, cfg.Name, cfg.Logger)
	begun := t.Unfinished()
	if err != nil || begun == "" || begun == name {
		return name, newer, err
	}
	if _, err := r.choose(ctx, begun); errors.Is(err, fs.ErrNotExist) {
		return "", "", fmt.Errorf("%s has an unfinished restore of backup %s; check the place, and if that backup "+
			"is gone, move the directory away: %w", t.WorkPath(), begun, err)
	} else if err != nil {
		return "", "", err
	}
	if cfg.Name != "" {
		return "", "", fmt.Errorf("a restore of backup %s is unfinished, and goes on without --backup; to restore "+
			"another one, check it with \"dfs backup verify\", and then remove %s: %w", begun, t.WorkPath(), fs.ErrExist)
	}
	cfg.Logger.Warn("Continuing an unfinished restore, although there is a newer backup", "restoring", begun, "newest", name)
	return begun, "", nil
}

// find returns the name of a backup that exists. If none is wanted, it chooses the newest complete
// one, or the newest if all are incomplete. newer is that of Restored.
func (r *Repository) find(ctx context.Context, wanted string, log *slog.Logger) (name, newer string, err error) {
	all, err := r.choose(ctx, wanted)
	if err != nil || wanted != "" {
		return wanted, "", err
	}
	newest := all[len(all)-1].Name
	complete := slices.DeleteFunc(all, func(b Backup) bool { return b.Incomplete })
	if len(complete) == 0 {
		log.Warn("All backups are incomplete; restoring the newest. Files will be damaged", "backup", newest)
		return newest, "", nil
	}
	if name = complete[len(complete)-1].Name; name == newest {
		return name, "", nil
	}
	log.Warn("The newest backup is incomplete; restoring the newest complete one. For the other, use --backup",
		"newest", newest, "restoring", name)
	return name, newest, nil
}
