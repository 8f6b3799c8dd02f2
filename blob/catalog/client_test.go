package catalog

import (
	"context"
	"errors"
	"net"
	"reflect"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"

	"dfs/blob"
	"dfs/blob/blobpb"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
	"dfs/test/tier"
)

// history is a log, and what nodes have applied of it.
type history struct {
	t    *testing.T
	log  []command.Command
	file fs.Ino // which has the blob
}

// metadata is a Source that has applied a part of a history.
type metadata struct {
	mem   *state.Memory
	at    Position
	hangs chan struct{} // if it is set, View waits until it is closed
	err   error         // of View and Committed
}

func (h *history) upTo(index int, term uint64) *metadata {
	h.t.Helper()
	m := &metadata{mem: state.NewMemory(), at: Position{uint64(index), term}}
	for i, cmd := range h.log[:index] {
		if _, err := state.Apply(m.mem, uint64(i)+1, cmd); err != nil {
			h.t.Fatal(err)
		}
	}
	return m
}

func (m *metadata) View(fn func(state.View, Position) error) error {
	if m.hangs != nil {
		<-m.hangs
	}
	if m.err != nil {
		return m.err
	}
	return fn(state.NewView(m.mem), m.at)
}

func (m *metadata) AppliedNotify() (uint64, <-chan struct{})  { return m.at.Index, nil }
func (m *metadata) Committed(context.Context) (uint64, error) { return m.at.Index, m.err }

// testClient returns a client of nodes a, b, … with these metadata, over gRPC.
func testClient(t *testing.T, seen *Seen, nodes ...*metadata) *Client {
	t.Helper()
	var peers []string
	conns := map[string]grpc.ClientConnInterface{}
	for i, m := range nodes {
		listener, server := bufconn.Listen(1<<20), grpc.NewServer()
		NewServer(m, 10*time.Millisecond).Register(server)
		go func() { _ = server.Serve(listener) }()
		t.Cleanup(server.Stop)
		conn, err := grpc.NewClient("passthrough:node", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		peers = append(peers, string(rune('a'+i)))
		conns[peers[i]] = conn
	}
	return NewClient(seen, func() []string { return peers }, func(addr string) (grpc.ClientConnInterface, error) {
		return conns[addr], nil
	})
}

// newHistory returns a log that ends with the registration of a blob on nodes x and y.
func newHistory(t *testing.T) (*history, fs.BlobInfo) {
	h := &history{t: t, log: []command.Command{
		&command.Init{Cluster: "test", Replicas: 2, MinReplicas: 1, InlineMax: 100, SessionTimeout: 1000},
		&command.PutNode{Node: fs.NodeInfo{ID: "x", Addr: "x"}, Storing: true},
		&command.PutNode{Node: fs.NodeInfo{ID: "y", Addr: "y"}, Storing: true},
		&command.OpenSession{},
	}}
	mem := h.upTo(len(h.log), 1).mem
	sessions, err := state.NewView(mem).Sessions()
	if err != nil || len(sessions) != 1 {
		t.Fatal(sessions, err)
	}
	s := sessions[0]
	info := blob.New(fs.BlobID{Session: s.ID, Counter: 1}, make([]byte, 200)).Info([]fs.NodeID{"x", "y"})
	inos := &command.AllocInos{Session: s.ID, Epoch: s.Epoch, N: 1}
	answer, err := state.Apply(mem, uint64(len(h.log))+1, inos)
	if err != nil {
		t.Fatal(err)
	}
	h.file = answer.Inos.From
	h.log = append(h.log, inos, &command.Tx{Tx: fs.Tx{ID: fs.TxID{Session: s.ID, Seq: 1}, Epoch: s.Epoch, Replicas: 2,
		Blobs: []fs.BlobInfo{info}, Ops: []fs.Op{
			&fs.Create{Parent: fs.RootIno, Name: "file", Ino: answer.Inos.From, Type: fs.TypeRegular},
			&fs.Write{Ino: answer.Inos.From, Extents: []fs.Extent{{Len: 200, Blob: info.ID}}},
		}}})
	return h, info
}

func TestClient_NeverUsesOlderMetadataThanBefore(t *testing.T) {
	h, info := newHistory(t)
	end := len(h.log)
	now, old := h.upTo(end, 1), h.upTo(end-1, 1)
	seen := &Seen{}
	live := &Copies{Node: "x", List: []blob.Entry{{ID: info.ID}}, Committed: 1}

	j, err := testClient(t, seen, now).Judge(t.Context(), live)
	if err != nil || j.Verdicts[0].Action != Keep {
		t.Fatalf("%+v, %v; the node should keep its copy", j, err)
	}
	// By the older metadata, which does not have the blob, the node would drop the copy.
	if j, err := testClient(t, seen, old).Judge(t.Context(), live); !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("a node that is behind has answered %+v, %v", j, err)
	}
	if j, err := testClient(t, seen, old, now).Judge(t.Context(), live); err != nil || j.Verdicts[0].Action != Keep {
		t.Errorf("%+v, %v; the second node should have answered", j, err)
	}
	if _, err := (&Local{Source: old, Seen: seen}).Judge(t.Context(), live); !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("the node's own metadata, which is behind, was used: %v", err)
	}
	// After a recovery of the cluster the index may be lower.
	recovered := h.upTo(end-1, 5<<termBits)
	if j, err := testClient(t, seen, recovered).Judge(t.Context(), live); err != nil || j.At.Recovery() != 5 {
		t.Errorf("%+v, %v; the recovered metadata should be used", j, err)
	}
	if _, err := testClient(t, seen, now).Judge(t.Context(), live); !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("metadata from before the recovery was used: %v", err)
	}
}

