package rules

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
)

const expired = "route file that has left the trash in time"

// deleted is a name that a call has removed.
type deleted struct {
	*node
	from     *node  // the directory of that name; the node moves on if it has other names
	as       string // the name
	isLast   bool   // it was the last name of a file; otherwise the trash promises no content
	at       time.Time
	keep     time.Duration // 0: the trash is off, or was emptied
	mayBeOut bool          // an emptying may have taken it, because its directory was removed
}

// commitMax is how long a change may stay in the journal of a mount, even of one that is cut off.
const commitMax = 3 * cutMax

func (r *Run) hasTrashTimes() bool {
	return slices.ContainsFunc(r.root.all(), func(n *node) bool { return n.trash != "" })
}

// noteDeleted is called before the tree loses a name.
func (r *Run) noteDeleted(n *node, name string) *deleted {
	d := &deleted{node: n, from: n.parent, as: name, isLast: isFile(n) && n.links() == 1, at: time.Now(), keep: 24 * time.Hour}
	for dir := n.parent; dir != nil; dir = dir.parent {
		if keep, owner, _ := strings.Cut(dir.trash, " uid="); keep != "" && (owner == "" || owner == fmt.Sprint(n.owner.uid)) {
			d.keep, _ = time.ParseDuration(keep) // "off" is 0
			break
		}
	}
	if r.cfg.Trash {
		r.deleted = append(r.deleted, d)
	}
	return d
}

func (d *deleted) mustBeKept() bool {
	return d.isLast && !d.mayBeOut && time.Since(d.at) < d.keep-cluster.TrashSlack
}

// isLinked reports whether a path leads to a node.
func (n *node) isLinked() bool { return n.parent == nil || n.name() != "" && n.parent.isLinked() }

// applied checks that no purge comes early.
func (r *Run) applied(cmd command.Command, _ *state.Reply) {
	if _, ok := cmd.(*command.TendTrash); !ok {
		return
	}
	for _, d := range r.deleted {
		if d.mustBeKept() && time.Since(d.at) > commitMax && !r.isInTrash(d) {
			r.cfg.Failf("trash: inode %d is gone after %v, want %v", d.ino, time.Since(d.at), d.keep)
		}
	}
}

func (r *Run) isInTrash(d *deleted) bool {
	_, err := r.cluster.View().Whole().Getattr(d.ino.In(fs.Trash))
	return !errors.Is(err, fs.ErrNotExist)
}

func (s *step) setTrash() {
	s = s.asAdmin()
	dir, value := pick(s, s.root, s.shared, s.pickNode((*node).isDir)), pick(s, "1m", "1m", "2m", "24h", fs.TrashOff)
	if s.dice.IntN(3) == 0 {
		value += fmt.Sprint(" uid=", s.anyOwner())
	}
	s.setTrashOf(dir, value)
}

// anyOwner returns the owner of some file or directory.
func (s *step) anyOwner() uint32 {
	return s.pickNode(func(*node) bool { return true }).owner.uid
}

func (s *step) setTrashOf(dir *node, value string) {
	s.syncAll() // the commit of a deletion decides its time
	s.walkTo(dir)
	s.changes(dir)
	if s.judge(s.vfs.Setxattr(s.ctx, dir.ino, fs.XattrTrash, []byte(value), 0), "set the trash of %d to %s", dir.ino, value) {
		dir.trash = value
		s.changed(dir)
	}
	s.syncAll()
}

// emptyTrash must take what was deleted below one directory, perhaps of one owner, and nothing else.
func (s *step) emptyTrash() {
	s = s.asAdmin()
	dir := s.find(func(n *node) bool { return n.isDir() && n.flags == 0 })
	if dir == nil || !s.cfg.Trash {
		return
	}
	s.syncAll()
	owner, isOwners := s.anyOwner(), s.dice.IntN(2) == 0
	for _, d := range s.deleted {
		if isOwners && d.owner.uid != owner {
			continue
		}
		d.mayBeOut = d.mayBeOut || !d.parent.isLinked()
		if d.isIn(dir) && !d.mayBeOut {
			d.keep = 0
		}
	}
	if isOwners {
		s.judge(s.vfs.EmptyTrash(s.ctx, dir.ino, owner), "empty the trash of user %d in %d", owner, dir.ino)
	} else {
		s.judge(s.vfs.Setxattr(s.ctx, dir.ino, fs.XattrEmptyTrash, []byte{1}, 0), "empty the trash of %d", dir.ino)
		s.changed(dir)
	}
	s.syncAll()
	s.await("the trash is not emptied", func() bool { return must.Get(s.cluster.View().NextEmptying()) == command.Emptying{} })
	s.lookInTrash()
}

// wait lets files expire in the trash.
func (s *step) wait() {
	s.inspectTrashAfter(pick[time.Duration](s, 30, 50, 80) * time.Second)
}

// inspectTrashAfter sleeps only if a file is about to expire.
func (s *step) inspectTrashAfter(pause time.Duration) {
	if slices.ContainsFunc(s.deleted, func(d *deleted) bool { return d.isLast && d.keep == fs.TrashTimeMin && s.isInTrash(d) }) {
		time.Sleep(pause)
	}
	for _, d := range s.deleted {
		s.asAdmin().inspectDeleted(d)
	}
}

func (s *step) lookInTrash() {
	if n := len(s.deleted); n > 0 {
		s.asAdmin().inspectDeleted(s.deleted[pick(s, n-1, s.dice.IntN(n))])
	}
}

func (s *step) inspectDeleted(d *deleted) {
	age := min(time.Since(d.at)-commitMax, time.Since(s.electedAt)) // a new leader begins its tick anew
	switch {
	case d.mustBeKept() && time.Since(d.at) < d.keep-commitMax:
		s.readDeleted(d)
	case d.isLast && (d.keep == 0 || age > d.keep+cluster.TrashLag):
		if s.settle(); s.isInTrash(d) {
			s.cfg.Failf("trash: inode %d is still there after %v, want %v", d.ino, time.Since(d.at), d.keep)
		}
		if d.keep > 0 {
			s.cluster.Reached[expired]++
		}
	}
}

// readDeleted finds a file by its name if it can. The mount that has deleted it need not have synced.
func (s *step) readDeleted(d *deleted) {
	isOlder := slices.ContainsFunc(s.deleted[slices.Index(s.deleted, d)+1:], func(o *deleted) bool {
		return o.from == d.from && o.as == d.as
	})
	if isOlder || !d.parent.isLinked() {
		s.syncAll()
	} else {
		s.walkTo(d.parent)
		a, err := vfs.ReadPast(s.ctx, s.vfs, d.parent.ino.In(fs.SnapshotList), func(ctx context.Context, r fs.Reader) (fs.Attr, error) {
			dir, err := r.Lookup(ctx, d.parent.ino.In(fs.SnapshotList), fs.TrashName)
			if err != nil {
				return dir, err
			}
			return r.Lookup(ctx, dir.Ino, d.as)
		})
		s.judge(err, "look up %d/%s in the trash", d.parent.ino, d.as)
		if a.Ino != d.ino.In(fs.Trash) || a.Mode != d.mode || (user{a.UID, a.GID}) != d.owner {
			s.cfg.Failf("trash: #%d has returned %+v, want inode %d with the mode %o, of %v", s.Calls, a, d.ino, d.mode, d.owner)
		}
	}
	r, err := s.vfs.OpenReader(s.ctx, d.ino.In(fs.Trash))
	s.judge(err, "open %d in the trash", d.ino)
	defer r.Release()
	s.compareData(d.node, r.Read)
}
