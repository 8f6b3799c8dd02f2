package mounts

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
	"dfs/test/sim/internal/supervisor"
	"dfs/test/sim/internal/workout"
)

// accepted has one mount that works and fails, and another one that watches and interferes.
type accepted struct {
	*site
	worker, other *mount
	top           fs.Ino // the root of the worker
	span          int    // writes begin within so many bytes
	wall          time.Time

	tree     tree // as the worker's programs must see it
	handles  map[*node]*handle
	locked   *node // may be nil
	unsynced []footprint

	traps     []trap
	crashes   int
	served    *cluster.Conn              // of the last process that has finished a call, and so its delivery
	endings   int                        // of sessions, during a delivery
	ending    sync.WaitGroup             // the ends of sessions that traps have begun
	conflicts map[fs.Ino][]*vfs.Conflict // nil: there must be none

	isUnmounting bool // the worker saves its work, and reports it as lost
}

// Accepted lets a mount change a small tree while it crashes and loses its sessions. Each change
// must arrive in the cluster, or in a conflict copy that the mount has named.
func Accepted(r *workout.Run) {
	a := &accepted{site: newSite(r, 0, vfs.Config{}), span: workout.Pick(r, 60, 3000, 40_000), handles: map[*node]*handle{}}
	a.prepare()
	r.Add("create", 8, a.create)
	r.Add("write", 20, a.onFile(a.write))
	r.Add("crash", 3, a.setTraps)
	r.MayAdd("absence", 3, a.absence)
	r.MayAdd("overwrite", 1, a.onFile(a.overwrite))
	r.MayAdd("truncate", 5, a.onFile(a.truncate))
	r.MayAdd("chmod", 4, a.onFile(a.chmod))
	r.MayAdd("utimes", 4, a.onFile(a.utimes))
	r.MayAdd("setxattr", 2, a.onFile(a.setxattr))
	r.MayAdd("read", 2, a.onFile(a.read))
	r.MayAdd("close", 5, a.onFile(a.close))
	r.MayAdd("fsync", 1, a.onFile(a.fsync))
	r.MayAdd("rename", 6, a.rename)
	r.MayAdd("link", 2, a.onFile(a.link))
	r.MayAdd("unlink", 4, a.unlink)
	r.MayAdd("mkdir or rmdir", 2, a.toggleDir)
	r.MayAdd("watch", 2, a.watch)
	r.MayAdd("sync", 1, a.sync)
	r.MayAdd("pause", 3, func() { r.Pause(2 * time.Second) })
	if r.OneIn(3) {
		r.Add("lock", 1, a.onFile(a.toggleLock))
	}
	r.Repeat()
	a.disarm()
	a.sync()
	a.unmount()
}

func (a *accepted) prepare() {
	a.other, a.top = a.addMount(vfs.Config{Hard: true, Now: a.now}, vfs.New), fs.RootIno
	cfg := vfs.Config{Mount: fs.Mount{Courteous: a.OneIn(2)}, Hard: true, Now: a.now, Faults: a.atFailpoint,
		InlineMax: workout.Pick(a.Run, 0, -1, a.span/20), BlobSize: workout.Pick(a.Run, 0, a.span/3),
		DirtyMax: workout.Pick(a.Run, 0, 0, int64(4*a.span+2000)), FlushAge: workout.Pick(a.Run, 0, 0, 20*time.Millisecond)}
	if a.OneIn(4) {
		a.top = must.Get(a.other.Mkdir(a.Ctx, vfs.Caller{}, fs.RootIno, "top", plainMode)).Ino
		a.Must("sync", a.other.Sync(a.Ctx))
		cfg.Mount.Subtree = "/top"
	}
	if a.OneIn(4) { // the mounts must reserve space
		limit := fs.LimitChange{SetBytes: true, Limits: fs.Limits{Bytes: 1 << 30}}
		a.Must("quota", a.cluster.Leader().SetQuota(a.Ctx, fs.QuotaOf{}, limit))
	}
	if a.OneIn(3) {
		cfg.RescueDirs = a.newDisk()
	}
	a.tree = tree{}
	a.startWorker(cfg)
}

func (a *accepted) startWorker(cfg vfs.Config) {
	a.worker = a.addMount(cfg, vfs.NewInheritable)
	a.worker.onStart = a.serve
	a.serve(a.worker.FS, a.worker.conn)
}

