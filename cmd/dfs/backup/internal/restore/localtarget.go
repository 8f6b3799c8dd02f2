package restore

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"syscall"

	"golang.org/x/sys/unix"

	"dfs/cmd/dfs/internal/scratch"
	"dfs/fs"
)

// Entries of a local work directory, beside treeName.
const (
	filesName      = "files" // all but directories, by their numbers in the backup
	checkpointName = "checkpoint"
)

// lostAndFound is the directory that mkfs(8) leaves on an empty disk.
const lostAndFound = "lost+found"

type localPhase uint8

const (
	phaseData localPhase = iota
	phaseTree
	phasePublish
)

// localCheckpoint says how far a local restore is. It is stored as JSON.
type localCheckpoint struct {
	Origin origin
	Phase  localPhase
	Copied fs.BlobID // the files have the data of the blobs up to this one, apart from Lost
	Lost   []fs.BlobID
	Result Result
}

// LocalTarget is a local directory into which a backup, or a part of it, goes.
type LocalTarget struct {
	localCheckpoint
	from, path string
	dir, work  localDir // open if they exist
}

// FindLocalTarget is FindTarget for a local directory, which need not exist. The caller closes the result.
func FindLocalTarget(from, dir string) (*LocalTarget, error) {
	t := &LocalTarget{from: path.Clean("/" + from), path: dir}
	if err := t.find(); err != nil {
		t.Close()
		return nil, fmt.Errorf("restore into %s: %w", dir, err)
	}
	return t, nil
}

// Close lets another process continue the restore.
func (t *LocalTarget) Close() {
	t.work.close()
	t.dir.close()
}

// Unfinished is that method of Target.
func (t *LocalTarget) Unfinished() string { return t.Origin.Backup }

// WorkPath returns the path of the work directory.
func (t *LocalTarget) WorkPath() string { return path.Join(t.path, t.workName()) }

func (t *LocalTarget) workName() string {
	return fmt.Sprintf("%s%.8x", workPrefix, sha256.Sum256([]byte(t.from)))
}

func (t *LocalTarget) isWhole() bool { return t.from == "/" }

func (t *LocalTarget) find() (err error) {
	t.dir.file, err = os.OpenFile(t.path, unix.O_DIRECTORY, 0)
	if err == nil {
		err = t.openWork()
	}
	switch {
	case !errors.Is(err, os.ErrNotExist):
		return err
	case t.dir.isOpen():
		return t.requireFree()
	}
	return nil
}

func (t *LocalTarget) requireFree() error {
	if !t.isWhole() {
		_, err := t.dir.stat(path.Base(t.from))
		if errors.Is(err, os.ErrNotExist) {
			return nil
		}
		return cmp.Or(err, fmt.Errorf("move %q away first, or name another directory: %w", path.Base(t.from), fs.ErrExist))
	}
	names, err := t.dir.file.Readdirnames(3)
	for _, name := range names {
		if name != lostAndFound && name != t.workName() {
			return fmt.Errorf("it contains %q; name a new or an empty directory, or restore a part with --path: %w",
				name, fs.ErrNotEmpty)
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// openWork opens and locks the work directory, and reads its checkpoint. os.ErrNotExist: one is missing.
func (t *LocalTarget) openWork() (err error) {
	if t.work, err = t.dir.openDir(t.workName()); err != nil {
		return err
	}
	if err := t.requireOwnWork(); err != nil {
		return err
	}
	// Other errors mean that the filesystem has no locks for directories.
	if err := unix.Flock(t.work.fd(), unix.LOCK_EX|unix.LOCK_NB); errors.Is(err, unix.EWOULDBLOCK) {
		return fmt.Errorf("another process is restoring the same path: %w", fs.ErrBusy)
	}
	text, err := os.ReadFile(t.work.pathOf(checkpointName))
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, &t.localCheckpoint); err != nil {
		return cannotContinue(t.WorkPath(), err)
	}
	return nil
}

// requireOwnWork refuses a work directory into which another user could put symlinks. It compares the
// directory with a new file, because FAT and NFS may give both another owner, and FAT another mode.
func (t *LocalTarget) requireOwnWork() error {
	probe, err := scratch.File(t.work.pathOf(""))
	if err != nil {
		return fmt.Errorf("create a file in %s, through /proc: %v", t.WorkPath(), err)
	}
	defer probe.Close()
	file, fileErr := probe.Stat()
	dir, dirErr := t.work.stat(".")
	if err := cmp.Or(fileErr, dirErr); err != nil {
		return err
	}
	if own := file.Sys().(*syscall.Stat_t); own.Uid != dir.Uid || dir.Mode&^own.Mode&0o022 != 0 {
		return fmt.Errorf("other users can change %s; move it away first: %w", t.WorkPath(), fs.ErrPermission)
	}
	return nil
}

// begin makes the destination and the work directory, unless an earlier attempt has.
func (t *LocalTarget) begin(o origin) error {
	if !t.dir.isOpen() {
		// The directories above a part are not restored, and may have been all that kept it private.
		if err := os.MkdirAll(t.path, 0o700); err != nil {
			return err
		}
		if err := t.find(); err != nil {
			return err
		}
	}
	if !t.work.isOpen() {
		if err := t.dir.mkdir(t.workName()); err != nil {
			return err
		}
		if err := t.openWork(); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	if t.Origin = cmp.Or(t.Origin, o); t.Origin != o {
		return cannotContinue(t.WorkPath(), errOtherBackup)
	}
	err := uninterrupted("removexattr", func() error { return unix.Fremovexattr(t.work.fd(), fs.XattrACLDefault) })
	if err != nil && !errors.Is(err, unix.ENODATA) && !concernsOneFile(err) { // the files must not inherit an ACL
		return err
	}
	return t.save()
}

// save stores the checkpoint after the work that it counts.
func (t *LocalTarget) save() error {
	text, err := json.Marshal(t.localCheckpoint)
	name := t.work.pathOf(checkpointName)
	if err == nil {
		err = os.WriteFile(name+".new", text, 0o600)
	}
	if err == nil {
		err = t.work.syncAll()
	}
	if err == nil {
		err = os.Rename(name+".new", name)
	}
	if err != nil {
		return err
	}
	return t.work.syncAll()
}

func (t *LocalTarget) removeWork() error {
	for _, name := range []string{filesName, treeName, checkpointName} {
		if err := os.RemoveAll(t.work.pathOf(name)); err != nil {
			return err
		}
	}
	return os.Remove(t.dir.pathOf(t.workName()))
}
