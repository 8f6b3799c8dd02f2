package protocol

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"
	"unsafe"

	"github.com/hanwen/go-fuse/v2/fuse"

	"dfs/fs"
	"dfs/fs/internal/load"
)

// Delays has the requests that wait for a rate limit. The mount has not begun them, so they hold no
// lease. But the kernel may hold a page or a place in its queue for them.
//
// Invariant: no request is delayed while the mount waits for what the kernel holds for that request.
type Delays struct {
	// Crowd is the number of delayed reads and writes that may fill the kernel's queue of background
	// requests. The write-back of all files waits behind them.
	Crowd int

	mu        sync.Mutex
	waiting   map[*delay]struct{}
	transfers int            // the reads and writes in waiting
	hurried   map[fs.Ino]int // calls of Hurry that have not ended
}

type delay struct {
	blocks     fs.Ino // the file for which Hurry ends the delay; 0: none
	isTransfer bool
	fills      fs.Range      // the pages that a READ has locked
	held       chan struct{} // see HoldFills; closed and removed when that ends
	end        context.CancelFunc
}

// AllFiles makes Hurry end all delays.
const AllFiles fs.Ino = 0

// Hurry ends the delays that keep the kernel from dropping the pages of a file, or from releasing it,
// until done is called.
func (d *Delays) Hurry(ino fs.Ino) (done func()) {
	d.change(func() {
		d.hurried[ino]++
		d.endHurried()
	})
	return func() {
		d.change(func() {
			d.hurried[ino]--
			if d.hurried[ino] == 0 {
				delete(d.hurried, ino)
			}
		})
	}
}

// holdMax bounds HoldFills, in case the kernel waits for a held READ after all.
const holdMax = 500 * time.Millisecond

// HoldFills keeps the delayed READs of a file from beginning until done is called, and returns their
// ranges in order. Those pages are locked and have no data, so a drop can leave them out. If it hurried
// the READs instead, it would follow their programs through the file, at full speed.
func (d *Delays) HoldFills(ino fs.Ino) (ranges []fs.Range, done func()) {
	var held []*delay
	d.change(func() {
		for w := range d.waiting {
			if w.blocks == ino && w.fills.To > 0 && w.held == nil {
				w.held, held, ranges = make(chan struct{}), append(held, w), append(ranges, w.fills)
			}
		}
	})
	if len(held) == 0 {
		return nil, func() {}
	}
	slices.SortFunc(ranges, func(a, b fs.Range) int { return cmp.Compare(a.From, b.From) })
	done = func() {
		d.change(func() {
			for _, w := range held {
				close(w.held)
				w.held = nil
			}
			held = nil
			d.endHurried()
		})
	}
	time.AfterFunc(holdMax, done)
	return ranges, done
}

// add registers a delay. remove returns when its request may begin.
func (d *Delays) add(w *delay) (remove func()) {
	transfers := 0
	if w.isTransfer {
		transfers = 1
	}
	d.change(func() {
		d.waiting[w] = struct{}{}
		d.transfers += transfers
		d.endHurried()
	})
	return func() {
		var held chan struct{}
		d.change(func() {
			delete(d.waiting, w)
			d.transfers, held = d.transfers-transfers, w.held
		})
		if held != nil {
			<-held
		}
	}
}

func (d *Delays) change(fn func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.waiting == nil {
		d.waiting, d.hurried = map[*delay]struct{}{}, map[fs.Ino]int{}
	}
	fn()
}

// endHurried is called with mu held.
func (d *Delays) endHurried() {
	if len(d.hurried) == 0 {
		return
	}
	for w := range d.waiting {
		if d.hurried[AllFiles] > 0 || d.hurried[w.blocks] > 0 && w.held == nil || w.isTransfer && d.transfers >= d.Crowd {
			w.end()
		}
	}
}

// awaitLimits delays a request as the mount's rate limit demands. It fails only if the request ends.
func (c *Conn) awaitLimits(r *Request) error {
	if !r.IsLimited() {
		return nil
	}
	w := &delay{}
	return r.await(w, c.useOf(r, w), r.Start)
}

// IsLimited reports whether a rate limit applies to the request.
func (r *Request) IsLimited() bool {
	return len(r.FS().Gate().Limits()) > 0 && !r.conn.isNeverDelayed(r)
}

// BeforeFetch counts bytes that another request than READ is about to read, and waits as the rate limit
// demands. The request must hold no lease.
func (r *Request) BeforeFetch(bytes uint64) error {
	use, start := load.Use{Read: bytes}, time.Now()
	if r.IsLimited() {
		select { // parallel waits would all end together, in one burst
		case r.conn.fetchTurn <- struct{}{}:
			defer func() { <-r.conn.fetchTurn }()
		case <-r.Done():
			return r.Err()
		}
		if err := r.await(&delay{}, use, start); err != nil {
			return err
		}
	}
	now := time.Now()
	r.conn.count(now, r.conn.threads.consumerOf(r.In, now), use)
	return nil
}

func (r *Request) await(w *delay, use load.Use, start time.Time) error {
	ctx, cancel := context.WithCancel(r)
	defer cancel()
	w.end = cancel
	remove := r.conn.Delays.add(w)
	_ = r.FS().Gate().Wait(ctx, "", use) // Hurry ends the wait, but not the request
	remove()
	waited := time.Since(start)
	r.delayed, r.Start = r.delayed+waited, r.Start.Add(waited)
	return r.Err()
}

// isNeverDelayed reports whether another mount, this one or its supervisor may wait for a request.
func (c *Conn) isNeverDelayed(r *Request) bool {
	switch r.op {
	case OpFlush, OpRelease, OpReleasedir, OpSetlk, OpSetlkw, OpStatfs:
		return true
	case OpWrite:
		return (*fuse.WriteIn)(unsafe.Pointer(r.In)).WriteFlags&fuse.WRITE_CACHE != 0
	case OpRead: // a helper reads ahead for programs
		return false
	case OpGetattr, OpStatx, OpGetxattr: // the way to the status files
		if r.In.NodeId == fuse.FUSE_ROOT_ID {
			return true
		}
	}
	return c.IsHelper(r.Pid)
}

// useOf returns what a request will use, and notes in w what the kernel holds for it. Only reads and
// writes that bypass the page cache name a lock owner.
func (c *Conn) useOf(r *Request, w *delay) load.Use {
	use := load.Use{Calls: 1}
	switch r.op {
	case OpRead:
		in := (*fuse.ReadIn)(unsafe.Pointer(r.In))
		use.Read, w.isTransfer, w.blocks = uint64(in.Size), true, r.Ino() // a lock check waits for each READ
		if a, _, ok := c.FS.Known(r.Ino()); ok {
			use.Read = min(use.Read, a.Size-min(a.Size, in.Offset))
		}
		if in.ReadFlags&fuse.READ_LOCKOWNER == 0 {
			w.fills = fs.Range{From: in.Offset, To: in.Offset + uint64(in.Size)}
		}
	case OpWrite:
		in := (*fuse.WriteIn)(unsafe.Pointer(r.In))
		use.Written, w.isTransfer = uint64(in.Size), true
		if in.WriteFlags&fuse.WRITE_LOCKOWNER == 0 {
			w.blocks = r.Ino()
		}
	case OpSetattr: // a truncation stops the write-back of its file
		w.blocks = r.Ino()
	}
	return use
}
