package treecopy

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/fs/vfs"
)

// Updater makes a directory equal to a tree that may be in use, and changes only what differs. A
// regular file counts as equal if it has the same size and mtime, and the source's ctime is older
// than the copy. A new copy gets its mtime only when its data is durable, so the next update
// continues one that was interrupted at any point.
//
// It replaces, changes and removes only what has its Signature. Failed gets ErrForeign,
// ErrForeignLink or ErrTooOpen for the rest.
//
// All functions must be set. They are called from several goroutines.
type Updater struct {
	From      Files   // its directories have their inode numbers, and all entries their ctimes
	To        *vfs.FS // its clock is Signature.Now
	Signature Signature
	Parallel  int  // files that are copied at the same time
	Force     bool // treat all of the target as the Updater's own work, and sign what stays
	DryRun    bool // change nothing; call Would, and the other functions as usual
	// MayRemove is asked before names of a directory are removed that the source lacks. It is also
	// asked before a directory with entries gives way to a file of that name.
	MayRemove func(dir *Entry) (bool, error)
	// KeepsName reports whether an entry of the target stays although the source lacks it.
	KeepsName func(dir *Entry, name string, isDir bool) bool
	// KeepsXattr reports whether an extended attribute stays although the source lacks it.
	KeepsXattr func(name string) bool
	// HasContent reports whether a regular file in the target has the bytes of an entry of its size.
	HasContent func(ctx context.Context, e *Entry, ino fs.Ino) (bool, error)

	Would    func(*Entry, Change)
	Done     func(e *Entry, isCopied bool) // gets each directory, and one name of each file
	Removed  func(dir *Entry, name string)
	Unlinked func(*Entry) // gets a name that cannot be a hard link, and so has its own copy
	// Failed gets the error of an entry. The update goes on if it returns nil.
	Failed func(*Entry, error) error
}

// Change is what a dry run has found necessary for an entry.
type Change uint8

// The changes, apart from removals.
const (
	ChangeAdd Change = iota
	ChangeReplace
	ChangeAttributes
)

// A batch of copied files gets its attributes when it has so many files, or is so old. An interruption
// loses this much work.
const (
	unsyncedMax    = 4096
	unsyncedAgeMax = 10 * time.Second
)

// update is one run of an Updater.
type update struct {
	*Updater
	writer *writer
	began  time.Time // by Signature.Now

	syncing sync.Mutex // held during a Sync, which reports a loss only once; taken before mu
	loss    error      // of any Sync so far; guarded by syncing

	mu       sync.Mutex
	unsynced []*Entry
	oldestAt time.Time
	claimed  map[fs.Ino]*link // the source of each reused inode that has several names
}

// Update brings the directory to up to date with top, which has no name. When it returns nil, all is
// durable. In a dry run, to is 0 if that directory does not exist.
func (u *Updater) Update(ctx context.Context, top *Entry, to fs.Ino) error {
	r := &update{Updater: u, began: u.Signature.Now(), claimed: map[fs.Ino]*link{}}
	r.writer = &writer{from: u.From, to: u.To, parallel: u.Parallel, update: r, failed: u.Failed,
		complete: func(e *Entry, isCopied bool) error {
			u.Done(e, isCopied)
			return nil
		}}
	err := r.writer.run(ctx, top, to)
	if u.DryRun {
		return err
	}
	// Also after an interruption, so that the next update need not copy these files again.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastSyncMax)
	defer cancel()
	if err == nil {
		ctx = context.WithoutCancel(ctx)
	}
	return cmp.Or(err, r.finishBatch(ctx, r.unsynced), u.To.Sync(ctx))
}

// lastSyncMax bounds how long a failed update tries to keep its last work.
const lastSyncMax = 30 * time.Second

// Names returns the inode of each name in a directory.
func Names(ctx context.Context, f *vfs.FS, dir fs.Ino) (map[string]fs.Ino, error) {
	names := map[string]fs.Ino{}
	err := eachEntry(ctx, f, dir, func(e *fs.Dirent) error {
		names[e.Name] = e.Attr.Ino
		return nil
	})
	if err != nil {
		return nil, err
	}
	return names, nil
}

// announce reports the new copy of an entry in a dry run. old is the inode that has its name, or 0.
func (r *update) announce(e *Entry, old fs.Ino) {
	if old == 0 {
		r.Would(e, ChangeAdd)
	} else {
		r.Would(e, ChangeReplace)
	}
}

// draftPrefix begins the temporary name of a new copy. When the copy is complete, it replaces the old file.
const draftPrefix = ".dfs-import-"

// draftName matches the whole name, whose end comes from rand.Text.
var draftName = regexp.MustCompile("^" + regexp.QuoteMeta(draftPrefix) + "[A-Z2-7]{26,}$")

