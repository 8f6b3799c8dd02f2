// Package restore copies the files of a backup into a cluster or a local directory (local*.go), and
// goes on after an interruption.
//
// It works in a private directory beside the destination. First it fills a pool there; see package bulk.
// Then it builds the tree, and moves it to its place. Each transaction also records the progress, so the
// cluster has all that a later process needs. ../../DESIGN.md has the invariants.
package restore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"dfs/fs"
	"dfs/raftmeta/state"
)

// Job is one attempt of a restore.
type Job struct {
	Backup string // its name
	From   state.View
	// ReadBlob returns the verified content of a blob, or ErrLost. It is called concurrently.
	ReadBlob func(context.Context, *fs.BlobInfo) ([]byte, error)
	To       *Target

	// See backup.RestoreConfig for these.
	Quotas                 fs.Quotas
	Access                 func(context.Context, fs.Machines, []fs.RevokedCertificate) error
	Temp                   string
	Report                 func(error)
	Logger                 *slog.Logger
	Progress, DataProgress func(done, all uint64)
}

// ErrLost says that a backup has no intact copy of a blob.
var ErrLost = fmt.Errorf("data is missing or damaged in the backup: %w", fs.ErrCorrupt)

// Result counts what all attempts together have restored.
type Result struct{ Inodes, Damaged uint64 }

// Run does what is left of the restore.
func (j *Job) Run(ctx context.Context) (Result, error) {
	if err := j.checkAccess(); err != nil {
		return Result{}, err
	}
	from, err := selectFiles(j.From, j.To, j.Backup)
	if err != nil {
		return Result{}, err
	}
	config, _, err := j.From.Config()
	if err != nil {
		return Result{}, err
	}
	plan, err := j.makePlan(ctx, from, config.Replicas)
	if err != nil {
		return Result{}, err
	}
	defer plan.close()
	if err := j.restoreAccess(ctx); err != nil {
		return Result{}, fmt.Errorf("restore the machines and the revoked names: %w", err)
	}
	if _, err := j.setPolicy(ctx, "/", plan.pools[0].policy); err != nil { // zero unless everything is restored
		return Result{}, err
	}
	w, err := j.To.begin(ctx, origin{config.Cluster, j.Backup}, plan)
	if err != nil {
		return Result{}, fmt.Errorf("restore to %s: %w", j.To.to, err)
	}
	b := &builder{job: j, from: from, plan: plan, steps: steps{work: w}, links: map[fs.Ino]*node{}}
	if err := j.copyAll(ctx, w, b); err != nil {
		return Result{}, unfinished(j.To.WorkPath(), err)
	}
	return b.result, nil
}

func unfinished(workPath string, err error) error {
	return fmt.Errorf("the restore is unfinished, and the same command continues it (to give it up, remove %s): %w",
		workPath, err)
}

var errOtherBackup = fmt.Errorf("it is a restore of another backup, so check the place: %w", fs.ErrExist)

// cannotContinue advises the removal last: the cause may pass, and the backup may have lost data since.
func cannotContinue(workPath string, err error) error {
	return fmt.Errorf("continue the restore in %s: %w; if that lasts, and \"dfs backup verify\" finds the backup intact, "+
		"remove that directory to begin again", workPath, err)
}

func (j *Job) copyAll(ctx context.Context, w *workDir, b *builder) error {
	if err := j.fillPools(ctx, w, b.plan); err != nil {
		return err
	}
	if err := b.build(ctx); err != nil {
		return err
	}
	if err := j.setQuotas(ctx, b.from, b.damage); err != nil {
		return err
	}
	last, err := b.rootAttributes()
	if err != nil {
		return err
	}
	rmdir := &fs.Rmdir{Parent: j.To.parent, Name: j.To.workName(), Time: now()}
	if err = w.empty(ctx, append([]fs.Op{rmdir}, last...)); !errors.Is(err, fs.ErrPermission) || j.To.isWhole() {
		return err
	}
	j.Logger.Warn("Cannot remove an empty directory from an append-only one; remove it yourself", "directory", j.To.WorkPath())
	return w.empty(ctx, nil)
}

// checkAccess refuses a mount that would change the owners. It refuses a mount of a subtree if the
// restore needs paths from the root: the files would go to one place, and their quotas to another.
func (j *Job) checkAccess() error {
	if j.To.fs.Squash().On() {
		return fmt.Errorf("restoring the owners of files needs a certificate for mounts without --root-squash or --user: %w",
			fs.ErrPermission)
	}
	if j.To.fs.Root() == fs.RootIno {
		return nil
	}
	quotas, err := j.From.Quotas(fs.QuotaID{}, 1, true)
	if err != nil || j.To.isWhole() && (j.Quotas == nil || len(quotas) == 0) {
		return err
	}
	return fmt.Errorf("--path, quotas and policies need a certificate for mounts that is not restricted to a directory: "+
		"%w", fs.ErrAccess)
}

func (j *Job) restoreAccess(ctx context.Context) error {
	if j.Access == nil || !j.To.isWhole() {
		return nil
	}
	revoked, revokedErr := j.From.RevokedCertificates()
	known, knownErr := j.From.KnownCertificates()
	gateways, gatewaysErr := j.From.Gateways()
	if err := errors.Join(revokedErr, knownErr, gatewaysErr); err != nil {
		return err
	}
	return j.Access(ctx, fs.Machines{Certificates: known, Gateways: gateways}, revoked)
}

func now() fs.Time { return fs.TimeOf(time.Now()) }
