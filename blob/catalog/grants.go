package catalog

import (
	"sync"
	"time"

	"dfs/fs"
)

const (
	// grantFor is how long a node allows a caller the same again without asking. A session that has
	// ended may still stage blobs for this time; the leader does not accept them.
	grantFor  = 5 * time.Second
	grantsMax = 4096
)

type stageKey struct {
	caller  fs.Owner
	session fs.SessionID
	epoch   fs.Epoch
}

// readKeys returns the keys of the permissions that allow a read: one for the whole blob, and one for
// this range. The index up to which the reader knows the metadata does not matter.
func readKeys(r *Read) (whole, part Read) {
	part = *r
	part.File.Index = 0
	whole = part
	whole.File.Off, whole.Off, whole.N = part.File.Off-uint64(r.Off), 0, 0 // no read has 0 bytes
	return whole, part
}

type grants struct {
	mu   sync.Mutex
	list map[any]grant // by stageKey or Read
}

type grant struct {
	value any
	until time.Time
}

func (g *grants) get(key any) (value any, ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	found, ok := g.list[key]
	return found.value, ok && time.Now().Before(found.until)
}

func (g *grants) put(key, value any) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.list == nil || len(g.list) >= grantsMax {
		g.list = map[any]grant{}
	}
	g.list[key] = grant{value, time.Now().Add(grantFor)}
}
