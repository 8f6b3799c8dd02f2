package blobrpc_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"google.golang.org/grpc"

	"dfs/blob"
	"dfs/blob/blobpb"
	"dfs/blob/blobrpc"
	"dfs/blob/blobtest"
	"dfs/blob/memstore"
	"dfs/cluster/rpcerr"
	"dfs/fs"
	"dfs/test/must"
)

// chainNode is a node that can be part of a chain.
type chainNode struct {
	*blobrpc.Client
	conn  *grpc.ClientConn
	store *memstore.Store
}

func serveChain(t *testing.T, cfg blobrpc.ServerConfig, members ...*chainNode) *chainNode {
	n := &chainNode{store: memstore.New(memstore.Config{Node: cfg.Node})}
	member := func(id fs.NodeID) (*blobrpc.Client, error) {
		for _, m := range members {
			if m.Node() == id {
				return m.Client, nil
			}
		}
		return nil, fmt.Errorf("no member %s: %w", id, fs.ErrUnavailable)
	}
	n.conn = serve(t, registerFunc(func(r grpc.ServiceRegistrar) {
		blobrpc.NewServer(n.store, cfg).RegisterChain(r, blobrpc.ChainConfig{Member: member})
	}), bulk())
	n.Client = blobrpc.NewClient(n.conn, cfg.Node)
	return n
}

type registerFunc func(grpc.ServiceRegistrar)

func (f registerFunc) Register(r grpc.ServiceRegistrar) { f(r) }

func (n *chainNode) stage(t *testing.T, b *blob.Blob, source fs.NodeID) error {
	return n.StageFrom(t.Context(), blobtest.Tx(1, 1), b, source, func(int) {})
}

func (n *chainNode) has(t *testing.T, b *blob.Blob) bool {
	_, err := n.store.Get(t.Context(), new(b.Info(nil)), 0, uint32(len(b.Data)))
	return err == nil
}

func TestStageFrom_GetsBlobsOfEverySizeFromTheStoreOfTheSource(t *testing.T) {
	a := serveChain(t, blobrpc.ServerConfig{Node: "a"})
	b := serveChain(t, blobrpc.ServerConfig{Node: "b"}, a)
	for i, size := range []int{1, blob.ChunkSize, blob.ChunkSize + 1, 5*blob.ChunkSize + 2000, fs.BlobMax} {
		x := sample(uint64(i+1), size)
		if err := errors.Join(a.stage(t, x, ""), b.stage(t, x, "a")); err != nil || !b.has(t, x) {
			t.Errorf("%d bytes: %v", size, err)
		}
	}
}

