package rules

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/leader"
)

// compare checks the attributes that the last call has returned. A time that was seen must stay.
func (s *step) compare(n *node, got fs.Attr) {
	_, got.Ino = got.Ino.Snapshot()
	want := got
	want.Ino, want.Mode, want.UID, want.GID, want.Nlink = n.ino, n.mode, n.owner.uid, n.owner.gid, n.links()
	if isFile(n) {
		want.Size = uint64(len(n.blocks)) * block
	}
	if got != want || got.IsDir() != n.isDir() {
		s.cfg.Failf("attributes: #%d has returned %+v, want %+v", s.Calls, got, want)
	}
	check := func(name string, want period, got fs.Time) period {
		if !want.has(got) {
			s.cfg.Failf("times: #%d has returned the %s %d for inode %d, want %d", s.Calls, name, got, n.ino, want)
		}
		return period{got, got}
	}
	check("atime", n.atime, got.Atime) // other mounts may see it late
	n.mtime, n.ctime, n.btime = check("mtime", n.mtime, got.Mtime), check("ctime", n.ctime, got.Ctime),
		check("btime", n.btime, got.Btime)
}

func (s *step) accessed(n *node) {
	if !s.readOnly {
		n.atime.to, n.isUnread = s.during.to, false
	}
}

func (s *step) lookup(dir *node, name string) bool {
	n, may := dir.children[name], s.as.mayOpen(dir, maySearch)
	s.refuseIf(!may, forbidden)
	s.refuseIf(may && n == nil, missing)
	a, err := s.kernel.Lookup(s.ctx, s.vfs, fs.Name{Dir: dir.ino, Name: name})
	if s.judge(err, "lookup %d/%s", dir.ino, name) {
		s.compare(n, a)
	}
	if root := *s; len(s.as) > 1 && !nobody.may(dir, maySearch) { // the kernel lets root follow any cached name
		root.ctx, root.as, root.maker = vfs.FromRoot(s.ctx), users{nobody}, nobody
		root.lookup(dir, name)
	}
	return err == nil
}

// look stays in the subtree: a mount may still have cached what has left it.
func (s *step) look() {
	if n := s.find(func(n *node) bool { return n.isIn(s.top) }); n != nil {
		s.inspect(n)
	}
}

func (s *step) inspect(n *node) {
	a, err := s.kernel.Getattr(s.ctx, s.vfs, n.ino)
	s.judge(err, "stat %d", n.ino)
	s.compare(n, a)
	want := 1 + s.dice.Uint32N(7)
	s.refuseIf(!s.as.mayOpen(n, want), forbidden)
	s.judge(s.vfs.Access(s.ctx, n.ino, want), "access %d for %d", n.ino, want)
	if s.as.mayUse(n, mayRead) { // askLeader demands the refusal
		value, err := s.vfs.Getxattr(s.ctx, n.ino, xattrName)
		s.compareXattr(n, value, err)
	}
	if s.users != nil {
		s.refuseIf(true, noXattr)
		s.judge(errorOf(s.vfs.Getxattr(s.ctx, n.ino, trustedName)), "getxattr %s of %d", trustedName, n.ino)
	}
	if n.isDir() {
		s.lookup(n, s.pickName())
		s.list(n)
	} else {
		s.read(n)
	}
}

func (s *step) compareXattr(n *node, value []byte, err error) {
	if errors.Is(err, fs.ErrNoXattr) {
		value, err = []byte{0}, nil
	}
	if s.judge(err, "getxattr %d", n.ino) && !bytes.Equal(value, []byte{n.xattr}) {
		s.cfg.Failf("attributes: #%d has returned %v, want %d", s.Calls, value, n.xattr)
	}
}

func (s *step) list(dir *node) {
	if s.as.mayOpen(dir, mayRead) && !s.as.mayOpen(dir, mayRead|maySearch) { // the cluster's listings have attributes
		return
	}
	s.refuseIf(!s.as.mayOpen(dir, mayRead), forbidden)
	var entries []fs.Dirent
	d, err := s.vfs.OpenDir(s.ctx, dir.ino)
	if err == nil {
		defer d.Release()
		err = d.Read(s.ctx, 0, func(e fs.Dirent) bool {
			entries = append(entries, e)
			return true
		})
	}
	s.compareNames(dir, entries, err)
	s.accessed(dir)
}

