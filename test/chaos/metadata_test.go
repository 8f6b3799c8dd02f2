package chaos

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"dfs/fs/durable"
	"dfs/fs/keyring"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage"
	"dfs/test/dice"
	"dfs/test/harness"
	"dfs/test/must"
)

// TestPowerCut_LeavesTheStateAfterAnEntry cuts the power of a disk on which a process keeps the metadata
// of a node, or kills the process only. Nodes need minutes of work to fill a memtable; here it takes a
// fraction of a second. The next process must find the state as it was after one of the log entries.
func TestPowerCut_LeavesTheStateAfterAnEntry(t *testing.T) {
	t.Parallel()
	mustRun(t)
	chosen := cmp.Or(*seed, dice.Rand().Uint64())
	t.Logf("seed %d", chosen)
	chance := rand.New(rand.NewPCG(chosen, 0))
	disk, notes := harness.NewDisk(t, diskBytes), filepath.Join(t.TempDir(), "notes")
	starts, cuts := cmp.Or(*cycles, 6), 0
	for i := range starts {
		if i%20 == 0 { // otherwise each start would take longer than the one before
			keys := filepath.Join(disk.Dir, keysDir)
			err := errors.Join(os.RemoveAll(filepath.Join(disk.Dir, "meta")), os.RemoveAll(keys), os.WriteFile(notes, nil, 0o600))
			if chance.IntN(2) == 0 {
				err = errors.Join(err, os.Mkdir(keys, 0o700))
			}
			if err := errors.Join(err, durable.SyncDir(disk.Dir)); err != nil {
				t.Fatal(err)
			}
		}
		cmd := exec.Command("/proc/self/exe", disk.Dir, notes)
		cmd.Env = append(os.Environ(), jobEnv+"=metadata")
		var out bytes.Buffer
		cmd.Stderr = &out
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		ended := make(chan error, 1)
		go func() { ended <- cmd.Wait() }()
		select {
		case err := <-ended:
			t.Fatalf("after %d power cuts and kills: %v: %s", i, err, out.String())
		case <-time.After(time.Duration(chance.Int64N(int64(3 * time.Second)))):
		}
		powerCut := chance.IntN(4) > 0
		if powerCut {
			freeze(t, cmd.Process)
			disk.WriteBack()
			disk.CutPower()
			cuts++
		}
		_ = cmd.Process.Kill()
		<-ended
		if out.Len() > 0 {
			t.Fatalf("after %d power cuts and kills: %s", i, out.String())
		}
		if powerCut {
			disk.RestorePower()
		}
	}
	report, err := os.ReadFile(notes)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d power cuts, and %d times only the process was killed; the last starts:\n%s", cuts, starts-cuts, report)
}

// freeze stops all threads of a process. Otherwise one of them could notice that the disk has failed.
func freeze(t *testing.T, p *os.Process) {
	t.Helper()
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	must.Eventually(t, time.Minute, func() error {
		threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", p.Pid))
		for _, thread := range threads {
			status, err := os.ReadFile(thread)
			if err == nil && !bytes.Contains(status, []byte("\nState:\tT")) {
				return fmt.Errorf("%s has not stopped", thread)
			}
		}
		return err
	})
}

const (
	metadataKeys  = 4000
	largeEvery    = 701  // entries; a large value is in Badger's value log
	tornEvery     = 2503 // the same for a change that needs several Badger transactions
	metadataGroup = 16   // entries that are written together
	persistEvery  = 4000 // entries
	compactEvery  = 9000
)

// changesAt calls change for the keys that a log entry changes.
func changesAt(index uint64, change func(key int, removed bool)) {
	if index%tornEvery == 0 {
		for key := range metadataKeys {
			change(key, false)
		}
		return
	}
	chance := rand.New(rand.NewPCG(index, 1))
	for range 1 + chance.IntN(3) {
		change(chance.IntN(metadataKeys), chance.IntN(4) == 0)
	}
}

// valueAt returns the value that a log entry gives to a key.
func valueAt(index uint64, key int) []byte {
	size := 100 + int(index*7919+uint64(key)*104729)%1500
	if index%largeEvery == 0 {
		size += 200 << 10
	}
	return bytes.Repeat(fmt.Appendf(nil, "%d/%d ", index, key), size/8)
}