// forgetful is a connection to a node that ignores what the client has seen.
type forgetful struct{ grpc.ClientConnInterface }

func (f forgetful) Invoke(ctx context.Context, method string, req, reply any, opts ...grpc.CallOption) error {
	without := proto.Clone(req.(proto.Message)).(*blobpb.JudgeRequest)
	without.Seen = nil
	return f.ClientConnInterface.Invoke(ctx, method, without, reply, opts...)
}

func TestClient_RefusesAReplyFromOlderMetadata(t *testing.T) {
	h, info := newHistory(t)
	now, old := h.upTo(len(h.log), 1), h.upTo(len(h.log)-1, 1)
	c := testClient(t, &Seen{at: now.at}, old)
	dial := c.dial
	c.dial = func(addr string) (grpc.ClientConnInterface, error) {
		conn, err := dial(addr)
		return forgetful{conn}, err
	}
	live := &Copies{Node: "x", List: []blob.Entry{{ID: info.ID}}, Committed: 1}
	if j, err := c.Judge(t.Context(), live); !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("the reply was used: %+v, %v", j, err)
	}
}

// terse is a connection to a node that leaves out the first verdict.
type terse struct{ grpc.ClientConnInterface }

func (c terse) Invoke(ctx context.Context, method string, req, reply any, opts ...grpc.CallOption) error {
	err := c.ClientConnInterface.Invoke(ctx, method, req, reply, opts...)
	if r := reply.(*blobpb.JudgeReply); err == nil {
		r.Verdicts = r.Verdicts[1:]
	}
	return err
}

// The node would apply the verdict of one copy to another.
func TestClient_RefusesAReplyThatLacksAVerdict(t *testing.T) {
	h, info := newHistory(t)
	c := testClient(t, &Seen{}, h.upTo(len(h.log), 1))
	dial := c.dial
	c.dial = func(addr string) (grpc.ClientConnInterface, error) {
		conn, err := dial(addr)
		return terse{conn}, err
	}
	copies := &Copies{Node: "x", List: []blob.Entry{{ID: info.ID}, {ID: fs.BlobID{Session: 9, Counter: 9}}}, Committed: 1}
	if j, err := c.Judge(t.Context(), copies); !errors.Is(err, fs.ErrInternal) {
		t.Errorf("the reply was used: %+v, %v", j, err)
	}
}

func TestClient_AsksAnotherNodeIfOneHangs(t *testing.T) {
	tier.Timing.Test(t)
	h, info := newHistory(t)
	hangs, works := h.upTo(len(h.log), 1), h.upTo(len(h.log), 1)
	hangs.hangs = make(chan struct{})
	defer close(hangs.hangs)
	c := testClient(t, &Seen{}, works)
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	if _, _, err := c.Blob(cancelled, info.ID); err == nil || len(c.avoided) > 0 {
		t.Errorf("%v; after a cancelled call the client avoids %v", err, c.avoided)
	}
	c = testClient(t, &Seen{}, hangs, works)
	for i := range 10 { // only the first call waits
		began := time.Now()
		if b, _, err := c.Blob(t.Context(), info.ID); err != nil || b == nil || b.Sum != info.Sum {
			t.Fatalf("%+v, %v", b, err)
		}
		if took := time.Since(began); i > 0 && took >= peerTimeout {
			t.Errorf("call %d took %v", i+1, took)
		}
	}
}

