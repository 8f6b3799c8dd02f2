package repair

import (
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"dfs/fs"
)

// Repairer adds, moves and removes replicas until each blob is placed as it should be.
type Repairer struct {
	*Copier
	rate *rate.Limiter

	// Only the goroutine that calls Round uses these.
	term  uint64
	after fs.BlobID // the next scan of under-replicated blobs starts after this id
	// The next scan of misplaced blobs starts after this id.
	afterMisplaced fs.BlobID
	placed         uint64                  // Raft index at which policies last changed the zones of blobs
	deadSince      map[fs.NodeID]time.Time // when this leader noticed that a node does not work
	returned       bool                    // a dead node works again, so blobs that the last pass skipped may be repairable
	pass           pass
	excess         map[fs.NodeID]*atomic.Int64 // member.excess

	mu        sync.Mutex
	postponed map[fs.BlobID]time.Time // blobs whose repair failed, and when to try again
	progress  fs.Relocation
}

func NewRepairer(c *Copier) *Repairer {
	r := &Repairer{Copier: c, rate: rate.NewLimiter(rate.Limit(c.RepairBytesPerSecond), fs.BlobMax)}
	r.begin(0)
	return r
}

// begin resets the state for a new leader term.
func (r *Repairer) begin(term uint64) {
	r.term, r.after, r.afterMisplaced, r.pass = term, fs.BlobID{}, fs.BlobID{}, pass{}
	r.deadSince, r.excess = map[fs.NodeID]time.Time{}, map[fs.NodeID]*atomic.Int64{}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.postponed, r.progress = map[fs.BlobID]time.Time{}, fs.Relocation{}
}

// deadFor returns for how long this leader has known that a node does not work.
func (r *Repairer) deadFor(id fs.NodeID, works bool) time.Duration {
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

func (r *Repairer) excessOf(id fs.NodeID) *atomic.Int64 {
	if r.excess[id] == nil {
		r.excess[id] = new(atomic.Int64)
	}
	return r.excess[id]
}

func (r *Repairer) copied(bytes uint32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.progress.Copied++
	r.progress.CopiedBytes += uint64(bytes)
}

func (r *Repairer) postpone(id fs.BlobID, d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.postponed) >= postponedMax {
		clear(r.postponed)
	}
	r.postponed[id] = time.Now().Add(d)
}

func (r *Repairer) isPostponed(id fs.BlobID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	until, ok := r.postponed[id]
	if ok && time.Now().After(until) {
		delete(r.postponed, id)
		ok = false
	}
	return ok
}
