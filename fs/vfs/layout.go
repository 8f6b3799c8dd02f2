package vfs

import (
	"context"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
)

// This file finds out where the bytes of a file are stored. Under a lease the mount has the file's
// extents among its records, and keeps them up to date itself (records.go). Without a lease it asks
// the leader for each read.

// piece is a part of a file that one extent maps.
type piece struct {
	fs.Extent
	blob  fs.BlobInfo // none if the data is inline
	whole fs.Extent   // the extent that the piece is a part of
	ino   fs.Ino
	index uint64 // the Raft index of a state in which the extent is the file's
}

// pieces returns the parts of extents that lie in a range. What is between them is a hole.
func pieces(l *fs.Layout, s fs.Range) (list []piece) {
	for _, e := range l.Extents {
		if e.End() <= s.From || e.Off >= s.To {
			continue
		}
		p := piece{Extent: e.Slice(s.From, s.To), whole: e, ino: l.Attr.Ino, index: l.Index}
		for n := range l.Blobs {
			if l.Blobs[n].ID == e.Blob {
				p.blob = l.Blobs[n]
			}
		}
		list = append(list, p)
	}
	return list
}

// answer is the leader's answer about the layout of a file from an offset on. It is used directly
// only if it came without a lease.
type answer struct {
	from uint64
	*fs.Layout
}

// covers reports whether the answer is about the byte at an offset, and not older than a Version of
// the file that this mount has seen. a may be nil.
func (a *answer) covers(off, version uint64) bool {
	return a != nil && a.from <= off && (a.More == 0 || off < a.More) && a.Attr.Version >= version
}

// layout returns the layout of a range of a file from the records of this mount. If it is not known
// it returns nil and the offset from which the leader must be asked. leased reports whether the
// mount has a lease on the file that it may use, and the file's record.
func (l *leases) layout(ino fs.Ino, s fs.Range) (lay *fs.Layout, unknown uint64, leased bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.usable(ino) == nil {
		return nil, s.From, false
	}
	a, ok := l.cache.Attr(ino)
	if !ok { // while the lease is revoked, the leader sends no record, so asking again would not help
		return nil, s.From, false
	}
	lay, unknown, _ = l.cache.Layout(&a, s.From, s.To)
	return lay, unknown, true
}

// forgetLayout removes the layout of a file from the records, because it turned out to be wrong.
func (l *leases) forgetLayout(ino fs.Ino) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cache.ForgetLayout(ino)
}

// locatedMax is for how long a mount fetches bytes from where the leader has once said that they are.
// A node may have moved them meanwhile (fs.Remap), which revokes no lease. The old blobs are deleted
// after the cluster's garbage grace time, which is 30 s by default.
const locatedMax = 20 * time.Second

// locateWait is for how long a read waits for the leader to say again where bytes are.
const locateWait = time.Second

// isLayoutOld reports whether the layout of a file among the records is older than locatedMax.
func (l *leases) isLayoutOld(ino fs.Ino) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	k := l.entries[ino]
	return k != nil && l.clock()-k.located >= locatedMax
}

// locateAgain asks the leader again where a file's bytes are, if the layout is old and some of the
// pieces must be fetched. It reports whether the leader has answered. If not, the bytes should still
// be where they were, because nothing is deleted without a leader.
func (f *FS) locateAgain(ctx context.Context, n *inode, pieces []piece) bool {
	r := f.sessions.Get()
	missing := slices.IndexFunc(pieces, func(p piece) bool { return !p.Inline() && !f.cache.Has(p.want(r)) })
	if missing < 0 || !f.leases.isLayoutOld(n.ino) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, locateWait)
	defer cancel()
	_, err := f.layoutAtLeader(ctx, n, pieces[missing].Off)
	return err == nil
}

// isCommitted reports whether the leader knows everything that this mount has changed of an inode.
// at is the present moment.
func (l *leases) isCommitted(ino fs.Ino) (at uint64, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.changes, l.journal.pending[ino] == nil
}

// layoutAtLeader asks the leader for the layout of a file from an offset on, and for a lease. With
// a lease the answer is added to the records. The answer is nil if another caller has asked
// meanwhile.
func (f *FS) layoutAtLeader(ctx context.Context, n *inode, from uint64) (*answer, error) {
	select {
	case n.fetch <- struct{}{}:
		defer func() { <-n.fetch }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	l := f.leases
	if lay, _, _ := l.layout(n.ino, fs.Range{From: from, To: from + 1}); lay != nil && !l.isLayoutOld(n.ino) {
		return nil, nil
	}
	at, ok := l.isCommitted(n.ino)
	for !ok {
		if err := f.commitJournal(ctx, n.ino); err != nil {
			return nil, err
		}
		at, ok = l.isCommitted(n.ino)
	}
	lay, err := leasedCallFor(ctx, f, fs.LeaseCall{Want: fs.LeaseShared, Also: l.smallNeighbours(n.ino, f.cfg.InlineMax)},
		func(ctx context.Context) (*fs.Layout, error) {
			return f.meta.Layout(ctx, n.ino, from, fs.SizeMax-min(from, fs.SizeMax))
		},
		func(lay *fs.Layout, err error) {
			if err == nil && l.isCurrent(n.ino, at) {
				k, now := l.entries[n.ino], l.clock()
				if now-k.located >= locatedMax {
					l.cache.ForgetLayout(n.ino)
				}
				if !l.cache.HasLayout(n.ino) {
					k.located = now
				}
				l.cache.LearnLayout(from, fs.SizeMax, lay)
			}
		})
	if err != nil {
		return nil, fmt.Errorf("layout of inode %d: %w", n.ino, staleIfGone(err))
	}
	return &answer{from, lay}, nil
}

// neighboursLooked is how many inode numbers smallNeighbours looks at.
const neighboursLooked = 128

// smallNeighbours lists files whose data is in the metadata, and is not known here yet. Files with
// numbers close to each other were made together, and are often read together.
func (l *leases) smallNeighbours(ino fs.Ino, inlineMax int) (list []fs.Ino) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if a, ok := l.cache.Attr(ino); !ok || a.Size > uint64(max(inlineMax, 0)) {
		return nil
	}
	for other := ino + 1; other <= ino+neighboursLooked && len(list) < fs.AlsoMax; other++ {
		if l.entries[other] == nil {
			continue
		}
		a, ok := l.cache.Attr(other)
		if ok && a.Type == fs.TypeRegular && a.Used > 0 && a.Size <= uint64(inlineMax) {
			if _, _, known := l.cache.Layout(&a, 0, a.Size); !known {
				list = append(list, other)
			}
		}
	}
	return list
}

// layoutFrom returns the layout of an open file from an offset on, as far as it is known or the
// leader says at once: More tells where to continue.
func (f *FS) layoutFrom(ctx context.Context, n *inode, from uint64) (*fs.Layout, error) {
	for {
		lay, unknown, _ := f.leases.layout(n.ino, fs.Range{From: from, To: fs.SizeMax})
		if lay == nil && unknown > from { // a part is known
			if lay, _, _ = f.leases.layout(n.ino, fs.Range{From: from, To: unknown}); lay != nil && lay.More == 0 {
				lay.More = unknown
			}
		}
		if lay != nil {
			return lay, nil
		}
		told, err := f.layoutAtLeader(ctx, n, from)
		if err != nil {
			return nil, err
		}
		if told != nil {
			return told.Layout, nil
		}
	}
}
