package raftmeta

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	badger "github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"

	"dfs/fs"
	"dfs/raftmeta/consensus"
	"dfs/raftmeta/internal/simnet"
	"dfs/raftmeta/internal/testfiles"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// flip changes one bit of a file.
func flip(t *testing.T, path string, at int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	var b [1]byte
	if _, err := f.ReadAt(b[:], at); err != nil {
		t.Fatal(err)
	}
	b[0] ^= 1 << (at % 8)
	if _, err := f.WriteAt(b[:], at); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
}

// snapshotNow makes a node take a snapshot and shorten its log.
func snapshotNow(t *testing.T, n *Node) {
	t.Helper()
	if err := n.raft.Load().Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
}

func TestAllNodes_ComeBackFromDisk(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		s := c.session()
		for i := range 10 {
			c.must(c.leader(), s.tx(s.create(fmt.Sprint("f", i))))
		}
		c.converge()
		want := digest(t, c.leader())
		for _, id := range c.ids() {
			c.stop(id)
		}
		for i := range 3 {
			c.start(nodeID(i))
		}
		n := c.leader()
		if _, err := n.Lookup(c.ctx(), fs.RootIno, "f9"); err != nil {
			t.Fatal(err)
		}
		c.converge()
		if digest(t, n) != want {
			t.Error("the state has changed")
		}
		c.must(n, s.tx(s.create("after")))
	})
}

// The log is often much larger than the state. A node that confuses the two would find its disk
// full.
func TestRestartedNode_KnowsHowLargeItsStateIs(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		s := c.session()
		file := s.create("a")
		c.must(c.leader(), s.tx(file))
		for range 100 {
			c.must(c.leader(), s.tx(setBigXattr(file.Ino))) // in the place of the one before
		}
		c.stop("n1")
		n := c.start("n1")
		if logged := n.store.Log.BytesWritten(); logged < 3_000_000 {
			t.Fatalf("only %d bytes were logged", logged)
		}
		must.Happen(c.t, waitMax, "the state's size is measured", func() bool { return n.store.State.Size() < 100_000 })
		if size := n.store.State.Size(); size < 30_000 {
			t.Errorf("a state with an attribute of 30 KiB is said to have %d bytes", size)
		}
	})
}

// A crash loses what was not synced. The node must have the same state again, from the tables and
// the log. If it cannot use the tables, it needs the snapshot, too.
func TestCrashedNode_HasTheStateOfTheLog(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *Config) { cfg.TrailingEntries = 2 })
		s := c.session()
		for i := range 20 {
			c.must(c.leader(), s.tx(s.create(fmt.Sprint("f", i))))
			if i == 9 {
				snapshotNow(t, c.leader())
			}
		}
		n := c.leader()
		if first, err := n.store.Log.FirstIndex(); err != nil || first < 5 {
			t.Fatalf("the log still begins at %d (%v): the snapshot would not be needed", first, err)
		}
		want := digest(t, n)
		crashed := crashNode(t, n)
		for name, prepare := range map[string]func(dir string){
			"killed":             func(string) {},
			"power cut":          func(dir string) { loseMemtables(t, dir) },
			"older version":      func(dir string) { markState(t, dir, 0) },
			"with another state": func(dir string) { markState(t, dir, 1) },
		} {
			c2 := emptyCluster(t, testfiles.CopyDir(t, crashed), c.tune)
			prepare(filepath.Join(c2.dir, "n1"))
			n := c2.start("n1")
			c2.leader()
			if got := digest(t, n) == want; got != (name != "with another state") {
				t.Errorf("%s: the state is that of the log: %v", name, got)
			}
			c2.close()
		}
	})
}

// crashNode copies the present directory of a node to the directory of the same node in a new
// cluster.
func crashNode(t *testing.T, n *Node) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.Rename(testfiles.CopyDir(t, n.cfg.Dir), filepath.Join(dir, string(n.cfg.ID))); err != nil {
		t.Fatal(err)
	}
	return dir
}