func TestCatalogs_GiveTheSameAnswers(t *testing.T) {
	h, info := newHistory(t)
	m := h.upTo(len(h.log), 3)
	remote, local := testClient(t, &Seen{}, m), &Local{Source: m, Seen: &Seen{}}
	for _, c := range []Catalog{remote, local} {
		for _, node := range []fs.NodeID{"x", "z"} {
			p, err := c.Expected(t.Context(), node, fs.BlobID{})
			if err != nil || !p.End || p.Examined != 1 || p.Total != 1 || p.Last != info.ID || p.At != m.at ||
				(len(p.Blobs) == 1) != (node == "x") {
				t.Errorf("%T: node %s: %+v, %v", c, node, p, err)
			}
		}
		if b, at, err := c.Blob(t.Context(), info.ID); err != nil || b.Sum != info.Sum ||
			!slices.Equal(b.Replicas, info.Replicas) || b.Stripe != nil || at != m.at {
			t.Errorf("%T: %+v, %v, %v", c, b, at, err)
		}
		if b, _, err := c.Blob(t.Context(), fs.BlobID{Session: 1, Counter: 99}); err != nil || b != nil {
			t.Errorf("%T: an unknown blob is %+v, %v", c, b, err)
		}
		j, err := c.Judge(t.Context(), &Copies{Node: "z", List: []blob.Entry{{ID: info.ID}}, Committed: 1})
		if err != nil || j.Verdicts[0].Action != Surplus || j.Verdicts[0].Blob.Length != info.Length ||
			!j.Verdicts[0].Registered {
			t.Errorf("%T: %+v, %v", c, j, err)
		}
		if index, err := c.Committed(t.Context()); err != nil || index != m.at.Index {
			t.Errorf("%T: %d, %v", c, index, err)
		}
	}
}

func TestAccess_IsCheckedAndRemembered(t *testing.T) {
	h, info := newHistory(t)
	m := h.upTo(len(h.log), 1)
	sessions, err := state.NewView(m.mem).Sessions()
	if err != nil {
		t.Fatal(err)
	}
	s := sessions[0]
	tx := blob.Tx{ID: fs.TxID{Session: s.ID, Seq: 9}, Epoch: s.Epoch}
	file := blob.FileRef{Session: s.ID, Epoch: s.Epoch, Ino: h.file, Off: 50}
	read := &Read{File: file, Blob: info.ID, Off: 50, N: 10}
	stranger := fs.Owner{Name: "stranger", Role: "mount"}

	down := h.upTo(len(h.log), 1)
	client := testClient(t, &Seen{}, down)
	local := &Local{Source: m, Seen: &Seen{}}
	for _, c := range []Catalog{client, local, &Switch{Local: local, HasLocal: func() bool { return true }}} {
		if err := c.MayStage(t.Context(), s.Owner, tx); err != nil {
			t.Errorf("%T: the owner may not stage: %v", c, err)
		}
		if err := c.MayStage(t.Context(), stranger, tx); !errors.Is(err, fs.ErrPermission) {
			t.Errorf("%T: a stranger stages: %v", c, err)
		}
		if err := c.MayStage(t.Context(), s.Owner, blob.Tx{ID: fs.TxID{Session: s.ID + 1, Seq: 1},
			Epoch: s.Epoch}); !errors.Is(err, fs.ErrFenced) {
			t.Errorf("%T: a session that does not exist stages: %v", c, err)
		}
		if g, err := c.MayGet(t.Context(), read); err != nil || !g.Whole || g.Blob.Sum != info.Sum {
			t.Errorf("%T: the owner may not read: %+v, %v", c, g, err)
		}
		wrong := *read
		wrong.File.Off++
		if g, err := c.MayGet(t.Context(), &wrong); !errors.Is(err, fs.ErrAccess) {
			t.Errorf("%T: bytes from another place in the file: %+v, %v", c, g, err)
		}
		foreign := *read
		foreign.Caller = stranger
		if g, err := c.MayGet(t.Context(), &foreign); !errors.Is(err, fs.ErrPermission) {
			t.Errorf("%T: a stranger reads: %+v, %v", c, g, err)
		}
	}
	// The file maps the whole blob, so other ranges need no further call either.
	down.err = fs.ErrUnavailable
	other := *read
	other.File.Off, other.Off, other.N = 100, 100, 100
	if _, err := client.MayGet(t.Context(), &other); err != nil {
		t.Errorf("the client has asked again: %v", err)
	}
	if err := client.MayStage(t.Context(), s.Owner, tx); err != nil {
		t.Errorf("the client has asked again: %v", err)
	}
	other.File.Off++
	if _, err := client.MayGet(t.Context(), &other); !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("the client has not asked for another place in the file: %v", err)
	}
}

