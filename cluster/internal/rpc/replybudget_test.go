package rpc

import (
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"dfs/cluster/internal/clustertest"
	"dfs/cluster/internal/endpoint"
	"dfs/cluster/pki"
	"dfs/test/must"
)

const getMethod = "/dfs.blob.v1.Blobs/Get"

// requestBlob calls Get and does not read the reply.
func requestBlob(r *badClient) {
	id := r.open(getMethod)
	r.send(id, message(0, nil))
	r.finish(id)
}

// mustGet checks that a peer can get blobs, one after the other.
func (h *testServer) mustGet(t *testing.T, d *Dialer, blobs int) {
	t.Helper()
	conn, err := d.DialGRPC(h.tr.Addr())
	if err != nil {
		t.Fatal(err)
	}
	for range blobs {
		reply := new(wrapperspb.BytesValue)
		if err := conn.Invoke(clustertest.Context(t, 20*time.Second), getMethod, new(wrapperspb.BytesValue), reply,
			grpc.WaitForReady(true)); err != nil || len(reply.GetValue()) != 4<<20 {
			t.Fatalf("a peer that reads its replies got %d bytes, %v", len(reply.GetValue()), err)
		}
	}
}

// If a mount requests a thousand blobs and reads none of them, the node makes only as many replies
// as the mount's budget allows.
func TestThousandUnreadReplies_AreNotMade(t *testing.T) {
	h := newTestServer(t, nil)
	d := h.peer(t, pki.RoleMount, "bad")
	bad := newBadClient(t, d, h.tr.Addr())
	before := clustertest.Heap()
	for range 1000 {
		requestBlob(bad)
	}
	most := int32(budgets[blobReplies].peer / (4 << 20))
	must.Happen(t, 30*time.Second, "some replies are made", func() bool { return h.replies.Load() >= most-1 })
	const others = 20
	// in this time the node could have made more replies for the bad client
	h.mustGet(t, h.peer(t, pki.RoleMount, "good"), others)
	if n := h.replies.Load() - others; n > most {
		t.Errorf("the node made %d replies, want at most %d", n, most)
	}
	if grown := clustertest.Heap() - before; grown > 2*budgets[blobReplies].peer {
		t.Errorf("the heap has grown by %d MiB", grown>>20)
	}
	endpoint.Drop(bad.conn)
	must.Happen(t, 5*time.Second, "the memory is returned when the connection ends", func() bool {
		return h.server.admission.total[blobReplies].TryAcquire(budgets[blobReplies].all)
	})
	h.server.admission.total[blobReplies].Release(budgets[blobReplies].all)
	h.mustGet(t, d, 1)
}

func TestUnreadReply_EndsItsConnection(t *testing.T) {
	h := newTestServer(t, func(in *admission) { in.replyTimeout = 500 * time.Millisecond })
	bad := newBadClient(t, h.peer(t, pki.RoleMount, "bad"), h.tr.Addr())
	requestBlob(bad)
	h.mustServe(t)
	bad.awaitDisconnect(10 * time.Second)
	h.mustLog(t, "the peer did not read a reply in time", "method="+getMethod, `from="mount bad"`)
	must.Happen(t, 5*time.Second, "the memory is returned", func() bool {
		return h.server.admission.total[blobReplies].TryAcquire(budgets[blobReplies].all)
	})
}

// gRPC does not report that it has freed a small buffer. Then endMarker would never return a budget.
func TestEndMarker_IsLargeEnoughForGRPCToFreeIt(t *testing.T) {
	if mem.IsBelowBufferPoolingThreshold(cap(emptyBytes)) {
		t.Errorf("%d bytes are below gRPC's threshold", cap(emptyBytes))
	}
}

func TestWaitingReads_LeaveMemoryForTheFlushThatTheyWaitFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, from := newAdmission(nil), callerFrom(t.Context())
		for range 20 {
			go in.reserveReply(t.Context(), from, "/dfs.meta.v1.Meta/Layout", nil)
		}
		synctest.Wait()
		if _, err := in.reserveReply(clustertest.Context(t, time.Second), from, "/dfs.meta.v1.Meta/Commit", nil); err != nil {
			t.Error(err)
		}
	})
}

type commitRequest []byte

func (r commitRequest) GetCommand() []byte { return r }

func TestLargestCommits_OfOnePeerAreDecodedTwoAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, from, largest := newAdmission(nil), callerFrom(t.Context()), make(commitRequest, receiveMax)
		for i, want := range []bool{true, true, false} {
			_, err := in.reserveReply(clustertest.Context(t, time.Second), from, "/dfs.meta.v1.Meta/Commit", largest)
			if (err == nil) != want {
				t.Errorf("commit %d: %v", i, err)
			}
		}
	})
}