// loseMemtables overwrites what Badger has not synced.
func loseMemtables(t *testing.T, dir string) {
	t.Helper()
	logs, err := filepath.Glob(filepath.Join(dir, "state", "*", "*.mem"))
	if err != nil || len(logs) == 0 {
		t.Fatalf("the memtables have the logs %v, %v", logs, err)
	}
	for _, log := range logs {
		if err := os.WriteFile(log, make([]byte, 1<<20), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// markState changes a state on disk, so that a node that uses it can be recognized. Afterwards the
// file CURRENT is as it was, but with another value of Needed; 0 is that of older versions of dfs.
func markState(t *testing.T, dir string, needed int) {
	t.Helper()
	current := filepath.Join(dir, "state", "CURRENT")
	was, err := os.ReadFile(current)
	opened := map[string]any{}
	if err = errors.Join(err, json.Unmarshal(was, &opened)); err != nil {
		t.Fatal(err)
	}
	opened["Needed"] = needed
	if was, err = json.Marshal(opened); err != nil {
		t.Fatal(err)
	}
	s := openTestStorage(t, dir)
	o := state.NewOverlay(state.NewMemory())
	at := s.State.Checkpoint().Position
	if err := errors.Join(o.Set([]byte("zzz"), []byte{1}), s.State.Write(o, at, nil), s.Close(),
		os.WriteFile(current, was, 0o600)); err != nil {
		t.Fatal(err)
	}
}

// spoilState replaces all values of a closed state.
func spoilState(t *testing.T, dir string) {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(dir, "state", "db-*"))
	if err != nil || len(found) != 1 {
		t.Fatalf("states %v, %v", found, err)
	}
	o := badger.DefaultOptions(found[0]).WithLogger(nil).WithCompression(options.None)
	if keys := testKeys(dir); keys != nil {
		o.EncryptionKey, err = keys.Derive("state")
		o.IndexCacheSize = 1 << 20
	}
	db, openErr := badger.OpenManaged(o)
	if err = errors.Join(err, openErr); err != nil {
		t.Fatal(err)
	}
	txn := db.NewTransactionAt(math.MaxUint64, true)
	applied, err := txn.Get([]byte("!applied"))
	if err != nil {
		t.Fatal(err)
	}
	it := txn.NewIterator(badger.IteratorOptions{Prefix: []byte("s")}) // all but that one
	var keys [][]byte
	for it.Rewind(); it.Valid(); it.Next() {
		keys = append(keys, it.Item().KeyCopy(nil))
	}
	it.Close()
	for _, k := range keys {
		err = errors.Join(err, txn.Set(k, []byte("other bytes")))
	}
	if err := errors.Join(err, txn.CommitAt(applied.Version(), nil), db.Close()); err != nil || len(keys) < 20 {
		t.Fatalf("%d keys, %v", len(keys), err)
	}
}

func TestDamagedState_StopsTheNodeAndARestartMendsIt(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		s := c.session()
		for i := range 20 {
			c.must(c.leader(), s.tx(s.create(fmt.Sprint("f", i))))
		}
		c.converge()
		victim := c.follower().cfg
		c.stop(victim.ID)
		spoilState(t, victim.Dir)
		n, err := c.open(victim.ID)
		if err == nil {
			c.must(c.leader(), s.tx(s.create("another"))) // the follower meets the damage when it applies this, or before
			err = <-n.Failed()
			c.stop(victim.ID)
		}
		if errors.Is(err, fs.ErrCorrupt) || strings.Contains(err.Error(), "remove") {
			t.Errorf("the node says %v", err)
		}
		c.start(victim.ID)
		c.must(c.leader(), s.tx(s.create("one more")))
		c.converge()
	})
}

func TestLaggingAndNewNodes_GetASnapshot(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) { cfg.TrailingEntries = 2 })
		s := c.session()
		lagging := c.follower().cfg.ID
		c.stop(lagging)
		for i := range 30 {
			c.must(c.leader(), s.tx(s.create(fmt.Sprint("f", i))))
		}
		leader := c.leader()
		snapshotNow(t, leader)
		first, err := leader.store.Log.FirstIndex()
		if err != nil {
			t.Fatal(err)
		}
		n := c.start(lagging)
		if last, err := n.store.Log.LastIndex(); err != nil || last >= first {
			t.Fatalf("the node that was away ends at %d (%v), the leader's log begins at %d: no snapshot is needed", last, err, first)
		}
		c.converge()
		must.Happen(c.t, waitMax, "the local blob store is told to compare what it has with the new state", n.MissedDecisions)
		joined := c.start("n9")
		if id, err := c.leader().Join(c.ctx(), c.info("n9", ""), ""); err != nil || id.Cluster != "test-cluster" {
			t.Fatalf("join: %+v %v", id, err)
		}
		c.converge()
		if joined.ClusterID() != "test-cluster" {
			t.Errorf("the new node believes in cluster %q", joined.ClusterID())
		}
		want := digest(t, joined)
		c.stop("n9")
		if n := c.start("n9"); digest(t, n) != want {
			t.Error("the new node's state has changed over a restart")
		}
	})
}