// serve is called for each process of the worker.
func (a *accepted) serve(process *vfs.FS, conn *cluster.Conn) {
	supervisor.SetNames(process, func(ino fs.Ino) (fs.Name, bool) {
		for _, name := range a.tree.names() {
			if n := a.tree[name]; n.ino == ino {
				return name, n.isDir
			}
		}
		return fs.Name{}, false
	})
	process.OnLoss(func(ino fs.Ino, err error) {
		if conn.Dead || a.isUnmounting {
			return
		}
		a.Notef("LOSS of inode %d: %v", ino, err)
		var conflict *vfs.Conflict
		if !errors.As(err, &conflict) {
			a.Failf("accepted work: the mount has lost changes of inode %d: %v", ino, err)
		} else if a.conflicts == nil {
			a.Failf("false conflict: nothing was in the way of inode %d: %v", ino, err)
		}
		a.conflicts[ino] = append(a.conflicts[ino], conflict)
	})
}

// now is the wall clock of both mounts. It returns no time twice.
func (a *accepted) now() time.Time {
	a.wall = a.wall.Add(1)
	if a.wall.Before(time.Now()) {
		a.wall = time.Now()
	}
	return a.wall
}

// call makes a call on the worker, which must succeed. After a crash it repeats the call, as the
// kernel does, unless isDone finds its effect. isDone is nil for a call that may be repeated.
func (a *accepted) call(what string, do func() error, isDone func() bool) {
	for {
		conn := a.worker.awaitProcess()
		err := do()
		a.Notef("%s: %v", what, err)
		if !conn.Dead {
			a.Must("wrongly refused: "+what, err)
			a.served = conn
			return
		}
		if isDone != nil && isDone() {
			return
		}
	}
}

// inoAt looks a name up on the worker. It returns 0 if there is none.
func (a *accepted) inoAt(name fs.Name) (ino fs.Ino) {
	a.call(fmt.Sprint("lookup ", name), func() error {
		found, err := a.worker.Lookup(a.worker.ctx, name.Dir, name.Name)
		ino = found.Ino
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	}, nil)
	return ino
}

var fileNames, dirNames = []string{"u", "v.txt", "w", "x.db"}, []string{"d", "e"}

// pickName returns a name for a file in a tree.
func (a *accepted) pickName(in tree) fs.Name {
	name := fs.Name{Dir: a.top, Name: workout.Pick(a.Run, fileNames...)}
	if dir := in[fs.Name{Dir: a.top, Name: workout.Pick(a.Run, dirNames...)}]; dir != nil && a.OneIn(2) {
		name.Dir = dir.ino
	}
	return name
}

// onFile returns a step for a file that has a name or is open.
func (a *accepted) onFile(step func(*node)) func() {
	return func() {
		files := a.tree.files()
		for n := range a.handles {
			files = append(files, n)
		}
		slices.SortFunc(files, byIno)
		if len(files) > 0 {
			step(workout.Pick(a.Run, files...))
		}
	}
}

// open returns the descriptor of a file.
func (a *accepted) open(n *node) *handle {
	for a.handles[n] == nil {
		conn, m := a.worker.awaitProcess(), a.worker
		m.handles = append(m.handles, nil) // the next process closes a descriptor that no program has got
		_, file, _, err := m.Open(m.ctx, n.ino, syscall.O_RDWR)
		if err == nil {
			file.Keep(uint64(len(m.handles)), 0)
		}
		if !conn.Dead {
			a.Must("wrongly refused: open", err)
			a.handles[n] = &handle{file}
			m.handles[len(m.handles)-1] = a.handles[n]
		}
	}
	return a.handles[n]
}

func (a *accepted) close(n *node) {
	h := a.handles[n]
	if h == nil || n == a.locked {
		return
	}
	a.call(fmt.Sprint("close ", n.ino), func() error { return h.Flush(a.worker.ctx) }, nil)
	a.release(n)
}

func (a *accepted) release(n *node) {
	a.worker.awaitProcess()
	h := a.handles[n]
	delete(a.handles, n)
	a.worker.handles[slices.Index(a.worker.handles, h)] = nil
	h.Release()
}

func (a *accepted) create() {
	name := a.pickName(a.tree)
	if a.tree[name] == nil {
		a.add(name, fs.TypeRegular)
		a.write(a.tree[name])
	}
}

