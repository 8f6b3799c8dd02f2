package world

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/broadcast"
	"dfs/fs/vfs"
	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
	"dfs/test/sim/internal/kernel"
	"dfs/test/sim/internal/model"
	"dfs/test/sim/internal/supervisor"
)

// mount is a mount point, which one process after the other serves.
type mount struct {
	*world
	id      model.Mount
	link    cluster.Link
	proc    *process
	kernel  kernel.Cache
	ledger  *supervisor.Ledger // nil: the mount has no redo log
	gate    sync.RWMutex       // each step holds it shared, and a change of process exclusively
	callers []*caller
	handles map[uint64]*handle

	home        fs.Ino
	dirs, files []fs.Ino // the inodes that callers have last seen here, the newest first

	reached   map[fs.Ino]fs.Name      // the last name of each inode that a call has used
	given     []fs.Name               // see pickNewName
	synced    model.Moment            // the beginning of the last sync that has succeeded
	resumed   model.Moment            // when its last suspension ended
	overtaken []fs.Ino                // see isOvertaken
	unseen    map[fs.Ino]model.Moment // since when others have missed resumed work, until it is committed or lost
	losses    []loss
	crashes   []model.Span // until the next process is attached
	late      []*lateness
	courier   uint64 // the goroutine that delivers the backlog
	unsaved   []rescuedFile

	refusedOps []refusedOp
	attached   model.Moment     // when its last Attach reached a leader
	recovers   broadcast.Change // it attaches, is suspended, resumes, or loses its session or a change

	lockOutOfReach bool // see riskLocksOutOfReach
}

// process is one worker of a mount.
type process struct {
	*vfs.FS
	conn  *cluster.Conn
	ctx   context.Context // ends when the process dies
	kill  context.CancelFunc
	pages pageCache
}

func newMount(w *world, index int) *mount {
	m := &mount{world: w, id: model.Mount(index + 1), handles: map[uint64]*handle{}, reached: map[fs.Ino]fs.Name{}}
	m.link = cluster.Link{Name: string(rune('a' + index)), Refused: m.noteCause, RefusedOp: m.noteRefusedOp,
		Attaches: m.noteAttach, Sends: m.noteSent, Opens: m.auditTurnover, Conflicts: m.noteConflict,
		MovedLocks: m.noteMovedLocks}
	return m
}

// sharedDir is the name of the directory that a mount of a subtree shows.
const sharedDir = "s"

func (m *mount) isSubtree() bool { return m.plan.Has(subtree) && m.link.Name == "c" }

func (m *mount) isWriteThrough() bool { return m.plan.Has(writeThrough) && m.link.Name != "c" }

const earlyFlushAge = 60 * time.Millisecond

func (m *mount) config() vfs.Config {
	w, block := m.world, int(m.blocks)
	cfg := vfs.Config{
		Mount:        fs.Mount{Path: "/" + m.link.Name, Courteous: w.plan.Has(courteous)},
		DirtyMax:     either(w, littleMemory, int64(6*block), 0),
		FlushAge:     either(w, earlyFlush, earlyFlushAge, 0),
		BlobSize:     either(w, smallBlobs, 3*block, 0),
		InlineMax:    either(w, noInline, -1, 0),
		CacheSize:    either(w, smallCaches, 4*block, 0),
		LeasesMax:    either(w, smallCaches, 4, 0),
		MetadataMax:  either[int64](w, smallCaches, 16<<10, 0),
		RescueDirs:   either(w, rescue, []string{w.cfg.Dir}, nil),
		Hard:         w.plan.Has(hard),
		WriteThrough: m.isWriteThrough(),
		CloseSync:    w.plan.Has(closeSync),
		Now:          w.now,
		Boottime:     func() time.Duration { return time.Hour + w.Elapsed() },
		Faults:       m.atFailpoint,
		Logger:       w.Logger(m.link.Name),
	}
	if m.isSubtree() {
		cfg.Mount.Subtree = "/" + sharedDir
	}
	return cfg
}

