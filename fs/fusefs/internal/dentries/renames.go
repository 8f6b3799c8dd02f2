package dentries

import (
	"slices"
	"strings"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/internal/ledger"
)

// Move is a name that a RENAME moves. An exchange has two.
type Move struct {
	From, To fs.Name
	Ino      fs.Ino // known only afterwards
}

// Moved is called before the reply to a RENAME. The kernel then moves its cached name, with the inode
// and the time-out.
func (t *Table) Moved(moves ...Move) {
	t.drops.Add(1) // a LOOKUP of the old name that is still in flight would renew the new one
	for _, m := range moves {
		t.moveRecord(m)
	}
}

// WillMove is called before a RENAME is carried out. It keeps LOOKUPs from renewing the old names
// until the kernel has processed the reply.
func (t *Table) WillMove(r *protocol.Request, moves ...Move) {
	if !t.conn.CachesNames() || !t.canConfirm(r) {
		return
	}
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.processed(r.Pid, now)
	t.sweep(now)
	for _, m := range moves {
		if t.find(m.From) == nil && t.lastDrop[m.From.Dir].validity(now.Add(uncachedFor/2)) == 0 {
			continue // no LOOKUP can renew the name, and a record would make Expire wait again
		}
		t.addPending(&reply{Reply: ledger.Reply{Unique: r.In.Unique, Thread: r.Pid},
			Name: fs.Name{Dir: m.From.Dir, Name: strings.Clone(m.From.Name)}})
	}
}

// mayBeRenewed is called with mu held, for a name that has a record.
func (t *Table) mayBeRenewed(name fs.Name) bool {
	return slices.ContainsFunc(t.dirs[name.Dir].replies, func(p *reply) bool { return !p.isMove() && p.Name == name })
}

// isMoving is called with mu held.
func (t *Table) isMoving(name fs.Name) bool {
	d := t.dirs[name.Dir]
	return d != nil && slices.ContainsFunc(d.replies, func(p *reply) bool { return p.isMove() && p.Name == name })
}

func (t *Table) moveRecord(m Move) {
	to := fs.Name{Dir: m.To.Dir, Name: strings.Clone(m.To.Name)}
	t.mu.Lock()
	old := t.find(m.From)
	isCached := old != nil && (time.Now().Before(old.until) || t.mayBeRenewed(m.From))
	if isCached {
		t.add(to.Dir, to.Name, old.until)
		t.follow(m.Ino, to)
		t.follow(unknownIno, to)
	}
	mayBeStale := t.isDropped(m.From.Dir)
	t.mu.Unlock()
	if isCached && (mayBeStale || t.conn.FS.NameValid(to.Dir, to.Name, m.Ino) == 0) {
		t.DropNamesIn(to.Dir)
	}
}
