package restore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"

	"golang.org/x/sys/unix"

	"dfs/fs"
)

// localJob is one attempt of a restore into a local directory.
type localJob struct {
	*Job
	to     *LocalTarget
	from   *selection
	asRoot bool
	// resumed says that an earlier attempt may have made names.
	resumed     bool
	lost        map[fs.BlobID]bool
	files, tree localDir
	names       uint64 // that were made

	hasMetOverlay bool // and has warned of it
}

// RunLocal is Run for a local directory. It uses neither To nor Quotas nor Revoke. The result counts
// each name of a file.
func (j *Job) RunLocal(ctx context.Context, to *LocalTarget) (_ Result, err error) {
	l := &localJob{Job: j, to: to, asRoot: os.Geteuid() == 0, resumed: to.Phase > phaseData, lost: map[fs.BlobID]bool{},
		from: &selection{View: j.From, top: fs.RootIno}}
	if !to.isWhole() {
		if l.from, err = selectPart(j.From, j.Backup, to.from, []string{path.Base(to.from)}); err != nil {
			return Result{}, err
		}
	}
	config, _, err := j.From.Config()
	if err != nil {
		return Result{}, err
	}
	if err := to.begin(origin{config.Cluster, j.Backup}); err != nil {
		return Result{}, fmt.Errorf("restore into %s: %w", to.path, err)
	}
	if err := l.run(ctx); err != nil {
		return Result{}, unfinished(to.WorkPath(), err)
	}
	return to.Result, nil
}

func (l *localJob) run(ctx context.Context) (err error) {
	for _, id := range l.to.Lost {
		l.lost[id] = true
	}
	if l.files, err = l.to.work.makeDir(filesName); err != nil {
		return err
	}
	defer l.files.close()
	if l.tree, err = l.to.work.makeDir(treeName); err != nil {
		return err
	}
	defer l.tree.close()
	phases := []func(context.Context) error{phaseData: l.copyData, phaseTree: l.buildTree, phasePublish: l.publish}
	for int(l.to.Phase) < len(phases) {
		if err := phases[l.to.Phase](ctx); err != nil {
			return err
		}
		l.to.Phase++
		if err := l.to.save(); err != nil {
			return err
		}
	}
	return l.finish()
}

// publish moves the entries of the finished tree to the destination.
func (l *localJob) publish(ctx context.Context) error {
	if err := os.RemoveAll(l.to.work.pathOf(filesName)); err != nil { // it has a further link of some files
		return err
	}
	return l.from.eachEntry(l.from.top, func(e *fs.Dirent) error {
		name, err := l.nameOf(e)
		if err != nil {
			return err
		}
		if _, err = l.tree.stat(name); err == nil {
			if name == lostAndFound && l.to.isWhole() {
				_ = unix.Rmdir(l.to.dir.pathOf(name)) // if it has files, the rename fails
			}
			err = l.tree.rename(name, l.to.dir, name)
		} else if concernsOneFile(err) { // it is published already, or buildTree has reported it
			err = nil
		}
		if err == nil && l.needsLateMode(&e.Attr) {
			err = l.to.dir.restrictOwner(name, e.Attr.Mode)
		}
		if err != nil {
			return fmt.Errorf("move %q to %s: %w", name, l.to.path, err)
		}
		return ctx.Err()
	})
}

// needsLateMode reports whether the user could not publish an entry that has its mode already.
func (l *localJob) needsLateMode(a *fs.Attr) bool {
	return !l.asRoot && a.IsDir() && a.Mode&unix.S_IWUSR == 0
}

// finish removes the work directory. If everything was restored, the destination becomes like the root.
func (l *localJob) finish() error {
	if err := l.to.removeWork(); err != nil {
		return err
	}
	if l.to.isWhole() {
		a, err := l.from.Getattr(fs.RootIno)
		if err != nil {
			return err
		}
		if err := l.setAttributes(l.to.dir, ".", &a); errors.Is(err, os.ErrPermission) {
			l.Logger.Warn("The destination belongs to another user, and keeps its permissions", "directory", l.to.path)
		} else if err := l.tolerate(&node{name: l.to.path}, "lacks attributes", err); err != nil {
			return err
		}
	}
	return l.to.dir.syncAll()
}
