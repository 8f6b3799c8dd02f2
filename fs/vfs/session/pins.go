package session

import (
	"context"
	"slices"
	"sync"

	"dfs/fs"
	"dfs/fs/broadcast"
)

// unpinsMax bounds the inodes that one keepalive unpins, unless it releases more leases.
const unpinsMax = 8192

// Pins is the set of inodes that this mount has open. The leader has a copy, and does not delete the
// inodes in it.
//
// The set has versions. Attach sends all of version 0, and each keepalive sends the changes up to the
// version that is its Seq. The leader has a change once it has acknowledged that version.
//
// Under a lease nobody can remove an inode, so its pin can wait for a keepalive. Otherwise the user
// makes a call of its own (fs.Sessions.Pin). An unpin in flight could undo that, so nothing pins an
// inode again until its unpin is acknowledged.
type Pins struct {
	// Due has a token when a keepalive should be sent soon.
	Due chan struct{}

	mu       sync.Mutex
	pins     map[fs.Ino]*pin
	listed   []fs.Ino         // version 0, in order
	sent     uint64           // the newest version
	grown    uint64           // the newest version that adds an inode
	acked    uint64           // the version that the leader has
	newAck   broadcast.Change // announced when acked changes
	requests []pinRequest     // those of the last requestLife, the oldest first

	// These queues only save a search through pins. The first two may have outdated inodes.
	toPin, toUnpin []fs.Ino
	unpinning      []fs.Ino // by version
}

type pin struct {
	users int
	// uncalled says that a user makes no Pin call. Keepalives report only such pins. The leader refuses
	// the call for a removed file, but would accept a keepalive, and the file would look open to others.
	uncalled bool
	member   bool   // the inode is in the newest version
	since    uint64 // the version that has set member
}

func (p *Pins) isUnpinning(e *pin) bool { return !e.member && e.since > p.acked }

// NewPins returns an empty Pins.
func NewPins() *Pins { return &Pins{pins: make(map[fs.Ino]*pin), Due: make(chan struct{}, 1)} }

// Hold adds a user of an inode. The caller then makes a Pin call. Hold waits while a keepalive that
// unpins the inode is unacknowledged. After an error no user was added.
func (p *Pins) Hold(ctx context.Context, ino fs.Ino) error {
	p.mu.Lock()
	e := p.entry(ino)
	e.users++
	for p.isUnpinning(e) {
		acked := p.newAck.Next()
		p.mu.Unlock()
		select {
		case <-acked:
		case <-ctx.Done():
			p.Release(ino)
			return ctx.Err()
		}
		p.mu.Lock()
	}
	p.mu.Unlock()
	return nil
}

// HoldUnreported adds a user of an inode without a Pin call: the next keepalive reports the pin. It
// returns false, and adds no user, if a keepalive that unpins the inode is unacknowledged.
func (p *Pins) HoldUnreported(ino fs.Ino) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	e := p.entry(ino)
	if p.isUnpinning(e) {
		return false
	}
	p.addUncalled(ino, e)
	return true
}

// HoldAgain adds a user of an inode, and never waits. If the leader has no pin, a keepalive reports it.
func (p *Pins) HoldAgain(ino fs.Ino) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.addUncalled(ino, p.entry(ino))
}

func (p *Pins) entry(ino fs.Ino) *pin {
	e := p.pins[ino]
	if e == nil {
		e = &pin{}
		p.pins[ino] = e
	}
	return e
}

func (p *Pins) addUncalled(ino fs.Ino, e *pin) {
	if !e.uncalled && !e.member {
		p.toPin = append(p.toPin, ino)
	}
	e.users++
	e.uncalled = true
}

// Release removes a user. After the last one, a later keepalive unpins the inode. It also does if the
// inode is no member, because the leader may have got a Pin call whose caller has given up.
func (p *Pins) Release(ino fs.Ino) {
	p.mu.Lock()
	defer p.mu.Unlock()
	e := p.pins[ino]
	e.users--
	if e.users > 0 {
		return
	}
	e.uncalled, p.toUnpin = false, append(p.toUnpin, ino)
	if len(p.toUnpin) >= unpinsMax/2 {
		p.ReportNow()
	}
}

// Reported notes that the leader knows of a pin.
func (p *Pins) Reported(ino fs.Ino) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if e := p.pins[ino]; e != nil && !p.isUnpinning(e) {
		e.member, e.since = true, p.acked
	}
}

// AnyUnreported returns false if no pin is unreported. It may return true without need.
func (p *Pins) AnyUnreported() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.toPin) > 0 || p.grown > p.acked
}

// IsUnreported reports whether an inode has users and the leader may not know of them.
func (p *Pins) IsUnreported(ino fs.Ino) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	e := p.pins[ino]
	return e != nil && e.users > 0 && (!e.member || e.since > p.acked)
}