func TestOverview_IsTheSameRemotely(t *testing.T) {
	h, _ := newHistory(t)
	h.log = append(h.log, &command.RemoveNode{Node: "y"})
	before, after := h.upTo(len(h.log)-1, 1), h.upTo(len(h.log), 1)
	seen := &Seen{}
	client := testClient(t, seen, after, before)
	for _, m := range []*metadata{before, before, after, after} {
		if after.err = nil; m == before {
			after.err = fs.ErrUnavailable
		}
		want, err := (&Local{Source: m, Seen: &Seen{}}).Overview(t.Context(), "y")
		if err != nil || want.Config == nil || want.Removed != (m == after) {
			t.Fatalf("%+v, %v", want, err)
		}
		client.avoided, client.asked = map[string]time.Time{}, time.Time{} // as after a while
		if got, err := client.Overview(t.Context(), "y"); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	}
}

// Several goroutines ask for the overview at the same time. A revoked certificate must not work again because
// the slower one has asked a node that was behind.
func TestOverview_OfASlowNodeDoesNotReplaceANewerOne(t *testing.T) {
	h, _ := newHistory(t)
	h.log = append(h.log, &command.RevokeCertificate{Name: "stolen"})
	slow, now := h.upTo(len(h.log)-1, 1), h.upTo(len(h.log), 1)
	slow.hangs = make(chan struct{})
	client := testClient(t, &Seen{}, slow, now)
	peers, asked := client.peers(), make(chan struct{})
	client.peers = func() []string { close(asked); return peers[:1] }
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = client.Overview(t.Context(), "y")
	}()
	<-asked
	client.peers = func() []string { return peers[1:] }
	if o, err := client.Overview(t.Context(), "y"); err != nil || len(o.Revoked) != 1 {
		t.Fatalf("%+v, %v", o, err)
	}
	close(slow.hangs)
	<-ended
	if o, err := client.Overview(t.Context(), "y"); err != nil || len(o.Revoked) != 1 {
		t.Errorf("the next overview is %+v, %v", o, err)
	}
}

func TestReadOnlySession_MayNotStage(t *testing.T) {
	h, _ := newHistory(t)
	h.log = append(h.log, &command.OpenSession{Mount: fs.Mount{ReadOnly: true}})
	local := &Local{Source: h.upTo(len(h.log), 1), Seen: &Seen{}}
	tx := blob.Tx{ID: fs.TxID{Session: 2, Seq: 1}, Epoch: fs.Epoch(len(h.log))}
	if err := local.MayStage(t.Context(), fs.Owner{}, tx); !errors.Is(err, fs.ErrReadOnly) {
		t.Errorf("got %v", err)
	}
}

const (
	firstEpoch = 4 // of the session of newHistory
	lastTerm   = 3 // in which catalogs have applied the log
)

// commit appends a transaction of the first session to the log.
func (h *history) commit(blobs []fs.BlobInfo, ops ...fs.Op) {
	h.log = append(h.log, &command.Tx{Tx: fs.Tx{ID: fs.TxID{Session: 1, Seq: uint64(len(h.log))}, Epoch: firstEpoch,
		Replicas: 2, Blobs: blobs, Ops: ops}})
}

// catalogs returns a local and a remote catalog of the whole log.
func (h *history) catalogs() []Catalog {
	m := h.upTo(len(h.log), lastTerm)
	return []Catalog{&Local{Source: m, Seen: &Seen{}}, testClient(h.t, &Seen{}, m)}
}

