package replica

import (
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"dfs/blob"
	"dfs/fs"
)

// repairer is what a leader remembers about repairs. It is reset in each term, apart from the
// abandoned copies.
type repairer struct {
	rate *rate.Limiter

	// Only the repair loop uses these.
	term  uint64
	after fs.BlobID // the next scan of under-replicated blobs starts after this id
	// The next scan of misplaced blobs starts after this id.
	afterMisplaced fs.BlobID
	placed         uint64                  // when policies last changed in which zones blobs may be: a Raft index
	deadSince      map[fs.NodeID]time.Time // when this leader noticed that a node does not work
	returned       bool                    // a node works again, so what the last pass had to leave may be possible now
	pass           pass
	excess         map[fs.NodeID]*atomic.Int64 // site.excess

	mu        sync.Mutex
	postponed map[fs.BlobID]time.Time // blobs whose repair failed, and when to try again
	abandoned []abandoned
	progress  fs.Relocation
}

// begin forgets what was known in an earlier term. Nodes may have come and gone since.
func (r *repairer) begin(term uint64) {
	r.term, r.after, r.afterMisplaced, r.pass = term, fs.BlobID{}, fs.BlobID{}, pass{}
	r.deadSince, r.excess = map[fs.NodeID]time.Time{}, map[fs.NodeID]*atomic.Int64{}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.postponed, r.progress = map[fs.BlobID]time.Time{}, fs.Relocation{}
}

// deadFor returns for how long this leader has known that a node does not work.
func (r *repairer) deadFor(id fs.NodeID, works bool) time.Duration {
	if works {
		_, was := r.deadSince[id]
		r.returned = r.returned || was
		delete(r.deadSince, id)
		return 0
	}
	since, ok := r.deadSince[id]
	if !ok {
		since = time.Now()
		r.deadSince[id] = since
	}
	return time.Since(since)
}

func (r *repairer) excessOf(id fs.NodeID) *atomic.Int64 {
	if r.excess[id] == nil {
		r.excess[id] = new(atomic.Int64)
	}
	return r.excess[id]
}

// copied records that a new replica was made.
func (r *repairer) copied(bytes uint32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.progress.Copied++
	r.progress.CopiedBytes += uint64(bytes)
}

// abandoned is a copy for which no SetReplicas will be applied: none was proposed, or it was
// refused.
type abandoned struct {
	node   fs.NodeID // its address may change before the copy is dropped
	staged blob.Staged
}

func (r *repairer) addAbandoned(a abandoned) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.abandoned) < abandonedMax {
		r.abandoned = append(r.abandoned, a)
	}
}

func (r *repairer) takeAbandoned() []abandoned {
	r.mu.Lock()
	defer r.mu.Unlock()
	list := r.abandoned
	r.abandoned = nil
	return list
}

func (r *repairer) postpone(id fs.BlobID, d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.postponed) >= postponedMax {
		clear(r.postponed)
	}
	r.postponed[id] = time.Now().Add(d)
}

func (r *repairer) isPostponed(id fs.BlobID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	until, ok := r.postponed[id]
	if ok && time.Now().After(until) {
		delete(r.postponed, id)
		ok = false
	}
	return ok
}
