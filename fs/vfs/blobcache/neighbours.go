package blobcache

import (
	"slices"
	"sync"

	"dfs/blob"
	"dfs/fs"
)

const (
	// regionBytes is the size of the regions into which Neighbours divides a blob.
	regionBytes = 1 << 20
	// regionsMax is how many regions are remembered. It is so small that random reads seldom find
	// one of them, unless all of the data fits into the cache.
	regionsMax = 16
	// requestBytes is what it is worth to save a request.
	requestBytes = blob.ChunkSize
	// Regions are fetched at their first read while Neighbours.misses is below missesTolerated.
	missesTolerated = 4
	missesMax       = 6
)

// Neighbours guesses whether the small files around one in its blob will be read soon. They will
// if a program walks a tree, and will not if it reads files in random order.
//
// Neighbours remembers the regions that were read last. A region is a hit once the reads in it have
// cost three quarters as much as fetching all of it. A hit is fetched. While at least half of the
// regions become hits, so is each new region. Hits are counted whether or not anything was fetched,
// so it costs no bytes to notice that a walk has begun.
//
// The zero value is ready; it may be used from any goroutine.
type Neighbours struct {
	mu     sync.Mutex
	recent []region // the most recently read last
	misses int      // raised by 1 for each new region, and lowered by 2 for each hit; 0 to missesMax
}

type region struct {
	blob   fs.BlobID
	from   uint32
	last   uint32 // the end of the file that was read last, in the blob
	cost   int    // of the reads, bytes
	hit    bool
	wanted bool
}

// Next is told that a program reads a small file, which has the n bytes at off in a blob. It
// returns the range of the blob to fetch; from is not below to if there is none.
func (nb *Neighbours) Next(info *fs.BlobInfo, off, n uint32) (from, to uint32) {
	from = (off + n - 1) / regionBytes * regionBytes // if the file spans two, a walk goes on in the second
	to = min(from+regionBytes, info.Length)
	nb.mu.Lock()
	defer nb.mu.Unlock()
	r := nb.take(info.ID, from)
	if r.last != off+n {
		r.cost += int(n) + requestBytes
		if !r.hit && r.last != 0 && r.cost >= int(to-from+requestBytes)*3/4 { // one file alone makes no hit
			r.hit, r.wanted, nb.misses = true, true, max(nb.misses-2, 0)
		}
		r.last = off + n
	}
	nb.recent = append(nb.recent, r)
	if !r.wanted {
		return 0, 0
	}
	return from, to
}

// take removes a region from recent and returns it. If it is not there, take makes room and returns
// a new one.
func (nb *Neighbours) take(id fs.BlobID, from uint32) region {
	if i := slices.IndexFunc(nb.recent, func(r region) bool { return r.blob == id && r.from == from }); i >= 0 {
		r := nb.recent[i]
		nb.recent = slices.Delete(nb.recent, i, i+1)
		return r
	}
	if len(nb.recent) == regionsMax {
		nb.recent = slices.Delete(nb.recent, 0, 1)
	}
	r := region{blob: id, from: from, wanted: nb.misses < missesTolerated}
	nb.misses = min(nb.misses+1, missesMax)
	return r
}
