package vfs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"dfs/fs"
	"dfs/fs/lazycontext"
	"dfs/fs/retry"
	"dfs/fs/vfs/blobreader"
	"dfs/fs/vfs/cache"
	"dfs/fs/vfs/mapped"
	"dfs/fs/vfs/session"
)

// This file reads and writes the pages that the kernel caches, and that programs may map into
// memory. See "Pages" in cache/DESIGN.md, and "Stores through mappings" in locks/DESIGN.md.

const (
	// coverTries and coverTime bound the attempts to read under a lease.
	coverTries = 8
	coverTime  = time.Second
	// scatteredMin is from how many changed parts on one WRITE is written as a whole. Written one
	// by one, they would make as many extents.
	scatteredMin = 8
)

// ReadPages is Read for a front end that keeps the reply as cached pages. data has the bytes in
// order: some are in p, and the others in memory that the caller must not change. covered reports
// that the front end will be told to drop the pages before anybody changes the file. If it is
// false, the front end must drop them soon by itself.
//
// Deprecated: Use FillPages.
func (h *Handle) ReadPages(ctx context.Context, p []byte, off uint64) (data [][]byte, covered bool, err error) {
	return h.FillPages(ctx, p, off, func(fs.Attr) {})
}

// FillPages is ReadPages that calls reading before each attempt to read. The bytes are no older than
// the attributes in the last call.
func (h *Handle) FillPages(ctx context.Context, p []byte, off uint64,
	reading func(fs.Attr)) (data [][]byte, covered bool, err error) {
	if err := h.usable(); err != nil {
		return nil, false, err
	}
	f, ino, dropsBegun := h.f, h.Ino(), h.f.cache.DropsBegun()
	f.mappings.Refreshed(ino, off, uint64(len(p)))
	if !h.n.HasWriters() {
		return h.readCovered(ctx, p, off, dropsBegun, reading)
	}
	defer f.mappings.BeginRead(ino, dropsBegun)() // before the lease counts, so that an event that arrives then finds the read
	var s *session.Session
	for s == nil || s.Ended() { // everything must be read under one session
		if s, err = f.awaitSession(ctx); err != nil {
			return nil, false, fmt.Errorf("read inode %d: %w", ino, err)
		}
		if data, covered, err = h.readCovered(ctx, p, off, dropsBegun, reading); err != nil {
			return nil, false, err
		}
	}
	if f.mappings.Given(ino, &mapped.Read{Session: s, Moment: dropsBegun, Off: off, Length: len(p), Data: data,
		Alone: covered && f.cache.IsAlone(ino), Covered: covered}) {
		h.n.WriteBackSoon()
	}
	return data, covered, nil
}

func (e *engine) awaitSession(ctx context.Context) (*session.Session, error) {
	ctx, cancel := context.WithTimeout(ctx, e.cfg.OpTimeout)
	defer cancel()
	return e.client.AwaitSession(ctx)
}

// readCovered reads until the mount has had the same lease before and after the read. dropsBegun is
// from the time when the request came.
func (h *Handle) readCovered(ctx context.Context, p []byte, off, dropsBegun uint64,
	reading func(fs.Attr)) (data [][]byte, covered bool, err error) {
	defer h.f.cache.Contention().BeginRead(h.Ino())()
	var lent blobreader.Lender
	began := time.Now()
	for try := 1; ; try++ {
		a, lease, err := h.f.client.LeasedAttr(ctx, h.Ino())
		if err != nil {
			return nil, false, fmt.Errorf("read inode %d: %w", h.Ino(), fs.StaleIfGone(err))
		}
		reading(h.n.Observe(a))
		k, err := h.read(ctx, p, off, &lent)
		if err != nil {
			return nil, false, err
		}
		covered = h.covers(ctx, lease, dropsBegun)
		if covered || try == coverTries || time.Since(began) > coverTime || ctx.Err() != nil || !h.f.cache.Valid() {
			return lent.Join(p[:k], off), covered, nil
		}
		_ = retry.Sleep(ctx, time.Duration(try)*time.Millisecond) // the leader may not know yet that the last lease is released
	}
}

// covers is cache.Covers within OpTimeout.
func (h *Handle) covers(ctx context.Context, lease cache.Lease, dropsBegun uint64) bool {
	ctx, cancel := lazycontext.WithTimeout(ctx, h.f.cfg.OpTimeout)
	defer cancel()
	return h.f.cache.Covers(ctx, lease, dropsBegun)
}

// WritePages is Write for pages of a shared mapping that the front end's kernel writes back. Only
// the bytes that programs have changed are written. It waits neither for other mounts nor for free
// space. Fsync and Unlock wait for the first, and Fsync reports if there was no space.
// After an error the stores are lost, and so the handles fail through which the file may be mapped.
//
// A refusal, such as that of a full quota, has the same effect, but only Fsync and Flush return it. If
// WritePages did, the kernel would fail msync(2) by itself, with EIO, and never send the FSYNC.
func (h *Handle) WritePages(ctx context.Context, p []byte, off uint64) (int, error) {
	if h.released.Load() || !h.writable() {
		return 0, h.canWrite()
	}
	n, err := h.writePages(ctx, p, off)
	if err == nil {
		return n, nil
	}
	if errors.As(err, new(lostEarlier)) {
		err = cmp.Or(h.n.StoreRefusal(), err)
	}
	h.n.LoseStores(err)
	if errors.Is(h.n.StoreRefusal(), err) {
		return len(p), nil
	}
	return n, err
}

