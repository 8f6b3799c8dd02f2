package world

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
	"dfs/test/sim/internal/model"
	"dfs/test/sim/internal/plan"
	"dfs/test/sim/internal/seeded"
)

// caller is a program. Its methods in the tables of draw.go are the steps of a plan.
type caller struct {
	*mount
	name  string
	step  plan.Step // the present one
	used  int       // how many of its arguments
	slots [2]*handle
	last  *call
}

// call is one call of vfs.FS.
type call struct {
	model.Call
	by      *caller
	ctx     context.Context
	step    string
	text    string
	ino     fs.Ino   // what the call is about; 0: names
	handle  *handle  // nil: the call uses none
	source  *handle  // of a copy
	inodes  []fs.Ino // all that its text names
	created fs.Ino
	names   []fs.Name // that the call may give to a file
	err     error

	began       time.Time
	session     fs.SessionID // at that time
	lastSession fs.SessionID // at its end
	changes     bool
	usesHandle  bool        // otherwise the caller only has the inode open
	reports     bool        // its error may be about an earlier loss
	guards      vfs.Guards  // its preconditions
	allCopies   bool        // it refuses to go on with only the minimum of copies
	contested   bool        // it may fail with EBUSY or a conflict when other calls interfere
	atQuota     bool        // at some moment, a quota had no room for it
	punches     bool        // it is an fallocate that needs no room
	missesMount bool        // its snapshot may lack the work of a silent mount
	linked      fs.Ino      // the file to which it adds a name
	blobBytes   uint64      // that the log has mapped to blobs with the time of this call
	effect      effect      // of its committed operations
	applied     func(fs.Op) // gets the committed operations of a call that makes several transactions
	cleanup     func()
}

// callTimeMax is how long a call may take. All faults end much sooner.
const callTimeMax = 15 * time.Minute

func (c *caller) take(s plan.Step) {
	c.stalls.pause(s)
	s.Pause = c.Elapsed()
	c.timed.Steps = append(c.timed.Steps, s)
	if f := find(faults, s.Kind); f != nil {
		c.Reached["fault "+s.Kind]++
		c.Notef(c.name, "FAULT %s", s.Kind)
		c.faults.Go(func() { f.run(&caller{mount: c.mount, name: c.name, step: s}) })
		return
	}
	c.gate.RLock()
	defer c.gate.RUnlock()
	c.step, c.used = s, 0
	find(calls, s.Kind).run(c)
	c.askOtherKernels(c.last)
	c.audit()
	if c.plan.Has(forgetful) && len(c.files) > 0 && c.pick(3) == 0 {
		c.proc.Probe().Cache.ForgetLayout(c.pickFile())
	}
	if c.plan.Has(watchful) {
		c.lookAround()
	}
	if c.plan.Has(kernelCache) {
		c.fillKernel()
	}
	if c.plan.Has(briefOpens) && c.pick(2) == 0 {
		for i := range c.slots {
			c.closeIn(&c.slots[i])
		}
	}
	c.step = plan.Step{}
}

// lookAround reads what the last call was about. Many wrong states last only until the next change.
func (c *caller) lookAround() {
	switch k := c.last; {
	case k == nil || !k.changes || k.ino == c.mappedFile && k.ino != 0:
	case k.handle != nil && c.handles[k.handle.id] != nil && c.pick(3) > 0:
		c.readAt(k.handle, 0, model.Blocks)
	case k.ino != 0:
		c.statOf(k.ino)
	case c.pick(3) > 0:
		c.lookupAt(c.pickUsedName())
	default:
		c.listDir(c.pickUsedName().Dir)
	}
}

// pick returns the step's next choice among n.
func (c *caller) pick(n int) int {
	args, i := c.step.Args, c.used
	c.used++
	return (args[i%len(args)] + i/len(args)*args[(i+2)%len(args)]/7) % n
}

func (c *caller) pickDir() fs.Ino {
	switch n := c.pick(12); {
	case n < 4 && len(c.dirs) > 0:
		return c.dirs[n%len(c.dirs)]
	case n == 4, n < 8 && c.plan.Has(roaming):
		return c.proc.Root()
	}
	return c.home
}

var names = []string{"w", "x", "y", "z"}

func (c *caller) pickName() fs.Name {
	return fs.Name{Dir: c.pickDir(), Name: names[c.pick(either(c.world, fewFiles, 2, len(names)))]}
}

// pickUsedName mostly returns a name that a call on this mount has recently given to a file, or is giving.
func (c *caller) pickUsedName() fs.Name {
	if n := c.pick(5); n < 4 && len(c.given) > 0 {
		return c.given[max(0, len(c.given)-max(n, 1))]
	}
	return c.pickName()
}

// pickNewName is pickName for a call that gives the name to a file.
func (c *caller) pickNewName() fs.Name {
	n := c.pickName()
	if c.pick(3) == 2 {
		n = c.pickUsedName()
	}
	c.given = append(c.given, n)
	return n
}

