package rescue

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/fusefs"
)

var (
	errJustChanged = errors.New("it has just been changed; run the command again")
	errHasLinks    = errors.New("only a rename could replace it in one step, but it has hard links; copy it back yourself")
)

// draft is a file without a name that has the whole content and the permissions of a saved file.
type draft struct {
	*File
	file, dir *os.File
	to        string // its future path
	replaces  bool   // a file has that path now
	renames   bool   // and cannot keep its inode
	isPrivate bool   // see Plan.isPrivate
}

// Apply writes the files of an examined plan to the mount, and syncs them. It first writes all of
// them without names. So a lack of space or an interruption leaves the directory as it is. It
// calls count with each part of Plan.Bytes that is done.
func (s *Set) Apply(ctx context.Context, p *Plan, count func(bytes int64)) (failed error) {
	if err := s.createParents(p); err != nil {
		return err
	}
	dir, err := s.mount.Open(p.Dir)
	if err != nil {
		return err
	}
	defer dir.Close()
	var drafts []*draft
	for i := range p.Files {
		d, err := s.prepare(ctx, dir, p, &p.Files[i], count)
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%q: %w", p.Files[i].Path, err))
		} else if d != nil {
			defer d.file.Close() // it is synced, or not needed
			drafts = append(drafts, d)
		}
		if ctx.Err() != nil || failed != nil && p.InPlace() {
			return fmt.Errorf("no file is applied: %w", cmp.Or(ctx.Err(), failed))
		}
	}
	if len(drafts) > 0 && p.Obstacle == "" { // writing may have taken a long time
		if obstacle, err := s.findObstacle(p); err != nil || obstacle != "" {
			return cmp.Or(err, errJustChanged)
		}
	}
	return errors.Join(failed, s.publishAll(drafts))
}

// prepare returns the draft of a file, or nil if the cluster has its content already.
func (s *Set) prepare(ctx context.Context, dir *os.File, p *Plan, f *File, count func(int64)) (*draft, error) {
	if f.State == Same {
		return nil, nil
	}
	if info, err := s.saved.Stat(f.Copy); err != nil || uint64(info.Size()) != f.Size {
		return nil, cmp.Or(err, errors.New("the saved copy was changed; copy it back yourself"))
	}
	d := &draft{File: f, dir: dir, to: f.Path, replaces: p.InPlace() && f.now.info != nil, isPrivate: p.isPrivate()}
	switch {
	case !f.Complete && f.State != Newer:
		return nil, errors.New("only the changed parts are saved, and the rest has changed since; see README.txt")
	case d.replaces && !f.now.info.Mode().IsRegular():
		return nil, errors.New(f.Detail)
	case !p.InPlace():
		d.to = conflictName(f.Path, s.Time)
		if same, err := s.hasContent(d.to, f.SavedFile); err != nil {
			return nil, err
		} else if same {
			f.Detail = fmt.Sprintf("already in %q", d.to)
			return nil, nil
		}
	}
	fd, err := unix.Openat(int(dir.Fd()), ".", unix.O_TMPFILE|unix.O_RDWR|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return nil, fmt.Errorf("create a file in its directory as user %d: %w; allow that, or copy it back yourself",
			os.Geteuid(), err)
	}
	d.file = os.NewFile(uintptr(fd), d.to)
	if err := s.fill(ctx, d, count); err != nil {
		return nil, errors.Join(err, d.file.Close())
	}
	return d, nil
}

func (s *Set) fill(ctx context.Context, d *draft, count func(int64)) error {
	if d.replaces || !d.Complete {
		if err := s.copyBase(d); err != nil {
			return err
		}
	}
	if err := d.file.Truncate(int64(d.Size)); err != nil {
		return err
	}
	err := s.eachDifference(d.file, d.SavedFile, count, func(chunk []byte, off int64) error {
		_, err := d.file.WriteAt(chunk, off)
		return cmp.Or(err, ctx.Err())
	})
	if err != nil {
		return err
	}
	err = cmp.Or(s.restorePermissions(d), setMtime(d.file, d.Mtime), d.file.Sync())
	if err != nil || !d.replaces {
		return err
	}
	return s.chooseReplacement(d)
}

// chooseReplacement sets d.renames if a write to the cluster's file is not allowed, or would not
// leave it with the permissions of the draft.
func (s *Set) chooseReplacement(d *draft) error {
	have, err1 := s.permissionsAt(d.to)
	want, err2 := permissionsOf(d.file)
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	d.renames = have != want || want.mode&(fs.ModeSetuid|fs.ModeSetgid) != 0 || want.mode&0o200 == 0 && os.Geteuid() != 0
	if d.renames && d.hasLinks() {
		return errHasLinks
	}
	return nil
}

