package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"
	"syscall"
	"time"
)

// Errors of a storage.
var (
	errFull = errors.New(`the place is full; enlarge it, or see what ` +
		`"dfs backup prune --dry-run" with a lower --keep would delete`)
	errRefused   = fmt.Errorf("%w", os.ErrPermission) // by a bucket's policy or retention
	errDenied    = fmt.Errorf("%w", errRefused)       // by its policy
	errPlaceGone = errors.New("the place has vanished while it was in use; check that its disk is mounted")
	errArchived  = errors.New("a lifecycle rule has archived the object")
)

func isNoSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// isUnreadable reports whether a read has failed because of its object, while others may succeed.
func isUnreadable(err error) bool { return isDamage(err) || errors.Is(err, errArchived) }

// unlessRefused filters the error of a deletion or replacement that a backup can do without.
func unlessRefused(err error) error {
	if errors.Is(err, errRefused) {
		return nil
	}
	return err
}

// sized is content that knows its length. S3 needs that to cut a large object into 10,000 parts.
type sized interface{ Size() int64 }

// objects stores the files of a repository: in a local directory or in S3. Names are relative paths
// with slashes. All methods may be called concurrently.
type objects interface {
	fmt.Stringer // the name that the user has given

	// lock excludes other writers until unlock is called. locked ends early if the lock is lost.
	// ErrBusy: another process has the lock.
	lock(ctx context.Context) (locked context.Context, unlock func() error, err error)

	// pin makes isPinned true for a backup, or for allBackups, if the storage permits that.
	pin(ctx context.Context, backup string) (unpin func())
	isPinned(ctx context.Context, backup string) (bool, error)

	// lifetime returns the age at which the storage deletes an object; 0: never, or it does not tell.
	lifetime(ctx context.Context, o object) (time.Duration, error)

	// put creates or replaces an object. After an error or a crash, there is either the old object
	// or the whole new one.
	put(ctx context.Context, name string, content io.Reader) error

	// get opens an object. os.ErrNotExist: it does not exist.
	get(ctx context.Context, name string) (io.ReadCloser, error)

	// list returns all objects below a directory ("": all objects), sorted by name. A directory that
	// does not exist is empty. After an error there are no more objects.
	list(ctx context.Context, dir string) iter.Seq2[object, error]

	// remove deletes an object. It is no error if there is none.
	remove(ctx context.Context, name string) error

	// sync returns when everything that was put and removed before survives a power cut.
	sync() error
}

// object is an entry of a list.
type object struct {
	name     string
	size     int64
	modified time.Time     // by the clock of the storage
	age      time.Duration // when it was listed, by that clock; 0 if the storage does not tell its time

	isArchived bool // the list says that it cannot be read
}

// isOlderThan is false for a limit of 0.
func (o object) isOlderThan(limit time.Duration) bool {
	return limit > 0 && max(o.age, time.Since(o.modified)) > limit
}

// listByAge returns the objects of a small directory, the oldest first.
func listByAge(ctx context.Context, from objects, dir string) (all []object, err error) {
	for o, err := range from.list(ctx, dir) {
		if err != nil {
			return nil, err
		}
		all = append(all, o)
	}
	slices.SortStableFunc(all, func(a, b object) int { return a.modified.Compare(b.modified) })
	return all, nil
}

// removeAll deletes objects in their order, up to the first error.
func removeAll(ctx context.Context, from objects, all []object) error {
	for _, o := range all {
		if err := from.remove(ctx, o.name); err != nil {
			return err
		}
	}
	return nil
}

// lookup finds names in a sorted list, which it reads once. So the memory does not grow with the
// length of the list.
type lookup struct {
	next  func() (object, error, bool)
	stop  func()
	at    object // the present entry; the zero object before the first one
	end   bool
	asked string
	// passed gets each entry that was not asked for, once a later name is. It may be nil.
	passed func(object)
}

func newLookup(list iter.Seq2[object, error]) *lookup {
	l := &lookup{}
	l.next, l.stop = iter.Pull2(list)
	return l
}

// find returns the entry with a name. Each call must have a greater name than the one before. It is
// an error if the names of a list do not grow either: they would not be found, and a blob that is
// needed could be deleted.
func (l *lookup) find(name string) (found object, ok bool, err error) {
	if name <= l.asked {
		return object{}, false, notSorted(name, l.asked)
	}
	if !l.end && l.asked < l.at.name && l.at.name < name && l.passed != nil {
		l.passed(l.at)
	}
	l.asked = name
	for !l.end && l.at.name < name {
		o, err, ok := l.next()
		if err != nil {
			return object{}, false, err
		}
		if ok && o.name <= l.at.name {
			return object{}, false, notSorted(o.name, l.at.name)
		}
		l.at, l.end = o, !ok
		if ok && o.name < name && l.passed != nil {
			l.passed(o)
		}
	}
	return l.at, !l.end && l.at.name == name, nil
}

// afterAllNames makes find go through the rest of a list.
const afterAllNames = "\xff"

func notSorted(name, after string) error {
	return fmt.Errorf("cannot compare lists that are not sorted: %q follows %q", name, after)
}