// pickFile returns a regular file that the mount has seen, or 0.
func (c *caller) pickFile() fs.Ino {
	if len(c.files) == 0 {
		c.pickHandle()
	}
	if len(c.files) == 0 {
		return 0
	}
	return c.files[c.pick(len(c.files))]
}

// pickInode returns a file, and sometimes a directory.
func (c *caller) pickInode() fs.Ino {
	if ino := c.pickFile(); ino != 0 && c.pick(5) > 0 {
		return ino
	}
	return c.pickDir()
}

func (c *caller) pickSlot() **handle { return &c.slots[c.pick(4)/3] }

// pickHandle returns an open file, and opens one if need be. It returns nil if that fails.
func (c *caller) pickHandle() *handle {
	slot := c.pickSlot()
	if *slot == nil || (*slot).broken {
		c.createIn(slot, syscall.O_RDWR)
	}
	return *slot
}

// begin starts a call about an inode, or about names if ino is 0. end must follow.
func (c *caller) begin(ino fs.Ino, format string, args ...any) *call {
	k := &call{step: c.step.Kind, text: fmt.Sprintf(format, args...), ino: ino, began: time.Now(), session: c.proc.Session()}
	c.calls, c.last = append(c.calls, k), k
	k.ID, k.Mount, k.Begin, k.by = len(c.calls), c.id, c.tick(), c
	c.running[seeded.Goroutine()], k.inodes = k, inodesIn(args)
	c.watchQuotas(k)
	c.Notef(c.name, "#%d %s", k.ID, k.text)
	for _, h := range c.slots {
		if h != nil && h.Ino() == ino {
			k.handle = h
		}
	}
	ctx, interrupt := context.WithCancel(c.proc.ctx)
	if d := c.Dice(c.name); c.plan.Has(signals) && k.step != "" && d.IntN(10) == 0 {
		time.AfterFunc(cluster.Between(d, 20*time.Microsecond, 20*time.Millisecond), interrupt)
	}
	limit := time.AfterFunc(callTimeMax, func() { c.failf("hang: #%d has not ended", k.ID) })
	k.ctx, k.cleanup = ctx, func() { limit.Stop(); interrupt() }
	return k
}

// beginOn is begin for a call through a handle.
func (c *caller) beginOn(h *handle, format string, args ...any) *call {
	k := c.begin(h.Ino(), format, args...)
	k.handle, k.usesHandle = h, true
	return k
}

// verb returns the first word of the call's text.
func (k *call) verb() string {
	verb, _, _ := strings.Cut(k.text, " ")
	return verb
}

// changing marks a call that changes something, and so may cause a loss.
func (k *call) changing() *call {
	k.changes = true
	return k
}

// reporting marks a call that reports earlier losses.
func (k *call) reporting() *call {
	k.reports = true
	return k
}

// end records the outcome of a call, and reports whether the call has succeeded.
func (c *caller) end(k *call, err error) bool {
	defer k.cleanup()
	delete(c.running, seeded.Goroutine())
	if c.proc.conn.Dead {
		err = errDied
	}
	k.End, k.err, k.lastSession = c.tick(), err, c.proc.Session()
	c.Notef(c.name, "#%d → %v", k.ID, cluster.Verdict(err))
	if k.changes {
		c.invalidate(k)
		c.noteTouch(k)
	}
	if err != nil {
		c.classify(k)
	} else if k.step != "" {
		c.Reached["call "+k.step]++
	}
	if err == nil && k.usesHandle {
		c.checkLostLocks(k)
	}
	return err == nil
}

// prepare makes the directories in which a new mount works.
func (c *caller) prepare() {
	if c.id == 1 && (c.plan.Has(trashOffHere) || c.plan.Has(briefTrash)) {
		keep := either(c.world, trashOffHere, fs.TrashOff, fs.TrashTimeMin.String())
		c.must("set-up", c.proc.Setxattr(c.life, fs.RootIno, fs.XattrTrash, []byte(keep), 0))
	}
	if c.id == 1 {
		_, err := c.proc.Setattr(c.life, fs.RootIno, fs.Setattr{Set: fs.SetMode, Mode: baseMode})
		c.must("set-up", err)
		c.prepareMapping(c.mkdirAt(fs.Name{Dir: fs.RootIno, Name: sharedDir}))
	}
	if !c.isSubtree() {
		c.home = must.Get(c.proc.Lookup(c.life, fs.RootIno, sharedDir)).Ino
	}
	if c.plan.Has(ownDirs) {
		c.home = c.mkdirAt(fs.Name{Dir: c.home, Name: c.link.Name})
	}
	c.dirs = nil
	c.must("set-up", c.proc.Sync(c.life))
}

// user owns new files. It is not root, whose files no quota of a user counts.
var user = vfs.Caller{UID: 1000, GID: 1000}
