// Package randomreads reads ahead in files that a program reads at random. The kernel asks for each
// page of such a file by itself, and the mount fetches a whole chunk (blob.ChunkSize) from a node for
// it, which takes at least 0.3 ms. So when a program has read several chunks of a region, a helper
// process makes the kernel read the whole region into its page cache, by posix_fadvise(2). The pages
// come by ordinary READs, so all rules for the page cache apply. For each byte that a program has had
// fetched, at most seven are read in addition.
//
// Caveats: only root can open files by their number, so mounts of other users do not read ahead.
// Programs that watch the file with inotify(7) see the helper open and read it.
package randomreads

import (
	"context"
	"math/bits"
	"sync"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/fs/fusefs/internal/mounthelper"
	"dfs/fs/fusefs/internal/protocol"

	"golang.org/x/sys/unix"
)

const (
	// regionDue is how many chunks of a region are read before the kernel reads the whole region.
	regionDue = 8
	// regionsMax bounds the memory for one open file. Beyond it, the file's reads are counted anew.
	regionsMax = 1 << 16
	// A region takes as much of the link as 64 chunks, and other reads may have to wait for it. Reads
	// that take slowRead or longer do not count, because the link is probably slow. After a region
	// that took slowRegion or longer, the next one has to wait for slowRest times as long.
	slowRead   = 100 * time.Millisecond
	slowRegion = 2 * time.Second
	slowRest   = 4
)

// History has the chunks of an open file that a program has read at random. The zero value is
// ready to use.
type History struct {
	mu      sync.Mutex
	chunks  map[uint64]uint64 // by region, a bit for each chunk
	started uint64            // regions that the kernel was made to read
}

// add notes a read at off. It calls start if the region should be read: when 8, 16, 32 or 64 of its
// chunks have been read. So regions that do not stay in the page cache are read a few times at most.
// If start returns false, the next read of a new chunk tries again. most limits the number of
// successful starts.
func (r *History) add(off, most uint64, start func() bool) {
	region, chunk := off/mounthelper.RegionBytes, uint64(1)<<(off%mounthelper.RegionBytes/blob.ChunkSize)
	r.mu.Lock()
	defer r.mu.Unlock()
	read := r.chunks[region]
	if read&chunk != 0 || r.started >= most {
		return
	}
	if n := bits.OnesCount64(read | chunk); n >= regionDue && n&(n-1) == 0 {
		if !start() {
			return
		}
		r.started++
	}
	if r.chunks == nil || len(r.chunks) >= regionsMax {
		r.chunks = make(map[uint64]uint64)
	}
	r.chunks[region] = read | chunk
}

// Reader makes the kernel read regions. A nil Reader does nothing.
type Reader struct {
	conn   *protocol.Conn
	helper *mounthelper.Helper
	most   uint64    // regions for one open file; see regionsInMemory
	after  time.Time // no region is read before; guarded by helper.Lock
	life   context.Context
	Stop   context.CancelFunc // ends the reading, so that nobody has to wait for it
}

// NewReader returns a Reader that uses h, which must have no other user.
func NewReader(conn *protocol.Conn, h *mounthelper.Helper) *Reader {
	r := &Reader{conn: conn, helper: h, most: regionsInMemory()}
	r.life, r.Stop = context.WithCancel(context.Background())
	return r
}

// regionsInMemory returns how many regions fit into half of this machine's memory. More are not read
// for one open file, because the first ones would not be in the page cache any more.
func regionsInMemory() uint64 {
	var s unix.Sysinfo_t
	if unix.Sysinfo(&s) != nil {
		return 0
	}
	return s.Totalram * uint64(s.Unit) / 2 / mounthelper.RegionBytes
}

// NoteRead is called after a READ of size bytes that fills pages of the kernel's cache. The kernel's
// own read-ahead makes larger requests.
func (r *Reader) NoteRead(h *History, ino fs.Ino, off uint64, size int, took time.Duration) {
	if r != nil && size <= blob.ChunkSize && took < slowRead {
		h.add(off, r.most, func() bool { return r.readRegion(ino, off/mounthelper.RegionBytes*mounthelper.RegionBytes) })
	}
}

// readRegion makes the kernel read a region of an open file into its page cache, in the background.
// It returns false if the kernel still reads another region, or if the link is too slow for regions.
func (r *Reader) readRegion(ino fs.Ino, off uint64) bool {
	start := time.Now()
	select {
	case r.helper.Lock <- struct{}{}:
	default:
		return false
	}
	if start.Before(r.after) || r.life.Err() != nil {
		<-r.helper.Lock
		return false
	}
	go func() {
		defer func() { <-r.helper.Lock }()
		ctx, cancel := context.WithTimeout(r.life, mounthelper.Timeout)
		defer cancel()
		refused, err := r.helper.Ask(ctx, &mounthelper.Call{Kind: mounthelper.CallReadAhead, Node: r.conn.NodeOf(ino),
			Off: off})
		if took := time.Since(start); took >= slowRegion {
			r.after = time.Now().Add(slowRest * took)
		}
		if (err != nil || refused != "") && !r.conn.Device.Dead() {
			r.conn.Logger.Debug("the kernel did not read a region of a file that is read at random", "ino", ino,
				"offset", off, "err", err, "refused", refused)
		}
	}()
	return true
}

// IsHelper reports whether a request comes from the helper process that reads regions. Threads in
// other PID namespaces have the number 0.
func (r *Reader) IsHelper(pid uint32) bool {
	return r != nil && pid != 0 && r.helper.Pid.Load() == pid
}
