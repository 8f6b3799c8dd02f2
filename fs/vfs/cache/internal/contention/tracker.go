// Package contention decides how a mount uses an inode that other mounts use at the same time.
//
// A turn is the time from the grant of an exclusive lease to its release. Mounts that make many
// small changes take turns: each keeps a revoked lease for a moment while it is busy, and so one
// hand-over serves many calls. If waiting for turns costs more than they save, the mount asks for no
// lease for a while, and the leader decides each change. That is a direct change. Readers have turns,
// too; see readers.go.
//
// Caveat: all of this is about speed. Every answer of a Tracker is safe, and mounts need not agree.
package contention

import (
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs"
)

const (
	// memory is how long an inode counts as contended after a revocation.
	memory = 5 * time.Second
	// arrival is how long after a program's open those of other mounts may follow, as in a parallel job.
	arrival = 250 * time.Millisecond
	// generationMax bounds the records: there are at most twice as many.
	generationMax = 4096

	// commitsPerChange is the cost of a direct change in commits: it also looks up a name, or stages
	// a blob. commitUnknown is the duration of a commit until one was measured.
	commitsPerChange = 2
	commitUnknown    = 2 * time.Millisecond
	// A turn lasts for turnChanges times the cost of a direct change, and at most turnMax. A
	// hand-over costs about two.
	turnChanges = 10
	turnMax     = 40 * time.Millisecond
	// The mount gives up turns after poorTurnsMax in a row that have cost more than they saved. A
	// pause of pauseMax between two turns ends the row: rare hand-overs cost too little to count.
	poorTurnsMax = 6
	pauseMax     = 100 * time.Millisecond

	// The mount tries the lease again after directMin. The time doubles while that does not pay.
	directMin = 125 * time.Millisecond
	directMax = time.Second
	// largeWrite is the size from which the transfer of a write takes longer than its commit, bytes.
	// Such writes gain nothing by turns, in which only one mount's link is in use.
	largeWrite = 256 << 10
)

// Tracker has what a mount has seen of contended inodes. The zero value is ready to use. Its methods
// may be called from any goroutine, and with any lock held.
type Tracker struct {
	mu         sync.Mutex
	young, old map[fs.Ino]*inode
	commit     time.Duration // of a fast commit; 0: unknown

	// DirectChanges counts the changes for which the mount has avoided the lease.
	DirectChanges atomic.Uint64
}

type inode struct {
	turn        turn // the present one; zero if there is none
	readTurn    readTurn
	opened      time.Time // when a program has last opened the file to update it
	revoked     time.Time // when an exclusive lease was last revoked
	otherWriter time.Time // when another mount was last seen to change the inode
	poorTurns   int       // in a row
	directUntil time.Time
	directFor   time.Duration // how long the mount has last avoided the lease
	version     uint64        // after the last direct write
	writeCost   time.Duration // how long a direct write takes; 0: unknown
}

type turn struct {
	began, used time.Time
	waited      time.Duration // for other mounts, before it began
	changes     int
}

// Committed records how long a commit took. The estimate follows the fast ones, because the others
// were large or have waited for leases.
func (t *Tracker) Committed(took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.commit > 0 {
		took = min(took, t.commit+t.commit/16)
	}
	t.commit = took
}

// Granted begins a turn. A call has needed the lease since some time, and has waited for other mounts
// for a part of that. In the rest, this mount has flushed its last turn.
func (t *Tracker) Granted(ino fs.Ino, needed time.Time, waited time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	i, now := t.add(ino), time.Now()
	if paused := needed.Add(-pauseMax); paused.After(i.revoked) && paused.After(i.directUntil) {
		i.poorTurns, i.directFor = 0, 0
	}
	i.turn = turn{began: now, used: now, waited: waited}
}

// OpenedForUpdate records that a program has opened an existing file for writing, and kept its content.
func (t *Tracker) OpenedForUpdate(ino fs.Ino) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.add(ino).opened = time.Now()
}

// Changed records that a call has changed an inode under its lease.
func (t *Tracker) Changed(ino fs.Ino) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := t.find(ino); i != nil {
		i.turn.used = time.Now()
		i.turn.changes++
	}
}