// IsReported reports whether this mount has asked the leader to keep an inode from being deleted, and
// has not unpinned it.
func (p *Pins) IsReported(ino fs.Ino) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	e := p.pins[ino]
	return e != nil && e.member
}

// IsHeld reports whether an inode has users.
func (p *Pins) IsHeld(ino fs.Ino) bool { return p.Users(ino) > 0 }

// Users returns the number of users of an inode.
func (p *Pins) Users(ino fs.Ino) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if e := p.pins[ino]; e != nil {
		return e.users
	}
	return 0
}

// Has reports whether an inode has users, or is still to be unpinned.
func (p *Pins) Has(ino fs.Ino) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.pins[ino] != nil
}

// Len returns the number of inodes for which Has is true.
func (p *Pins) Len() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.pins)
}

// ReportNow has a keepalive sent soon.
func (p *Pins) ReportNow() { broadcast.Notify(p.Due) }

// TakeUnpins begins the version for the keepalive with a Seq, and returns the inodes that it removes.
//
// Deprecated: Use TakeUnpinsWith.
func (p *Pins) TakeUnpins(seq uint64) []fs.Ino { return p.TakeUnpinsWith(seq) }

// TakeUnpinsWith is TakeUnpins for a keepalive with releases, whose inodes never wait for a later one.
// Otherwise another mount could open a removed file whose data this mount has dropped.
func (p *Pins) TakeUnpinsWith(seq uint64, releases ...fs.LeaseRelease) (list []fs.Ino) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sent = seq
	p.unpinLateRequests()
	take := func(ino fs.Ino) {
		if e := p.pins[ino]; e != nil && e.users == 0 && !p.isUnpinning(e) {
			e.member, e.since = false, seq
			list = append(list, ino)
		}
	}
	for _, r := range releases {
		take(r.Ino)
	}
	for ; len(p.toUnpin) > 0 && len(list) < unpinsMax; p.toUnpin = p.toUnpin[1:] {
		take(p.toUnpin[0])
	}
	if len(p.toUnpin) > 0 {
		p.ReportNow()
	}
	p.unpinning = append(p.unpinning, list...)
	return list
}

// TakeUnreported returns the inodes that the version adds. It is called after TakeUnpins.
func (p *Pins) TakeUnreported() (list []fs.Ino) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var later []fs.Ino
	for _, ino := range p.toPin {
		switch e := p.pins[ino]; {
		case e == nil || !e.uncalled || e.member:
		case p.isUnpinning(e):
			later = append(later, ino)
		default:
			e.member, e.since, p.grown = true, p.sent, p.sent
			list = append(list, ino)
		}
	}
	p.toPin = later
	return list
}

// Acknowledged is called when the leader has acknowledged the keepalive with a Seq, and so all
// earlier ones.
func (p *Pins) Acknowledged(seq uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.acked = max(p.acked, seq)
	p.newAck.Announce()
	for ; len(p.unpinning) > 0 && !p.isUnpinning(p.pins[p.unpinning[0]]); p.unpinning = p.unpinning[1:] {
		if ino := p.unpinning[0]; p.pins[ino].users == 0 {
			delete(p.pins, ino)
		}
	}
}

// AcknowledgeAll is called when the cluster is gone for good, so no keepalive can still arrive.
func (p *Pins) AcknowledgeAll() {
	p.mu.Lock()
	sent := p.sent
	p.mu.Unlock()
	p.Acknowledged(sent)
}

// Reattached is called when a leader has accepted the last List as version 0. Keepalives on the old
// stream may be lost, so their unpins are sent again. It does no harm to unpin an inode twice, or
// under a later session.
func (p *Pins) Reattached() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sent, p.grown, p.acked = 0, 0, 0
	p.newAck.Announce()
	p.toUnpin, p.unpinning = append(p.toUnpin, p.unpinning...), nil
	for ino, e := range p.pins {
		e.member, e.since = p.isListed(ino), 0
		if e.uncalled && !e.member {
			p.toPin = append(p.toPin, ino)
		}
	}
}

// All returns the inodes with users, in order.
func (p *Pins) All() []fs.Ino {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.inUse()
}

// List is All for an Attach call. It does not count as a report, because the call may fail.
func (p *Pins) List() []fs.Ino {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.listed = p.inUse()
	return slices.Clone(p.listed)
}

// Unlisted returns the inodes with users that were not in the last List. The first keepalive of the
// new stream reports them.
func (p *Pins) Unlisted() []fs.Ino {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.DeleteFunc(p.inUse(), p.isListed)
}

func (p *Pins) isListed(ino fs.Ino) bool {
	_, found := slices.BinarySearch(p.listed, ino)
	return found
}

func (p *Pins) inUse() (list []fs.Ino) {
	for ino, e := range p.pins {
		if e.users > 0 {
			list = append(list, ino)
		}
	}
	slices.Sort(list)
	return list
}
