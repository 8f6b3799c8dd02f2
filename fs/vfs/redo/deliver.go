package redo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs/journal"
)

// Cluster is the cluster, as one session reaches it. The methods wait through outages, and cache
// nothing. Unless they say otherwise, an error means that the session or the context has ended.
type Cluster interface {
	Session() *fs.Session
	// Commit commits operations. Their data is in inline extents of any size. It calls sending
	// before each attempt. The error may be a Refusal.
	Commit(ctx context.Context, ops []fs.Op, by fs.Actors, sending func(fs.TxID)) ([]fs.Result, error)
	// Abort aborts an earlier transaction of the mount. If that was committed, it returns the result,
	// which has no Results if its session has ended.
	Abort(ctx context.Context, id fs.TxID) (*fs.TxResult, error)
	// Getattr and Lookup return zero values for what does not exist, or is out of the session's
	// reach.
	Getattr(ctx context.Context, ino fs.Ino) (fs.Attr, error)
	Lookup(ctx context.Context, name fs.Name) (fs.Ino, error)
	NewIno(ctx context.Context) (fs.Ino, error)
	// ReadVersion calls write for the content that a file had at a Version. Any error is possible.
	ReadVersion(ctx context.Context, ino fs.Ino, version uint64, write func(p []byte, off uint64) error) error
	// LacksData reports whether the mount has lost data of a file, and has told no program.
	LacksData(fs.Ino) bool
	// MayShareBlobs reports whether all files have the same policy.
	MayShareBlobs() bool
	Now() time.Time
}

// Refusal is the error for a transaction that the cluster will not commit.
type Refusal struct{ Err error }

func (r Refusal) Error() string { return r.Err.Error() }
func (r Refusal) Unwrap() error { return r.Err }

func isRefusal(err error) bool { return errors.As(err, new(Refusal)) }

// Report says that a change of an inode does not arrive as the program has made it.
type Report struct {
	Ino    fs.Ino
	OfData bool  // the change is one of a file's content
	Err    error // a *Conflict, or why the change is lost
}

const (
	// batchStepsMax and batchBytesMax bound the steps of one transaction, and their size without
	// file data.
	batchStepsMax = 512
	batchBytesMax = 1 << 20
	// racesMax is how often a step is examined again, because others keep changing what it is about.
	racesMax = 16
	// deathsMax is how many processes may die over the backlog without progress. The next one saves
	// it.
	deathsMax = 4
)

// ErrFatal is the error of Deliver for a backlog that may have killed each process that has tried it.
var ErrFatal = errors.New("the mount's process has died again and again while it sent unsynced work")

// delivery is the state of Deliver. It lasts until the backlog is gone, through any number of
// sessions.
type delivery struct {
	log     *Log
	cluster Cluster
	report  func(Report)
	isLate  bool // others may have changed everything
	isOld   bool // the cluster does not know fs.CheckName

	rest     []*step
	bases    map[fs.Ino]*ledger.Base // copies; see update
	ownTimes map[fs.Ino][]fs.Time    // the ctimes that steps give to an inode
	// These have what is known of conflicts; see conflicts.go.
	seen         map[fs.Ino]fs.Attr  // at the last look
	places       map[fs.Name]fs.Name // where the inode is that the mount has given a name to
	standIns     map[standIn]fs.Ino
	standInNames map[fs.Ino]string
	refused      map[fs.Ino]error // the inode lacks its creation, or some data
	incomplete   map[fs.Ino]bool  // the file has lost data before the delivery, and so gets no name
	lost         []*step
}

type step struct {
	Step
	by     fs.Actor
	entry  *Entry
	bytes  int
	isLast bool // of its entry
}

