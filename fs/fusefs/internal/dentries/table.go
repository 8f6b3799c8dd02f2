// Package dentries invalidates the names that the kernel has cached, and leaves the filesystems that are
// mounted on them. A [Table] records each name that the kernel may cache. A drop only marks a directory,
// and invalidates its attributes. The kernel asks for these before it uses a name in the directory, and
// that request waits until the names have expired (expire.go).
//
// Caveat: this needs a kernel that checks permissions. See DESIGN.md.
package dentries

import (
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/internal/ledger"
)

const (
	// validMax is how long the kernel may cache a name. It also bounds the wait in Expire.
	validMax = 10 * time.Second
	// validBriefly applies right after a drop, and if Expire cannot tell that a thread would wait for
	// its own lock.
	validBriefly = 250 * time.Millisecond
	// uncachedFor is how long after its last drop a directory has no cached names, once Expire has had to
	// wait for their time-out.
	uncachedFor = time.Minute
	// spareNames is how many more names than cached inodes the Table records. Names of directories, which
	// many paths share, may exceed that by as much again.
	spareNames = 64 << 10
	// sweepEvery is how often the records of names that have timed out are removed.
	sweepEvery = 5 * time.Second
)

// Kernel gets the notifications.
type Kernel interface {
	// DropAttr invalidates the attributes of an inode. It waits for no request.
	DropAttr(ino fs.Ino)
	// ExpireName makes the kernel look a name up before its next use. It waits for the directory's lock.
	ExpireName(dir fs.Ino, name string) error
}

// Table has the names that the kernel may have cached. Order of locks: dropping or directory.expiring,
// then mu.
type Table struct {
	conn    *protocol.Conn
	kernel  Kernel
	records ledger.Records[ledger.Dentry]
	drops   atomic.Uint64

	dropping sync.Mutex // held until the kernel has dropped the attributes of the marked directories

	mu       sync.Mutex
	dirs     map[fs.Ino]*directory
	trusted  map[fs.Ino]*directory // those of dirs that are not dropped
	lastDrop map[fs.Ino]lastDrop   // of the directories that have had one lately
	count    int                   // of names
	swept    time.Time

	pending    map[uint32][]*reply // by thread: its last reply, once for each name that it may renew
	spent      []*ledger.Dentry    // of processed replies; the next Admit removes them
	confirming bool                // confirmAll will run
}

type directory struct {
	names   map[string]*dentry
	until   time.Time // when all processed replies have timed out
	dropped time.Time // zero: a lease covers the names. Otherwise the kernel may not cache the attributes
	replies []*reply  // the pending ones; their names keep their records

	expiring sync.Mutex
}

// A later reply replaces a dentry, and so does its confirmation.
type dentry struct {
	record *ledger.Dentry
	until  time.Time
}

// lastDrop limits the validity of the names in a directory that other mounts change.
type lastDrop struct {
	at       time.Time
	uncached bool // see uncachedFor
}

func (l lastDrop) validity(now time.Time) time.Duration {
	quiet := now.Sub(l.at)
	if l.uncached && quiet < uncachedFor {
		return 0
	}
	return min(max(quiet, validBriefly), validMax)
}

func New(conn *protocol.Conn, kernel Kernel) *Table {
	return &Table{conn: conn, kernel: kernel, records: conn.FS.Ledger().Dentries, pending: map[uint32][]*reply{},
		dirs: map[fs.Ino]*directory{}, trusted: map[fs.Ino]*directory{}, lastDrop: map[fs.Ino]lastDrop{}}
}

// Stamp counts the drops and renames. A handler takes it before it asks vfs for how long a name is valid.
type Stamp uint64

func (t *Table) Stamp() Stamp { return Stamp(t.drops.Load()) }

// Admit is called before each reply that lets the kernel cache a name in the directory of a request. It
// returns the validity for the reply. a.Ino is 0 if the name is missing.
func (t *Table) Admit(r *protocol.Request, since Stamp, name string, a *fs.Attr, valid time.Duration) time.Duration {
	ino, most := r.Ino(), t.conn.FS.CachedInodes()+spareNames
	if valid <= 0 || !t.conn.CachesNames() || r.In.NodeId != t.conn.NodeOf(ino) || !t.canConfirm(r) {
		return 0
	}
	if !t.conn.Can.Walks {
		valid = min(valid, validBriefly)
	}
	if a.IsDir() {
		most += spareNames
	}
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.processed(r.Pid, now)
	t.sweep(now)
	at := fs.Name{Dir: ino, Name: strings.Clone(name)}
	valid = min(valid, t.lastDrop[ino].validity(now))
	if valid == 0 || since != t.Stamp() || t.isDropped(ino) || t.count >= most || t.isMoving(at) {
		return 0
	}
	t.addPending(&reply{Reply: ledger.Reply{Unique: r.In.Unique, Thread: r.Pid}, Name: at, ino: a.Ino, valid: valid})
	return valid
}