func keyName(key int) []byte { return fmt.Appendf(nil, "%05d", key) }

// metadataJob checks the metadata of a node in dir, and changes it until it is killed. It notes outside
// of the disk what must not be lost.
func metadataJob(dir, notes string) error {
	failed := make(chan error, 1)
	s, err := openMetadata(dir, func(err error) {
		select {
		case failed <- err:
		default:
		}
	})
	if err != nil {
		return err
	}
	if _, err := s.Recover(); err != nil {
		return err
	}
	n := &metadataNode{Store: s, notes: notes, last: make([]uint64, metadataKeys)}
	if err := n.check(); err != nil {
		return err
	}
	go func() { fmt.Fprintln(os.Stderr, <-failed); os.Exit(1) }()
	return n.work()
}

// keysDir has the keys with which the metadata is encrypted. It is not encrypted without that directory.
const keysDir = "keys"

func openMetadata(dir string, fail func(error)) (*storage.Store, error) {
	var keys *keyring.Keys
	if _, err := os.Stat(filepath.Join(dir, keysDir)); err == nil {
		if keys, err = keyring.Open(filepath.Join(dir, keysDir), []keyring.Master{{1}}); err != nil {
			return nil, err
		}
	}
	s, err := storage.Open(storage.Config{Dir: filepath.Join(dir, "meta"), Keys: keys, Logger: slog.New(slog.DiscardHandler),
		MemtableBytes: 1 << 20, SegmentBytes: 1 << 20, Fail: fail})
	if err != nil {
		return nil, err
	}
	return s, s.Log.SetUint64([]byte("CurrentTerm"), 1)
}

type metadataNode struct {
	*storage.Store
	notes string
	last  []uint64 // by key: the entry that has changed it last; 0: the key does not exist
}

// apply notes in n.last what an entry changes.
func (n *metadataNode) apply(index uint64) {
	changesAt(index, func(key int, removed bool) {
		if n.last[key] = index; removed {
			n.last[key] = 0
		}
	})
}

func (n *metadataNode) note(what string, index uint64) error {
	f, err := os.OpenFile(n.notes, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, what, index)
	return errors.Join(err, f.Close())
}

// check compares the state with what the entries up to the applied index have written.
func (n *metadataNode) check() error {
	applied := n.State.Applied()
	noted, err := os.ReadFile(n.notes)
	if err != nil {
		return err
	}
	must, torn := uint64(0), uint64(0)
	for line := range strings.Lines(string(noted)) {
		what, number, _ := strings.Cut(strings.TrimSpace(line), " ")
		index, err := strconv.ParseUint(number, 10, 64)
		if err != nil {
			return err
		}
		switch what {
		case "persisted":
			must = max(must, index)
		case "torn":
			torn = max(torn, index)
		case "found":
			must, torn = min(must, index), min(torn, index)
		}
	}
	if applied < must && !(applied == 0 && torn > must) {
		return fmt.Errorf("the state ends at entry %d, but it was persisted up to entry %d", applied, must)
	}
	for i := uint64(1); i <= applied; i++ {
		n.apply(i)
	}
	snap, err := n.State.Read()
	if err != nil {
		return err
	}
	defer snap.Close()
	found := make([]uint64, metadataKeys)
	err = snap.Reader().Scan([]byte{0}, []byte{0xff}, func(name, value []byte) bool {
		key, _ := strconv.Atoi(string(name))
		found[key] = n.last[key]
		if n.last[key] == 0 || !bytes.Equal(value, valueAt(n.last[key], key)) {
			found[key] = 1 << 63
		}
		return true
	})
	if err != nil {
		return err
	}
	if !slices.Equal(found, n.last) {
		for key := range found {
			if found[key] != n.last[key] {
				return fmt.Errorf("the state ends at entry %d, but key %d is missing or has another value than entry %d has written", applied, key, n.last[key])
			}
		}
	}
	if err := snap.Dump(io.Discard); err != nil {
		return err
	}
	return n.note("found", applied)
}

