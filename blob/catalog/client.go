// The simulation is built without gRPC, which takes long to compile.

//go:build !seeded

package catalog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"dfs/blob"
	"dfs/blob/blobpb"
	"dfs/blob/blobrpc"
	"dfs/cluster/rpcerr"
	"dfs/fs"
)

const (
	callTimeout = 10 * time.Second
	// peerTimeout is the time for one peer. It is longer than WaitMax.
	peerTimeout = 3 * time.Second
	// avoidFor is how long a peer that has failed is asked last.
	avoidFor = 10 * time.Second
	// overviewFor is how long an overview is used again.
	overviewFor = time.Second
)

// Client is the Catalog of a node that does not have the metadata. It asks other nodes.
type Client struct {
	seen  *Seen
	peers func() []string
	dial  func(addr string) (grpc.ClientConnInterface, error)

	grants grants

	mu       sync.Mutex
	avoided  map[string]time.Time  // peers that have failed, and until when they are asked last
	overview *blobpb.OverviewReply // the last one
	asked    time.Time             // when the Client asked for it
}

var _ Catalog = (*Client)(nil)

// NewClient returns a Client. peers returns the addresses of the nodes that have the metadata, those
// to ask first at the beginning. dial returns a connection, which the Client does not close.
func NewClient(seen *Seen, peers func() []string, dial func(addr string) (grpc.ClientConnInterface, error)) *Client {
	return &Client{seen: seen, peers: peers, dial: dial, avoided: map[string]time.Time{}}
}

type question struct {
	what    string
	isCheck bool // the reply may be an error such as ErrPermission
}

type peerCall func(context.Context, blobpb.CatalogClient) error

// ask calls one peer after the other, until one responds. It takes at most callTimeout.
func (c *Client) ask(ctx context.Context, q question, call peerCall) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var failed error
	for _, addr := range c.order() {
		err := c.askPeer(ctx, addr, q, call)
		if err == nil || q.isFinal(err) {
			return err
		}
		failed = errors.Join(failed, fmt.Errorf("%s: %w", addr, err))
		if ctx.Err() != nil {
			break
		}
	}
	failed = cmp.Or(failed, fmt.Errorf("no node with the metadata is known: %w", fs.ErrUnavailable))
	return fmt.Errorf("ask a node with the metadata to %s: %w: %w", q.what, fs.ErrUnavailable, failed)
}

func (c *Client) askPeer(ctx context.Context, addr string, q question, call peerCall) error {
	limited, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	conn, err := c.dial(addr)
	if err == nil {
		err = rpcerr.FromStatus(call(limited, blobpb.NewCatalogClient(conn)))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err == nil || q.isFinal(err):
		delete(c.avoided, addr)
	case ctx.Err() == nil: // otherwise the caller has given up
		c.avoided[addr] = time.Now().Add(avoidFor)
	}
	return err
}

// order returns the peers, those that have failed recently last.
func (c *Client) order() []string {
	peers := slices.Clone(c.peers())
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.avoided, func(_ string, until time.Time) bool { return time.Now().After(until) })
	slices.SortStableFunc(peers, func(a, b string) int { return c.avoided[a].Compare(c.avoided[b]) })
	return peers
}

// isFinal reports errors that every other peer would return, too.
func (q question) isFinal(err error) bool {
	if !q.isCheck || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return false
	}
	switch fs.CodeOf(err) {
	case fs.CodeUnavailable, fs.CodeTimeout, fs.CodeClosed, fs.CodeInternal, fs.CodeBusy, fs.CodeNotSupported, fs.CodeCorrupt:
		return false
	}
	return true
}

// askState is ask for a reply that is computed from a state of the metadata. It accepts no state
// older than the one that req names as seen.
func askState[Q interface{ GetSeen() *blobpb.Position }, R interface{ GetAt() *blobpb.Position }](
	ctx context.Context, c *Client, q question,
	method func(blobpb.CatalogClient, context.Context, Q, ...grpc.CallOption) (R, error), req Q,
) (reply R, err error) {
	err = c.ask(ctx, q, func(ctx context.Context, rpc blobpb.CatalogClient) error {
		r, err := method(rpc, ctx, req)
		if err != nil {
			return err
		}
		at := positionFromPB(r.GetAt())
		if at.Before(positionFromPB(req.GetSeen())) {
			return fmt.Errorf("the node has answered from index %d, which is too old: %w", at.Index, fs.ErrUnavailable)
		}
		c.seen.raise(at)
		reply = r
		return nil
	})
	return reply, err
}

func (c *Client) seenPB() *blobpb.Position { return positionToPB(c.seen.Position()) }

