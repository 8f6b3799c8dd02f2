package raftmeta

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/simnet"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage"
	"dfs/test/must"
)

// checkpointAt is a state of one key.
func checkpointAt(index, term, sum uint64) storage.Checkpoint {
	return storage.Checkpoint{Position: storage.Position{Index: index, Term: term},
		StateChecksum: storage.StateChecksum{Keys: 1, Sum: sum}}
}

// corrupt changes one value of a node's state, as a bug in applying the log would. The caller makes
// sure that no log entry is applied meanwhile. After the next transaction, the checksum of this
// node's state differs from those of the other nodes.
func corrupt(t *testing.T, n *Node) {
	t.Helper()
	err := n.local(func(s *storage.ReadView) error {
		o := state.NewOverlay(s.Reader())
		if err := o.Set([]byte("zz-corrupt"), []byte("x")); err != nil {
			return err
		}
		return n.store.State.Write(o, storage.Position{Index: s.Index, Term: s.Term}, nil)
	})
	if err != nil {
		t.Fatal(err)
	}
}

// stopped waits until a node has stopped by itself, and returns the error.
func (c *testCluster) stopped(n *Node) (err error) {
	c.t.Helper()
	must.Happen(c.t, waitMax, fmt.Sprintf("%s has stopped", n.cfg.ID), func() bool {
		select {
		case err = <-n.Failed():
			return true
		default:
			return false
		}
	})
	return err
}

func TestDivergedNode_StopsAndIsRebuilt(t *testing.T) {
	for _, role := range []string{"follower", "leader"} {
		t.Run(role, func(t *testing.T) {
			simnet.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, nil)
				s := c.session()
				c.must(c.leader(), s.tx(s.create("a")))
				c.converge()
				n := c.follower()
				if role == "leader" {
					n = c.leader()
				}
				corrupt(t, n)
				c.must(c.leader(), s.tx(s.create("b")))
				began := time.Now()
				err := c.stopped(n)
				t.Logf("found after %v: %v", time.Since(began), err)
				if errors.Is(err, fs.ErrCorrupt) || !strings.Contains(err.Error(), "start the node again") {
					t.Errorf("%s has stopped with %v", n.cfg.ID, err)
				}
				c.stop(n.cfg.ID)
				again := c.start(n.cfg.ID)
				if again.divergence.rebuilt.Load() == 0 {
					t.Error("it does not know that its state is a rebuilt one")
				}
				c.retry(s.tx(s.create("c")))
				c.converge()
				must.Happen(c.t, waitMax, "the rebuilt state is found to be right", func() bool { return again.divergence.rebuilt.Load() == 0 })
			})
		})
	}
}

// If a rebuilt state is wrong again, the snapshot or the log is wrong, and rebuilding it once more
// would not help. They match their checksums, so they may have changes that the others have lost.
func TestDivergedNode_KeepsItsDataIfItsLogDiffers(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		s := c.session()
		c.must(c.leader(), s.tx(s.create("a")))
		c.converge()
		n := c.follower()
		n.divergence.rebuilt.Store(n.store.State.Applied() + 1) // so that it is not found to agree meanwhile
		corrupt(t, n)
		c.must(c.leader(), s.tx(s.create("b")))
		if err := c.stopped(n); !isDropped(err) || strings.Contains(err.Error(), "delete") {
			t.Errorf("%s has stopped with %v", n.cfg.ID, err)
		}
	})
}

// unopenedNode returns a node without Raft and without a state.
func unopenedNode(t *testing.T, dir string) *Node {
	t.Helper()
	if err := os.MkdirAll(filepath.Join(dir, "state"), 0o700); err != nil {
		t.Fatal(err)
	}
	_, transport := raft.NewInmemTransport("n1:1")
	cfg := Config{ID: "n1", Dir: dir, Transport: transport}
	cfg.setDefaults()
	n := newNode(cfg)
	n.cluster = &clusterID{}
	n.store = &storage.Store{State: &storage.StateDB{}}
	n.connect(0)
	return n
}

// Votes wait while a heartbeat is answered, so the answer must not wait for the disk.
func TestDivergedNode_AnswersTheHeartbeatBeforeItWritesToTheDisk(t *testing.T) {
	n := unopenedNode(t, t.TempDir())
	own, right := checkpointAt(700, 1, 2), checkpointAt(700, 1, 1)
	n.checkpoints.Add(own)
	written := func() bool {
		_, err := os.Stat(n.divergence.rebuiltPath())
		return err == nil
	}
	for range 3 {
		n.divergence.queueVerdict(right)
	}
	if written() {
		t.Error("the answer waited for a file")
	}
	n.loops.Go(n.divergence.handleVerdicts)
	must.Happen(t, waitMax, "the verdict is handled", written)
	n.cancel()
	n.loops.Wait()
}