// Otherwise the lagging node would never get one.
func TestDamagedSnapshotThatANodeNeeds_IsReplacedByTheLeader(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) { cfg.TrailingEntries, cfg.SnapshotInterval = 2, 50*time.Millisecond })
		s := c.session()
		lagging := c.follower().cfg.ID
		c.stop(lagging)
		for i := range 30 {
			c.must(c.leader(), s.tx(s.create(fmt.Sprint("f", i))))
		}
		for _, id := range c.ids() { // another node may lead later
			if id == lagging {
				continue
			}
			snapshotNow(t, c.node(id))
			files, err := filepath.Glob(filepath.Join(c.node(id).cfg.Dir, "snapshots", "*", "state.bin"))
			if err != nil || len(files) != 1 {
				t.Fatal(files, err)
			}
			flip(t, files[0], 200)
		}
		c.start(lagging)
		c.converge()
	})
}

func TestDamagedSnapshot_IsReplacedBeforeAnybodyNeedsIt(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *Config) { cfg.scrubPause, cfg.SnapshotInterval = 100*time.Millisecond, time.Second })
		n, s := c.leader(), c.session()
		c.must(n, s.tx(s.create("a")))
		snapshotNow(t, n)
		damaged := must.Get(n.store.Snapshots.List())[0].ID
		flip(t, filepath.Join(n.cfg.Dir, "snapshots", damaged, "state.bin"), 200)
		must.Happen(t, waitMax, "there is a new snapshot", func() bool {
			list, err := n.store.Snapshots.List()
			return err == nil && len(list) > 0 && list[0].ID != damaged
		})
	})
}

// killDuringRestore reconnects a node that is so far behind that the leader sends it a snapshot. It
// simulates a crash when the node reaches the named failpoint while restoring that snapshot.
func (c *testCluster) killDuringRestore(victim fs.NodeID, step string) {
	c.t.Helper()
	n, killed := c.node(victim), make(chan string, 1)
	c.onStep(victim, step, func() error {
		if len(killed) == 0 {
			killed <- crashNode(c.t, n)
		}
		return errors.New("killed")
	})
	c.setCut(victim, false)
	dir := <-killed
	c.stop(victim)
	c.onStep(victim, step, nil)
	if err := os.RemoveAll(filepath.Join(c.dir, string(victim))); err != nil {
		c.t.Fatal(err)
	}
	if err := os.CopyFS(filepath.Join(c.dir, string(victim)), os.DirFS(filepath.Join(dir, string(victim)))); err != nil {
		c.t.Fatal(err)
	}
}

// A disconnected leader appends entries that are never committed. Its log then ends at a higher index
// than the snapshot that the next leader sends it. It must still catch up.
func TestOldLeader_WithEntriesPastTheSnapshotCatchesUp(t *testing.T) {
	for name, connect := range map[string]func(*testCluster, fs.NodeID){
		"running": func(c *testCluster, old fs.NodeID) { c.setCut(old, false) },
		"killed": func(c *testCluster, old fs.NodeID) {
			c.killDuringRestore(old, "restore.pair")
			c.start(old)
		},
	} {
		t.Run(name, func(t *testing.T) {
			simnet.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, func(cfg *Config) { cfg.TrailingEntries = 2 })
				s, old := c.session(), c.leader()
				c.converge()
				c.setCut(old.cfg.ID, true)
				for range 4 * consensus.EntriesMax {
					old.raft.Load().Barrier(0) // it is never committed
				}
				for i := range 2 * consensus.EntriesMax { // more than one message that is under way may hold
					c.retry(s.tx(s.create(fmt.Sprint("f", i))))
				}
				for _, id := range c.ids() { // either may lead later
					if id != old.cfg.ID {
						must.Happen(c.t, waitMax, "the follower has the files", func() bool { return digest(t, c.node(id)) == digest(t, c.leader()) })
						snapshotNow(t, c.node(id))
					}
				}
				connect(c, old.cfg.ID)
				c.retry(s.tx(s.create("later")))
				c.converge()
			})
		})
	}
}

