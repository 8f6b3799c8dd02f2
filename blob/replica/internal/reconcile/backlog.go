package reconcile

import (
	"maps"
	"slices"
	"sync"

	"dfs/fs"
)

// backlogMax bounds the copies that wait for one class. With large blobs, that is half a terabyte.
const backlogMax = 1 << 17

// anyTime stands for a class in a backlog. Its copies wait only for the next pass.
const anyTime = ""

// backlog has the copies whose policies the Compressor could not apply yet, by the class in which they
// need space. So a later attempt need not go through all copies. It is safe for concurrent use.
type backlog struct {
	mu      sync.Mutex
	byClass map[string]map[fs.BlobID]struct{}
}

func (b *backlog) add(class string, ids ...fs.BlobID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.byClass == nil {
		b.byClass = map[string]map[fs.BlobID]struct{}{}
	}
	if b.byClass[class] == nil {
		b.byClass[class] = map[fs.BlobID]struct{}{}
	}
	for _, id := range ids {
		if waiting := b.byClass[class]; len(waiting) < backlogMax {
			waiting[id] = struct{}{}
		}
	}
}

// take removes and returns the copies that wait for some classes, sorted. complete is false if more
// copies may wait than the backlog could hold.
func (b *backlog) take(classes ...string) (ids []fs.BlobID, complete bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	complete = true
	for _, class := range classes {
		ids, complete = slices.AppendSeq(ids, maps.Keys(b.byClass[class])), complete && len(b.byClass[class]) < backlogMax
		delete(b.byClass, class)
	}
	slices.SortFunc(ids, fs.BlobID.Compare)
	return slices.Compact(ids), complete
}
