package mounts

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/test/must"
	"dfs/test/sim/internal/workout"
)

// This file has the absences of the workout "accepted". The model does not predict how a conflict
// is resolved. It knows what a conflict can reach: all else must arrive exactly, and no bytes of
// either side may be lost.

// footprint is what one change of the worker is about.
type footprint struct {
	names []fs.Name
	nodes []*node
}

func (a *accepted) note(names []fs.Name, nodes ...*node) {
	a.unsynced = append(a.unsynced, footprint{names, slices.DeleteFunc(nodes, func(n *node) bool { return n == nil })})
}

// contest is what the other mount does during an absence.
type contest struct {
	before, theirs tree            // the cluster's, when the worker has left and when it returns
	changed        map[fs.Ino]bool // the files that the other mount has made or changed
	isLockLost     bool            // the worker has a lock, and has lost it before any delivery

	// A conflict may reach these. For a directory, that includes all of its names.
	inodes map[fs.Ino]bool
	names  map[fs.Name]bool
}

// covers reports whether a name may differ from the model. have and want may be nil.
func (c *contest) covers(name fs.Name, have, want *node) bool {
	return c != nil && (c.names[name] || c.inodes[name.Dir] || have != nil && c.inodes[have.ino] ||
		want != nil && c.inodes[want.ino] || want == nil && (isCopy(name) || c.changed[have.ino]))
}

func isCopy(name fs.Name) bool { return strings.Contains(name.Name, ".conflict-") }

// spread adds the changes that build on contested ones.
func (c *contest) spread(changes []footprint) {
	// A directory cannot be removed if a conflict leaves something in it.
	isReached := func(n *node) bool { return c.inodes[n.ino] || n.isDir && len(c.names)+len(c.inodes) > 0 }
	for _, f := range changes {
		if slices.ContainsFunc(f.nodes, isReached) ||
			slices.ContainsFunc(f.names, func(name fs.Name) bool { return c.names[name] || c.inodes[name.Dir] }) {
			for _, n := range f.nodes {
				c.inodes[n.ino] = true
			}
			for _, name := range f.names {
				c.names[name] = true
			}
		}
	}
}

// absence cuts the worker off with its unsynced work, and lets the other mount go on.
func (a *accepted) absence() {
	a.arm(nil)
	isRecovered := a.worker.awaitProcess() == a.served
	crashes, endings := a.crashes, a.endings
	synced := a.leave()
	isEnded := a.endings > endings
	endings = a.endings
	c := &contest{before: a.committed(), changed: map[fs.Ino]bool{}, inodes: map[fs.Ino]bool{}, names: map[fs.Name]bool{}}
	if a.OneIn(2) {
		a.changeElsewhere(c, fs.Name{Dir: a.top, Name: fmt.Sprint("unrelated-", a.Uint32())}, writes)
	}
	for range workout.Pick(a.Run, 0, 1, 1, 3) {
		a.interfere(c)
	}
	c.spread(a.unsynced)
	mayLoseLock := isEnded || !isRecovered || a.isNearLock(c)
	if a.locked != nil {
		c.isLockLost = isEnded || !a.worker.cfg.Mount.Courteous
		for _, f := range a.unsynced {
			for _, n := range f.nodes {
				c.inodes[n.ino] = true
			}
		}
	}
	c.spread(a.unsynced)
	c.theirs, a.conflicts = a.committed(), map[fs.Ino][]*vfs.Conflict{}

	a.Notef("contested: %v %v", c.inodes, c.names)
	var reporter *mount
	if len(a.worker.cfg.RescueDirs) > 0 && a.OneIn(2) {
		reporter, c.isLockLost = a.replaceWorker(), a.locked != nil
		defer reporter.unmount()
		<-synced
	} else {
		a.letWorkerReturn()
		reporter = a.worker
		if err := <-synced; err != nil && a.crashes == crashes && len(a.conflicts) == 0 {
			a.Failf("wrongly refused: a sync has failed, although its work has arrived: %v", err)
		}
		if !mayLoseLock && a.crashes == crashes && a.endings == endings {
			a.checkLockLasts()
		}
	}
	a.checkLockEnds()
	got := a.committed()
	a.compare(got, c)
	a.checkTheirs(got, c)
	a.checkOurs(got, c)
	a.checkReports(got, c, a.crashes > crashes || a.endings > endings)
	if err := reporter.Sync(a.Ctx); (err != nil) != (len(a.conflicts) > 0) && a.crashes == crashes {
		a.Failf("silent loss: a sync has returned %v after conflicts for %d inodes", err, len(a.conflicts))
	}
	a.startOver(got)
}

