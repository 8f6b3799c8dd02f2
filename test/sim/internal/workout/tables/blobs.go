package tables

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
	"dfs/test/sim/internal/workout"
)

// blobs has tiny files in directories with policies, and the content of each blob.
type blobs struct {
	machine
	session   fs.Session
	nextIno   fs.Ino
	level     uint64
	dirs      []*directory
	files     []file
	snapshots []snapshot
	made      int // snapshots, also removed ones
	contents  map[fs.BlobID][]byte
	remap     *fs.Remap // its extents are read, and it is not committed yet
	scan      policyScan
}

type directory struct {
	ino    fs.Ino
	path   string
	parent *directory
	policy fs.Policy
}

func (d *directory) replicas() int {
	if d == nil {
		return cluster.Replicas
	}
	return cmp.Or(d.policy.Replicas, d.parent.replicas())
}

type file struct {
	ino  fs.Ino
	dir  *directory
	data []byte // snapshots share it, so it never changes
}

func (f *file) name() string { return fmt.Sprint(f.ino) }

func (f *file) resize(size int) { f.data = slices.Concat(f.data, make([]byte, size))[:size] }

func (f *file) write(off int, data []byte) {
	f.resize(max(len(f.data), off+len(data)))
	copy(f.data[off:], data)
}

type snapshot struct {
	name  string
	files []file
	held  bool
}

var nodes = []fs.NodeID{"n1", "n2", "n3", "n4", "n5"}

// Blobs changes files while the leader's long tasks advance in small pages: compaction, policy
// scans, stripes, the removal of snapshots, and the upgrade of the feature level.
func Blobs(r *workout.Run) {
	b := &blobs{machine: machine{Run: r, kv: state.NewMemory()}, contents: map[fs.BlobID][]byte{}}
	b.form()
	r.Add("write", 10, b.write)
	r.Add("scan", 15, b.advanceScan)
	r.Add("tidy", 5, func() { b.tidy(1 + r.IntN(4)) })
	r.Add("policy", 1, b.setPolicy)
	r.MayAdd("clone", 8, b.clone)
	r.MayAdd("cut", 3, b.cut)
	r.MayAdd("move", 3, b.move)
	r.MayAdd("replace", 1, b.replace)
	r.MayAdd("compact", 4, b.compact)
	r.MayAdd("snapshot", 2, b.changeSnapshots)
	r.MayAdd("stripe", 3, b.changeStripes)
	r.MayAdd("age", 3, b.age)
	r.MayAdd("upgrade", 1, func() { b.raiseLevel(min(b.level+1+r.Uint64N(3), state.NewestLevel)) })
	r.Repeat(b.check)
	b.checkAtRest()
}

func (b *blobs) form() {
	first := &command.Init{Cluster: "sim", Time: 1, Replicas: cluster.Replicas, MinReplicas: 1, InlineMax: 8, SessionTimeout: 1}
	for i, id := range nodes {
		first.Founders = append(first.Founders, fs.NodeInfo{ID: id, Addr: string(id), Zone: fmt.Sprint("z", i%2)})
	}
	b.demand(first)
	b.demand(&command.EnableQuotas{})
	b.raiseLevel(workout.Pick[uint64](b.Run, state.LevelTrash, state.NewestLevel))
	b.session = b.demand(&command.OpenSession{}).Session
	b.nextIno = b.demand(&command.AllocInos{Session: b.session.ID, Epoch: b.session.Epoch, N: fs.InoRangeMax}).Inos.From
	b.dirs = []*directory{{ino: fs.RootIno}}
	for range 3 {
		made := b.create(fs.TypeDir)
		b.dirs = append(b.dirs, &directory{ino: made.ino, path: made.dir.path + "/" + made.name(), parent: made.dir})
	}
	for range 2 + b.IntN(4) {
		b.files = append(b.files, b.create(fs.TypeRegular))
	}
}

