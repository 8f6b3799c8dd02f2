package cache

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"dfs/fs"
	"dfs/fs/metacall"
	"dfs/fs/vfs/journal"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// The inodes of a scene: /d, /d/f with four bytes, the empty /d/g, and /e. inoNew does not exist yet.
const (
	inoD fs.Ino = 2 + iota
	inoF
	inoG
	inoE
	inoNew
)

const sessionTimeout = 10 * time.Second

// scene is a cache and the leader's state. The test passes the messages between them, in any order.
type scene struct {
	*Cache
	t       *testing.T
	clock   time.Duration
	front   *spyKernel
	kv      *state.Memory
	session fs.Session
	index   uint64            // of the last command
	seqs    map[fs.Ino]uint64 // of the last grants
}

// spyKernel records what it has to drop.
type spyKernel struct {
	mu           sync.Mutex
	names        int
	attrs, pages []fs.Ino
	keepsPages   bool
	during       func() // is called in the next DropAttr or DropPages
}

func (k *spyKernel) DropNames()          { k.names++ }
func (k *spyKernel) DropAttr(ino fs.Ino) { k.note(&k.attrs, ino) }

func (k *spyKernel) DropPages(ino fs.Ino) bool {
	k.note(&k.pages, ino)
	return !k.keepsPages
}

func (k *spyKernel) note(list *[]fs.Ino, ino fs.Ino) {
	k.mu.Lock()
	defer k.mu.Unlock()
	*list = append(*list, ino)
	if during := k.during; during != nil {
		k.during = nil
		during()
	}
}

func newScene(t *testing.T) *scene {
	s := &scene{Cache: newCache(), t: t, front: &spyKernel{}, kv: state.NewMemory(), seqs: map[fs.Ino]uint64{}}
	s.cfg.Boottime = func() time.Duration { return s.clock }
	s.SetHooks(Hooks{Release: func([]fs.Ino) {}, IsOpen: func(fs.Ino) bool { return false }, FlushStores: func(fs.Ino) {}})
	s.SetKernel(s.front)
	s.run(&command.Init{Cluster: "c", Time: 1, Replicas: 1, MinReplicas: 1, InlineMax: 16, SessionTimeout: 10_000,
		Founders: []fs.NodeInfo{{ID: "n1"}}})
	s.run(&command.RaiseLevel{Level: state.LevelDowngrades})
	s.session = s.run(&command.OpenSession{}).Session
	s.run(&command.AllocInos{Session: s.session.ID, Epoch: s.session.Epoch, N: 10})
	s.decide(&fs.Create{Parent: fs.RootIno, Name: "d", Ino: inoD, Type: fs.TypeDir},
		&fs.Create{Parent: inoD, Name: "f", Ino: inoF, Type: fs.TypeRegular}, writeF(),
		&fs.Create{Parent: inoD, Name: "g", Ino: inoG, Type: fs.TypeRegular},
		&fs.Create{Parent: fs.RootIno, Name: "e", Ino: inoE, Type: fs.TypeDir})
	s.HandleEvent(&fs.Event{Term: 1})
	s.keepalive(1)
	return s
}

func writeF() fs.Op {
	return &fs.Write{Ino: inoF, Extents: []fs.Extent{{Len: 4, Data: []byte("data")}}, Time: 5}
}

func chmod(ino fs.Ino) fs.Op { return &fs.Setattr{Ino: ino, Set: fs.SetMode, Mode: 0o600} }
func createNew() fs.Op {
	return &fs.Create{Parent: inoD, Name: "new", Ino: inoNew, Type: fs.TypeRegular}
}
func unlinkF() fs.Op { return &fs.Unlink{Parent: inoD, Name: "f"} }

// hugeXattr sets an extended attribute so large that the leader sends none with the inode's records.
func hugeXattr(ino fs.Ino) fs.Op {
	return &fs.Setxattr{Ino: ino, Name: "user.huge", Value: make([]byte, state.XattrsBundled+1)}
}

// canceled returns a context with which a call fails instead of waiting.
func canceled() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

func (s *scene) view() state.View { return state.NewView(s.kv) }

func (s *scene) run(cmd command.Command) state.Reply {
	s.t.Helper()
	s.index++
	reply, err := state.Apply(s.kv, s.index, cmd)
	if err != nil || reply.Err != fs.CodeOK || reply.Tx != nil && reply.Tx.Err != fs.CodeOK {
		s.t.Fatalf("%+v: %v, %v, %+v", cmd, err, reply.Err, reply.Tx)
	}
	return reply
}

// decide applies operations at the leader. The cache does not learn of them.
func (s *scene) decide(ops ...fs.Op) *fs.TxResult {
	s.t.Helper()
	return s.run(&command.Tx{Tx: fs.Tx{ID: fs.TxID{Session: s.session.ID, Seq: s.index}, Epoch: s.session.Epoch, Ops: ops}}).Tx
}

