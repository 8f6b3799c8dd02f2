package disks

import (
	"slices"
	"sync"

	"dfs/fs"
)

// locks has a lock for each blob that a call uses. Blobs share none, because a move holds its lock
// while a slow disk syncs. Only a move holds a lock exclusively, and it never holds a second one.
// Other calls take theirs in the order of the ids. So there is no deadlock.
type locks struct {
	mu    sync.Mutex
	inUse map[fs.BlobID]*blobLock
}

type blobLock struct {
	sync.RWMutex
	id    fs.BlobID
	users int // calls that hold it or wait for it; guarded by locks.mu
}

func (l *locks) use(id fs.BlobID) *blobLock {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.inUse == nil {
		l.inUse = map[fs.BlobID]*blobLock{}
	}
	one := l.inUse[id]
	if one == nil {
		one = &blobLock{id: id}
		l.inUse[id] = one
	}
	one.users++
	return one
}

func (l *locks) release(one *blobLock) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if one.users--; one.users == 0 {
		delete(l.inUse, one.id)
	}
}

// share locks blobs against being moved, until the caller calls unlock.
func (l *locks) share(ids ...fs.BlobID) (unlock func()) {
	var held []*blobLock
	for _, id := range slices.Compact(slices.SortedFunc(slices.Values(ids), fs.BlobID.Compare)) {
		one := l.use(id)
		one.RLock()
		held = append(held, one)
	}
	return func() {
		for _, one := range held {
			one.RUnlock()
			l.release(one)
		}
	}
}

// hold locks a blob for a move.
func (l *locks) hold(id fs.BlobID) (unlock func()) {
	one := l.use(id)
	one.Lock()
	return func() {
		one.Unlock()
		l.release(one)
	}
}