func TestStageFrom_TellsAFaultOfTheSourceFromItsOwn(t *testing.T) {
	a := serveChain(t, blobrpc.ServerConfig{Node: "a"})
	b := serveChain(t, blobrpc.ServerConfig{Node: "b"}, a)
	x, damaged := sample(1, 100_000), sample(2, 100_000)
	if err := errors.Join(a.stage(t, x, ""), a.stage(t, damaged, "")); err != nil {
		t.Fatal(err)
	}
	a.store.Damage(damaged.ID, 99_000)
	for name, c := range map[string]struct {
		b      *blob.Blob
		source fs.NodeID
		want   error
	}{
		"no member":      {x, "z", blob.ErrSource},
		"missing":        {sample(3, 100), "a", blob.ErrSource},
		"damaged":        {damaged, "a", blob.ErrSource},
		"other bytes":    {blob.New(x.ID, damaged.Data), "a", blob.ErrSource},
		"itself":         {x, "b", fs.ErrInvalid},
		"wrong checksum": {&blob.Blob{ID: x.ID, Data: damaged.Data, Sums: x.Sums}, "", fs.ErrCorrupt},
		"few checksums":  {&blob.Blob{ID: x.ID, Data: x.Data, Sums: x.Sums[:1]}, "", fs.ErrInvalid},
		"too large":      {sample(4, fs.BlobMax+1), "a", fs.ErrTooLarge},
	} {
		if err := b.stage(t, c.b, c.source); !errors.Is(err, c.want) || b.has(t, c.b) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

func TestChainStage_RefusesPiecesThatAreNotWholeChunks(t *testing.T) {
	a, x := serveChain(t, blobrpc.ServerConfig{Node: "a"}), sample(1, 100_000)
	for _, piece := range [][]byte{nil, x.Data[:10], make([]byte, 2*blob.ChunkSize)} {
		stream, err := blobpb.NewChainClient(a.conn).Stage(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		err = errors.Join(stream.Send(&blobpb.ChainRequest{Tx: blobrpc.TxToPB(blobtest.Tx(1, 1)), Id: blobrpc.IDToPB(x.ID),
			Sums: x.Sums, Length: uint32(len(x.Data))}), stream.Send(&blobpb.ChainRequest{Data: piece}))
		for err == nil {
			_, err = stream.Recv()
		}
		if !errors.Is(rpcerr.FromStatus(err), fs.ErrInvalid) {
			t.Errorf("%d bytes: %v", len(piece), err)
		}
	}
}

func TestEachNodeOfAChain_ChecksThatTheWriterMayStage(t *testing.T) {
	a := serveChain(t, blobrpc.ServerConfig{Node: "a"})
	b := serveChain(t, blobrpc.ServerConfig{Node: "b",
		MayStage: func(context.Context, blob.Tx, fs.BlobID) error { return fs.ErrReadOnly }}, a)
	x := sample(1, 100)
	if err := a.stage(t, x, ""); err != nil {
		t.Fatal(err)
	}
	if err := b.stage(t, x, "a"); !errors.Is(err, fs.ErrReadOnly) || b.has(t, x) {
		t.Errorf("stage: %v", err)
	}
	if _, err := b.Announce(t.Context(), blobtest.Tx(1, 1), x.ID, 1); !errors.Is(err, fs.ErrReadOnly) {
		t.Errorf("announce: %v", err)
	}
}

// cannedChain is a node that sends the same replies to each writer, and then ends the stream.
type cannedChain struct {
	blobpb.UnimplementedChainServer
	replies []*blobpb.ChainReply
}

func (c *cannedChain) Register(r grpc.ServiceRegistrar) { blobpb.RegisterChainServer(r, c) }

func (c *cannedChain) Stage(writer blobpb.Chain_StageServer) error {
	_, err := writer.Recv()
	for _, reply := range c.replies {
		err = errors.Join(err, writer.Send(reply))
	}
	return err
}

func TestStageFrom_SucceedsOnlyWithTheVoteOfItsNode(t *testing.T) {
	for want, reply := range map[error]*blobpb.ChainReply{
		fs.ErrUnavailable: {Received: 10}, fs.ErrInternal: {Received: 10, Voters: []string{"other"}},
	} {
		n := &chainNode{Client: blobrpc.NewClient(serve(t, &cannedChain{replies: []*blobpb.ChainReply{reply}}), node)}
		if err := n.stage(t, sample(1, 10), "a"); !errors.Is(err, want) {
			t.Errorf("after the reply %v: %v, want %v", reply, err, want)
		}
	}
}

type idleWorker struct{}

func (idleWorker) Do(context.Context, *blob.Task) (*blob.TaskResult, error) {
	return &blob.TaskResult{}, nil
}

func TestChainOrTask_MeantForAnotherNodeIsRefused(t *testing.T) {
	server := blobrpc.NewServer(discard{}, blobrpc.ServerConfig{Node: node})
	other := &chainNode{Client: blobrpc.NewClient(serve(t, registerFunc(func(r grpc.ServiceRegistrar) {
		server.RegisterChain(r, blobrpc.ChainConfig{})
		server.RegisterWork(r, idleWorker{})
	})), "n2")}
	if err := other.stage(t, sample(1, 10), ""); !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("chain: %v", err)
	}
	if _, err := other.Do(t.Context(), &blob.Task{}); !errors.Is(err, fs.ErrUnavailable) {
		t.Errorf("task: %v", err)
	}
}

func TestStageFrom_ReturnsTheErrorOfTheStore(t *testing.T) {
	a := serveChain(t, blobrpc.ServerConfig{Node: "a"})
	must.Succeed(t, a.stage(t, sample(1, 10), ""))
	if err := a.stage(t, sample(1, 20), ""); !errors.Is(err, fs.ErrInvalid) {
		t.Errorf("another blob with the same id: %v", err)
	}
}

type failingWorker struct{}

func (failingWorker) Do(context.Context, *blob.Task) (*blob.TaskResult, error) {
	return nil, fs.ErrNoSpace
}

func TestTask_ReturnsTheErrorOfTheWorker(t *testing.T) {
	c := blobrpc.NewClient(serve(t, registerFunc(func(r grpc.ServiceRegistrar) {
		blobrpc.NewServer(discard{}, blobrpc.ServerConfig{Node: node}).RegisterWork(r, failingWorker{})
	})), node)
	if _, err := c.Do(t.Context(), &blob.Task{}); !errors.Is(err, fs.ErrNoSpace) {
		t.Errorf("got %v", err)
	}
}

func TestFailedUpload_DoesNotHideTheStoredBlobFromTheNextNode(t *testing.T) {
	a, x := serveChain(t, blobrpc.ServerConfig{Node: "a"}), sample(1, 100)
	if err := a.stage(t, &blob.Blob{ID: x.ID, Data: make([]byte, 100), Sums: x.Sums}, ""); !errors.Is(err, fs.ErrCorrupt) {
		t.Fatalf("a damaged upload: %v", err)
	}
	must.Get(a.store.Stage(t.Context(), blobtest.Tx(1, 1), x))
	must.Succeed(t, serveChain(t, blobrpc.ServerConfig{Node: "b"}, a).stage(t, x, "a"))
}

// With TLS, that is how an older node refuses the unknown call. The writer then uses Stage.
func TestChainThatIsNotPermitted_CountsAsNotSupported(t *testing.T) {
	a := serveChain(t, blobrpc.ServerConfig{Node: "a",
		MayStage: func(context.Context, blob.Tx, fs.BlobID) error { return fs.ErrPermission }})
	if err := a.stage(t, sample(1, 10), ""); !errors.Is(err, fs.ErrNotSupported) {
		t.Errorf("got %v", err)
	}
}