func (h *Handle) writePages(ctx context.Context, p []byte, off uint64) (int, error) {
	// Unlike beginWrite, this asks for no attributes: the release of a lease may be waiting for the pages.
	ctx, err := h.f.client.BeginChange(ctx)
	if err = cmp.Or(err, h.canWrite(), h.f.kept.mayStore(h.Ino())); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, h.f.cfg.OpTimeout)
	defer cancel()
	err = h.n.WriteStores(ctx, off, func(alone bool) ([]byte, []fs.Range, error) {
		changed, err := h.f.mappings.Changed(h.Ino(), off, p)
		if err != nil || !alone || len(changed) <= scatteredMin {
			return p, changed, err
		}
		whole, err := h.merge(ctx, p, off, changed)
		if err != nil { // merging only saves extents
			return p, changed, nil
		}
		return whole, []fs.Range{{From: changed[0].From, To: changed[len(changed)-1].To}}, nil
	})
	if err != nil {
		return 0, err
	}
	h.f.mappings.Stored(h.Ino(), off, uint64(len(p)))
	return len(p), nil
}

// merge returns the file's bytes at off with the changed parts of p put over them. Nobody else
// changes the file meanwhile.
func (h *Handle) merge(ctx context.Context, p []byte, off uint64, changed []fs.Range) ([]byte, error) {
	if _, err := h.n.Refresh(ctx); err != nil {
		return nil, err
	}
	whole := make([]byte, len(p))
	if _, err := h.readData(ctx, whole, off, nil); err != nil {
		return nil, err
	}
	for _, r := range changed {
		copy(whole[r.From-off:r.To-off], p[r.From-off:r.To-off])
	}
	return whole, nil
}

// WroteThrough is called after a Write if the front end has put the same bytes into its cached
// pages. WritePages then does not take them for stores of a program. Otherwise the front end must
// drop the pages that a Write, Allocate or CopyTo has changed.
func (h *Handle) WroteThrough(p []byte, off uint64) {
	f, ino := h.f, h.Ino()
	f.mappings.Wrote(ino, off, p)
	f.mappings.Refreshed(ino, off, uint64(len(p)))

	// The front end has whole pages without a read, and programs can store to them, too.
	from := (off + mapped.PageSize - 1) / mapped.PageSize * mapped.PageSize
	to := (off + uint64(len(p))) / mapped.PageSize * mapped.PageSize
	s := f.client.Session()
	if from >= to || s == nil { // when a session ends, the front end drops all pages
		return
	}
	moment := f.cache.DropsBegun()
	defer f.mappings.BeginRead(ino, moment)()
	if f.mappings.Given(ino, &mapped.Read{Session: s, Moment: moment, Off: from, Length: int(to - from),
		Data: [][]byte{p[from-off : to-off]}, Alone: f.cache.IsAlone(ino), Covered: true}) {
		h.n.WriteBackSoon()
	}
}

// writeBackMax limits writeBackMappings. It starts on no further file after that time.
const writeBackMax = 5 * time.Second

// writeBackMappings implements client.Hooks.WriteBack. It drops the pages, too. A program that touches
// one of them again then waits until there is a new session.
func (f *FS) writeBackMappings() {
	if f.redo == nil {
		return
	}
	var dropping errgroup.Group
	dropping.SetLimit(dropsAtOnceMax)
	end := time.Now().Add(writeBackMax)
	for _, ino := range f.mappings.All() {
		dropping.Go(func() error {
			if time.Now().Before(end) {
				f.cache.DropPages(ino) // the stores in pages that stay are refused, and reported
			}
			return nil
		})
	}
	_ = dropping.Wait() // none fails
}

// twinTime bounds the reading of a file for its twins. Another mount waits meanwhile.
const twinTime = 2 * time.Second

// guardedKernel is the front end's Kernel. If that keeps pages of a mapping although their
// exclusive lease is being released, it will write them back later, when other mounts may have
// changed the file. guardedKernel sees to it that this does not undo their changes.
type guardedKernel struct {
	Kernel
	f *FS
}

func (k guardedKernel) DropPages(ino fs.Ino) bool {
	if k.Kernel.DropPages(ino) {
		return true
	}
	if f := k.f; f.mappings.Has(ino) && f.cache.IsReleasing(ino) && f.cache.AllExclusive(ino) {
		if err := f.addTwins(ino); err != nil {
			f.mappings.RefuseWithoutTwins(ino)
			f.cfg.Logger.Error("the kernel has not written back a mapped file in time; what programs have stored in it "+
				"and not synced may be lost, and msync then fails", "ino", ino, "err", err)
		}
	}
	return false
}

// addTwins reads a file, so that only the bytes that programs have stored are written later.
func (f *FS) addTwins(ino fs.Ino) error {
	ctx, cancel := context.WithTimeout(f.tasks.Context(), twinTime)
	defer cancel()
	h := &Handle{f: f, n: f.writer.Use(ino)}
	defer h.n.Release()
	if err := h.n.Lock(ctx); err != nil { // no page is written back meanwhile
		return err
	}
	defer h.n.Unlock()
	a, err := h.n.Refresh(ctx)
	if err != nil {
		return err
	}
	if !f.mappings.TwinsFit(a.Size) {
		return fmt.Errorf("a copy of %d bytes: %w", a.Size, fs.ErrTooLarge)
	}
	content := make([]byte, a.Size)
	if _, err := h.readData(ctx, content, 0, nil); err != nil {
		return err
	}
	f.mappings.AddTwins(ino, content)
	return nil
}