// Deliver commits the backlog in order, each entry once. It calls report before it departs from an
// entry. It returns the files that have lost data. After an error it can be called again, under
// another session.
func (l *Log) Deliver(ctx context.Context, cluster Cluster, report func(Report)) ([]File, error) {
	if len(l.Inodes()) > 0 && l.ledger.Deliveries.Add(1) > deathsMax {
		return nil, ErrFatal
	}
	files, err := l.deliver(ctx, cluster, report)
	for err == nil && !l.endBacklog() { // a flush has ended late
		files, err = l.deliver(ctx, cluster, report)
	}
	l.ledger.Deliveries.Store(0) // not deferred: a panic counts as a death
	return files, err
}

func (l *Log) deliver(ctx context.Context, cluster Cluster, report func(Report)) ([]File, error) {
	d := l.takeBacklog()
	d.cluster, d.report, d.isLate = cluster, report, l.ledger.IsLate.Load()
	for ino := range d.bases {
		if _, isKnown := d.incomplete[ino]; !isKnown {
			d.incomplete[ino] = cluster.LacksData(ino)
		}
	}
	if err := d.resolveDoubts(ctx); err != nil {
		return nil, err
	}
	for size := batchStepsMax; len(d.rest) > 0; {
		batch := d.nextBatch(size)
		err := error(Refusal{})
		if len(batch) > 0 {
			err = d.commit(ctx, batch)
		}
		switch {
		case err == nil:
			size = min(2*size, batchStepsMax)
		case isRefusal(err) && len(batch) > 1:
			size, err = len(batch)/2, nil
		case isRefusal(err):
			err = d.deliverFirst(ctx)
		}
		if err != nil {
			return nil, err
		}
	}
	return d.filesOf(d.lost), nil
}

// takeBacklog adds the backlog to the delivery.
func (l *Log) takeBacklog() *delivery {
	l.deliveryMu.Lock()
	defer l.deliveryMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.delivery == nil {
		l.delivery = newDelivery(l)
	}
	d := l.delivery
	d.addAll(l.backlog)
	l.backlog = nil
	for ino, b := range d.bases { // Guard may have been called since
		b.IsForeign = b.IsForeign || l.bases[ino] != nil && l.bases[ino].IsForeign
	}
	return d
}

func newDelivery(l *Log) *delivery {
	return &delivery{log: l, bases: map[fs.Ino]*ledger.Base{}, ownTimes: map[fs.Ino][]fs.Time{},
		seen: map[fs.Ino]fs.Attr{}, places: map[fs.Name]fs.Name{}, standIns: map[standIn]fs.Ino{},
		standInNames: map[fs.Ino]string{}, refused: map[fs.Ino]error{}, incomplete: map[fs.Ino]bool{}}
}

// addAll appends the steps of entries, in their order; both locks of the log are held.
func (d *delivery) addAll(entries []*Entry) {
	entries = slices.DeleteFunc(slices.Clone(entries), func(e *Entry) bool { return e == nil || e.item == nil })
	slices.SortFunc(entries, func(a, b *Entry) int { return cmp.Compare(a.item.Number(), b.item.Number()) })
	for _, e := range slices.Compact(entries) {
		d.add(e)
	}
}

func (d *delivery) add(e *Entry) {
	steps, by, err := decode(e.item.Bytes())
	if err != nil {
		panic(fmt.Sprint("an entry of the redo log has changed: ", err)) // this process has written or read it
	}
	for _, b := range e.bases {
		if d.bases[b.Ino] == nil {
			d.bases[b.Ino], d.ownTimes[b.Ino] = new(*b.Base), []fs.Time{b.WrittenAt}
		}
	}
	for i, s := range steps {
		d.rest = append(d.rest, &step{Step: s, by: by, entry: e, bytes: e.item.Len(), isLast: i == len(steps)-1})
		for _, ino := range s.inos() {
			d.ownTimes[ino] = append(d.ownTimes[ino], journal.TimeOf(s.Op))
		}
	}
}

// endBacklog returns false, and changes nothing, if entries have been postponed since takeBacklog.
func (l *Log) endBacklog() bool {
	l.deliveryMu.Lock()
	defer l.deliveryMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.backlog) > 0 {
		return false
	}
	for _, b := range l.bases { // of stores that have arrived meanwhile
		b.Stand, b.IsCopy, b.IsForeign = 0, false, false
	}
	l.delivery = nil
	l.ledger.IsLate.Store(false)
	l.isDue.Store(false)
	return true
}