func (a *accepted) add(name fs.Name, typ fs.FileType) {
	n := &node{isDir: typ == fs.TypeDir, mode: plainMode, mtimeMin: fs.TimeOf(a.now())}
	a.call(fmt.Sprint("create ", name), func() (err error) {
		var made fs.Attr
		if n.isDir {
			made, err = a.worker.Mkdir(a.worker.ctx, vfs.Caller{}, name.Dir, name.Name, plainMode)
		} else {
			made, err = a.worker.Mknod(a.worker.ctx, vfs.Caller{}, name.Dir, name.Name, typ, plainMode, 0)
		}
		n.ino = made.Ino
		return err
	}, func() bool {
		n.ino = a.inoAt(name)
		return n.ino != 0
	})
	a.tree[name], n.mtimeMax = n, fs.TimeOf(a.now())
	a.note([]fs.Name{name}, n)
}

// change makes a call that changes one file, and may be repeated.
func (a *accepted) change(n *node, setsMtime bool, what string, do func() error) {
	began := fs.TimeOf(a.now())
	a.call(fmt.Sprintf("inode %d: %s", n.ino, what), do, nil)
	a.note(nil, n)
	if setsMtime {
		n.mtimeMin, n.mtimeMax = began, fs.TimeOf(a.now())
	}
}

func (a *accepted) write(n *node) {
	off := workout.Pick(a.Run, 0, min(len(n.bytes), 3*a.span), a.IntN(a.span))
	a.writeAt(n, off, 1+a.IntN(workout.Pick(a.Run, 3, a.span/20, a.span)))
}

// overwrite makes so many small writes that the mount shortens its log.
func (a *accepted) overwrite(n *node) {
	for range 80 {
		a.writeAt(n, a.IntN(50), 1+a.IntN(20))
	}
}

func (a *accepted) writeAt(n *node, off, length int) {
	h, p := a.open(n), a.Bytes(length)
	a.change(n, true, fmt.Sprintf("write at %d+%d", off, length), func() error {
		_, err := h.Write(a.worker.ctx, p, uint64(off))
		return err
	})
	n.put(off, p)
}

func (a *accepted) setattr(n *node, op fs.Setattr) {
	a.change(n, op.Set == fs.SetSize, fmt.Sprintf("%+v", op), func() error {
		_, err := a.worker.Setattr(a.worker.ctx, n.ino, op)
		return err
	})
}

func (a *accepted) truncate(n *node) {
	size := workout.Pick(a.Run, 0, max(0, len(n.bytes)-1-a.IntN(10)), a.IntN(a.span))
	a.setattr(n, fs.Setattr{Set: fs.SetSize, Size: uint64(size)})
	n.resize(size)
}

func (a *accepted) chmod(n *node) {
	n.mode = 0o600 | a.Uint32N(0o200)
	a.setattr(n, fs.Setattr{Set: fs.SetMode, Mode: n.mode})
}

func (a *accepted) utimes(n *node) {
	n.mtimeMin = fs.Time(1 + a.IntN(1000))
	n.mtimeMax = n.mtimeMin
	a.setattr(n, fs.Setattr{Set: fs.SetMtime, Mtime: n.mtimeMin})
}

func (a *accepted) setxattr(n *node) {
	n.xattr = fmt.Sprint(a.Uint32())
	a.change(n, false, "setxattr", func() error { return a.worker.Setxattr(a.worker.ctx, n.ino, xattrName, []byte(n.xattr), 0) })
}

func (a *accepted) read(n *node) {
	h, p, got := a.open(n), make([]byte, len(n.bytes)+1), 0
	a.call(fmt.Sprint("read ", n.ino), func() (err error) {
		got, err = h.Read(a.worker.ctx, p, 0)
		return err
	}, nil)
	if !bytes.Equal(p[:got], n.bytes) {
		a.Failf("accepted work: the mount reads other bytes of inode %d: %s", n.ino, difference(p[:got], n.bytes))
	}
}

func (a *accepted) fsync(n *node) {
	h := a.open(n)
	a.call(fmt.Sprint("fsync ", n.ino), func() error { return h.Fsync(a.worker.ctx, false) }, nil)
	if got := a.stored(n.ino); got == nil || !bytes.Equal(got.bytes, n.bytes) {
		a.Failf("durability: the cluster lacks data of inode %d after its fsync", n.ino)
	}
}

