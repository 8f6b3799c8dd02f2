package vfs

import (
	"context"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/spans"
	"dfs/fs/vfs/dirty"
)

// This file commits the operations that journal.go has collected. See DESIGN.md, "The journal".

// startClosed starts the job that was closed last. That also starts all earlier ones.
func (f *FS) startClosed() {
	if j := f.leases.takeClosed(); j != nil {
		f.start(f.life, j)
	}
}

func (l *leases) takeClosed() *job {
	l.mu.Lock()
	defer l.mu.Unlock()
	j := l.journal.closed
	l.journal.closed = nil
	return j
}

// start has a job of the journal committed, as a part of the request that ctx belongs to. It may be
// called more than once, but not with packMu held.
func (f *FS) start(ctx context.Context, j *job) {
	f.packMu.Lock()
	defer f.packMu.Unlock()
	if !j.started {
		j.parent = spans.Parent(ctx)
	}
	f.startLocked(j)
}

// startLocked is start for callers that hold packMu.
func (f *FS) startLocked(j *job) {
	if j.started {
		return
	}
	j.started = true
	for _, earlier := range j.after {
		f.startLocked(earlier)
	}
	if !f.spawn(func() { f.fly(j) }) {
		j.finishAll(f, errClosing)
	}
}

// publish is called before an operation that gives a file a name. It returns the unflushed data of
// the file, which must be durable before the operation is. If this machine dies, others must not
// find the name with a part of the data. If no space is reserved for the data, it waits for the
// flush, so that the operation fails when there is none.
func (f *FS) publish(ctx context.Context, ino fs.Ino) (needs []*flight, err error) {
	n := f.unflushed(ino)
	if n == nil {
		return nil, nil
	}
	defer f.table.release(n)
	if !f.mayApply(nil) || f.nodes.isTight() || n.hasUnreserved() {
		err := n.flushed(ctx, f)
		if err == nil {
			n.setUnreserved(false)
		}
		return nil, err
	}
	defer f.startClosed()
	if needs := f.packWithNames(n); needs != nil {
		return needs, nil
	}
	p := packer{f: f, wait: true}
	p.launch([]*inode{n}, (*dirty.Segments).TakeAll)
	if !slices.ContainsFunc(p.flying, func(fl *flight) bool { return !fl.job.collects }) {
		return p.flying, nil
	}
	f.packMu.Lock()
	defer f.packMu.Unlock()
	l := f.leases
	l.mu.Lock()
	defer l.mu.Unlock()
	// If the open job has been started, some of the data may have to come after it. And operations
	// that need no data do not have to wait for it.
	if j := l.journal.open; j != nil && (j.started || len(j.needs) == 0) {
		l.closeJob()
	}
	return p.flying, nil
}

// packWithNames puts all unflushed data of a file into the job that takes the next operation. It
// returns nil if that is too much, or if a part of the data is being flushed already and has to
// come first.
func (f *FS) packWithNames(n *inode) []*flight {
	f.packMu.Lock()
	defer f.packMu.Unlock()
	n.mu.Lock()
	defer n.mu.Unlock()
	bytes := n.dirty.Bytes()
	if len(n.flights) > 0 || n.gone || !n.waiting() || bytes > int64(f.cfg.BlobSize) {
		return nil
	}
	l := f.leases
	l.mu.Lock()
	defer l.mu.Unlock()
	j := l.openJob(f.sessions.Get(), f.cfg.Now())
	if !j.hasRoom(bytes, int64(f.cfg.BlobSize)) {
		l.closeJob()
		j = l.openJob(f.sessions.Get(), f.cfg.Now())
	}
	n.load((*dirty.Segments).TakeAll, f.cfg.BlobSize, func(int64, uint64) (*job, bool) { return j, false })
	return slices.Clone(n.flights)
}

// loseData handles data of a job that cannot be stored. Only the operations that give these files a
// name depend on it.
func (f *FS) loseData(j *job, l *batch, err error) {
	for _, c := range l.parts {
		if !c.inline {
			c.fail(f, err)
			j.parts = slices.DeleteFunc(j.parts, func(p *part) bool { return p == c.part })
		}
	}
	f.dropEmptyNames(j)
}

// dropEmptyNames drops the operations of a job that would give a name to a file whose data is lost.
// If the name was to replace another file, that file stays.
func (f *FS) dropEmptyNames(j *job) {
	refused := map[int]bool{}
	var cause error
	for _, fl := range j.needs {
		fl.n.mu.Lock()
		lost := fl.lost
		fl.n.mu.Unlock()
		if lost == nil {
			continue
		}
		for _, name := range j.names {
			if name.ino == fl.n.ino {
				refused[name.op], cause = true, lost
			}
		}
	}
	if len(refused) > 0 {
		f.refusedHere(j, refused, cause)
	}
}

// seal ends the time in which a job of the journal takes operations and data.
func (f *FS) seal(j *job) {
	f.packMu.Lock()
	defer f.packMu.Unlock()
	f.leases.mu.Lock()
	defer f.leases.mu.Unlock()
	if f.leases.journal.open == j {
		f.leases.journal.open = nil
	}
	j.sealed = true
}

