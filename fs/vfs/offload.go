package vfs

import (
	"context"
	"slices"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/vfs/dirty"
)

// A program that waits for a small flush should wait for one commit, and not for storage nodes,
// too. So that data goes into the transaction itself, as into the journal of a local filesystem. It
// is durable when the metadata servers have it. They are not made to store much, so this mount
// writes the same data to storage nodes later. See DESIGN.md, "Small synchronous writes".

const (
	// inlineSyncMax bounds the data in a transaction that a program waits for, bytes.
	inlineSyncMax = 64 << 10
	// offloadAge is how long such data stays in the metadata. It leaves earlier if there is more
	// than offloadBytes of one file, or offloadTotal of all files.
	offloadAge   = 5 * time.Second
	offloadBytes = 1 << 20
	offloadTotal = 8 << 20
)

// offloads lists the data that this mount has put into the metadata and that must not stay there.
type offloads struct {
	mu    sync.Mutex
	files map[fs.Ino]*offload
	bytes int64 // of all files
}

// offload says where such data lies in a file. Some of it may have been replaced since.
type offload struct {
	since time.Time
	where []fs.Range // in the order of writing
	bytes int64
}

func newOffloads() *offloads { return &offloads{files: map[fs.Ino]*offload{}} }

// add records that data of a file has become durable in the metadata.
func (o *offloads) add(ino fs.Ino, runs []dirty.Segments, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	one := o.files[ino]
	if one == nil {
		one = &offload{since: now}
		o.files[ino] = one
	}
	for _, run := range runs {
		for _, s := range run {
			one.bytes += int64(len(s.Data))
			o.bytes += int64(len(s.Data))
			if k := len(one.where) - 1; k >= 0 && one.where[k].To == s.Off {
				one.where[k].To = s.End()
			} else {
				one.where = append(one.where, fs.Range{From: s.Off, To: s.End()})
			}
		}
	}
}

// take removes a file from the list and returns where its data lies, in order and without overlaps.
func (o *offloads) take(ino fs.Ino) (where []fs.Range) {
	o.mu.Lock()
	defer o.mu.Unlock()
	one := o.files[ino]
	if one == nil {
		return nil
	}
	delete(o.files, ino)
	o.bytes -= one.bytes
	return fs.JoinRanges(one.where)
}

// putBack undoes take. The file is due at once.
func (o *offloads) putBack(ino fs.Ino, where []fs.Range) {
	o.mu.Lock()
	defer o.mu.Unlock()
	one := o.files[ino]
	if one == nil {
		one = &offload{}
		o.files[ino] = one
	}
	one.where = append(one.where, where...)
	for _, r := range where {
		one.bytes += int64(r.To - r.From)
		o.bytes += int64(r.To - r.From)
	}
}

func (o *offloads) has(ino fs.Ino) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.files[ino] != nil
}

// isFull reports whether so much data of a file is in the metadata that it must leave now.
func (o *offloads) isFull(ino fs.Ino) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	one := o.files[ino]
	return one != nil && one.bytes >= offloadBytes
}

func (o *offloads) empty() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.files) == 0
}

// clear forgets everything: other clients may change the files from now on.
func (o *offloads) clear() {
	o.mu.Lock()
	defer o.mu.Unlock()
	clear(o.files)
	o.bytes = 0
}

// due returns the files whose data must leave the metadata now.
func (o *offloads) due(now time.Time) (inos []fs.Ino) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for ino, one := range o.files {
		if o.bytes >= offloadTotal || one.bytes >= offloadBytes || now.Sub(one.since) >= offloadAge {
			inos = append(inos, ino)
		}
	}
	slices.Sort(inos)
	return inos
}

// offload writes such data of some files to storage nodes. It skips files whose leases are being
// released: offloadForOthers does those.
func (f *FS) offload(ctx context.Context, inos []fs.Ino) {
	f.offloadIf(ctx, inos, func(ino fs.Ino) (done func(), ok bool) {
		uses, _, _ := f.leases.beginChange([]fs.Ino{ino}, nil)
		return func() { f.leases.endChange(uses) }, uses != nil
	})
}

// offloadForOthers does the same for files whose leases are being released.
func (f *FS) offloadForOthers(inos []fs.Ino) {
	f.offloadIf(f.life, inos, func(ino fs.Ino) (done func(), ok bool) {
		_, unused := f.leases.isUnused(ino) // whoever releases the lease waits for running operations
		return func() {}, unused && f.offloads.has(ino)
	})
}

// offloadIf offloads the files for which begin returns true, and calls done for each. Their data goes
// into common blobs, so that other mounts can read it together.
func (f *FS) offloadIf(ctx context.Context, inos []fs.Ino, begin func(fs.Ino) (done func(), ok bool)) {
	var ready []*inode
	for _, ino := range inos {
		done, ok := begin(ino)
		if !ok {
			continue
		}
		n := f.table.get(ino)
		defer f.table.release(n)
		if f.reload(ctx, n) {
			ready = append(ready, n)
		}
		done()
	}
	if len(ready) > 0 {
		f.launch(ready, (*dirty.Segments).TakeAll)
	}
}

// reload reads the data that is to leave the metadata, and makes it dirty once more. The mount has
// an exclusive lease on the file. It returns false if there is no such data, or if it is to be
// tried again.
func (f *FS) reload(ctx context.Context, n *inode) bool {
	if err := n.lock(ctx); err != nil {
		return false
	}
	defer n.unlock()
	if n.isUnflushed() {
		return false
	}
	r := f.sessions.Get()
	where := f.offloads.take(n.ino)
	if len(where) == 0 || f.nodes.isTight() { // there may be no room for a second copy
		return false
	}
	segs, a, err := f.inlineData(ctx, n, where)
	if err != nil && ctx.Err() != nil && f.life.Err() == nil && r != nil && !r.Ended() { // only this caller has given up
		f.offloads.putBack(n.ino, where)
		return false
	}
	if err != nil {
		f.log.Debug("small writes stay in the metadata, because their layout is not known", "ino", n.ino, "err", err)
	}
	if len(segs) == 0 || a.Size <= uint64(max(f.cfg.InlineMax, 0)) || f.reapable(&a) {
		return false
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.newest(a)
	n.dirty = segs
	f.budget.Give(-segs.Cost()) // writers wait for this memory to become free
	n.born, n.mtime = f.cfg.Now(), a.Ctime
	if a.Mtime != a.Ctime { // a write sets both
		n.pending = &fs.Setattr{Ino: n.ino, Set: fs.SetMtime, Mtime: a.Mtime, Time: a.Ctime}
	}
	n.durable = true
	n.updateHeld(f)
	return true
}

// inlineData returns the data of some ranges of a file that is stored in the metadata, and the
// file's attributes.
func (f *FS) inlineData(ctx context.Context, n *inode, where []fs.Range) (segs dirty.Segments, a fs.Attr, err error) {
	for _, s := range where {
		for s.From < s.To {
			lay, err := f.layoutFrom(ctx, n, s.From)
			if err != nil {
				return nil, a, err
			}
			a = lay.Attr
			for _, p := range pieces(lay, s) {
				if p.Inline() {
					segs.Write(p.Off, p.Data, fs.BlobMax)
				}
			}
			if s.From = lay.More; lay.More == 0 {
				break
			}
		}
	}
	return segs, a, nil
}