// Judge implements Catalog.
func (c *Client) Judge(ctx context.Context, copies *Copies) (*Judgment, error) {
	req := &blobpb.JudgeRequest{Seen: c.seenPB(), Node: string(copies.Node), Committed: copies.Committed,
		RecompressedAfter: copies.RecompressedAfter}
	for _, e := range copies.List { // the server needs neither the length nor the checksum
		req.Copies = append(req.Copies, blobrpc.EntryToPB(blob.Entry{ID: e.ID, Staged: e.Staged, Tx: e.Tx}))
	}
	reply, err := askState(ctx, c, question{what: "judge copies of blobs"}, blobpb.CatalogClient.Judge, req)
	if err != nil {
		return nil, err
	}
	if len(reply.Verdicts) != len(copies.List) {
		return nil, fmt.Errorf("%d verdicts for %d copies: %w", len(reply.Verdicts), len(copies.List), fs.ErrInternal)
	}
	return &Judgment{At: positionFromPB(reply.At), Verdicts: convert(reply.Verdicts, verdictFromPB),
		Recompressed: convert(reply.Recompressed, blobrpc.IDFromPB), RecompressedUntil: reply.RecompressedUntil}, nil
}

// Expected implements Catalog.
func (c *Client) Expected(ctx context.Context, node fs.NodeID, after fs.BlobID) (*Page, error) {
	req := &blobpb.ExpectedRequest{Seen: c.seenPB(), Node: string(node), After: blobrpc.IDToPB(after)}
	r, err := askState(ctx, c, question{what: "list the blobs of this node"}, blobpb.CatalogClient.Expected, req)
	if err != nil {
		return nil, err
	}
	p := &Page{At: positionFromPB(r.At), Blobs: convert(r.Blobs, blobrpc.InfoFromPB), Last: blobrpc.IDFromPB(r.Last),
		Examined: r.Examined, Total: r.Total, End: r.End}
	if !p.End && !after.Less(p.Last) {
		return nil, fmt.Errorf("the list of blobs does not continue after %s: %w", after, fs.ErrInternal)
	}
	return p, nil
}

// Blob implements Catalog.
func (c *Client) Blob(ctx context.Context, id fs.BlobID) (*Blob, Position, error) {
	req := &blobpb.BlobRequest{Seen: c.seenPB(), Id: blobrpc.IDToPB(id)}
	r, err := askState(ctx, c, question{what: "describe blob " + id.String()}, blobpb.CatalogClient.Blob, req)
	if err != nil {
		return nil, Position{}, err
	}
	return blobFromPB(r), positionFromPB(r.At), nil
}

// Committed implements Catalog.
func (c *Client) Committed(ctx context.Context) (index uint64, err error) {
	q := question{what: "find out how much of the log is committed"}
	err = c.ask(ctx, q, func(ctx context.Context, rpc blobpb.CatalogClient) error {
		reply, err := rpc.Committed(ctx, &blobpb.Empty{})
		index = reply.GetIndex()
		return err
	})
	return index, err
}

// MayStage implements Catalog. The permission holds for grantFor.
func (c *Client) MayStage(ctx context.Context, caller fs.Owner, tx blob.Tx) error {
	key := stageKey{caller, tx.ID.Session, tx.Epoch}
	if _, ok := c.grants.get(key); ok {
		return nil
	}
	req := &blobpb.MayStageRequest{Seen: c.seenPB(), Caller: callerToPB(caller), Tx: blobrpc.TxToPB(tx)}
	_, err := askState(ctx, c, question{"check a session", true}, blobpb.CatalogClient.MayStage, req)
	if err == nil {
		c.grants.put(key, nil)
	}
	return err
}

// MayGet implements Catalog. The permission holds for grantFor.
func (c *Client) MayGet(ctx context.Context, r *Read) (*Grant, error) {
	whole, part := readKeys(r)
	for _, key := range []Read{whole, part} {
		if g, ok := c.grants.get(key); ok {
			return g.(*Grant), nil
		}
	}
	req := &blobpb.MayGetRequest{Seen: c.seenPB(), Caller: callerToPB(r.Caller), Id: blobrpc.IDToPB(r.Blob),
		Off: r.Off, N: r.N, Claim: blobrpc.FileRefToPB(r.File)}
	reply, err := askState(ctx, c, question{"check access to a file", true}, blobpb.CatalogClient.MayGet, req)
	if err != nil {
		return nil, err
	}
	g := &Grant{Blob: blobrpc.InfoFromPB(reply.GetBlob()), Whole: reply.GetWhole()}
	if g.Whole {
		part = whole
	}
	c.grants.put(part, g)
	return g, nil
}

// Overview implements Catalog. The reply is short if nothing has changed since the last one.
func (c *Client) Overview(ctx context.Context, node fs.NodeID) (*Overview, error) {
	now := time.Now()
	c.mu.Lock()
	last, age := c.overview, now.Sub(c.asked)
	c.mu.Unlock()
	if last != nil && age < overviewFor {
		return overviewFromPB(last), nil
	}
	req := &blobpb.OverviewRequest{Seen: c.seenPB(), Node: string(node), Version: last.GetVersion()}
	reply, err := askState(ctx, c, question{what: "describe the cluster"}, blobpb.CatalogClient.Overview, req)
	if err != nil {
		return nil, err
	}
	if last != nil && reply.Version == last.Version {
		same := proto.CloneOf(last)
		same.At, reply = reply.At, same
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.overview != nil && positionFromPB(reply.At).Before(positionFromPB(c.overview.At)) {
		return overviewFromPB(c.overview), nil // another call has got a newer one meanwhile
	}
	c.overview, c.asked = reply, now
	return overviewFromPB(reply), nil
}
