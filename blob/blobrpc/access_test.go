package blobrpc_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"dfs/blob"
	"dfs/blob/blobrpc"
	"dfs/blob/blobtest"
	"dfs/blob/memstore"
	"dfs/fs"
	"dfs/test/must"
)

// fixedReply is a store that does not check what it returns.
type fixedReply struct {
	blob.Store
	b   *blob.Blob
	err error
}

func (s fixedReply) Get(context.Context, *fs.BlobInfo, uint32, uint32) (*blob.Range, error) {
	return &blob.Range{Data: slices.Clone(s.b.Data), Sums: s.b.Sums}, s.err
}

// mayGet returns a ServerConfig.MayGet with these results.
func mayGet(recorded *fs.BlobInfo, err error) func(context.Context, *blob.FileRef, fs.BlobID, uint32, uint32) (
	*fs.BlobInfo, error) {
	return func(context.Context, *blob.FileRef, fs.BlobID, uint32, uint32) (*fs.BlobInfo, error) {
		return recorded, err
	}
}

func TestRestrictedReader_GetsOnlyItsOwnBytesAndOnlyVerifiedOnes(t *testing.T) {
	b := sample(1, 1000)
	info, claimed := b.Info(nil), fs.BlobInfo{ID: b.ID, Length: 2000}
	damaged := &blob.Blob{Data: make([]byte, 1000), Sums: b.Sums}
	for name, c := range map[string]struct {
		store         fixedReply
		off           uint32
		refusal, want error
	}{
		"allowed":         {store: fixedReply{b: b}},
		"refused":         {store: fixedReply{b: b}, refusal: fs.ErrAccess, want: fs.ErrAccess},
		"beyond the blob": {store: fixedReply{b: b}, off: 995, want: fs.ErrInvalid},
		"damaged":         {store: fixedReply{b: damaged}, want: fs.ErrCorrupt},
		"error":           {store: fixedReply{b: b, err: fmt.Errorf("secret: %w", fs.ErrCorrupt)}, want: fs.ErrCorrupt},
	} {
		server := blobrpc.NewServer(c.store, blobrpc.ServerConfig{Node: node, MayGet: mayGet(&info, c.refusal)})
		r, err := blobrpc.NewClient(serve(t, server), node).Get(t.Context(), &claimed, c.off, 10)
		switch {
		case !errors.Is(err, c.want), err != nil && strings.Contains(err.Error(), "secret"):
			t.Errorf("%s: %v, want %v", name, err, c.want)
		case err == nil && (!bytes.Equal(r.Data, b.Data[:10]) || !slices.Equal(r.Sums, blob.SumsOf(r.Data))):
			t.Errorf("%s: got %d bytes with the checksums %x", name, len(r.Data), r.Sums)
		}
	}
}

func TestFileRef_KeepsEveryField(t *testing.T) {
	ref := blob.FileRef{Session: 1, Epoch: 2, Ino: 3, Off: 4, Index: 5}
	if got := blobrpc.FileRefFromPB(blobrpc.FileRefToPB(ref)); *got != ref {
		t.Errorf("got %+v", got)
	}
}

func TestRefusedStage_DoesNotReachTheStore(t *testing.T) {
	server := blobrpc.NewServer(discard{}, blobrpc.ServerConfig{Node: node,
		MayStage: func(context.Context, blob.Tx, fs.BlobID) error { return fs.ErrReadOnly }})
	_, err := blobrpc.NewClient(serve(t, server), node).Stage(t.Context(), blobtest.Tx(1, 1), sample(1, 10))
	if !errors.Is(err, fs.ErrReadOnly) {
		t.Errorf("got %v", err)
	}
}

func TestSourceOfAChain_ForwardsOnlyToCallersThatMayReadAll(t *testing.T) {
	x := sample(1, 100)
	for name, cfg := range map[string]blobrpc.ServerConfig{
		"refused":    {Node: "a", MayGet: mayGet(nil, fs.ErrAccess)},
		"restricted": {Node: "a", MayGet: mayGet(new(x.Info(nil)), nil)},
	} {
		a := serveChain(t, cfg)
		b := serveChain(t, blobrpc.ServerConfig{Node: "b"}, a)
		must.Succeed(t, a.stage(t, x, ""))
		if err := b.stage(t, x, "a"); !errors.Is(err, blob.ErrSource) || b.has(t, x) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestChecksOfRights_SeeWhatTheCallerAsksFor(t *testing.T) {
	x, tx := sample(1, 100), blob.Tx{ID: fs.TxID{Session: 2, Seq: 3}, Epoch: 4}
	ref := blob.FileRef{Session: 5, Epoch: 6, Ino: 7, Off: 8, Index: 9}
	asked := make(chan string, 10)
	cfg := blobrpc.ServerConfig{Node: "a",
		MayStage: func(_ context.Context, tx blob.Tx, id fs.BlobID) error {
			asked <- fmt.Sprint(tx, id)
			return nil
		},
		MayGet: func(_ context.Context, ref *blob.FileRef, id fs.BlobID, off, n uint32) (*fs.BlobInfo, error) {
			asked <- fmt.Sprint(ref, id, off, n)
			return nil, nil
		}}
	expect := func(call string, want ...any) {
		t.Helper()
		if got := <-asked; got != fmt.Sprint(want...) {
			t.Errorf("%s: asked for %s, want %v", call, got, want)
		}
	}
	a := serveChain(t, cfg)
	plain := blobrpc.NewClient(serve(t, blobrpc.NewServer(a.store, cfg)), "a")
	must.Succeed(t, a.StageFrom(t.Context(), tx, x, "", func(int) {}))
	expect("chain", tx, x.ID)
	if list := must.Get(a.store.List(t.Context(), fs.BlobID{}, 1)); list[0].Tx != tx {
		t.Errorf("the blob is staged under %+v", list[0].Tx)
	}
	must.Get(plain.Stage(t.Context(), tx, x))
	expect("stage", tx, x.ID)
	must.Get(plain.Get(blob.WithFileRef(t.Context(), ref), new(x.Info(nil)), 20, 30))
	expect("get", &ref, x.ID, 20, 30)
	must.Succeed(t, serveChain(t, blobrpc.ServerConfig{Node: "b"}, a).stage(t, x, "a"))
	expect("fetch", (*blob.FileRef)(nil), x.ID, 0, 100)
}

func TestRestrictedReader_NeedsNoChecksumOfTheBlob(t *testing.T) {
	store, b := memstore.New(memstore.Config{Node: node}), sample(1, 1000)
	info := b.Info(must.Get(store.Stage(t.Context(), blobtest.Tx(1, 1), b)))
	c := blobrpc.NewClient(serve(t, blobrpc.NewServer(store, blobrpc.ServerConfig{Node: node, MayGet: mayGet(&info, nil)})), node)
	r, err := c.Get(t.Context(), &fs.BlobInfo{ID: b.ID, Length: 1000}, 5, 10)
	if err != nil || !bytes.Equal(r.Data, b.Data[5:15]) {
		t.Errorf("got %+v, %v", r, err)
	}
}