// A node is killed after it has received a snapshot, but before it uses it. It must do so at the
// next start.
func TestKilledInTheMiddleOfRestore_FinishesAtTheNextStart(t *testing.T) {
	for _, step := range []string{"restore.pair", "restore.filled"} {
		t.Run(step, func(t *testing.T) {
			simnet.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, func(cfg *Config) { cfg.TrailingEntries = 2 })
				s := c.session()
				victim := c.follower().cfg.ID
				c.setCut(victim, true)
				for i := range 2 * consensus.EntriesMax { // more than one message that is under way may hold
					c.must(c.leader(), s.tx(s.create(fmt.Sprint("f", i))))
				}
				snapshotNow(t, c.leader())
				c.killDuringRestore(victim, step)
				for i := range 5 {
					c.must(c.leader(), s.tx(s.create(fmt.Sprint("g", i))))
				}
				old := c.leader().cfg.ID
				c.stop(old)
				c.start(old) // whoever leads now begins at the end of its log
				c.leader()
				n := c.start(victim)
				if _, err := os.Stat(filepath.Join(n.cfg.Dir, "state", "CURRENT")); err != nil {
					t.Error(err)
				}
				c.converge()
				if err := n.ctx.Err(); err != nil {
					t.Error("the node has stopped")
				}
			})
		})
	}
}

// A node whose metadata was deleted must not vote as the server that it was, because it does not
// know what that one has acknowledged. It joins as a new server.
func TestNodeThatHasLostItsLog_ComesBackAsANewServer(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		s := c.session()
		leader := c.leader()
		var others []*Node
		for _, id := range c.ids() {
			if id != leader.cfg.ID {
				others = append(others, c.node(id))
			}
		}
		behind, loses := others[0].cfg.ID, others[1].cfg
		c.converge()
		c.setCut(behind, true)
		c.must(leader, s.tx(s.create("precious"))) // acknowledged: the leader has it, and loses
		c.stop(loses.ID)
		if err := os.RemoveAll(loses.Dir); err != nil {
			t.Fatal(err)
		}
		c.stop(leader.cfg.ID)
		c.setCut(behind, false)
		lost := c.start(loses.ID)
		for end := time.Now().Add(10 * fast.Heartbeat); time.Now().Before(end); time.Sleep(fast.Heartbeat / 10) {
			if c.node(behind).IsLeader() || lost.IsLeader() {
				t.Fatal("a node that lacks what was acknowledged is elected with the vote of one that has forgotten it")
			}
		}
		c.start(leader.cfg.ID)
		if _, err := c.leader().Lookup(c.ctx(), fs.RootIno, "precious"); err != nil {
			t.Error(err)
		}
		c.rejoin(loses.ID)
		must.Happen(c.t, waitMax, "it votes again", func() bool { return len(c.leader().adapter.Voters()) == 3 })
		c.converge()
	})
}

// damageLog changes an entry in the middle of the first file of a node's log.
func damageLog(t *testing.T, dir string) {
	t.Helper()
	segments, err := filepath.Glob(filepath.Join(dir, "wal", "*.wal"))
	if err != nil || len(segments) == 0 {
		t.Fatal(segments, err)
	}
	content, err := os.ReadFile(segments[0])
	if err != nil {
		t.Fatal(err)
	}
	middle := len(bytes.TrimRight(content, "\x00")) / 2
	for i := range 40 { // more than the padding and the time of an entry, which no checksum covers
		flip(t, segments[0], int64(middle+i))
	}
}

func TestDamagedLog_IsRefusedWithAdvice(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		s := c.session()
		for i := range 50 {
			c.must(c.leader(), s.tx(s.create(fmt.Sprint("f", i))))
		}
		c.stop("n1")
		damageLog(t, filepath.Join(c.dir, "n1"))
		_, err := c.open("n1")
		if !errors.Is(err, fs.ErrCorrupt) {
			t.Fatalf("opened a damaged log: %v", err)
		}
		for _, want := range []string{filepath.Join(c.dir, "n1"), "delete that directory", "new member"} {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%q does not say %q", err, want)
			}
		}
	})
}

func TestDamagedSnapshot_IsRefusedWhenNeeded(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *Config) { cfg.TrailingEntries = 2 })
		s := c.session()
		for i := range 20 {
			c.must(c.leader(), s.tx(s.create(fmt.Sprint("f", i))))
		}
		snapshotNow(t, c.leader())
		crashed := crashNode(t, c.leader())
		files, err := filepath.Glob(filepath.Join(crashed, "n1", "snapshots", "*", "state.bin"))
		if err != nil || len(files) != 1 {
			t.Fatal(files, err)
		}
		flip(t, files[0], 200)
		if err := os.Remove(filepath.Join(crashed, "n1", "state", "CURRENT")); err != nil { // otherwise the state is used
			t.Fatal(err)
		}
		c.dir = crashed
		if n, err := c.open("n1"); !errors.Is(err, fs.ErrCorrupt) {
			t.Errorf("opened with a damaged snapshot: %v", err)
			if n != nil {
				_ = n.Close()
			}
		}
	})
}