// reply makes a call whose reply brings no lease.
func (s *scene) reply(learn func(Reply)) { s.send(fs.LeaseNone)(learn) }

// commit has the leader decide an operation, and passes the result to the cache.
func (s *scene) commit(op fs.Op) { s.commitOps([]fs.Op{op}, 0) }

func (s *scene) commitBatch(b *journal.Batch) {
	s.commitOps(b.Ops, len(b.Ops))
	s.EndBatch(b)
}

func (s *scene) commitOps(ops []fs.Op, applied int) {
	commit, result := s.BeginCommit(&fs.Tx{Ops: ops}, applied), s.decide(ops...)
	s.reply(func(re Reply) { re.LearnCommit(commit, ops, result) })
}

// tryJournal applies an operation to the records, in a batch of its own.
func (s *scene) tryJournal(op fs.Op) (*journal.Batch, *Obstacle) {
	s.t.Helper()
	b := &journal.Batch{}
	_, obstacle, err := s.Apply([]fs.Op{op}, nil, func() *journal.Batch { return b })
	must.Succeed(s.t, err)
	return b, obstacle
}

func (s *scene) journal(op fs.Op) *journal.Batch {
	s.t.Helper()
	b, obstacle := s.tryJournal(op)
	if obstacle != nil {
		s.t.Fatalf("%+v meets the obstacle %+v", op, obstacle)
	}
	return b
}

// offer returns the present records of inodes, with leases unless mode is LeaseNone.
func (s *scene) offer(mode fs.LeaseMode, inos ...fs.Ino) metacall.Grant {
	got := metacall.Grant{Term: 1}
	for _, ino := range inos {
		if mode != fs.LeaseNone {
			s.seqs[ino]++
			got.Leases = append(got.Leases, fs.Lease{Ino: ino, Mode: mode, Seq: s.seqs[ino]})
		}
		inode, extents := must.Get(s.view().InodeRecords(ino)), must.Get(s.view().ExtentRecords(ino, true))
		got.Records = slices.Concat(got.Records, inode, extents)
	}
	return got
}

// send makes a call that the leader serves at once. The reply is in flight until arrive is called.
func (s *scene) send(mode fs.LeaseMode, inos ...fs.Ino) (arrive func(learn func(Reply))) {
	call, got := s.BeginCall(), s.offer(mode, inos...)
	return func(learn func(Reply)) { must.Succeed(s.t, s.EndCallWith(call, got, learn)) }
}

func nothingElse(Reply) {}

// hold gets leases with records.
func (s *scene) hold(mode fs.LeaseMode, inos ...fs.Ino) { s.send(mode, inos...)(nothingElse) }

// holdBare gets a lease without records.
func (s *scene) holdBare(mode fs.LeaseMode, ino fs.Ino) {
	got := s.offer(mode, ino)
	got.Records = nil
	must.Succeed(s.t, s.EndCallWith(s.BeginCall(), got, nothingElse))
}

// lookUp asks the leader for a name.
func (s *scene) lookUp(dir fs.Ino, name string) {
	call := s.BeginLookup(dir, name)
	a, _ := s.view().Lookup(dir, name)
	got := metacall.Grant{Records: must.Get(s.view().NameRecord(dir, name))}
	must.Succeed(s.t, s.EndCallWith(s.BeginCall(), got, func(re Reply) { re.LearnName(call, a.Ino) }))
}

func (s *scene) listing(dir fs.Ino) []fs.Dirent {
	return must.Get(s.view().Readdir(dir, 0, fs.ReaddirMax)).Entries
}

func (s *scene) keepalive(seq uint64) {
	s.BeginKeepalive(seq)
	s.Renew(seq, sessionTimeout)
}

// recall revokes the last grant of a lease.
func (s *scene) recall(ino fs.Ino, to fs.LeaseMode) {
	s.HandleEvent(&fs.Event{Term: 1, Revocations: []fs.Revocation{{Ino: ino, Seq: s.seqs[ino], To: to}}})
}

// finish ends a release that has begun.
func (s *scene) finish(ino fs.Ino) {
	s.t.Helper()
	if !s.TryClose(ino, func(fs.Ino) bool { return true }) {
		s.t.Fatalf("the lease on inode %d cannot be closed", ino)
	}
	s.FinishRelease([]fs.Ino{ino})
}

func (s *scene) giveUp(ino fs.Ino) {
	s.Release([]fs.Ino{ino}, false)
	s.finish(ino)
}

// mustAgree fails if the cache serves other attributes than the leader has.
func (s *scene) mustAgree(ino fs.Ino) {
	s.t.Helper()
	want := must.Get(s.view().Getattr(ino))
	if got, ok := s.Cached(ino); ok && got != want {
		s.t.Errorf("the cache has %+v, and the leader %+v", got, want)
	}
}
