package redo

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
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
	// Locked returns the files on which the mount has locks.
	Locked() []fs.Ino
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
	// unknownVersion is the Version of a base that matches no state of its file.
	unknownVersion = math.MaxUint64
)

// DeathsMax is how many processes may die over a backlog without progress. The next one does not try
// to deliver it.
const DeathsMax = 4

// ErrFatal is the error of Deliver for a backlog that may have killed each process that has tried it.
var ErrFatal = errors.New("the mount's process has died again and again while it sent unsynced work")

// errNearLock ends a late delivery that would depart from a change of a locked file, or of a neighbour.
// The program would go on over a hole, so the mount must give up its locks first.
var errNearLock = errors.New("others have changed a file that the mount has locked, or one beside it")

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
	refused      map[fs.Ino]error  // the inode lacks its creation, or some data
	lostNames    map[fs.Name]error // a lost step is about the name
	anchored     map[fs.Ino]error  // a lost step gives the inode a name, or changes a name in it
	lost         []*step           // their entries stay until they are saved
	progress     *progress         // nil unless the backlog is saved work
}

type step struct {
	Step
	by     fs.Actor
	entry  *Entry
	bytes  int
	isLast bool // of its entry
}

// Deliver commits the backlog in order, each entry once. It calls report before it departs from an
// entry, and save with the files and the entries that the cluster has refused. After an error it can
// be called again, under another session.
func (l *Log) Deliver(ctx context.Context, cluster Cluster, report func(Report), save func([]File, []*Entry)) error {
	if len(l.Inodes()) > 0 && l.ledger.Deliveries.Add(1) > DeathsMax {
		return ErrFatal
	}
	err := l.deliver(ctx, cluster, report, save)
	for err == nil && !l.endBacklog() { // a flush has ended late
		err = l.deliver(ctx, cluster, report, save)
	}
	l.ledger.Deliveries.Store(0) // not deferred: a panic counts as a death
	return err
}

func (l *Log) deliver(ctx context.Context, cluster Cluster, report func(Report), save func([]File, []*Entry)) error {
	d := l.takeBacklog()
	d.cluster, d.report, d.isLate = cluster, report, l.ledger.IsLate.Load()
	defer d.checkpoint(fs.TxID{})
	for ino, b := range d.bases {
		if !b.IsChecked { // the reports of the delivery do not count
			lacksData := cluster.LacksData(ino)
			d.update(ino, func(b *base) { b.LacksData, b.IsChecked = lacksData, true })
		}
	}
	if err := d.resolveDoubts(ctx); err != nil {
		return err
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
			return err
		}
	}
	save(d.filesOf(d.lost), entriesOf(d.lost))
	l.deliveryMu.Lock()
	defer l.deliveryMu.Unlock()
	l.Remove(entriesOf(d.lost)...)
	d.lost = nil
	return nil
}

func entriesOf(steps []*step) (entries []*Entry) {
	for _, s := range steps {
		entries = append(entries, s.entry)
	}
	return entries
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
		standInNames: map[fs.Ino]string{}, refused: map[fs.Ino]error{}, lostNames: map[fs.Name]error{},
		anchored: map[fs.Ino]error{}}
}

// addAll appends the steps of entries, in their order; both locks of the log are held.
func (d *delivery) addAll(entries []*Entry) {
	for _, e := range inOrder(entries) {
		d.add(e)
	}
}

func (d *delivery) add(e *Entry) {
	steps, by := mustDecode(e.item.Bytes())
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
		b.Stand, b.IsCopy, b.IsForeign, b.IsChecked = 0, false, false, false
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
	d.progress.noteChanged(ino)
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
	byID := func(a, b fs.TxID) int { return cmp.Or(cmp.Compare(a.Session, b.Session), cmp.Compare(a.Seq, b.Seq)) }
	ids, results := slices.SortedFunc(maps.Keys(sent), byID), map[fs.TxID]*fs.TxResult{}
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
	if err := d.learnWithoutResults(ctx, blind); err != nil {
		return err
	}
	for _, id := range ids {
		if results[id] != nil {
			d.committed(sent[id], results[id].Results)
		}
	}
	return nil
}

// learnWithoutResults updates the bases of committed steps whose results are gone. It looks at their
// files now, because the process after a crash would lack the times of these steps.
func (d *delivery) learnWithoutResults(ctx context.Context, steps []*step) error {
	written := map[fs.Ino]bool{}
	for _, s := range steps {
		written[s.Op.Effects().Data] = true
	}
	for _, f := range d.filesOf(slices.DeleteFunc(slices.Clone(steps), (*step).doesNothing)) {
		ino, a, isForeign := f.Attr.Ino, f.Attr, false
		if d.bases[ino].IsForeign && !written[ino] { // a new name would hide the changes of others
			continue
		}
		if !a.IsDir() {
			now, err := d.cluster.Getattr(ctx, d.at(ino))
			if err != nil {
				return err
			}
			// The base has the steps already if the mount has got the reply to a later commit.
			isForeign = now.Ino == 0 || now.Version != d.bases[ino].Version && !slices.Contains(d.ownTimes[ino], now.Ctime)
			a.Version = unknownVersion
			if !isForeign {
				a = now
			}
		}
		d.update(ino, func(b *base) {
			b.IsForeign = b.IsForeign || isForeign
			b.learn(&a)
		})
	}
	return nil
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
	if d.isLate && slices.ContainsFunc(s.inos(), d.log.nearTo(d.cluster.Locked())) {
		return errNearLock
	}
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
		if _, is := s.Op.(*fs.Removexattr); is && errors.Is(err, fs.ErrNoXattr) { // a conflict copy has none
			d.finish(s)
			return nil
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
	whole := entriesOf(slices.DeleteFunc(slices.Clone(steps), func(s *step) bool { return !s.isLast || s.entry.isLost }))
	results, err := d.cluster.Commit(ctx, tx.ops, tx.actors, func(id fs.TxID) {
		Mark(id, whole...)
		d.checkpoint(id, whole...)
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

// finish removes steps from the delivery, and their entries from the log unless these are lost.
func (d *delivery) finish(steps ...*step) {
	d.log.deliveryMu.Lock()
	defer d.log.deliveryMu.Unlock()
	for _, s := range steps {
		if s.isLast && !s.entry.isLost {
			d.log.Remove(s.entry)
			d.progress.noteDone(s.entry)
		}
	}
	if d.rest[len(steps)-1] == steps[len(steps)-1] {
		d.rest = d.rest[len(steps):]
		return
	}
	d.rest = slices.DeleteFunc(d.rest, func(s *step) bool { return s.entry.item == nil })
}