// demand applies a command that must succeed.
func (b *blobs) demand(cmd command.Command) state.Reply {
	reply := b.apply(cmd)
	b.Must("wrongly refused", fs.FromCode(reply.Err))
	return reply
}

func (b *blobs) commit(op fs.Op, staged ...fs.BlobInfo) {
	reply := b.demand(&command.Tx{Tx: fs.Tx{ID: fs.TxID{Session: b.session.ID, Seq: b.index}, Done: b.index, Epoch: b.session.Epoch,
		Replicas: cluster.Replicas, Ops: []fs.Op{op}, Blobs: staged}})
	b.Must("wrongly refused", fs.FromCode(reply.Tx.Err))
}

func (b *blobs) raiseLevel(level uint64) {
	b.demand(&command.RaiseLevel{Level: level})
	b.level = level
}

func (b *blobs) create(typ fs.FileType) file {
	f := file{ino: b.nextIno, dir: workout.Pick(b.Run, b.dirs...)}
	b.nextIno++
	b.commit(&fs.Create{Parent: f.dir.ino, Name: f.name(), Ino: f.ino, Type: typ})
	return f
}

func (b *blobs) stage(data []byte) fs.BlobInfo {
	id := fs.BlobID{Session: b.session.ID, Counter: b.index}
	b.contents[id] = data
	return fs.BlobInfo{ID: id, Length: uint32(len(data)), Replicas: nodes[b.IntN(3):][:3]}
}

func (b *blobs) pickFile() *file { return &b.files[b.IntN(len(b.files))] }

const offsetsMax = 24

func (b *blobs) write() {
	f, off, data := b.pickFile(), b.IntN(offsetsMax), b.Bytes(1+b.IntN(12))
	e := fs.Extent{Off: uint64(off), Len: uint64(len(data)), Data: data}
	var staged []fs.BlobInfo
	if len(data) > 4 || b.OneIn(2) {
		before := b.Bytes(b.IntN(3))
		staged = append(staged, b.stage(append(before, data...)))
		e.Data, e.Blob, e.BlobOff = nil, staged[0].ID, uint64(len(before))
	}
	b.commit(&fs.Write{Ino: f.ino, Extents: []fs.Extent{e}}, staged...)
	f.write(off, data)
}

// clone copies from another file, from another range of the same one, or from a snapshot.
func (b *blobs) clone() {
	src, dst := *b.pickFile(), b.pickFile()
	if len(b.snapshots) > 0 && b.OneIn(3) {
		s := workout.Pick(b.Run, b.snapshots...)
		src = b.pickIn(s)
	}
	from, to, n := b.IntN(offsetsMax), b.IntN(offsetsMax), 1+b.IntN(16)
	if from < len(src.data) && (src.ino != dst.ino || max(from-to, to-from) >= n) {
		b.commit(&fs.Clone{Src: src.ino, SrcOff: uint64(from), Dst: dst.ino, DstOff: uint64(to), Len: uint64(n)})
		dst.write(to, src.data[from:min(from+n, len(src.data))])
	}
}

// pickIn returns a file with the number that it has in a snapshot.
func (b *blobs) pickIn(s snapshot) file {
	f := workout.Pick(b.Run, s.files...)
	id, _ := must.Get(b.view().Whole().Lookup(fs.RootIno.In(fs.SnapshotList), s.name)).Ino.Snapshot()
	f.ino = f.ino.In(id)
	return f
}

func (b *blobs) cut() {
	f, off, n := b.pickFile(), b.IntN(offsetsMax), 1+b.IntN(6)
	if b.OneIn(2) {
		b.commit(&fs.Allocate{Ino: f.ino, Off: uint64(off), Len: uint64(n), Mode: fs.AllocateZero})
		f.write(off, make([]byte, n))
		return
	}
	op := &fs.Setattr{Ino: f.ino, Set: fs.SetSize, Size: uint64(off)}
	if b.level == state.NewestLevel && b.OneIn(2) {
		op.Set |= fs.SetTail
	}
	b.commit(op)
	f.resize(off)
}

