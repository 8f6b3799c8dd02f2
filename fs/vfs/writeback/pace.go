package writeback

import (
	"context"
	"time"

	"dfs/fs/vfs/cache"
	"dfs/fs/vfs/dirty"
)

// Another mount that needs a file waits until it is flushed. So the writers of a file that may be
// wanted soon keep pace with its flushes.

const (
	// paceTime is how long it should take to flush such a file.
	paceTime = 25 * time.Millisecond
	// paceBytesMin is how much of it may always be unflushed.
	paceBytesMin = 1 << 20
	// paceFlushes is over how many flushes that data is spread, so that one is sent while another
	// commits.
	paceFlushes = 3
	// paceStep is after how many written bytes the unflushed ones are counted again.
	paceStep = 64 << 10
)

// keepPace is called before some bytes are added to the file; the operation lock is held. It starts
// to flush earlier data, and waits while too much is in flight. It returns ErrWanted as takeMemory
// does.
func (wr *write) keepPace(ctx context.Context, bytes int) error {
	n, w := wr.n, wr.n.w
	if n.unpaced += bytes + dirty.SegmentOverhead; n.unpaced < paceStep {
		return nil
	}
	if n.unpaced = 0; !w.cache.Contention().MayBeWanted(n.ino) {
		return nil
	}
	limit := max(w.uplink.BytesIn(paceTime), paceBytesMin)
	if dirty, _, _ := n.backlog(); dirty >= limit/paceFlushes {
		w.launch([]*Inode{n}, takeAll)
	}
	for _, inFlight, oldest := n.backlog(); inFlight >= limit; _, inFlight, oldest = n.backlog() {
		w.start(ctx, oldest)
		if err := oldest.awaitDone(ctx); err != nil {
			return err
		}
		if !wr.yielded && !w.cache.IsAlone(n.ino) {
			wr.yielded = true
			return cache.ErrWanted
		}
	}
	return nil
}

// backlog returns how many bytes are dirty and in flight, and the first flush of the latter.
func (n *Inode) backlog() (dirty, inFlight int64, oldest *flush) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range n.inFlight {
		inFlight += p.segs.Bytes()
	}
	if len(n.inFlight) > 0 {
		oldest = n.inFlight[0].flush
	}
	return n.dirty.Bytes(), inFlight, oldest
}