func TestCatalogs_KnowParityButNoGarbage(t *testing.T) {
	h, info := newHistory(t)
	garbage := fs.BlobInfo{ID: fs.BlobID{Session: 1, Counter: 2}, Length: 1, Replicas: []fs.NodeID{"y"}}
	parity := fs.BlobInfo{ID: fs.BlobID{Session: fs.ParitySession, Counter: 1}, Length: 200, Replicas: []fs.NodeID{"y"}}
	h.commit([]fs.BlobInfo{garbage})
	h.log = append(h.log, &command.RaiseLevel{Level: state.NewestLevel}, &command.MakeStripe{Sums: [][]byte{{7}},
		Data: []command.SetReplicas{{Blob: info.ID, Remove: []fs.NodeID{"y"}}}, Parity: []fs.BlobInfo{parity}})
	info.Replicas = []fs.NodeID{"x"}
	want := &Blob{BlobInfo: parity, Stripe: &Stripe{Data: 1, Blobs: []fs.BlobInfo{info, parity}, Sums: [][]byte{{7}}}}
	for _, c := range h.catalogs() {
		if p, err := c.Expected(t.Context(), "y", fs.BlobID{}); err != nil || len(p.Blobs) != 1 || p.Blobs[0].ID != parity.ID {
			t.Errorf("%T: y should have %+v, %v", c, p, err)
		}
		if b, _, err := c.Blob(t.Context(), parity.ID); err != nil || !reflect.DeepEqual(b, want) {
			t.Errorf("%T: the parity is %+v, %v", c, b, err)
		}
		if b, _, err := c.Blob(t.Context(), garbage.ID); err != nil || b != nil {
			t.Errorf("%T: the garbage is %+v, %v", c, b, err)
		}
	}
}

func TestExpected_ListsEachBlobOnceOverSeveralPages(t *testing.T) {
	h, info := newHistory(t)
	for range pageBlobs {
		info.ID.Counter++
		h.commit([]fs.BlobInfo{info},
			&fs.Write{Ino: h.file, Extents: []fs.Extent{{Off: 200 * info.ID.Counter, Len: 1, Blob: info.ID}}})
	}
	for _, c := range h.catalogs() {
		first := must.Get(c.Expected(t.Context(), "x", fs.BlobID{}))
		second := must.Get(c.Expected(t.Context(), "x", first.Last))
		if len(first.Blobs) != pageBlobs || first.End || len(second.Blobs) != 1 || !second.End {
			t.Errorf("%T: %d blobs, the end: %v; then %+v", c, len(first.Blobs), first.End, second)
		}
	}
}

// The node's own metadata and that of other nodes take turns.
func TestSwitch_NeverGoesBackToOlderMetadata(t *testing.T) {
	h, info := newHistory(t)
	now, old, seen := h.upTo(len(h.log), 1), h.upTo(len(h.log)-1, 1), &Seen{}
	must.Succeed(t, (&Local{Source: now, Seen: seen}).Reach(t.Context(), 0))
	seen.raise(old.at) // a slow reply
	s := &Switch{Local: &Local{Source: old, Seen: seen}, Remote: testClient(t, seen, old, now),
		HasLocal: func() bool { return true }}
	if b, at, err := s.Blob(t.Context(), info.ID); err != nil || b == nil || at != now.at {
		t.Errorf("got %+v at %v, %v", b, at, err)
	}
}

func TestOverview_IsAskedForAgainAfterAWhile(t *testing.T) {
	h, _ := newHistory(t)
	h.log = append(h.log, &command.RaiseLevel{Level: state.NewestLevel}, &command.DrainNode{Node: "x", Drain: true})
	before, after := h.upTo(len(h.log)-1, 1), h.upTo(len(h.log), 1)
	client := testClient(t, &Seen{}, before, after)
	must.Get(client.Overview(t.Context(), "y"))
	before.err, client.asked = fs.ErrUnavailable, client.asked.Add(-overviewFor)
	if o, err := client.Overview(t.Context(), "y"); err != nil || !o.Nodes[0].Draining {
		t.Errorf("got %+v, %v", o, err)
	}
}

// A node without a leader must not keep the client from asking the next one.
func TestCommitted_IsAskedOfANodeThatKnowsIt(t *testing.T) {
	h, _ := newHistory(t)
	cutOff, works := h.upTo(1, 1), h.upTo(len(h.log), 1)
	cutOff.err = fs.ErrUnavailable
	if index, err := testClient(t, &Seen{}, cutOff, works).Committed(t.Context()); err != nil || index != works.at.Index {
		t.Errorf("got %d, %v", index, err)
	}
}

func TestOverview_HasTheZonesAndAllRevokedCertificates(t *testing.T) {
	h, _ := newHistory(t)
	h.log = append(h.log, &command.PutNode{Node: fs.NodeInfo{ID: "x", Zone: "east"}},
		&command.RevokeCertificate{Name: "lost"}, &command.RevokeCertificate{Name: "stolen"})
	for _, c := range h.catalogs() {
		o, err := c.Overview(t.Context(), "y")
		if err != nil || o.Nodes[0].Zone != "east" || !slices.Equal(o.Revoked, []string{"lost", "stolen"}) {
			t.Errorf("%T: %+v, %v", c, o, err)
		}
	}
}