func (a *accepted) rename() {
	from, to, flags := a.pickName(a.tree), a.pickName(a.tree), fs.RenameFlags(0)
	moved, replaced := a.tree[from], a.tree[to]
	if moved == nil || moved == replaced {
		return
	}
	if replaced != nil && a.OneIn(4) {
		flags = fs.RenameExchange
	}
	a.call(fmt.Sprint("rename ", from, to, flags),
		func() error { return a.worker.Rename(a.worker.ctx, from.Dir, from.Name, to.Dir, to.Name, flags) },
		func() bool { return a.inoAt(to) == moved.ino })
	a.tree[to], a.tree[from] = moved, replaced
	if flags == 0 {
		delete(a.tree, from)
	}
	a.note([]fs.Name{from, to}, moved, replaced)
}

func (a *accepted) link(n *node) {
	name := a.pickName(a.tree)
	if a.tree[name] != nil || len(a.tree.namesOf(n)) == 0 {
		return
	}
	a.call(fmt.Sprint("link ", n.ino, name), func() error {
		_, err := a.worker.Link(a.worker.ctx, n.ino, name.Dir, name.Name)
		return err
	}, func() bool { return a.inoAt(name) != 0 })
	a.tree[name] = n
	a.note([]fs.Name{name}, n)
}

func (a *accepted) unlink() { a.remove(a.pickName(a.tree)) }

// remove removes a name, if it exists, with all that is below it.
func (a *accepted) remove(name fs.Name) {
	n, remove := a.tree[name], (*vfs.FS).Unlink
	if n == nil {
		return
	}
	if n.isDir {
		remove = (*vfs.FS).Rmdir
		for _, child := range a.tree.namesIn(n.ino) {
			a.remove(child)
		}
	}
	a.call(fmt.Sprint("remove ", name), func() error { return remove(a.worker.FS, a.worker.ctx, name.Dir, name.Name) },
		func() bool { return a.inoAt(name) == 0 })
	delete(a.tree, name)
	a.note([]fs.Name{name}, n)
}

func (a *accepted) toggleDir() {
	if name := (fs.Name{Dir: a.top, Name: workout.Pick(a.Run, dirNames...)}); a.tree[name] == nil {
		a.add(name, fs.TypeDir)
	} else if a.OneIn(2) {
		a.remove(name)
	}
}

var wholeFile = fs.Lock{Kind: fs.LockFlock, Owner: 1, Type: fs.LockWrite, End: fs.LockEnd}

func (a *accepted) toggleLock(n *node) {
	if a.locked != nil {
		h := a.handles[a.locked]
		a.call("unlock", func() error {
			_, err := h.Unlock(a.worker.ctx, wholeFile)
			return err
		}, nil)
		a.locked = nil
		return
	}
	h, state := a.open(n), fs.LockState(0)
	a.call(fmt.Sprint("lock ", n.ino), func() (err error) {
		state, err = h.Lock(a.worker.ctx, wholeFile, true)
		return err
	}, nil)
	a.locked = n
	if state != fs.LockGranted {
		a.Failf("locks: the lock on inode %d ends with the state %d", n.ino, state)
	}
}

// watch reads a name on the other mount, which must wait for all that the worker has accepted. The
// worker's lock must be in its way.
func (a *accepted) watch() {
	name := fs.Name{Dir: a.top, Name: workout.Pick(a.Run, fileNames...)}
	found, err := a.other.Lookup(a.Ctx, name.Dir, name.Name)
	want := a.tree[name]
	if want == nil && errors.Is(err, fs.ErrNotExist) {
		return
	}
	if want == nil || found.Ino != want.ino {
		a.Failf("accepted work: another mount finds inode %d under %v: %v", found.Ino, name, err)
	}
	_, h, _, err := a.other.Open(a.Ctx, want.ino, syscall.O_RDONLY)
	a.Must("wrongly refused: open", err)
	defer h.Release()
	p := make([]byte, len(want.bytes)+1)
	p = p[:must.Get(h.Read(a.Ctx, p, 0))]
	if !bytes.Equal(p, want.bytes) {
		a.Failf("accepted work: another mount reads other bytes of inode %d: %s", want.ino, difference(p, want.bytes))
	}
	if want == a.locked && must.Get(h.Lock(a.Ctx, wholeFile, false)) != fs.LockBusy {
		a.Failf("lost lock: another mount gets the lock on inode %d", want.ino)
	}
}

func (a *accepted) sync() {
	a.call("sync", func() error { return a.worker.Sync(a.worker.ctx) }, nil)
	a.compare(a.committed(), nil)
	a.unsynced = nil
}
