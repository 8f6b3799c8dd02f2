package vfs

import (
	"cmp"
	"context"
	"slices"

	"go.opentelemetry.io/otel/trace"

	"dfs/fs"
	"dfs/fs/spans"
	"dfs/fs/vfs/dirty"
)

// Bounds of one job besides its bytes.
const (
	// Each segment may need an operation, a large one needs one for each spanMin, and the leader
	// may add one for each part.
	jobOpsMax    = fs.TxOpsMax - fs.BlobMax/spanMin - jobPartsMax
	jobPartsMax  = 1024
	flightsByAge = 4 // a file with this many jobs under way is not flushed because of its age
)

// take removes segments from an inode's dirty data and returns them. max is the size of a full
// segment.
type take func(l *dirty.Segments, max int) dirty.Segments

// launch packs what pick takes from each inode into jobs, and starts them. Small files share jobs,
// and so blobs. It returns all flights of these inodes, including earlier ones.
func (f *FS) launch(inodes []*inode, pick take) []*flight {
	p := packer{f: f}
	p.launch(inodes, pick)
	return p.flying
}

// launchFor is launch for a request that waits for the flush, which becomes a part of its trace.
func (f *FS) launchFor(ctx context.Context, inodes []*inode, pick take) []*flight {
	p := packer{f: f, parent: spans.Parent(ctx), sync: true}
	p.launch(inodes, pick)
	return p.flying
}

// launchWith starts to flush all of n, followed by s in the same transaction. It returns the flight
// that carries s, or nil if n has nothing unflushed that s could follow.
func (f *FS) launchWith(n *inode, s fs.Setattr) *flight {
	p := packer{f: f, set: &s}
	p.launch([]*inode{n}, (*dirty.Segments).TakeAll)
	if p.set != nil {
		return nil
	}
	return p.flying[len(p.flying)-1]
}

// packer fills jobs. packMu is held.
type packer struct {
	f      *FS
	set    *fs.Setattr // to follow the data of the one inode; nil once a flight carries it
	parent trace.SpanContext
	sync   bool   // a program waits for what is packed
	wait   bool   // do not start jobs of the journal yet
	jobs   []*job // jobs with data only
	others []*job // jobs of the journal, and older ones, that contain data or operations of the inodes
	flying []*flight
	into   *job // the job of the journal that takes the data of the current inode; nil if there is none yet
}

func (p *packer) launch(inodes []*inode, pick take) {
	if len(inodes) > 1 { // files that were created together are stored together
		slices.SortFunc(inodes, func(a, b *inode) int { return cmp.Compare(a.ino, b.ino) })
	}
	p.f.packMu.Lock()
	defer p.f.packMu.Unlock()
	for _, n := range inodes {
		p.pack(n, pick)
	}
	for _, j := range p.jobs {
		p.f.startLocked(j)
	}
	for _, j := range p.others {
		if !p.wait {
			p.f.startLocked(j)
		}
	}
}

// pack moves what pick takes of n into jobs. Attributes that wait for the data go with the last of
// it.
func (p *packer) pack(n *inode, pick take) {
	n.mu.Lock()
	defer n.mu.Unlock()
	defer func() {
		for _, fl := range n.flights {
			p.flying = append(p.flying, fl)
			p.others = append(p.others, fl.job)
		}
	}()
	if n.gone {
		return
	}
	if p.set != nil && n.unflushed() {
		n.setPending(*p.set)
		p.set = nil
	}
	p.into = nil
	n.load(pick, p.f.cfg.BlobSize, func(bytes int64, size uint64) (*job, bool) {
		j := p.job(n, bytes, size)
		return j, j.collects
	})
}