// work writes log entries and applies them, until the process is killed.
func (n *metadataNode) work() error {
	for {
		from := n.State.Applied() + 1
		if err := n.group(from, from+metadataGroup-1); err != nil {
			return err
		}
		if from/persistEvery != (from+metadataGroup)/persistEvery {
			go n.background(func() error {
				snap, err := n.State.Read()
				if err != nil {
					return err
				}
				defer snap.Close()
				if err := snap.Persist(context.Background()); err != nil {
					return err
				}
				return n.note("persisted", snap.Index)
			})
		}
		if from/compactEvery != (from+metadataGroup)/compactEvery {
			go n.background(func() error { return n.State.Compact(context.Background()) })
		}
	}
}

func (n *metadataNode) background(do func() error) {
	if err := do(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// group writes entries to the log, and then their changes to the state.
func (n *metadataNode) group(from, to uint64) error {
	last, err := n.Log.LastIndex()
	if err != nil {
		return err
	}
	var entries []*raft.Log
	o := state.NewOverlay(state.NewMemory())
	for i := from; i <= to; i++ {
		if i > last {
			entries = append(entries, &raft.Log{Index: i, Term: 1, Type: raft.LogCommand, Data: []byte("entry")})
		}
		n.apply(i)
		changesAt(i, func(key int, _ bool) {
			if err == nil && n.last[key] == 0 {
				err = o.Delete(keyName(key))
			} else if err == nil {
				err = o.Set(keyName(key), valueAt(n.last[key], key))
			}
		})
		if i%tornEvery == 0 {
			err = errors.Join(err, n.note("torn", i))
		}
	}
	if err := errors.Join(err, n.Log.StoreLogs(entries)); err != nil {
		return err
	}
	return n.State.Write(o, storage.Position{Index: to, Term: 1}, nil)
}

// A process is killed while it writes to the log, before it syncs the entries. The next one finds them
// and treats them as synced. So they must survive a power cut from then on.
func TestPowerCut_KeepsEntriesThatAnotherProcessHasNotSynced(t *testing.T) {
	t.Parallel()
	mustRun(t)
	disk, notes := harness.NewDisk(t, diskBytes), filepath.Join(t.TempDir(), "notes")
	s, err := openMetadata(disk.Dir, func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	entry := &raft.Log{Index: 1, Term: 1, Type: raft.LogCommand, Data: []byte("entry")}
	if err := errors.Join(s.Log.StoreLog(entry), s.Close()); err != nil {
		t.Fatal(err)
	}
	segments, err := filepath.Glob(filepath.Join(disk.Dir, "meta", "wal", "*.wal"))
	if err != nil || len(segments) != 1 {
		t.Fatal(segments, err)
	}
	content, err := os.ReadFile(segments[0])
	if err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(segments[0], os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	const header = 32 // of the segment
	_, err = f.WriteAt(make([]byte, len(content)-header), header)
	err = errors.Join(err, f.Sync())
	_, errAgain := f.WriteAt(content, 0)
	if err := errors.Join(err, errAgain, f.Close()); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("/proc/self/exe", disk.Dir, notes)
	cmd.Env, cmd.Stderr = append(os.Environ(), jobEnv+"=open"), os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	must.Eventually(t, time.Minute, func() error { _, err := os.Stat(notes); return err })
	freeze(t, cmd.Process)
	disk.CutPower()
	_ = cmd.Process.Kill() // it cannot have ended
	_ = cmd.Wait()         // it was killed
	disk.RestorePower()
	if s, err = openMetadata(disk.Dir, func(err error) { t.Error(err) }); err != nil {
		t.Fatal(err)
	}
	if last, err := s.Log.LastIndex(); err != nil || last != 1 {
		t.Errorf("the log ends at entry %d, want 1 (%v)", last, err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

// openJob opens the metadata, says so, and waits until it is killed.
func openJob(dir, notes string) error {
	if _, err := openMetadata(dir, func(error) {}); err != nil {
		return err
	}
	if err := os.WriteFile(notes, nil, 0o600); err != nil {
		return err
	}
	time.Sleep(time.Hour)
	return nil
}