// TurnLeft returns how much longer the mount should keep a revoked lease: until its turn is over, or
// it has been idle for as long as a direct change takes. The caller asks again after that time.
func (t *Tracker) TurnLeft(ino fs.Ino) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := t.find(ino)
	if i == nil || i.turn.began.IsZero() {
		return 0
	}
	length := t.turnLength()
	if time.Since(i.otherWriter) > directMax { // it has waited for readers
		length = max(length, min(2*(i.turn.waited-handOver), turnAfterReaderMax))
	}
	return max(0, min(length-time.Since(i.turn.began), t.changeCost()-time.Since(i.turn.used)))
}

// EndTurn records that the mount releases an exclusive lease because it was revoked.
func (t *Tracker) EndTurn(ino fs.Ino) {
	t.mu.Lock()
	defer t.mu.Unlock()
	i, now := t.add(ino), time.Now()
	last := i.turn
	i.turn, i.revoked = turn{}, now
	if last.began.IsZero() {
		return
	}
	saved := time.Duration(max(last.changes-1, 0)) * max(t.changeCost(), i.writeCost) // the flush is a commit, too
	if last.waited <= saved {
		i.poorTurns, i.directFor = 0, 0
	} else if i.poorTurns++; i.poorTurns >= poorTurnsMax {
		i.directFor = min(max(2*i.directFor, directMin), directMax)
		i.directUntil = now.Add(i.directFor)
	}
}

// OtherWriter records that another mount wants to change an inode.
func (t *Tracker) OtherWriter(ino fs.Ino) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := t.find(ino); i != nil && !i.isDirect() { // a direct change revokes the mount's own lease, too
		i.otherWriter = time.Now()
	}
}

// IsDirect reports whether the mount should ask for no lease on an inode, and leave changes to the
// leader.
func (t *Tracker) IsDirect(ino fs.Ino) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := t.find(ino)
	return i != nil && i.isDirect()
}

// BeginWrite is IsDirect for a write of some bytes.
func (t *Tracker) BeginWrite(ino fs.Ino, bytes int) (direct bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := t.find(ino)
	if i == nil {
		return false
	}
	if bytes >= largeWrite && time.Since(i.otherWriter) < directMax {
		i.directUntil = i.otherWriter.Add(directMax)
	}
	return i.isDirect()
}

// WroteDirect records how long a direct write took, and the file's Version after it. A gap between
// Versions shows other writers.
func (t *Tracker) WroteDirect(ino fs.Ino, version uint64, took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := t.add(ino)
	if version > i.version+1 {
		i.otherWriter = time.Now()
	}
	i.version, i.writeCost = version, i.writeCost+(took-i.writeCost)/8
	t.DirectChanges.Add(1)
}

// MayBeWanted reports whether another mount is likely to need an inode soon, so that little should
// be unflushed: it was wanted lately, or it is too early to tell.
func (t *Tracker) MayBeWanted(ino fs.Ino) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := t.find(ino)
	return i != nil && (time.Since(i.revoked) < memory || time.Since(i.opened) < arrival ||
		time.Since(i.turn.began) < t.turnLength())
}

func (i *inode) isDirect() bool { return time.Now().Before(i.directUntil) }

func (t *Tracker) changeCost() time.Duration {
	if t.commit == 0 {
		return commitsPerChange * commitUnknown
	}
	return commitsPerChange * t.commit
}

func (t *Tracker) turnLength() time.Duration { return min(turnChanges*t.changeCost(), turnMax) }

func (t *Tracker) find(ino fs.Ino) *inode {
	if i := t.young[ino]; i != nil {
		return i
	}
	return t.old[ino]
}

// add returns the record of an inode, and keeps it for another generation.
func (t *Tracker) add(ino fs.Ino) *inode {
	i := t.find(ino)
	if i == nil {
		i = &inode{}
	}
	if t.young == nil || len(t.young) >= generationMax {
		t.young, t.old = map[fs.Ino]*inode{}, t.young
	}
	t.young[ino] = i
	return i
}