// load moves what pick takes of the dirty segments into jobs, and pending attributes with the last
// of them; mu is held. into returns the job for so many bytes of a file of that size, and whether
// they go into the transaction instead of a blob.
func (n *inode) load(pick take, max int, into func(bytes int64, size uint64) (j *job, small bool)) {
	size := n.size()
	for _, s := range pick(&n.dirty, max) {
		j, small := into(int64(len(s.Data)), size)
		j.add(n, s, size)
		j.parts[len(j.parts)-1].small = small
	}
	n.updateRemoves() // a flight and the remaining dirty data may both clear permission bits
	if n.pending != nil && len(n.dirty) == 0 {
		j, _ := into(0, size)
		j.addSet(n, size)
	}
}

// job returns the job for so many bytes of n, a file of that size. If the journal has operations on
// n, that is the job with these operations if the file is small, and otherwise one that comes after
// it.
func (p *packer) job(n *inode, bytes int64, size uint64) *job {
	operations := p.f.leases.pendingJob(n.ino)
	sync := p.sync && !n.durable && p.f.leases.flags(n.ino)&fs.AppendOnly == 0 // offloading replaces data
	small := bytes == 0 || size <= uint64(max(p.f.cfg.InlineMax, 0)) || sync && bytes <= p.f.inlineSync()
	if operations != nil && small && (len(n.flights) == 0 || p.into == operations) && operations.takesData(bytes) {
		p.into = operations
		return operations
	}
	j := (*job)(nil)
	if k := len(p.jobs); k > 0 && p.jobs[k-1].sync == sync && p.jobs[k-1].fits(bytes, p.f.cfg.BlobSize) {
		j = p.jobs[k-1]
	} else {
		j = newJob(p.f.sessions.Get())
		j.sync = sync
		j.parent = p.parent
		p.jobs = append(p.jobs, j)
	}
	if operations != nil && !slices.Contains(j.after, operations) {
		j.after = append(j.after, operations)
	}
	return j
}

// inlineSync bounds the data in a transaction that a program waits for, bytes. It is 0 where the
// second copy, or the new Version that comes with it, would do harm.
func (f *FS) inlineSync() int64 {
	if f.cfg.InlineMax < 0 || f.cfg.WriteThrough || f.nodes.isTight() {
		return 0
	}
	return inlineSyncMax
}

// takesData reports whether a job of the journal has room for so many bytes of data.
func (j *job) takesData(bytes int64) bool {
	return j.hasRoom(bytes, journalDataMax)
}

func (j *job) hasRoom(bytes, max int64) bool {
	return !j.sealed && j.bytes+bytes <= max && j.ops < jobOpsMax-journalOpsMax && len(j.parts) < jobPartsMax
}

func (j *job) fits(bytes int64, max int) bool {
	return j.bytes+bytes <= int64(max) && j.ops < jobOpsMax && len(j.parts) < jobPartsMax
}

// add adds a segment of n, a file of that size. n.mu is held.
func (j *job) add(n *inode, s dirty.Segment, size uint64) {
	fl := j.flight(n, size)
	fl.segs = append(fl.segs, s)
	j.bytes += int64(len(s.Data))
	j.ops++
}

// addSet adds the pending attributes of n. n.mu is held.
func (j *job) addSet(n *inode, size uint64) {
	j.flight(n, size).set = n.pending
	n.pending = nil
	j.ops++
}

// flight returns the last flight of n in j, or a new one.
func (j *job) flight(n *inode, size uint64) *flight {
	if k := len(j.parts) - 1; k >= 0 && j.parts[k].n == n {
		return j.parts[k].flight
	}
	if last := len(n.flights) - 1; last >= 0 {
		j.after = append(j.after, n.flights[last].job)
	}
	fl := &flight{n: n, job: j, mtime: n.mtime, removes: n.removes, born: n.born,
		isOffload: n.durable, lossIsKnown: n.writingThrough || n.durable}
	if fl.isOffload && n.pending != nil { // each transaction restores the mtime, because the next may fail
		fl.set = n.pending
		j.ops++
	}
	j.parts = append(j.parts, &part{n: n, flight: fl, size: size})
	n.flights = append(n.flights, fl)
	return fl
}
