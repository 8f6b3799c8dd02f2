package checked

import (
	"hash/maphash"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"
)

// useMax is for how long after a reply a system call may still rely on it. The kernel caches a name for up
// to 10 s, and the call may then wait for its permission check.
const useMax = 20 * time.Second

// doubtsMax bounds told.doubts.
const doubtsMax = 4

// toldNames records which inode the kernel has got for each name. It has no lock of its own.
type toldNames struct {
	seed  maphash.Seed
	names protocol.RecentMap[uint64, told] // by a hash of the name, so that no record has a pointer
	aged  time.Time                        // when the young generation of names began
	// incomplete is the time until which the kernel may use replies of which there is no record.
	incomplete time.Time
	// blindUntil is the time until which a thread with the id 0 may have used up its one repeat.
	blindUntil time.Time
}

// told is the last reply about a name.
type told struct {
	ino    fs.Ino // 0: the name is missing
	thread uint32 // that has got the reply
	// doubts counts the earlier replies with other inodes that another thread may still be using.
	doubts uint8
	// isReset says that there has been no reply since reset.
	isReset bool
}

func (n *toldNames) key(name fs.Name) uint64 { return maphash.Comparable(n.seed, name) }

// lookedUp records the reply to a LOOKUP. The kernel also sends a LOOKUP to revalidate a cached name,
// without the directory's lock. Meanwhile the holder of the lock may be about to remove the old inode.
func (n *toldNames) lookedUp(name fs.Name, ino fs.Ino, thread uint32, now time.Time, room int) {
	key := n.key(name)
	last, known := n.names.Get(key)
	doubts := last.doubts
	switch {
	case !known && now.Before(n.incomplete):
		doubts = 1
	case known && !last.isReset && last.ino != ino:
		doubts = min(doubts+1, doubtsMax)
	case last.ino == ino && last.thread == thread && thread != 0 && doubts > 0:
		doubts-- // the thread has invalidated the old name, and somebody has had the lock to look up the new one
	}
	n.put(key, told{ino: ino, thread: thread, doubts: doubts}, now, room)
}

// changed records what a name means after a change that the kernel has made under the directory's lock.
func (n *toldNames) changed(name fs.Name, ino fs.Ino, now time.Time, room int) {
	n.put(n.key(name), told{ino: ino}, now, room)
}

// reset is called when the holder of the directory's lock gets ESTALE. So no other thread is about to
// change the name, and the next reply has no doubts.
func (n *toldNames) reset(name fs.Name, now time.Time, room int) {
	n.put(n.key(name), told{isReset: true}, now, room)
}

// distrust makes assumedBy fail for all threads, until the next reply.
func (n *toldNames) distrust(name fs.Name, now time.Time, room int) {
	key := n.key(name)
	last, _ := n.names.Get(key)
	n.put(key, told{ino: last.ino, doubts: max(last.doubts, 1)}, now, room)
}

func (n *toldNames) put(key uint64, t told, now time.Time, room int) {
	if !n.names.PutAmong(key, t, room) {
		return
	}
	if until := n.aged.Add(useMax); until.After(n.incomplete) { // the dropped records are from before n.aged
		n.incomplete = until
	}
	n.aged = now
}

// assumedBy returns the inode that the kernel has under a name, for a thread that holds the directory's
// lock. ok is false if that is not certain.
func (n *toldNames) assumedBy(thread uint32, name fs.Name, now time.Time) (ino fs.Ino, ok bool) {
	last, known := n.names.Get(n.key(name))
	isOwn := last.thread == thread && (thread != 0 || now.Before(n.blindUntil))
	return last.ino, known && !last.isReset && (last.doubts == 0 || isOwn)
}
