package treecopy

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
)

// Updater makes a directory equal to a tree that may be in use, and changes only what differs. A regular
// file counts as equal if it has the same size and mtime. A new copy gets its mtime only when its data is
// durable, so the next update continues one that was interrupted at any point.
//
// All functions must be set. They are called from several goroutines.
type Updater struct {
	From     Files
	To       *vfs.FS
	Parallel int // files that are copied at the same time
	// MayRemove is asked before names of a directory are removed that the source lacks. It is also
	// asked before a directory with entries gives way to a file of that name.
	MayRemove func(dir *Entry) (bool, error)
	// KeepsXattr reports whether an extended attribute stays although the source lacks it.
	KeepsXattr func(name string) bool

	Done     func(e *Entry, isCopied bool) // gets each directory, and one name of each file
	Removed  func(dir *Entry, name string)
	Unlinked func(*Entry) // gets a name that cannot be a hard link, and so has its own copy
	// Failed gets the error of an entry. The update goes on if it returns nil.
	Failed func(*Entry, error) error
}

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

	syncing sync.Mutex // held during a Sync, which reports a loss only once; taken before mu
	loss    error      // of any Sync so far; guarded by syncing

	mu       sync.Mutex
	unsynced []*Entry
	oldestAt time.Time
	claimed  map[fs.Ino]*link // the source of each reused inode that has several names
}

// Update brings the directory to up to date with top, which has no name. When it returns nil, all is
// durable.
func (u *Updater) Update(ctx context.Context, top *Entry, to fs.Ino) error {
	r := &update{Updater: u, claimed: map[fs.Ino]*link{}}
	r.writer = &writer{from: u.From, to: u.To, parallel: u.Parallel, update: r, failed: u.Failed,
		complete: func(e *Entry, isCopied bool) error {
			u.Done(e, isCopied)
			return nil
		}}
	err := r.writer.run(ctx, top, to)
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
	for after := fs.Cookie(0); ; {
		l, err := f.List(ctx, dir, after, pageEntries)
		if err != nil {
			return nil, err
		}
		for i := range l.Entries {
			names[l.Entries[i].Name], after = l.Entries[i].Attr.Ino, l.Entries[i].Cookie
		}
		if len(l.Entries) < pageEntries {
			return names, nil
		}
	}
}

// draftPrefix begins the temporary name of a new copy. When the copy is complete, it replaces the old file.
const draftPrefix = ".dfs-import-"

// reuse sets e.made to old if that inode can be the copy of an entry. Otherwise it returns a free name for
// the new copy.
func (r *update) reuse(ctx context.Context, e *Entry, parent, old fs.Ino) (name string, _ error) {
	has, err := r.To.Getattr(ctx, old)
	if err != nil {
		return "", err
	}
	want := &e.Attr
	fits := has.Type == want.Type && has.Rdev == want.Rdev
	if fits && has.Type == fs.TypeRegular {
		fits = has.Size == want.Size && has.Mtime == want.Mtime
	}
	if fits && has.Type == fs.TypeSymlink {
		target, err := r.To.Readlink(ctx, old)
		if err != nil {
			return "", err
		}
		fits = target == e.Target
	}
	if fits && (has.IsDir() || r.claim(&has, e)) {
		e.made = old
		return e.Name, nil
	}
	if want.Type == fs.TypeRegular && !has.IsDir() {
		return draftPrefix + rand.Text(), nil
	}
	return e.Name, r.free(ctx, e, parent, &has)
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
	if !has.IsDir() {
		return r.To.Unlink(ctx, parent, e.Name)
	}
	err := r.To.Rmdir(ctx, parent, e.Name)
	if !errors.Is(err, fs.ErrNotEmpty) {
		return err
	}
	if may, refusal := r.MayRemove(e.Dir); !may {
		return cmp.Or(refusal, err)
	}
	return r.remove(ctx, e.Dir, e.Name)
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
	now := fs.TimeOf(time.Now())
	_, err := r.To.Transact(ctx, nil, &fs.Unlink{Parent: parent, Name: e.Name, Time: now},
		&fs.Link{Ino: ino, Parent: parent, Name: e.Name, Time: now})
	return err
}

// removeOthers removes the names of a directory that the source has not shown, if that is wanted. It
// always removes the drafts of an interrupted update.
func (r *update) removeOthers(ctx context.Context, dir *Entry) error {
	for name := range dir.open.old {
		if strings.HasPrefix(name, draftPrefix) && r.To.Unlink(ctx, dir.made, name) == nil {
			delete(dir.open.old, name)
		}
	}
	if len(dir.open.old) == 0 {
		return nil
	}
	if may, err := r.MayRemove(dir); !may {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(dir.open.old)) {
		if err := r.remove(ctx, dir, name); err != nil {
			if err = r.Failed(dir, fmt.Errorf("remove %q: %w", name, err)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *update) remove(ctx context.Context, dir *Entry, name string) error {
	err := r.To.Unlink(ctx, dir.made, name)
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