// reuse sets e.made to old if that inode can be the copy of an entry. Otherwise it returns a free name for
// the new copy.
func (r *update) reuse(ctx context.Context, e *Entry, parent, old fs.Ino) (name string, _ error) {
	has, err := r.To.Getattr(ctx, old)
	if err != nil {
		return "", err
	}
	fits, err := r.fits(ctx, e, &has)
	if err != nil {
		return "", err
	}
	if fits && (has.IsDir() || r.claim(&has, e)) {
		e.made = old
		return e.Name, nil
	}
	if e.Attr.Type == fs.TypeRegular && !has.IsDir() {
		return draftPrefix + rand.Text(), r.checkOwn(ctx, &has)
	}
	return e.Name, r.free(ctx, e, parent, &has)
}

// fits reports whether an inode has the type and the content of an entry.
func (r *update) fits(ctx context.Context, e *Entry, has *fs.Attr) (bool, error) {
	want := &e.Attr
	switch {
	case has.Type != want.Type || has.Rdev != want.Rdev:
		return false, nil
	case has.Type == fs.TypeSymlink:
		target, err := r.To.Readlink(ctx, has.Ino)
		return target == e.Target, err
	case has.Type != fs.TypeRegular:
		return true, nil
	case has.Size != want.Size || has.Mtime != want.Mtime:
		return false, nil
	case has.Size == 0:
		return true, nil
	case r.mayChange(e, has) && (has.Btime < quietFrom(e) || has.Btime < e.Dir.open.receipt.Swapped):
		return false, nil // programs can set an mtime back
	case r.Signature.isOn(has):
		return true, nil
	}
	return r.HasContent(ctx, e, has.Ino)
}

// timeStep is the coarsest step of a filesystem's times, that of FAT. A file that is younger can
// change again without getting another time.
const timeStep = 2 * time.Second

// quietFrom returns the time from which on a further change of an entry gives it another ctime.
func quietFrom(e *Entry) fs.Time {
	return min(e.Attr.Ctime, math.MaxInt64-fs.Time(timeStep)) + fs.Time(timeStep)
}

// awaitQuiet returns when Signature.Now has passed quietFrom. It does not wait for a time that comes
// from a wrong clock.
func awaitQuiet(ctx context.Context, e *Entry) error {
	wait := time.Until(quietFrom(e).Std().Add(time.Second))
	if wait <= 0 || wait > 2*timeStep+time.Second {
		return nil
	}
	return retry.Sleep(ctx, wait)
}

// replace gives a complete draft the name of its entry. Somebody may have changed the old file
// during the copy.
func (r *update) replace(ctx context.Context, e *Entry, parent fs.Ino, draft string) error {
	if err := r.checkOwnName(ctx, parent, e.Name); err != nil {
		return err
	}
	return r.To.Rename(ctx, parent, draft, parent, e.Name, 0)
}

// setAttributes gives the copy of an entry its attributes, if it lacks any and the update may do so.
func (r *update) setAttributes(ctx context.Context, e *Entry, has *fs.Attr) error {
	if mayChange := r.mayChange(e, has); !mayChange || r.DryRun {
		isSame, err := hasRights(ctx, r.To, e, has, r.KeepsXattr)
		switch {
		case err != nil || isSame && has.Mtime == e.Attr.Mtime:
			return err
		case !mayChange && !has.IsDir():
			return ErrForeign
		case !mayChange && !isSame:
			e.open.receipt.IsForeign = true
			return cmp.Or(r.writeReceipt(ctx, e.open), ErrForeign)
		case r.DryRun:
			r.Would(e, ChangeAttributes)
			return nil
		}
	}
	if r.Force && !r.Signature.isOn(has) {
		if _, err := r.To.Setattr(ctx, has.Ino, fs.Setattr{Set: fs.SetMtime, Mtime: has.Mtime}); err != nil {
			return err
		}
	}
	return setAttributes(ctx, r.To, e, *has, r.KeepsXattr)
}

// claim reports whether an inode is the copy of no other file. The source may have split its names.
func (r *update) claim(has *fs.Attr, e *Entry) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if by, isClaimed := r.claimed[has.Ino]; isClaimed {
		return by != nil && by == e.link
	}
	if has.Nlink > 1 {
		r.claimed[has.Ino] = e.link
	}
	return true
}