func addToFile(t *testing.T, path, more string) {
	t.Helper()
	old, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, append(old, more...), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// The rebuilt state has the same error as the one before, after entry 600.
func TestDivergedNode_IsNotTrustedForAgreeingAboutOlderEntries(t *testing.T) {
	at := func(index, sum uint64) storage.Checkpoint { return checkpointAt(index, 1, sum) }
	dir := t.TempDir()
	before := unopenedNode(t, dir)
	before.checkpoints.Add(at(700, 2))
	before.divergence.compare(at(700, 1))

	n := unopenedNode(t, dir)
	addToFile(t, n.divergence.rebuiltPath(), "db-1") // its state is in another database: it was rebuilt
	if err := n.divergence.suspected(); err != nil {
		t.Fatal(err)
	}
	n.checkpoints.Add(at(512, 1))
	n.checkpoints.Add(at(700, 2))
	n.divergence.compare(at(512, 1))
	n.divergence.compare(at(700, 1))
	select {
	case err := <-n.Failed():
		if !isDropped(err) {
			t.Error(err)
		}
	default:
		t.Error("the node goes on with a rebuilt state that is wrong again")
	}
}

// The node was killed after it had recorded that its state must be rebuilt, and before it marked
// the state as damaged.
func TestDivergedNode_KilledBeforeItsStateWasMarkedRebuildsItAfterTheNextStart(t *testing.T) {
	own, right := checkpointAt(700, 1, 2), checkpointAt(700, 1, 1)
	dir := t.TempDir()
	before := unopenedNode(t, dir)
	before.checkpoints.Add(own)
	before.divergence.compare(right)

	n := unopenedNode(t, dir)
	if err := n.divergence.suspected(); err != nil {
		t.Fatal(err)
	}
	n.checkpoints.Add(own)
	n.divergence.compare(right)
	select {
	case err := <-n.Failed():
		t.Errorf("the node must be replaced, though nothing was rebuilt: %v", err)
	default:
	}
}

// If two nodes have different states, there is no majority that shows which is right. Both
// continue, and report it.
func TestDivergedNode_WithoutAMajorityIsReported(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, nil)
		s := c.session()
		c.must(c.leader(), s.tx(s.create("a")))
		c.converge()
		corrupt(t, c.follower())
		c.must(c.leader(), s.tx(s.create("b")))
		must.Happen(c.t, waitMax, "the status says so", func() bool {
			status, err := c.leader().Status(t.Context())
			return err == nil && slices.Equal(status.Differing, []fs.NodeID{"n1", "n2"})
		})
		c.must(c.leader(), s.tx(s.create("c")))
	})
}

// Nodes apply entries in different groups, and one gets its state from a snapshot. Their checksums
// must be equal nevertheless.
func TestHealthyNodes_HaveTheSameTallies(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) { cfg.TrailingEntries, cfg.TrailingBytes = 1, 1 })
		s := c.session()
		late := c.follower().cfg.ID
		write := func(from, to int) {
			for i := from; i < to; i++ {
				c.retry(s.tx(s.create(fmt.Sprint("f", i))))
			}
		}
		write(0, 50)
		c.stop(late)
		write(50, 50+consensus.CheckpointInterval)
		leader := c.leader()
		if err := leader.raft.Load().Snapshot().Error(); err != nil {
			t.Fatal(err)
		}
		restored := c.start(late)
		write(50+consensus.CheckpointInterval, 100+consensus.CheckpointInterval)
		c.converge()
		compared := 0
		for _, id := range c.ids() {
			n := c.node(id)
			for index := uint64(1); index <= leader.store.State.Applied(); index++ {
				own, known := n.checkpoints.After(index)
				if want, ok := leader.checkpoints.After(index); ok && known {
					compared++
					if own != want {
						t.Fatalf("after entry %d %s has %+v, %s has %+v", index, id, own, leader.cfg.ID, want)
					}
				}
			}
		}
		if first, _ := restored.store.Log.FirstIndex(); first < 50 || compared < 100 {
			t.Errorf("%s has its log from entry %d on, and %d states were compared", late, first, compared)
		}
	})
}
