package vfs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"dfs/fs"
	"dfs/fs/lazycontext"
	"dfs/fs/retry"
	"dfs/fs/vfs/blobreader"
	"dfs/fs/vfs/client"
	"dfs/fs/vfs/writeback"
)

const (
	// readTries is how often a read asks for the file's extents again when a blob is gone: another
	// mount has replaced the data, or the blob is on other nodes now.
	readTries = 3
	// locateWait is for how long a read waits for the leader to say again where bytes are.
	locateWait = time.Second
	// resizeWait delays a short read that has waited for a truncation. Until the kernel has processed
	// the reply to that truncation, it would fill the read with zeros. Nothing tells when it has.
	resizeWait = 250 * time.Millisecond
)

// Read fills p from off on and returns the number of bytes. It is less than len(p) only at the end
// of the file.
func (h *Handle) Read(ctx context.Context, p []byte, off uint64) (int, error) {
	if err := h.usable(); err != nil {
		return 0, err
	}
	defer h.f.cache.Contention().BeginRead(h.Ino())()
	if !h.f.cache.Contention().IsDirect(h.Ino()) || h.n.IsUnflushed() { // otherwise the attributes come with the layout
		if _, err := h.n.Refresh(ctx); err != nil {
			return 0, fmt.Errorf("read inode %d: %w", h.Ino(), err)
		}
	}
	return h.read(ctx, p, off, nil)
}

// read is Read once the attributes are known. If l is not nil, some bytes may be in l instead of p.
func (h *Handle) read(ctx context.Context, p []byte, off uint64, l *blobreader.Lender) (k int, _ error) {
	metSteps, err := h.n.OutsideSteps(ctx, func() (err error) {
		k, err = h.readData(ctx, p, off, l)
		return err
	})
	if err == nil && metSteps && k < len(p) {
		err = retry.Sleep(ctx, resizeWait)
	}
	if err != nil {
		return 0, fmt.Errorf("read inode %d at %d: %w", h.Ino(), off, fs.UnavailableIfUnknown(err))
	}
	if err := h.LockLost(); err != nil { // the read may have waited for the next session
		return 0, err
	}
	h.noteRead()
	if k > 0 && h.readsAhead() {
		h.readAhead(off, uint64(k))
	}
	return k, nil
}

// readData is read without the access time and the read-ahead.
func (h *Handle) readData(ctx context.Context, p []byte, off uint64, l *blobreader.Lender) (int, error) {
	ctx, cancel := lazycontext.WithTimeout(ctx, h.f.cfg.OpTimeout)
	defer cancel()
	tries := readAttempts{e: h.f.engine}
	defer tries.end()
	for {
		l.Reset()
		k, err := h.readOnce(ctx, p, off, l)
		if again, err := tries.next(ctx, err); !again {
			return k, err
		}
		h.f.cache.ForgetLayout(h.Ino())
	}
}

// readAttempts decides whether a read is repeated with new extents. The caller must call end.
type readAttempts struct {
	e       *engine
	failed  int
	waiting bool // the read is counted in outageWatch.reads
	wait    retry.Backoff
}

// next takes the result of an attempt. It reports whether to make another one, and otherwise returns
// the error of the read. Attempts that only miss a node or a disk do not count: the read waits for
// these until ctx ends.
func (a *readAttempts) next(ctx context.Context, err error) (again bool, _ error) {
	if !client.IsOutage(err) {
		a.failed++
		return vanished(err) && a.failed < readTries && ctx.Err() == nil, corruptIfGone(err)
	}
	if !a.waiting {
		a.waiting, a.wait = true, client.Backoff()
		a.e.outage.reads.Add(1)
	}
	if a.wait.Sleep(ctx) != nil {
		return false, fmt.Errorf("%v: %w", err, fs.Unavailable(ctx.Err()))
	}
	return true, nil
}

// corruptIfGone turns the ErrNotExist of a blob into ErrCorrupt: the file still refers to the blob, and no
// node has it. If the file itself is gone, the error is ErrStale already.
func corruptIfGone(err error) error {
	if errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrStale) {
		return fmt.Errorf("%v: %w", err, fs.ErrCorrupt)
	}
	return err
}

func (a *readAttempts) end() {
	if a.waiting {
		a.e.outage.reads.Add(-1)
	}
}

// vanished reports whether the data may have moved since the mount learned the extents. A storage
// node that checks permissions refuses data that the file does not map any more. A damaged copy may
// have become part of a stripe, from which its bytes can be rebuilt.
func vanished(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrAccess) || errors.Is(err, fs.ErrCorrupt)
}