// free removes the name of an entry, which leads to another file.
func (r *update) free(ctx context.Context, e *Entry, parent fs.Ino, has *fs.Attr) error {
	if has.IsDir() {
		l, err := r.To.List(ctx, has.Ino, 0, 1)
		if err != nil {
			return err
		}
		if len(l.Entries) > 0 {
			if may, refusal := r.MayRemove(e.Dir); !may {
				return cmp.Or[error](refusal, fs.ErrNotEmpty)
			}
			return r.remove(ctx, e.Dir, e.Name)
		}
	}
	if err := r.checkOwn(ctx, has); err != nil || r.DryRun {
		return err
	}
	if has.IsDir() {
		return r.To.Rmdir(ctx, parent, e.Name)
	}
	return r.To.Unlink(ctx, parent, e.Name)
}

// freeOfDir removes old if it is a directory. It returns the inode that has the entry's name then, or 0.
func (r *update) freeOfDir(ctx context.Context, e *Entry, parent, old fs.Ino) (fs.Ino, error) {
	has, err := r.To.Getattr(ctx, old)
	if err != nil || !has.IsDir() {
		return old, err
	}
	return 0, r.free(ctx, e, parent, &has)
}

// relink replaces the file that has an entry's name with a hard link to ino.
// If it returns ErrCrossDevice, the old file is still there.
func (r *update) relink(ctx context.Context, e *Entry, parent, ino fs.Ino) error {
	if err := r.checkOwnName(ctx, parent, e.Name); err != nil {
		return err
	}
	if r.DryRun {
		r.Would(e, ChangeReplace)
		return nil
	}
	now := fs.TimeOf(r.Signature.Now())
	_, err := r.To.Transact(ctx, nil, &fs.Unlink{Parent: parent, Name: e.Name, Time: now},
		&fs.Link{Ino: ino, Parent: parent, Name: e.Name, Time: now})
	return err
}

// removeOthers removes the names of a directory that the source has not shown, if that is wanted. It
// always removes the drafts of an interrupted update.
func (r *update) removeOthers(ctx context.Context, dir *Entry) error {
	var others []string
	for _, name := range slices.Sorted(maps.Keys(dir.open.old)) {
		has, err := r.To.Lookup(ctx, dir.made, name)
		switch {
		case err != nil:
		case draftName.MatchString(name) && !has.IsDir():
			if !r.DryRun {
				err = r.To.Unlink(ctx, dir.made, name)
			}
		case !r.KeepsName(dir, name, has.IsDir()):
			others = append(others, name)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if len(others) == 0 {
		return nil
	}
	if may, err := r.MayRemove(dir); !may {
		return err
	}
	for _, name := range others {
		if err := r.remove(ctx, dir, name); err != nil {
			if err = r.Failed(dir, fmt.Errorf("remove %q: %w", name, below(name, err))); err != nil {
				return err
			}
		}
	}
	return nil
}

// remove removes a file, or a directory with all of its entries or none.
func (r *update) remove(ctx context.Context, dir *Entry, name string) error {
	err := r.checkOwnName(ctx, dir.made, name)
	if err == nil && !r.DryRun {
		err = r.To.Unlink(ctx, dir.made, name)
	}
	if errors.Is(err, fs.ErrIsDir) {
		err = r.To.RemoveTree(ctx, nil, dir.made, name, fs.Remover{Root: true})
	}
	if err == nil {
		r.Removed(dir, name)
	}
	return err
}

// finishWhenDurable adds a copied file to the batch, and finishes the batch if it is due.
func (r *update) finishWhenDurable(ctx context.Context, e *Entry) error {
	var due []*Entry
	r.mu.Lock()
	if len(r.unsynced) == 0 {
		r.oldestAt = time.Now()
	}
	r.unsynced = append(r.unsynced, e)
	if len(r.unsynced) >= unsyncedMax || time.Since(r.oldestAt) >= unsyncedAgeMax || e.Attr.Size >= largeFile {
		due, r.unsynced = r.unsynced, nil
	}
	r.mu.Unlock()
	return r.finishBatch(ctx, due)
}

// largeFile is the size from which a copy is synced at once. Its batch could otherwise stay open for hours.
const largeFile = 256 << 20

// ErrNotDurable means that the cluster has not stored data that an Updater has written. It concerns
// no single file.
var ErrNotDurable = errors.New("the cluster has not stored the last files")

func (r *update) finishBatch(ctx context.Context, batch []*Entry) error {
	if len(batch) == 0 {
		return nil
	}
	if err := r.sync(ctx); err != nil {
		return fmt.Errorf("%w: %w", ErrNotDurable, err)
	}
	for _, e := range batch {
		if err := r.writer.judge(e, r.writer.finish(ctx, e, true)); err != nil {
			return err
		}
	}
	return nil
}

// sync fails for good after one failure, because the loss may concern the files of any batch.
func (r *update) sync(ctx context.Context) error {
	r.syncing.Lock()
	defer r.syncing.Unlock()
	if r.loss == nil {
		r.loss = r.To.Sync(ctx)
	}
	return r.loss
}
