package world

import (
	"context"
	"slices"
	"sync"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/broadcast"
	"dfs/fs/vfs"
	"dfs/fs/vfs/vfstest"
	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
	"dfs/test/sim/internal/kernel"
	"dfs/test/sim/internal/model"
)

// mount is a mount point, which one process after the other serves.
type mount struct {
	*world
	id      model.Mount
	link    cluster.Link
	proc    *process
	kernel  kernel.Cache
	ledger  int          // the supervisor's descriptor
	gate    sync.RWMutex // each step holds it shared, and a change of process exclusively
	callers []*caller
	handles map[uint64]*handle

	home        fs.Ino
	dirs, files []fs.Ino // the inodes that callers have last seen here, the newest first

	given   []fs.Name               // see pickNewName
	synced  model.Moment            // the beginning of the last sync that has succeeded
	resumed model.Moment            // when its last suspension ended
	unseen  map[fs.Ino]model.Moment // since when others have missed resumed work, until it is committed or lost
	losses  []loss
	crashes []loss // without inodes
	unsaved []rescuedFile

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
	m := &mount{world: w, id: model.Mount(index + 1), handles: map[uint64]*handle{}}
	m.link = cluster.Link{Name: string(rune('a' + index)), Refused: m.noteCause, RefusedOp: m.noteRefusedOp,
		Attaches: m.noteAttach, Opens: m.auditTurnover}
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
	p.SetPaths(func(ino fs.Ino) string { return m.noteRescue(p, ino) })
	return p
}

func (m *mount) start() {
	m.proc = m.spawn(func(c fs.Meta, b vfs.Blobs) (*vfs.FS, error) { return vfs.NewInheritable(m.life, m.config(), c, b) })
	m.ledger, m.home = must.Get(syscall.Dup(m.proc.Ledger().Descriptor())), m.proc.Root()
}

// takeOver starts the next process; gate is held.
func (m *mount) takeOver() {
	before := must.Get(vfstest.Predecessor(must.Get(syscall.Dup(m.ledger))))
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

// crash kills the process. Its goroutines go on until they notice, but reach nobody.
func (m *mount) crash() {
	p := m.proc
	if p.conn.Dead {
		return
	}
	m.NoteDelay(&m.link, m.sessionTimeout()) // others may wait for its leases
	m.noteCause()
	m.noteEnd(p.Session())
	p.conn.Dead, m.crashes = true, append(m.crashes, loss{at: m.tick(), synced: m.synced})
	p.pages.Cache = &kernel.Cache{} // a dead process invalidates nothing
	p.Ledger().Close()
	p.kill()
	m.faults.Go(func() { _ = p.Close(p.ctx) }) // what it cannot flush is lost
	m.gate.Lock()
	defer m.gate.Unlock()
	m.takeOver()
}

// upgrade hands the session over to a new process, unless the cluster cannot be reached.
func (m *mount) upgrade() {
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