func (m *mount) spawn(open func(fs.Meta, vfs.Blobs) (*vfs.FS, error)) *process {
	p := &process{conn: m.Connect(&m.link)}
	p.ctx, p.kill = context.WithCancel(m.life)
	if m.nodes == nil {
		p.FS = must.Get(open(p.conn, p.conn))
	} else {
		blobs := m.nodes.Dial(p.ctx, p.conn, &m.link)
		p.FS = must.Get(open(p.conn, blobs))
		p.OnNodes(blobs.Update)
	}
	p.pages = pageCache{Cache: &m.kernel, ctx: p.ctx, locked: make(chan struct{}, 1)}
	p.SetKernel(&p.pages)
	p.OnLoss(func(ino fs.Ino, err error) {
		if !p.conn.Dead {
			m.noteLoss(ino, err)
		}
	})
	if m.hasLog() {
		supervisor.SetNames(p.FS, func(ino fs.Ino) (fs.Name, bool) {
			return m.reached[ino], m.history.Kinds[model.Ino(ino)] == model.Directory
		})
	}
	p.SetPaths(func(ino fs.Ino) string { return m.noteRescue(p, ino) })
	return p
}

func (m *mount) start() {
	open := either(m.world, noLog, vfs.New, vfs.NewInheritable)
	m.proc = m.spawn(func(c fs.Meta, b vfs.Blobs) (*vfs.FS, error) { return open(m.life, m.config(), c, b) })
	m.home = m.proc.Root()
	if m.hasLog() {
		m.ledger = supervisor.Hold(m.proc.FS)
	}
}

// takeOver starts the next process; gate is held.
func (m *mount) takeOver() {
	before := m.ledger.Predecessor()
	p := m.spawn(func(c fs.Meta, b vfs.Blobs) (*vfs.FS, error) { return vfs.Continue(m.life, m.config(), c, b, before) })
	for i, kept := range p.Resume(before, 1) {
		if h := m.handles[before.Handles[i].ID]; h != nil {
			h.Handle = kept.File
		} else { // its program has closed it meanwhile
			kept.Release()
		}
	}
	m.proc = p
}

// crash kills the process. Its goroutines go on until they notice, but reach nobody. A mount
// without a successor loses its session instead.
func (c *caller) crash() {
	m, p := c.mount, c.proc
	if !m.hasLog() {
		c.endSession()
		return
	}
	if p.conn.Dead {
		return
	}
	absence := m.NoteDelay(&m.link, callTimeMax) // the next process waits until the steps of the callers have ended
	m.noteCause()
	at, old := m.tick(), m.ledger
	p.conn.Dead, m.crashes = true, append(m.crashes, model.Span{Begin: at, End: math.MaxInt})
	p.pages.Cache = &kernel.Cache{} // a dead process invalidates nothing
	m.ledger = old.Copy()
	p.kill()
	var closing sync.WaitGroup
	closing.Go(func() { _ = p.Close(p.ctx) }) // it can flush nothing
	defer old.Close()
	defer closing.Wait()
	m.gate.Lock()
	defer m.gate.Unlock()
	absence.End()
	m.NoteDelay(&m.link, m.sessionTimeout()) // others may wait for its leases
	m.takeOver()
}

// watchRecovery is called before each moment.
func (m *mount) watchRecovery() {
	for i := len(m.crashes) - 1; i >= 0 && m.crashes[i].End == math.MaxInt; i-- {
		if !m.proc.conn.Dead && m.proc.conn.IsAttached() {
			m.crashes[i].End = m.moment
		}
	}
}

// upgrade hands the session over to a new process, unless the cluster cannot be reached.
func (m *mount) upgrade() {
	if !m.hasLog() {
		return
	}
	m.gate.Lock()
	defer m.gate.Unlock()
	p := m.proc
	ctx, cancel := context.WithTimeout(p.ctx, time.Second)
	defer cancel()
	if p.Settle(ctx) != nil || p.conn.Dead {
		return
	}
	handover := p.Leave()
	if p.conn.Dead {
		return
	}
	m.Notef(m.link.Name, "hands over")
	p.Ledger().Handover.Set(handover)
	p.Ledger().Close()
	p.conn.Dead, p.pages.Cache = true, &kernel.Cache{}
	m.must("upgrade", p.Close(ctx))
	m.takeOver()
}

// remember makes an inode a target of later calls, as a dentry in the kernel does.
func (m *mount) remember(a fs.Attr) {
	list := &m.files
	if a.IsDir() {
		list, m.history.Kinds[model.Ino(a.Ino)] = &m.dirs, model.Directory
	} else if a.Type != fs.TypeRegular {
		return
	}
	if !slices.Contains(*list, a.Ino) {
		*list = slices.Insert((*list)[:min(len(*list), either(m.world, fewFiles, 0, 2))], 0, a.Ino)
	}
}