// letWorkerReturn ends an absence. It returns when the worker has delivered its work.
func (a *accepted) letWorkerReturn() {
	a.Notef("the worker returns")
	a.worker.link.CutUntil = time.Now()
	a.arm(a.drawDeliveryTraps(a.crash, a.loseReply, a.endSession))
	a.awaitDelivery()
	a.arm(nil)
	a.ending.Wait()
	a.awaitDelivery()
	a.call("commit", func() error { return a.worker.Commit(a.worker.ctx) }, nil)
}

// isNearLock reports whether a conflict may reach a directory that the locked file has been in.
func (a *accepted) isNearLock(c *contest) bool {
	if a.locked == nil {
		return false
	}
	dirs := map[fs.Ino]bool{}
	for _, name := range slices.Concat(a.tree.namesOf(a.locked), c.before.namesOf(c.before.find(a.locked.ino))) {
		dirs[name.Dir] = true
	}
	isNear := c.inodes[a.locked.ino] || len(dirs) == 0
	for name := range c.names {
		isNear = isNear || dirs[name.Dir]
	}
	for _, t := range []tree{a.tree, c.before} {
		for name, n := range t {
			isNear = isNear || dirs[name.Dir] && (c.inodes[n.ino] || c.inodes[name.Dir])
		}
	}
	return isNear
}

// checkLockEnds demands that the worker's programs do not go on with a locked file that lacks their
// changes.
func (a *accepted) checkLockEnds() {
	if h := a.handles[a.locked]; h != nil && len(a.conflicts[a.locked.ino]) > 0 && h.LockLost() == nil {
		a.Failf("locks: the lock on inode %d lasts, although %v", a.locked.ino, a.conflicts[a.locked.ino][0])
	}
}

// checkLockLasts demands that no conflict elsewhere has cost a courteous worker its lock. The lock on a file
// that the cluster does not have cannot be claimed.
func (a *accepted) checkLockLasts() {
	if a.locked == nil || !a.worker.cfg.Mount.Courteous || a.committed().find(a.locked.ino) == nil {
		return
	}
	if err := a.handles[a.locked].LockLost(); err != nil {
		a.Failf("lost lock: a short absence has cost the lock on inode %d: %v", a.locked.ino, err)
	}
	_, h, _, err := a.other.Open(a.Ctx, a.locked.ino, syscall.O_RDONLY)
	a.Must("wrongly refused: open", err)
	defer h.Release()
	if must.Get(h.Lock(a.Ctx, wholeFile, false)) != fs.LockBusy {
		a.Failf("lost lock: after an absence, another mount gets the lock on inode %d", a.locked.ino)
	}
}

// leave returns when the worker is cut off, and can commit nothing more. A sync may be waiting
// then, perhaps for a lost reply. The channel gets its result.
func (a *accepted) leave() <-chan error {
	synced, m := make(chan error, 1), a.worker
	cut := func() error {
		m.link.CutUntil = time.Now().Add(10 * time.Minute)
		return errNoReply
	}
	if a.OneIn(2) {
		a.arm([]trap{a.drawTrap(flushFailpoints[:4], cut)})
		process, ctx := m.FS, m.ctx
		go func() { synced <- process.Commit(ctx) }()
		a.Pause(20 * time.Millisecond)
		a.arm(nil)
	} else {
		synced <- nil
	}
	a.Notef("FAULT absence: %v", cut())
	if a.OneIn(2) {
		a.endings++
		m.endSession()
	}
	time.Sleep(2 * sessionTimeout)
	return synced
}