func (b *blobs) move() {
	f, to := b.pickFile(), workout.Pick(b.Run, b.dirs...)
	b.commit(&fs.Rename{Parent: f.dir.ino, Name: f.name(), NewParent: to.ino, NewName: f.name()})
	f.dir = to
}

func (b *blobs) replace() {
	f := b.pickFile()
	b.commit(&fs.Unlink{Parent: f.dir.ino, Name: f.name()})
	*f = b.create(fs.TypeRegular)
}

// compact reads some extents of a file, or commits their copy.
func (b *blobs) compact() {
	op := b.remap
	if op == nil || len(op.From) == 0 {
		ino := b.pickFile().ino
		b.remap = &fs.Remap{Ino: ino, From: slices.DeleteFunc(b.layout(ino).Extents, func(fs.Extent) bool { return b.OneIn(4) })}
		return
	}
	data := b.Bytes(b.IntN(3))
	op.BlobOff = uint64(len(data))
	for _, e := range op.From {
		data = append(data, b.bytesOf(e)...)
	}
	staged := b.stage(data)
	op.Blob, b.remap = staged.ID, nil
	b.commit(op, staged)
}

func (b *blobs) changeSnapshots() {
	if i := b.IntN(4); i < len(b.snapshots) {
		s := &b.snapshots[i]
		if b.index%3 == 0 && b.apply(&command.SetSnapshotHold{Name: s.name, Held: !s.held}).Err == fs.CodeOK {
			s.held = !s.held
		}
		if !s.held {
			b.demand(&command.RemoveSnapshot{Name: s.name})
			b.snapshots = slices.Delete(b.snapshots, i, i+1)
		} else if code := b.apply(&command.RemoveSnapshot{Name: s.name}).Err; code != fs.CodeBusy {
			b.Failf("snapshot: the removal of %s, which is held, has returned %v", s.name, code)
		}
		return
	}
	s := snapshot{fmt.Sprint("s", b.index), slices.Clone(b.files), false}
	b.demand(&command.CreateSnapshot{Name: s.name})
	b.snapshots, b.made = append(b.snapshots, s), b.made+1
}

// changeStripes takes a blob one step further in the life of a stripe. The step may be refused.
func (b *blobs) changeStripes() {
	all := b.records()
	if len(all) == 0 {
		return
	}
	switch one, other := workout.Pick(b.Run, all...), workout.Pick(b.Run, all...); {
	case !one.InStripe():
		b.apply(&command.MakeStripe{Sums: make([][]byte, 2),
			Data: []command.SetReplicas{{Blob: one.ID, Add: nodes[:1], Remove: nodes[1:]},
				{Blob: other.ID, Add: nodes[4:], Remove: nodes[:4]}},
			Parity: []fs.BlobInfo{{ID: fs.BlobID{Session: fs.ParitySession, Counter: b.index}, Length: max(one.Length, other.Length),
				Replicas: nodes[1:2]}}})
	case one.UnderReplicated && b.OneIn(2):
		b.apply(&command.SetReplicas{Blob: one.ID, Add: nodes[b.IntN(4):]})
	default:
		b.apply(&command.DissolveStripe{Stripe: one.Stripe, End: b.OneIn(2)})
	}
}

// tidy takes one page of each task that the leader runs in the background. It also tries to delete
// all blobs, of which only garbage may go.
func (b *blobs) tidy(page int) {
	b.demand(&command.QuotaScan{Inodes: 2 * page})
	b.demand(&command.Reap{Inos: must.Get(b.view().Orphans(0, page)), Extents: page})
	b.demand(&command.ForgetHistory{Records: 4 * page})
	if b.level >= state.LevelRepair {
		b.demand(&command.IndexReplicas{Blobs: page})
	}
	if b.level == state.NewestLevel {
		b.demand(&command.FreeTail{Extents: page})
		b.demand(&command.IndexUncoded{BytesMin: page, Blobs: page})
	}
	all := &command.DeleteBlobs{}
	for _, r := range b.records() {
		all.Blobs = append(all.Blobs, r.ID)
	}
	b.demand(all)
}

