package writeback

import (
	"cmp"
	"context"
	"slices"

	"go.opentelemetry.io/otel/trace"

	"dfs/fs"
	"dfs/fs/spans"
	"dfs/fs/vfs/dirty"
	"dfs/fs/vfs/journal"
)

// Bounds of one job besides the size of its blob.
const (
	// Each segment may need an operation, a large one needs one for each spanMin, and the leader
	// may add one for each part.
	jobOpsMax   = fs.TxOpsMax - fs.BlobMax/spanMin - jobPartsMax
	jobPartsMax = 1024
	// journalDataMax bounds the data of small files in a transaction of the journal, bytes. The
	// metadata servers store this data, so the transaction does not wait for storage nodes.
	journalDataMax = 1 << 20
)

// picker removes segments from an inode's dirty data and returns them. max is the size of a full
// segment.
type picker func(l *dirty.Segments, max int) dirty.Segments

func takeAll(l *dirty.Segments, max int) dirty.Segments { return l.TakeAll(max) }

// launch packs the segments that pick selects into jobs, and starts the jobs. Small files share
// jobs, and so blobs.
func (f *flusher) launch(inodes []*Inode, pick picker) { (&packer{f: f}).launch(inodes, pick) }

// launchFor launches all dirty data of inodes for a request that waits for the flush. The jobs join
// the request's trace. It returns all in-flight parts of the inodes, including earlier ones.
func (f *flusher) launchFor(ctx context.Context, inodes ...*Inode) []*part {
	sync := len(inodes) == 1 || f.budget.InUse() <= inlineSyncBytes // many files fill a blob
	return (&packer{f: f, parent: spans.Parent(ctx), sync: sync}).launch(inodes, takeAll)
}

// packer distributes the dirty data of inodes over jobs. It is used for one launch.
type packer struct {
	f               *flusher
	parent          trace.SpanContext
	sync            bool // a program waits for the flush, so small data may be stored inline
	keepJournalOpen bool // start journal jobs only if a data job must follow them

	jobs  []*job // the new ones, which have data only
	parts []*part
	into  *job // the journal job that takes the current inode's data; may be nil
}

// launch returns all in-flight parts of the inodes, including earlier ones.
func (p *packer) launch(inodes []*Inode, pick picker) []*part {
	// Files that were created together are stored together.
	slices.SortFunc(inodes, func(a, b *Inode) int { return cmp.Compare(a.ino, b.ino) })
	p.f.packMu.Lock()
	defer p.f.packMu.Unlock()
	for _, n := range inodes {
		p.pack(n, pick)
	}
	for _, j := range p.jobs {
		p.f.startLocked(j)
	}
	if !p.keepJournalOpen {
		for _, part := range p.parts {
			p.f.startLocked(part.job)
		}
	}
	return p.parts
}

// pack moves the segments of n that pick selects into jobs.
func (p *packer) pack(n *Inode, pick picker) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.gone {
		p.into = nil
		n.moveDirtyToJobs(pick, func(bytes int64, size uint64) (*job, bool) {
			j := p.jobFor(n, bytes, size)
			return j, j.batch != nil
		})
	}
	p.parts = append(p.parts, n.inFlight...)
}

// moveDirtyToJobs moves the dirty segments that pick selects into jobs. Pending attributes go with
// the last segment. into returns the job for a number of bytes of a file of that size, and whether
// the bytes are stored inline. packMu and mu are held.
func (n *Inode) moveDirtyToJobs(pick picker, into func(bytes int64, size uint64) (j *job, inline bool)) {
	size := n.size()
	for _, s := range pick(&n.dirty, n.w.cfg.BlobSize) {
		j, inline := into(int64(len(s.Data)), size)
		p := j.partOf(n, size)
		p.segs, p.small, p.unreserved = append(p.segs, s), inline, n.unreserved
		j.bytes += int64(len(s.Data))
		j.ops++
	}
	n.resetRemovesIfClean() // a part and the remaining dirty data may both remove privileges
	if n.pending != nil && len(n.dirty) == 0 {
		j, _ := into(0, size)
		p := j.partOf(n, size)
		p.set, n.pending = n.pending, nil
		j.ops++
	}
	n.updateRecord()
}

// jobFor returns the job for a number of bytes of n, a file of that size. If a journal job has
// operations on n, a small file goes into that job, and a large one into a job that follows it.
func (p *packer) jobFor(n *Inode, bytes int64, size uint64) *job {
	f := p.f
	pending := f.pendingJob(n.ino)
	small := bytes == 0 || f.isSmall(size) || p.sync && bytes <= f.inlineSyncMax()
	if pending != nil && small && (len(n.inFlight) == 0 || p.into == pending) && pending.acceptsData(bytes, journalDataMax) {
		p.into = pending
		return pending
	}
	p.into = nil // the rest of the file, and its attributes, must not overtake these bytes
	if k := len(p.jobs); k == 0 || !p.jobs[k-1].fits(bytes, int64(f.cfg.BlobSize)) {
		j := newJob(f.client.Session())
		j.sync, j.parent = p.sync, p.parent
		p.jobs = append(p.jobs, j)
	}
	j := p.jobs[len(p.jobs)-1]
	if pending != nil && !slices.Contains(j.after, pending) {
		j.after = append(j.after, pending)
	}
	return j
}

// fits reports whether a job can take more bytes without exceeding max or its other bounds.
func (j *job) fits(bytes, max int64) bool {
	return j.bytes+bytes <= max && j.ops < jobOpsMax && len(j.parts) < jobPartsMax
}

// acceptsData is fits for a journal job.
func (j *job) acceptsData(bytes, max int64) bool {
	return !j.sealed && j.fits(bytes, max) && j.ops < jobOpsMax-journal.OpsMax
}

// partOf returns the last part of j if it belongs to n, and otherwise adds a part. n.mu is held.
func (j *job) partOf(n *Inode, size uint64) *part {
	if k := len(j.parts) - 1; k >= 0 && j.parts[k].n == n {
		n.w.losses.AddAuthors(&j.parts[k].authors, n.authors...)
		return j.parts[k]
	}
	if last := len(n.inFlight) - 1; last >= 0 {
		j.after = append(j.after, n.inFlight[last].job)
	}
	p := &part{n: n, job: j, size: size, mtime: n.mtime, removes: n.removes, dirtiedAt: n.dirtiedAt}
	n.w.losses.AddAuthors(&p.authors, n.authors...)
	j.parts, n.inFlight = append(j.parts, p), append(n.inFlight, p)
	return p
}