// interfere has the other mount make a change that may be in the way of the worker's.
func (a *accepted) interfere(c *contest) {
	now := a.committed()
	name := a.pickName(now)
	if len(a.unsynced) > 0 && !a.OneIn(4) { // it aims at the worker's last changes
		f := workout.Pick(a.Run, a.unsynced[max(0, len(a.unsynced)-4):]...)
		for _, aim := range slices.Concat(f.names, now.namesOf(now.find(f.nodes[0].ino))) {
			if aim.Dir == a.top || now.find(aim.Dir) != nil {
				name = aim
			}
		}
	}
	if now[name] == nil && !slices.Contains(fileNames, name.Name) {
		return
	}
	if name.Dir != a.top && a.OneIn(4) {
		name = now.namesOf(now.find(name.Dir))[0]
	}
	way := a.IntN(5)
	if n := now[name]; n != nil && n.isDir {
		for _, child := range now.namesIn(n.ino) {
			c.inodes[now[child].ino] = true
			a.Must("wrongly refused: unlink", a.other.Unlink(a.Ctx, child.Dir, child.Name))
		}
		way = removesDir
	}
	c.names[name] = true
	if now[name] != nil {
		c.inodes[now[name].ino] = true
	}
	a.changeElsewhere(c, name, way)
}

// The ways in which the other mount changes a name that exists. A missing one becomes a new file.
const (
	writes = iota
	setsMode
	unlinks
	movesAside
	replaces
	removesDir
)

func (a *accepted) changeElsewhere(c *contest, name fs.Name, way int) {
	m := a.other
	a.Notef("the other mount changes %v in way %d", name, way)
	old, err := m.Lookup(a.Ctx, name.Dir, name.Name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		err = a.writeElsewhere(c, name)
	case way == writes:
		err = a.writeElsewhere(c, name)
	case way == setsMode:
		c.changed[old.Ino] = true
		_, err = m.Setattr(a.Ctx, old.Ino, fs.Setattr{Set: fs.SetMode, Mode: old.Mode ^ 0o040})
	case way == unlinks:
		err = m.Unlink(a.Ctx, name.Dir, name.Name)
	case way == movesAside:
		c.changed[old.Ino] = true
		err = m.Rename(a.Ctx, name.Dir, name.Name, a.top, fmt.Sprint("aside-", a.Uint32()), 0)
	case way == replaces:
		err = errors.Join(m.Unlink(a.Ctx, name.Dir, name.Name), a.writeElsewhere(c, name))
	case way == removesDir:
		err = m.Rmdir(a.Ctx, name.Dir, name.Name)
	}
	a.Must("wrongly refused: a change of the other mount", errors.Join(err, m.Sync(a.Ctx)))
}

func (a *accepted) writeElsewhere(c *contest, name fs.Name) error {
	file, h, err := a.other.Create(a.Ctx, vfs.Caller{}, name.Dir, name.Name, plainMode, syscall.O_WRONLY)
	if err != nil {
		return err
	}
	defer h.Release()
	c.changed[file.Ino] = true
	_, err = h.Write(a.Ctx, a.Bytes(1+a.IntN(a.span/2)), workout.Pick(a.Run, 0, file.Size))
	return err
}

// checkTheirs demands that the late work has undone nothing of the other mount's, and has left a
// file alone whose lock was lost.
func (a *accepted) checkTheirs(got tree, c *contest) {
	for _, theirs := range c.theirs.files() {
		isGuarded := c.isLockLost && a.locked.ino == theirs.ino
		if !c.changed[theirs.ino] && !isGuarded {
			continue
		}
		switch have := got.find(theirs.ino); {
		case have == nil && c.changed[theirs.ino]:
			a.Failf("undone: inode %d of the other mount has lost its names", theirs.ino)
		case have != nil && have.differsFrom(theirs) != "":
			a.Failf("undone: inode %d, on which the other mount relies, has %s", theirs.ino, have.differsFrom(theirs))
		}
	}
}