func (b *blobs) records() []state.BlobRecord {
	return must.Get(b.view().Blobs(fs.BlobID{}, math.MaxInt))
}

func (b *blobs) layout(ino fs.Ino) *fs.Layout {
	l, err := b.view().Whole().Layout(ino, 0, fs.SizeMax)
	b.Must("content", err)
	return l
}

func (b *blobs) bytesOf(e fs.Extent) []byte {
	if e.Inline() {
		return e.Data
	}
	return b.contents[e.Blob][e.BlobOff:][:e.Len]
}

// check compares one file, and one of each snapshot.
func (b *blobs) check() {
	b.checkFile(*b.pickFile())
	for _, s := range b.snapshots {
		b.checkFile(b.pickIn(s))
	}
}

func (b *blobs) checkFile(f file) {
	l := b.layout(f.ino)
	data := make([]byte, l.Attr.Size)
	for _, e := range l.Extents {
		if copy(data[e.Off:], b.bytesOf(e)); !e.Inline() {
			b.checkBlob(e.Blob, f)
		}
	}
	if !bytes.Equal(data, f.data) {
		b.Failf("content: inode %x has %x, want %x", f.ino, data, f.data)
	}
}

func replicasOf(r *state.BlobRecord) int { return cmp.Or(r.Policy.Replicas, cluster.Replicas) }

func (b *blobs) checkBlob(id fs.BlobID, of file) {
	r, _, _ := b.view().BlobRecord(id)
	stripe, _, _ := b.view().Stripe(r.Stripe)
	isRaised, _, _ := b.view().PolicyScanDue()
	switch {
	case r.LiveBytes == 0:
		b.Failf("garbage: inode %x uses blob %v", of.ino, id)
	case replicasOf(&r) < of.dir.replicas() && !isRaised && !must.Get(b.view().QuotaScanning()):
		b.Failf("policy: inode %x wants %d copies, and no scan is due for its blob %+v", of.ino, of.dir.replicas(), r)
	case (!r.InStripe() || stripe.Dissolving) && r.Wanted != replicasOf(&r):
		b.Failf("policy: a blob wants other copies than its policy: %+v", r)
	}
}

// checkAtRest lets all tasks end. Then each blob must have just what its files need.
func (b *blobs) checkAtRest() {
	for _, s := range b.snapshots {
		if s.held {
			b.demand(&command.SetSnapshotHold{Name: s.name})
		}
		b.demand(&command.RemoveSnapshot{Name: s.name})
	}
	for range b.made + 2*len(b.files) { // a command ends with its snapshot or tail
		b.tidy(1000)
	}
	for b.scan = (policyScan{all: state.NewPolicyScan(b.index, 0)}); b.scan.all != nil; {
		b.advanceScan()
	}
	live, replicas := map[fs.BlobID]uint64{}, map[fs.BlobID]int{}
	for _, f := range b.files {
		b.checkFile(f)
		for _, e := range b.layout(f.ino).Extents {
			live[e.Blob], replicas[e.Blob] = live[e.Blob]+e.Len, max(replicas[e.Blob], f.dir.replicas())
		}
	}
	for _, r := range b.records() {
		if r.LiveBytes != live[r.ID] || r.LiveBytes > 0 && replicasOf(&r) != replicas[r.ID] {
			b.Failf("blob left over: files use %d bytes and want %d copies of %+v", live[r.ID], replicas[r.ID], r)
		}
	}
	b.Must("fsck", state.Check(b.kv))
}