// update changes a base, also in the ledger.
func (d *delivery) update(ino fs.Ino, change func(*base)) {
	d.log.deliveryMu.Lock()
	defer d.log.deliveryMu.Unlock()
	change(&base{Base: d.bases[ino]})
	d.log.mu.Lock()
	defer d.log.mu.Unlock()
	if b := d.log.bases[ino]; b != nil {
		change(b)
	}
}

// resolveDoubts removes the entries whose transactions were committed although the mount has got no
// reply.
func (d *delivery) resolveDoubts(ctx context.Context) error {
	sent := map[fs.TxID][]*step{}
	for _, s := range d.rest {
		if id := s.entry.item.Tx(); id.Seq != 0 {
			sent[id] = append(sent[id], s)
		}
	}
	inOrder := func(a, b fs.TxID) int { return cmp.Or(cmp.Compare(a.Session, b.Session), cmp.Compare(a.Seq, b.Seq)) }
	ids, results := slices.SortedFunc(maps.Keys(sent), inOrder), map[fs.TxID]*fs.TxResult{}
	var blind []*step // committed, without results
	for _, id := range ids {
		result, err := d.cluster.Abort(ctx, id)
		if err != nil {
			return err
		}
		results[id] = result
		if result != nil && len(result.Results) == 0 {
			blind = append(blind, sent[id]...)
		}
	}
	unchanged, err := d.unchangedSince(ctx, blind)
	if err != nil {
		return err
	}
	d.outdate(blind)
	for _, a := range unchanged {
		d.update(a.Ino, func(b *base) { b.learn(&a) })
	}
	for _, id := range ids {
		if results[id] != nil {
			d.committed(sent[id], results[id].Results)
		}
	}
	return nil
}

// unchangedSince returns the files of some steps that the mount has changed last, under the mount's
// numbers. The process after a crash could not tell, because it lacks the times of these steps.
func (d *delivery) unchangedSince(ctx context.Context, steps []*step) (list []fs.Attr, _ error) {
	for _, f := range d.filesOf(steps) {
		if ino := f.Attr.Ino; !f.Attr.IsDir() {
			a, err := d.cluster.Getattr(ctx, d.at(ino))
			if err != nil {
				return nil, err
			}
			if a.Ino != 0 && slices.Contains(d.ownTimes[ino], a.Ctime) {
				a.Ino = ino
				list = append(list, a)
			}
		}
	}
	return list, nil
}

// outdate takes in committed steps whose results are gone. The Version that it gives to a base may
// be too low, but never that of a change by others, or of the content without the steps.
func (d *delivery) outdate(steps []*step) {
	for _, f := range d.filesOf(slices.DeleteFunc(slices.Clone(steps), (*step).doesNothing)) {
		f.Attr.Version++
		d.update(f.Attr.Ino, func(b *base) { b.learn(&f.Attr) })
	}
}

// nextBatch returns up to size of the first steps, as far as nothing is known to be in their way.
func (d *delivery) nextBatch(size int) []*step {
	var dataBytes, otherBytes, n, whole int
	var inBlob fs.Ino
	for ; n < len(d.rest) && n < size && !d.needsLook(d.rest[n]); n++ {
		s := d.rest[n]
		write, isData := s.Op.(*fs.Write)
		if isData {
			dataBytes += int(write.Extents[0].Len)
		} else {
			otherBytes += s.bytes
		}
		if isData && write.Extents[0].End() > fs.InlineMax && !d.cluster.MayShareBlobs() {
			inBlob = cmp.Or(inBlob, write.Ino)
			if inBlob != write.Ino {
				break
			}
		}
		if n > 0 && (dataBytes > fs.BlobMax || otherBytes > batchBytesMax) {
			break
		}
		if s.isLast {
			whole = n + 1
		}
	}
	return d.rest[:cmp.Or(whole, n)] // a call is divided only if it must be
}