// Raft would start with wrong members or a wrong log index.
func TestFlippedBitInTheDescriptionOfASnapshot_IsRefused(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *Config) { cfg.TrailingEntries = 2 })
		s := c.session()
		for i := range 20 {
			c.must(c.leader(), s.tx(s.create(fmt.Sprint("f", i))))
		}
		snapshotNow(t, c.leader())
		c.stop("n1")
		files, err := filepath.Glob(filepath.Join(c.dir, "n1", "snapshots", "*", "meta.json"))
		if err != nil || len(files) != 1 {
			t.Fatal(files, err)
		}
		text, err := os.ReadFile(files[0])
		if err != nil {
			t.Fatal(err)
		}
		for at := 0; at < len(text); at += 11 {
			flip(t, files[0], int64(at))
			if n, err := c.open("n1"); !errors.Is(err, fs.ErrCorrupt) {
				t.Errorf("byte %d (%q) changed: %v", at, text[at], err)
				if n != nil {
					_ = n.Close()
				}
			}
			if err := os.WriteFile(files[0], text, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		c.start("n1")
		c.must(c.leader(), s.tx(s.create("more")))
	})
}

// If a committed entry cannot be read while the node runs, the node stops. It neither panics nor
// skips the entry.
func TestLogThatGoesBadWhileRunning_StopsTheNode(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) { cfg.logCacheBytes = -1 }) // what is applied is read from disk
		s := c.session()
		c.must(c.leader(), s.tx(s.create("a")))
		f := c.follower()
		// The entry is stored correctly and damaged before it is applied.
		bad := errors.New("spoiled")
		c.onStep(f.cfg.ID, "log.read", func() error { return fmt.Errorf("%w: %w", bad, fs.ErrCorrupt) })
		c.must(c.leader(), s.tx(s.create("b")))
		select {
		case err := <-f.Failed():
			if !errors.Is(err, bad) || !strings.Contains(err.Error(), "delete that directory") {
				t.Errorf("stopped with %v", err)
			}
		case <-time.After(10 * time.Second):
			t.Fatal("the node has not stopped")
		}
		if _, err := f.Getattr(c.ctx(), fs.RootIno); err == nil {
			t.Error("a stopped node answers")
		}
		c.must(c.leader(), s.tx(s.create("c"))) // the others go on
	})
}

func TestSecondProcess_IsTold(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		if _, err := c.open("n1"); !errors.Is(err, fs.ErrBusy) {
			t.Errorf("opened twice: %v", err)
		}
	})
}

func TestBootstrap_OnlyWhereThereIsNothing(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		n := c.node("n1")
		if err := n.Bootstrap([]fs.NodeInfo{c.info("n1", "")}, testInit()); !errors.Is(err, fs.ErrExist) {
			t.Errorf("bootstrapped twice: %v", err)
		}
		other := c.start("n2")
		if has, err := other.HasState(); has || err != nil {
			t.Errorf("a new node has a state: %v %v", has, err)
		}
		if err := other.Bootstrap([]fs.NodeInfo{{ID: "n1", Addr: addrOf("n1")}}, testInit()); !errors.Is(err, fs.ErrInvalid) {
			t.Errorf("bootstrapped others: %v", err)
		}
	})
}

// The file with the cluster's id has no checksum, but the state has one.
func TestFlippedBitInTheClusterID_IsCorrected(t *testing.T) {
	simnet.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		s := c.session()
		c.must(c.leader(), s.tx(s.create("a")))
		c.converge()
		f := c.follower()
		id, path := f.ClusterID(), filepath.Join(f.cfg.Dir, "cluster")
		c.stop(f.cfg.ID)
		flip(t, path, 7)
		if n := c.start(f.cfg.ID); n.ClusterID() != id {
			t.Errorf("the node belongs to cluster %s, not %s", n.ClusterID(), id)
		}
		if text, err := os.ReadFile(path); err != nil || string(text) != id+"\n" {
			t.Errorf("the file contains %q, %v", text, err)
		}
	})
}
