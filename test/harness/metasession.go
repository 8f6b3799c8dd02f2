package harness

import (
	"context"
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"dfs/blob"
	"dfs/blob/blobrpc"
	"dfs/cluster"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
	"dfs/test/must"
)

// MetaSession is a session of a client that sends its own transactions to the cluster, as a mount
// does. It can put thousands of operations into one, so it makes many files much faster than a
// program on a mount. Only one goroutine may use it.
type MetaSession struct {
	*metarpc.Client
	fs.Session
	t    testing.TB
	seq  uint64
	inos fs.InoRange // allocated and not used yet
}

// OpenMetaSession opens a session at the nodes with these RPC addresses, separated by commas. It
// ends with the test.
func OpenMetaSession(t testing.TB, addrs string) *MetaSession {
	t.Helper()
	meta := DialMeta(t, addrs)
	s, err := meta.OpenSession(t.Context(), fs.Mount{Host: "test", PID: os.Getpid(), Path: "transactions"})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		keepAlive(ctx, meta, s)
	}()
	t.Cleanup(func() {
		stop()
		<-done
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		_ = meta.CloseSession(ctx, s) // fails if the cluster has ended already
	})
	return &MetaSession{Client: meta, Session: s, t: t}
}

// keepAlive sends keepalives for a session to the current leader until ctx ends.
func keepAlive(ctx context.Context, meta fs.Meta, s fs.Session) {
	for ctx.Err() == nil {
		line, err := meta.Attach(ctx, s, fs.Held{})
		if err != nil {
			continue // Attach has its own timeout
		}
		for seq := uint64(1); err == nil; seq++ {
			if err = line.Send(fs.Keepalive{Seq: seq}); err != nil {
				break
			}
			select {
			case <-ctx.Done():
				err = ctx.Err()
			case <-time.After(time.Second):
			}
		}
		_ = line.Close() // the result does not matter
	}
}

// NewIno returns an inode number for a new file.
func (m *MetaSession) NewIno() fs.Ino {
	m.t.Helper()
	if m.inos.N == 0 {
		var err error
		if m.inos, err = m.AllocInos(m.t.Context(), m.Session, fs.InoRangeMax); err != nil {
			m.t.Fatal(err)
		}
	}
	ino := m.inos.From
	m.inos.From++
	m.inos.N--
	return ino
}

// Do carries out operations in one transaction.
func (m *MetaSession) Do(ops ...fs.Op) {
	m.t.Helper()
	m.commit(m.begin(ops...))
}

// StoreSmallBlobs writes a file of n blobs with 100 bytes each, on the nodes that place returns. It may
// be called once.
func (m *MetaSession) StoreSmallBlobs(n int, place func(i int) []*Node) {
	const length, perTx = 100, 250
	dialer := cluster.NewDialer(cluster.DialerConfig{})
	defer dialer.Close()
	ino := m.NewIno()
	m.Do(&fs.Create{Parent: fs.RootIno, Name: "small blobs", Ino: ino, Type: fs.TypeRegular})
	for from := 0; from < n; from += perTx {
		write := &fs.Write{Ino: ino}
		tx := m.begin(write)
		var staging errgroup.Group
		staging.SetLimit(blobrpc.ConcurrentCalls)
		for i := from; i < min(from+perTx, n); i++ {
			b := blob.New(fs.BlobID{Session: m.Session.ID, Counter: uint64(i + 1)}, make([]byte, length))
			var on []fs.NodeID
			for _, node := range place(i) {
				on = append(on, fs.NodeID(node.Name))
				staging.Go(func() error {
					conn, err := dialer.DialGRPC(node.RPC)
					if err == nil {
						_, err = blobrpc.NewClient(conn, fs.NodeID(node.Name)).Stage(m.t.Context(), blob.Tx{ID: tx.ID, Epoch: m.Epoch}, b)
					}
					return err
				})
			}
			tx.Blobs, tx.Replicas = append(tx.Blobs, b.Info(on)), len(on)
			write.Extents = append(write.Extents, fs.Extent{Off: uint64(i) * length, Len: length, Blob: b.ID})
		}
		if err := staging.Wait(); err != nil {
			m.t.Fatal(err)
		}
		m.commit(tx)
	}
}

func (m *MetaSession) begin(ops ...fs.Op) *fs.Tx {
	m.seq++
	return &fs.Tx{ID: fs.TxID{Session: m.Session.ID, Seq: m.seq}, Epoch: m.Epoch, Done: m.seq, Ops: ops}
}

func (m *MetaSession) commit(tx *fs.Tx) {
	m.t.Helper()
	if r, err := m.Commit(m.t.Context(), tx); err != nil || r.Err != fs.CodeOK {
		m.t.Fatal(r, err)
	}
}

// DialMeta returns a client of the nodes with these RPC addresses. The test's cleanup closes it.
func DialMeta(t testing.TB, addrs string) *metarpc.Client {
	t.Helper()
	meta, disconnect, err := connect(addrs, 0, false)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(disconnect)
	return meta
}

// EndSession has the leader end the session of a mount that is stopped meanwhile, and waits for the
// next session. It works only without TLS.
func (m *Mount) EndSession() { m.EndSessionAnd(func() {}) }

// EndSessionAnd is EndSession that calls meanwhile before the mount continues.
func (m *Mount) EndSessionAnd(meanwhile func()) {
	t := m.cluster.t
	t.Helper()
	old := m.sessionAfter(0)
	m.Signal(syscall.SIGSTOP)
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	err := DialMeta(t, m.cluster.Addrs()).CloseSession(ctx, old)
	if err == nil {
		meanwhile()
	}
	m.Signal(syscall.SIGCONT)
	must.Succeed(t, err)
	m.sessionAfter(old.ID)
}

// sessionAfter waits until the mount has a later session than old.
func (m *Mount) sessionAfter(old fs.SessionID) (found fs.Session) {
	must.Eventually(m.cluster.t, 30*time.Second, func() error {
		status, err := m.cluster.Status()
		if err != nil {
			return err
		}
		for _, s := range status.Sessions {
			if found = s.Session; s.Mount.Path == m.Dir && s.ID > old {
				return nil
			}
		}
		return fmt.Errorf("%s has no session after %d", m.Dir, old)
	})
	return found
}

// MountThatSaves is Mount for a mount that saves the work of an ended session on the local disk, as
// if the cluster had refused it.
func (c *Cluster) MountThatSaves(flags ...string) *Mount {
	c.t.Helper()
	return c.MountWith([]string{"DFS_FAILPOINTS=deliver.decide.before=refuse"}, flags...)
}