// deliverFirst deals with the first step, for which the cluster may not be as the mount has seen it.
func (d *delivery) deliverFirst(ctx context.Context) error {
	s := d.rest[0]
	for try := 1; ; try++ {
		isDone, err := d.examine(ctx, s)
		if isDone {
			d.finish(s)
			return nil
		}
		if err == nil {
			err = d.commit(ctx, d.rest[:1])
		}
		if !isRefusal(err) {
			return err
		}
		if try < racesMax && d.mayPass(ctx, s, err) {
			continue
		}
		d.lose(s, err)
		return nil
	}
}

// mayPass reports whether another attempt may overcome a refusal.
func (d *delivery) mayPass(ctx context.Context, s *step, refusal error) bool {
	switch create, creates := s.Op.(*fs.Create); fs.CodeOf(refusal) {
	case fs.CodeConflict, fs.CodeStale, fs.CodeExist, fs.CodeNotExist:
		return d.refusalOf(s) == nil
	case fs.CodeNotSupported:
		wasOld := d.isOld
		d.isOld = true
		return !wasOld
	case fs.CodeInvalid: // the inode was created after all, and the trash has it
		return creates && d.bases[create.Ino].Stand == 0 && d.renumber(ctx, create.Ino) == nil
	}
	return false
}

// commit commits the first steps in one transaction.
func (d *delivery) commit(ctx context.Context, steps []*step) error {
	tx, err := d.plan(ctx, steps)
	if err != nil {
		return err
	}
	results, err := d.cluster.Commit(ctx, tx.ops, tx.actors, func(id fs.TxID) {
		for _, s := range steps {
			if s.isLast {
				Mark(id, s.entry)
			}
		}
	})
	if err == nil {
		d.committed(steps, results)
	}
	return err
}

// committed records steps that the cluster has.
func (d *delivery) committed(steps []*step, results []fs.Result) {
	newest := map[fs.Ino]*fs.Attr{}
	for i := range results {
		for _, a := range attrsOf(&results[i]) {
			newest[a.Ino] = a
		}
	}
	for _, s := range steps {
		for _, ino := range s.inos() {
			a := newest[d.at(ino)]
			d.update(ino, func(b *base) {
				// The result of a new name would make the rights that others have given to a
				// directory look like old ones.
				isAboutOthers := d.isLate && b.Type == fs.TypeDir && !b.IsNew && !changesRights(s.Op)
				b.IsNew = false
				if a != nil && !b.IsForeign && !isAboutOthers {
					b.learn(a)
				}
			})
		}
		d.followName(s)
	}
	d.finish(steps...)
	d.log.ledger.Deliveries.Store(1)
}

// followName is Log.followName for a step that may have left a place.
func (d *delivery) followName(s *step) {
	names := s.Op.Effects().Names
	rename, isRename := s.Op.(*fs.Rename)
	isExchange := isRename && rename.Flags&fs.RenameExchange != 0
	if len(names) > 0 && (isRename || s.Was[0] == 0) {
		d.update(s.subject(), func(b *base) { b.setName(names[len(names)-1]) })
	}
	if isExchange {
		d.update(s.Was[1], func(b *base) { b.setName(names[0]) })
	} else if s.Was[0] != 0 && s.Was[0] != s.Was[1] {
		delete(d.places, names[0])
	}
}

// finish removes steps from the delivery, and their entries from the log.
func (d *delivery) finish(steps ...*step) {
	d.log.deliveryMu.Lock()
	defer d.log.deliveryMu.Unlock()
	for _, s := range steps {
		if s.isLast {
			d.log.Remove(s.entry)
		}
	}
	if d.rest[len(steps)-1] == steps[len(steps)-1] {
		d.rest = d.rest[len(steps):]
		return
	}
	d.rest = slices.DeleteFunc(d.rest, func(s *step) bool { return s.entry.item == nil })
}