func (s *step) compareNames(dir *node, entries []fs.Dirent, err error) {
	var got []string
	for _, e := range entries {
		got = append(got, e.Name)
	}
	slices.Sort(got)
	if s.judge(err, "list %d", dir.ino) && !slices.Equal(got, dir.names()) {
		s.cfg.Failf("names: #%d has returned %q, want %q", s.Calls, got, dir.names())
	}
}

// read also checks the rule of relatime, for the first read. A later one may lose against the late
// update from another mount.
func (s *step) read(n *node) {
	h := s.open(n, syscall.O_RDONLY)
	if h == nil {
		return
	}
	defer h.Release()
	isDue := n.isUnread && len(n.blocks) > 0 && !s.readOnly
	if pick(s, true, false) {
		s.vfs.Probe().Cache.ForgetLayout(n.ino)
	}
	s.compareData(n, h.Read)
	s.accessed(n)
	if a, err := s.vfs.Getattr(s.ctx, n.ino); err != nil || isDue && !s.during.has(a.Atime) {
		s.cfg.Failf("times: #%d has left the atime at %d (%v), want %d", s.Calls, a.Atime, err, s.during)
	}
	if len(n.blocks) > 0 && pick(s, true, false, false) {
		s.seek(n, h)
	}
}

func (s *step) seek(n *node, h *vfs.Handle) {
	from, whence := s.dice.IntN(len(n.blocks)), pick(s, vfs.SeekData, vfs.SeekHole)
	want := from
	for want < len(n.blocks) && (n.blocks[want] == 0) == (whence == vfs.SeekData) {
		want++
	}
	at, err := h.Seek(s.ctx, uint64(from)*block, whence)
	if errors.Is(err, vfs.ErrNoData) {
		at, err = uint64(len(n.blocks))*block, nil
	}
	if s.judge(err, "seek %d in %d from %d", whence, n.ino, from) && at != uint64(want)*block {
		s.cfg.Failf("content: #%d has returned %d for the blocks %v", s.Calls, at, n.blocks)
	}
}

func (s *step) compareData(n *node, read func(context.Context, []byte, uint64) (int, error)) {
	data := make([]byte, (len(n.blocks)+1)*block)
	size, err := read(s.ctx, data, 0)
	if s.judge(err, "read %d", n.ino) && !bytes.Equal(data[:size], expand(n.blocks)) {
		s.cfg.Failf("content: #%d has not returned the blocks %v", s.Calls, n.blocks)
	}
}

// snapshotsMax keeps the comparison at the end short.
const snapshotsMax = 3

func (s *step) snapshot() {
	if len(s.snapshots) == snapshotsMax {
		return
	}
	name, now := fmt.Sprint("s", len(s.snapshots)), fs.TimeOf(s.now())
	s.judge(s.operator.Command(s.life, "CreateSnapshot", func(ctx context.Context, l *leader.Leader) error {
		return l.CreateSnapshot(ctx, name, now)
	}), "snapshot %s", name)
	s.snapshots = append(s.snapshots, s.root.clone(nil))
}

func (s *step) compareSnapshot(i int) {
	top, err := vfs.ReadPast(s.ctx, s.vfs, fs.RootIno, func(ctx context.Context, r fs.Reader) (fs.Attr, error) {
		return r.Lookup(ctx, fs.RootIno.In(fs.SnapshotList), fmt.Sprint("s", i))
	})
	s.judge(err, "find snapshot s%d", i)
	s.comparePast(s.snapshots[i], top)
}

func (s *step) comparePast(n *node, a fs.Attr) {
	s.compare(n, a)
	value, err := s.conn.Getxattr(s.ctx, a.Ino, xattrName)
	s.compareXattr(n, value, err)
	if isFile(n) {
		r, err := s.vfs.OpenReader(s.ctx, a.Ino)
		s.must("snapshot", err)
		defer r.Release()
		s.compareData(n, r.Read)
		return
	}
	list, err := s.conn.Readdir(s.ctx, a.Ino, 0, fs.ReaddirMax)
	s.compareNames(n, list.Entries, err)
	for _, e := range list.Entries {
		s.comparePast(n.children[e.Name], e.Attr)
	}
}