func (h *Handle) readOnce(ctx context.Context, p []byte, off uint64, l *blobreader.Lender) (done int, err error) {
	var fetched fetchedLayout
	located := false // ask only once: a file may change again before each reply
	for done < len(p) {
		plan := h.plan(p[done:], off+uint64(done), fetched)
		if plan.ask {
			fetched.from = plan.unknown
			needed := fs.Range{From: plan.unknown, To: h.ahead.Horizon(off, uint64(len(p)))}
			if fetched.Layout, err = h.f.client.FetchLayoutAround(ctx, h.Ino(), needed); err != nil {
				return 0, err
			}
			continue
		}
		if !located && h.locateAgain(ctx, plan.pieces) {
			located = true
			continue
		}
		if off == 0 && done == 0 && h.readsAhead() {
			h.f.reader.PrefetchNeighbours(plan.pieces)
		}
		if err := h.f.reader.Fill(ctx, p[done:], off+uint64(done), plan.pieces, l); err != nil {
			return 0, err
		}
		if done += plan.size; !plan.more {
			break
		}
	}
	return done, nil
}

// fetchedLayout is the leader's reply about the layout of a file from an offset on. It is used
// directly only if it came without a lease. Layout may be nil.
type fetchedLayout struct {
	*fs.Layout
	from uint64
}

// covers reports whether the reply is about the byte at an offset, and not older than a Version.
func (l fetchedLayout) covers(off, version uint64) bool {
	return l.Layout != nil && l.from <= off && (l.More == 0 || off < l.More) && l.Attr.Version >= version
}

// plan is the next step of a read. Unflushed bytes and zeros are in place already.
type plan struct {
	size    int                // how many bytes can be read now, up to the end of the file
	pieces  []blobreader.Piece // to copy from the metadata or from blobs
	more    bool               // another plan is needed for what follows
	ask     bool               // the leader must first be asked for extents,
	unknown uint64             // from this offset on
}

// plan makes a plan for one moment. fetched is what the leader has said since the read began.
func (h *Handle) plan(p []byte, off uint64, fetched fetchedLayout) plan {
	pl := plan{size: len(p)}
	h.n.Overlay(p, off, func(m writeback.Missing) {
		span := fs.Range{From: m.Ranges[0].From, To: m.Ranges[len(m.Ranges)-1].To}
		layout, unknown, leased := h.f.cache.Layout(h.Ino(), span)
		if layout == nil && !leased && fetched.covers(span.From, m.Version) {
			layout = fetched.Layout
		}
		if layout == nil {
			pl = plan{ask: true, unknown: unknown}
		} else {
			pl = planFrom(layout, m, p, off)
		}
	})
	return pl
}

// planFrom returns the plan to read what is missing of p by a layout.
func planFrom(layout *fs.Layout, m writeback.Missing, p []byte, off uint64) (pl plan) {
	size := max(layout.Attr.Size, m.End)
	if off >= size {
		return plan{}
	}
	pl.size = int(min(uint64(len(p)), size-off))
	if layout.More != 0 && layout.More < off+uint64(pl.size) {
		pl.size, pl.more = int(layout.More-off), true
	}
	for _, r := range m.Ranges {
		if r.To = min(r.To, off+uint64(pl.size)); r.From < r.To {
			found := blobreader.Pieces(layout, r)
			clearHoles(p, off, r, found)
			pl.pieces = append(pl.pieces, found...)
		}
	}
	return pl
}

// clearHoles writes zeros where a range of a file has no pieces. p starts at off in the file.
func clearHoles(p []byte, off uint64, r fs.Range, pieces []blobreader.Piece) {
	at := r.From
	for i := range pieces {
		if e := &pieces[i]; e.Off > at {
			clear(p[at-off : e.Off-off])
		}
		at = max(at, pieces[i].End())
	}
	clear(p[at-off : r.To-off])
}

// locateAgain asks the leader again where a file's bytes are, if the layout is old and some of the
// pieces must be fetched. It reports whether the leader has replied. If not, the bytes should
// still be where they were, because nothing is deleted without a leader.
func (h *Handle) locateAgain(ctx context.Context, pieces []blobreader.Piece) bool {
	missing := h.f.reader.FirstMissing(pieces)
	if missing == nil || !h.f.cache.IsLayoutOld(h.Ino()) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, locateWait)
	defer cancel()
	needed := fs.Range{From: missing.Off, To: h.ahead.Horizon(missing.Off, missing.Len)}
	_, err := h.f.client.FetchLayoutAround(ctx, h.Ino(), needed)
	return err == nil
}

func (h *Handle) readsAhead() bool { return h.flags&OpenNoReadAhead == 0 && h.f.cfg.ReadAhead > 0 }

// readAhead starts to fetch data that the reader will probably want after a read of length bytes at
// off. It does not wait.
func (h *Handle) readAhead(off, length uint64) {
	f := h.f
	var next fs.Range
	if next.From, next.To = h.ahead.Next(off, length, uint64(f.cfg.ReadAhead)); next.From < next.To {
		if layout, _, _ := f.cache.Layout(h.Ino(), next); layout != nil {
			f.reader.Prefetch(blobreader.Pieces(layout, next))
		}
	}
}