// commitJournal commits the journal up to the last operation on some inodes, so that the leader
// knows what this mount knows of them.
func (f *FS) commitJournal(ctx context.Context, inos ...fs.Ino) error {
	f.leases.mu.Lock()
	var last []*job
	for _, ino := range inos {
		if j := f.leases.journal.pending[ino]; j != nil && !slices.Contains(last, j) {
			last = append(last, j)
		}
	}
	f.leases.mu.Unlock()
	return f.finish(ctx, last)
}

// commitWholeJournal commits the whole journal.
func (f *FS) commitWholeJournal(ctx context.Context) error {
	f.leases.mu.Lock()
	jobs := slices.Clone(f.leases.journal.jobs)
	f.leases.mu.Unlock()
	return f.finish(ctx, jobs)
}

// finish starts jobs of the journal and waits for them. An error says that one is not committed
// yet, or never will be.
func (f *FS) finish(ctx context.Context, jobs []*job) error {
	for _, j := range jobs {
		f.start(ctx, j)
		if err := f.whileFlowing(ctx, j.awaitDone); err != nil {
			return fmt.Errorf("commit the journal: %w", err)
		}
		if j.lost != nil {
			return fmt.Errorf("the journal is lost: %w", j.lost)
		}
	}
	return nil
}

// pendingJob returns the last job of the journal with an operation on an inode, or nil.
func (l *leases) pendingJob(ino fs.Ino) *job {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.journal.pending[ino]
}

// isPending reports whether the journal has uncommitted operations on an inode.
func (l *leases) isPending(ino fs.Ino) bool {
	return l.pendingJob(ino) != nil
}

// journalBorn returns the job that collects operations, and when the first of them was added. The
// time is zero if there are none.
func (l *leases) journalBorn() (open *job, born time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if open = l.journal.open; open != nil {
		born = open.born
	}
	return open, born
}

// committed records the results of committed operations of the journal; mu is held. The records
// have them already, except for the Versions, which the leader assigns.
func (l *leases) committed(results []fs.Result) {
	newest := map[fs.Ino]uint64{} // a directory is in the result of each operation on its names
	for i := range results {
		r := &results[i]
		for _, a := range []*fs.Attr{&r.Attr, &r.Parent, &r.Replaced} {
			newest[a.Ino] = max(newest[a.Ino], a.Version)
		}
	}
	for ino, version := range newest {
		if a, ok := l.cache.Attr(ino); ok && version > a.Version {
			a.Version = version
			l.cache.LearnAttr(&a)
			l.markChanged(ino)
		}
	}
}

// jobFinished removes a job from the journal.
func (l *leases) jobFinished(j *job) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.journal.jobs = slices.DeleteFunc(l.journal.jobs, func(o *job) bool { return o == j })
	for _, ino := range j.changes {
		if l.journal.pending[ino] == j {
			delete(l.journal.pending, ino)
			l.markChanged(ino) // answers to requests from before the commit may be older
		}
	}
	l.changed.Announce()
}

// loseJournal is called when operations that programs rely on will never be committed. fsync and
// close of the changed files report the error, and so does Sync. The mount's records of these
// inodes are wrong.
func (f *FS) loseJournal(inos []fs.Ino, err error) {
	f.losses.set(err)
	for _, ino := range inos {
		if n := f.table.peek(ino); n != nil {
			n.mu.Lock()
			n.errs.set(err)
			n.mu.Unlock()
			f.table.release(n)
		}
	}
	l := f.leases
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, ino := range inos {
		if k := l.entries[ino]; k != nil {
			k.stale = true
			l.cache.Forget(ino)
		}
	}
	f.releaseLeases(inos)
}

// refusedHere drops operations of the journal, by their place in it: the leader refuses them, or
// they need data that is lost. The leader refuses one only if something has changed since, for
// example a quota. If one of them would have created an inode, all later operations on that inode
// are lost, too.
func (f *FS) refusedHere(j *job, refused map[int]bool, err error) {
	lost := map[fs.Ino]bool{}
	var inos []fs.Ino
	var kept []fs.Op
	var names []naming
	for i, op := range j.journal {
		changed := changedInos([]fs.Op{op})
		if !refused[i] && !slices.ContainsFunc(changed, func(ino fs.Ino) bool { return lost[ino] }) {
			for _, name := range j.names {
				if name.op == i {
					names = append(names, naming{len(kept), name.ino})
				}
			}
			kept = append(kept, op)
			continue
		}
		f.log.Error("an operation that was answered before is lost", "op", fmt.Sprintf("%T", op), "err", err)
		inos = append(inos, changed...)
		if c, creates := op.(*fs.Create); creates {
			lost[c.Ino] = true
			inos = append(inos, c.Ino)
		}
	}
	j.journal, j.names = kept, names
	f.loseJournal(distinct(inos), err)
}

// releaseUnnamed releases the leases on inodes that the journal has removed and that are not open
// here. The releases usually wait for the next regular keepalive. Otherwise SQLite, which removes a
// file in each transaction, would cause a keepalive each time. A revocation is still answered at once.
func (f *FS) releaseUnnamed(j *job) {
	gone := slices.DeleteFunc(slices.Clone(j.unnamed), f.pins.IsHeld)
	// A pin keeps the leader from freeing the file's space, and with limits a writer may wait for that.
	mayWait := !f.nodes.limited() && !slices.ContainsFunc(gone, f.pins.IsReported)
	l := f.leases
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, ino := range f.releaseLeases(gone) {
		l.releasing[ino].mayWait = mayWait
	}
}