func (d *draft) hasLinks() bool { return d.now.info.Sys().(*syscall.Stat_t).Nlink > 1 }

// copyBase gives a draft what is not saved of the cluster's file: extended attributes, and
// unchanged data. The mount shares the data instead of copying it.
func (s *Set) copyBase(d *draft) error {
	base, err := s.mount.Open(d.Path)
	if err != nil {
		return err
	}
	defer base.Close()
	if !d.Complete {
		_, err = io.Copy(d.file, base)
	}
	if err = cmp.Or(err, copyXattrs(d.file, base)); err != nil {
		return err
	}
	return d.checkUnchanged(base)
}

// checkUnchanged returns an error unless the cluster's file is as Examine has seen it.
func (d *draft) checkUnchanged(now *os.File) error {
	if id, err := identityOf(now); err != nil || id != d.now.id {
		return cmp.Or(err, errJustChanged)
	}
	return nil
}

// publishAll gives the drafts their places. Replacements come first, because only they can notice
// that another program has begun to change the files.
func (s *Set) publishAll(drafts []*draft) error {
	done := 0
	for _, replaces := range []bool{true, false} {
		for _, d := range drafts {
			if d.replaces != replaces {
				continue
			}
			if err := s.publish(d); err != nil {
				return fmt.Errorf("%d of %d files are applied: %q: %w", done, len(drafts), d.to, err)
			}
			done++
			d.Detail = fmt.Sprintf("written to %q", d.to)
			if d.isPrivate {
				d.Detail += ", for its owner alone"
			} else if !d.HasPermissions && !d.replaces {
				d.Detail += ", for its owner alone, because its ACL is not saved"
			}
		}
	}
	var failed error
	for _, d := range drafts {
		failed = cmp.Or(failed, d.file.Sync())
	}
	return failed
}

func (s *Set) publish(d *draft) error {
	switch {
	case !d.replaces:
		return d.link(path.Base(d.to))
	case d.renames:
		return s.rename(d)
	}
	err := s.replaceContent(d)
	if errors.Is(err, fusefs.ErrCannotReplace) {
		return s.rename(d)
	}
	return err
}

func (s *Set) rename(d *draft) error {
	if d.hasLinks() {
		return errHasLinks
	}
	if now, err := s.inspect(d.to); err != nil || now.id != d.now.id {
		return cmp.Or(err, errJustChanged)
	}
	temporary, dir := ".rescue-"+rand.Text(), int(d.dir.Fd())
	if err := d.link(temporary); err != nil {
		return err
	}
	if err := unix.Renameat(dir, temporary, dir, path.Base(d.to)); err != nil {
		return errors.Join(err, unix.Unlinkat(dir, temporary, 0))
	}
	return nil
}

// replaceContent keeps the inode, and so its hard links and the descriptors of other programs.
func (s *Set) replaceContent(d *draft) error {
	target, err := s.mount.OpenFile(d.to, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer target.Close() // it is synced
	_ = target.Sync()    // takes the error of the loss that is being mended
	if err := d.checkUnchanged(target); err != nil {
		return err
	}
	switch err := fusefs.Replace(d.file, target, d.now.id.Version); {
	case errors.Is(err, syscall.EBUSY):
		return errJustChanged
	case err != nil:
		return err
	}
	return cmp.Or(setMtime(target, d.Mtime), target.Sync())
}

// link never replaces a file.
func (d *draft) link(name string) error {
	return unix.Linkat(unix.AT_FDCWD, ProcPath(d.file), int(d.dir.Fd()), name, unix.AT_SYMLINK_FOLLOW)
}

func setMtime(f *os.File, mtime fs.Time) error {
	return os.Chtimes(ProcPath(f), time.Time{}, mtime.Std())
}

// ProcPath returns a path that leads to an open file, even past directories that keep the user out.
func ProcPath(f *os.File) string { return fmt.Sprint("/proc/self/fd/", f.Fd()) }

func conflictName(file string, saved time.Time) string {
	dir, name := path.Split(file)
	suffix := ".rescued-" + saved.UTC().Format("2006-01-02T15-04-05Z")
	if room := fs.NameMax - len(suffix); len(name) > room {
		name = strings.ToValidUTF8(name[:room], "")
	}
	return dir + name + suffix
}