// FoundDirectory is called before the reply to a LOOKUP that has found a directory. If the kernel has
// that under another name, it moves the name. It also stores the attributes, and for an instant takes them
// for valid; see DESIGN.md.
func (t *Table) FoundDirectory(r *protocol.Request, name string, ino fs.Ino) error {
	t.mu.Lock()
	t.processed(r.Pid, time.Now())
	moved := name != "." && name != ".." && t.follow(ino, fs.Name{Dir: r.Ino(), Name: strings.Clone(name)})
	dropped := t.isDropped(ino)
	t.mu.Unlock()
	if moved {
		t.DropNamesIn(r.Ino())
	}
	if !dropped || !t.mayExpireEarly(r) {
		return nil
	}
	_, err := t.expire(r, ino)
	return err
}

// DropNamesIn keeps system calls that begin later from using the cached names of a directory. It waits
// for no request.
func (t *Table) DropNamesIn(ino fs.Ino) {
	t.drop(func() map[fs.Ino]*directory {
		d := t.trusted[ino]
		if d == nil {
			t.noteDrop(ino, time.Now())
			return nil
		}
		delete(t.trusted, ino)
		return map[fs.Ino]*directory{ino: d}
	})
}

// DropNames is DropNamesIn for all directories.
func (t *Table) DropNames() {
	t.drop(func() (all map[fs.Ino]*directory) {
		all, t.trusted = t.trusted, map[fs.Ino]*directory{}
		return all
	})
}

// drop drops the directories that take removes from t.trusted.
func (t *Table) drop(take func() map[fs.Ino]*directory) {
	t.dropping.Lock()
	defer t.dropping.Unlock()
	t.mu.Lock()
	t.drops.Add(1)
	dirs, now := take(), time.Now()
	for ino, d := range dirs {
		d.dropped = now
		t.noteDrop(ino, now)
	}
	t.mu.Unlock()
	for ino := range dirs {
		t.kernel.DropAttr(ino)
	}
}

// Inherit is called before the first request. It drops the names that earlier processes have recorded.
func (t *Table) Inherit() {
	valid := validMax
	if !t.conn.Can.Walks {
		valid = validBriefly
	}
	t.mu.Lock()
	records := t.records.Inherited()
	last := map[uint32]uint64{} // by thread
	for _, record := range records {
		last[record.Thread] = max(last[record.Thread], record.Unique)
	}
	for _, record := range records {
		name := fs.Name{Dir: record.Dir, Name: record.Name.String()}
		t.add(name.Dir, name.Name, time.Now().Add(valid+tickSlack))
		if record.Thread != 0 && record.Unique == last[record.Thread] {
			t.addPending(&reply{Reply: record.Reply, Name: name, ino: unknownIno, valid: valid})
		}
		t.records.Remove(record)
	}
	t.mu.Unlock()
	t.DropNames()
}

// The methods below are called with mu held.

func (t *Table) isDropped(ino fs.Ino) bool {
	d := t.dirs[ino]
	return d != nil && !d.dropped.IsZero()
}

func (t *Table) noteDrop(ino fs.Ino, now time.Time) {
	if last, had := t.lastDrop[ino]; had || len(t.lastDrop) < spareNames {
		t.lastDrop[ino] = lastDrop{now, last.uncached}
	}
}

// find returns nil if a name has no record.
func (t *Table) find(name fs.Name) *dentry {
	if d := t.dirs[name.Dir]; d != nil {
		return d.names[name.Name]
	}
	return nil
}

func (t *Table) add(ino fs.Ino, name string, until time.Time) *directory {
	d := t.dirs[ino]
	if d == nil {
		d = &directory{names: map[string]*dentry{}}
		t.dirs[ino], t.trusted[ino] = d, d
	}
	if old := d.names[name]; old == nil {
		d.names[name] = &dentry{record: ledger.AddDentry(t.records, ino, name, ledger.Reply{}), until: until}
		t.count++
	} else {
		d.names[name] = &dentry{old.record, later(old.until, until)}
	}
	d.until = later(d.until, until)
	return d
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func (t *Table) remove(ino fs.Ino, d *directory, name string) {
	t.records.Remove(d.names[name].record)
	t.count--
	if delete(d.names, name); len(d.names) == 0 {
		delete(t.dirs, ino)
		delete(t.trusted, ino)
	}
}

func (t *Table) removeTimedOut(ino fs.Ino, d *directory, now time.Time) {
	for name, e := range d.names {
		if !now.Before(e.until) && !d.isPending(name) {
			t.remove(ino, d, name)
		}
	}
}

func (t *Table) sweep(now time.Time) {
	for _, record := range t.spent {
		t.records.Remove(record)
	}
	t.spent = t.spent[:0]
	if now.Sub(t.swept) < sweepEvery {
		return
	}
	t.swept = now
	maps.DeleteFunc(t.lastDrop, func(_ fs.Ino, l lastDrop) bool { return l.validity(now) == validMax })
	for ino, d := range t.dirs {
		t.removeTimedOut(ino, d, now)
	}
}
