package backup

import (
	"context"
	"fmt"
	"io"
	"iter"
	"time"
)

// objects stores the files of a repository: in a local directory or in S3. Names are relative paths
// with slashes. All methods may be called concurrently.
type objects interface {
	fmt.Stringer // the name that the user has given

	// lock excludes other processes until unlock is called. locked ends early if the lock is lost.
	// Only a caller that writes needs the permission to write. ErrBusy: another process has the lock.
	lock(ctx context.Context, writes bool) (locked context.Context, unlock func() error, err error)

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
	modified time.Time // by the clock of the storage
}

// lookup finds names in a sorted list, which it reads once. So the memory does not grow with the
// length of the list.
type lookup struct {
	next  func() (object, error, bool)
	stop  func()
	at    object // the present entry; the zero object before the first one
	end   bool
	asked string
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
	}
	return l.at, !l.end && l.at.name == name, nil
}

func notSorted(name, after string) error {
	return fmt.Errorf("cannot compare lists that are not sorted: %q follows %q", name, after)
}