// checkOurs demands that each contested change has arrived, or was reported. Its data must have
// arrived anyway.
func (a *accepted) checkOurs(got tree, c *contest) {
	for _, ours := range a.tree.files() {
		base, conflicts := c.before.find(ours.ino), a.conflicts[ours.ino]
		if !c.inodes[ours.ino] || base != nil && bytes.Equal(base.bytes, ours.bytes) {
			continue
		}
		isMixed := slices.ContainsFunc(conflicts, func(c *vfs.Conflict) bool { return c.IsMixed })
		if !slices.ContainsFunc(got.names(), func(name fs.Name) bool {
			isNamed := slices.ContainsFunc(conflicts, func(c *vfs.Conflict) bool { return c.Copy == name.Name })
			isInPlace := (len(conflicts) > 0 || got[name].ino == ours.ino) && !isCopy(name) ||
				slices.ContainsFunc(a.tree.namesOf(ours), func(own fs.Name) bool { return own.Name == name.Name })
			return (isNamed || isInPlace) && got[name].hasChanges(ours, base, isMixed)
		}) {
			a.Failf("accepted work: the data of inode %d is neither under its name nor in a copy that was named", ours.ino)
		}
	}
	for _, name := range slices.Concat(a.tree.names(), c.before.names()) {
		ours, base, have := a.tree[name], c.before[name], got[name]
		switch {
		case ours != nil && len(a.conflicts[ours.ino]) > 0, base != nil && len(a.conflicts[base.ino]) > 0:
		case ours == nil && a.isReported(name):
		case ours == nil && have != nil && have.ino == base.ino:
			a.Failf("silent loss: the removal of %v is left out", name)
		case ours == nil:
		case have == nil && (base == nil || base.ino != ours.ino) && (name.Dir == a.top || got.find(name.Dir) != nil):
			a.Failf("silent loss: the name %v of inode %d is left out", name, ours.ino)
		case have != nil && base != nil && have.ino == ours.ino && base.ino == ours.ino &&
			(ours.mode != base.mode && have.mode != ours.mode || ours.xattr != base.xattr && have.xattr != ours.xattr):
			a.Failf("silent loss: attributes of inode %d are left out", ours.ino)
		}
	}
}

// isReported reports whether a conflict has named a name, as that of any inode.
func (a *accepted) isReported(name fs.Name) bool {
	for _, conflicts := range a.conflicts {
		if slices.ContainsFunc(conflicts, func(c *vfs.Conflict) bool { return c.Name == name }) {
			return true
		}
	}
	return false
}

// hasChanges reports whether a file has the content of ours. A mixed copy needs only what differs
// from base.
func (n *node) hasChanges(ours, base *node, isMixed bool) bool {
	if n.isDir || len(n.bytes) != len(ours.bytes) {
		return false
	}
	for i, b := range ours.bytes {
		if isOld := isMixed && base != nil && i < len(base.bytes) && base.bytes[i] == b; n.bytes[i] != b && !isOld {
			return false
		}
	}
	return true
}

// checkReports demands that conflicts reach only contested files, and that each copy was named. A
// delivery that is interrupted may leave a copy unfinished.
func (a *accepted) checkReports(got tree, c *contest, isInterrupted bool) {
	named := map[string]bool{}
	for ino, conflicts := range a.conflicts {
		if n := a.tree.find(ino); len(c.inodes) == 0 || n != nil && !n.isDir && !c.inodes[ino] {
			a.Failf("false conflict: nothing was in the way of inode %d: %v", ino, conflicts[0])
		}
		for _, conflict := range conflicts {
			named[conflict.Copy], named[conflict.StandIn] = true, true
		}
	}
	for _, name := range got.names() {
		if isCopy(name) && c.before[name] == nil && !named[name.Name] && (!isInterrupted || len(c.inodes) == 0) {
			a.Failf("silent loss: no report has named the copy %v", name)
		}
	}
}

// startOver makes the cluster's tree the model, without copies and without the names of the other
// mount.
func (a *accepted) startOver(got tree) {
	for _, n := range slices.SortedFunc(maps.Keys(a.handles), byIno) {
		if len(a.conflicts) == 0 && a.locked == nil && got.find(n.ino) != nil && got.find(n.ino).differsFrom(n) == "" {
			a.read(n) // its descriptor goes on
		}
		a.release(n)
	}
	a.tree, a.locked, a.unsynced, a.conflicts = got, nil, nil, nil
	for _, n := range got.files() {
		_, h, _, err := a.worker.Open(a.Ctx, n.ino, syscall.O_RDONLY)
		a.Must("wrongly refused: open", err)
		_ = h.Fsync(a.Ctx, false) // it takes the error of a conflict, which a rename would get otherwise
		h.Release()
	}
	for _, name := range got.names() {
		if !slices.Contains(fileNames, name.Name) && !slices.Contains(dirNames, name.Name) {
			a.remove(name)
		}
	}
}
