package storage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"dfs/blob"
	"dfs/blob/replica"
	"dfs/fs"
	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
)

// Client is the way of one process to all nodes.
type Client struct {
	*replica.Set
	s           *Nodes
	conn        *cluster.Conn
	link        *cluster.Link
	nodes       []fs.NodeInfo
	minReplicas int
}

// Dial returns the Client of a mount, which is closed when ctx ends.
func (s *Nodes) Dial(ctx context.Context, conn *cluster.Conn, link *cluster.Link) *Client {
	c := s.newClient(conn, link, nil)
	context.AfterFunc(ctx, func() { must.Do(c.Close()) })
	return c
}

// newClient returns a Client that reaches the store of own without the network. own may be nil.
func (s *Nodes) newClient(conn *cluster.Conn, link *cluster.Link, own *process) *Client {
	e := s.Announce()
	c := &Client{s: s, conn: conn, link: link, nodes: e.Nodes, minReplicas: e.MinReplicas}
	shuffle := func(list []fs.NodeInfo) []fs.NodeInfo {
		s.Dice("order").Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
		return list
	}
	c.Set = must.Get(replica.NewSet(replica.Config{Replicas: cluster.Replicas, WriteOrder: shuffle, ReadOrder: shuffle,
		Nodes: func() []fs.NodeInfo { return c.nodes }, MinReplicas: func() int { return c.minReplicas },
		Open: func(n fs.NodeInfo) (blob.Store, error) {
			if own != nil && n.ID == own.id {
				return watchedStore{own.store, own}, nil
			}
			return &remote{c, n.ID}, nil
		}}))
	return c
}

// Update replaces the list of nodes.
func (c *Client) Update(nodes []fs.NodeInfo, minReplicas int) {
	c.nodes, c.minReplicas = nodes, minReplicas
}

// watchedStore tells the keeper of the damage that readers find.
type watchedStore struct {
	blob.Store
	p *process
}

func isDamage(err error) bool { return errors.Is(err, fs.ErrCorrupt) || errors.Is(err, fs.ErrNotExist) }

func (w watchedStore) Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	r, err := w.Store.Get(ctx, info, off, n)
	if isDamage(err) {
		w.p.keeper.Suspect(info.ID)
	}
	return r, err
}

// remote is a node behind the network. It does what package blobrpc does.
type remote struct {
	c  *Client
	to fs.NodeID
}

var errDown = fmt.Errorf("the node is down: %w", fs.ErrUnavailable)

// lateMax is for how long a node goes on with a request whose caller has given up.
const lateMax = 300 * time.Millisecond

// call makes one request. about is for the transcript.
func call[T, About any](ctx context.Context, r *remote, name string, about About,
	serve func(context.Context, *process) (T, error)) (T, error) {
	s := r.c.s
	value, err := cluster.Exchange(ctx, r.c.conn, name, func(context.Context) (none T, _ error) {
		s.called = time.Now()
		n := s.node(r.to)
		if n == nil {
			return none, errDown
		}
		time.Sleep(time.Until(n.link.CutUntil))
		p := n.proc
		if p.ctx.Err() != nil {
			return none, errDown
		}
		serving, cancel := context.WithCancel(p.ctx)
		defer cancel()
		defer context.AfterFunc(ctx, func() { time.AfterFunc(lateMax, cancel) })()
		value, err := serve(serving, p)
		if p.ctx.Err() != nil {
			return none, errDown
		}
		time.Sleep(time.Until(n.link.CutUntil))
		return value, err
	})
	if errors.Is(err, fs.ErrUnavailable) || errors.Is(err, fs.ErrTimeout) {
		r.c.link.BlobFailedAt = time.Now()
	}
	s.Notef(r.c.link.Name, "    %s %v at %s: %v", name, about, r.to, cluster.Verdict(err))
	return value, err
}

// change is call for a request without a result.
func change[About any](ctx context.Context, r *remote, name string, about About,
	serve func(blob.Store, context.Context, About) error) error {
	_, err := call(ctx, r, name, about, func(ctx context.Context, p *process) (struct{}, error) {
		return struct{}{}, serve(p.store, ctx, about)
	})
	return err
}

func (r *remote) Stage(ctx context.Context, tx blob.Tx, b *blob.Blob) ([]fs.NodeID, error) {
	b = &blob.Blob{ID: b.ID, Data: slices.Clone(b.Data), Sums: b.Sums}
	if tx.ID.Session == b.ID.Session {
		r.c.s.written[b.ID] = b.Data
	}
	return call(ctx, r, "Stage", b.ID, func(ctx context.Context, p *process) ([]fs.NodeID, error) {
		began := time.Now()
		voters, err := p.store.Stage(ctx, tx, b)
		if errors.Is(err, fs.ErrNoSpace) {
			p.checkFull(began)
		}
		return voters, err
	})
}

// Stage notes a lack of space, which may cost the mount its data.
func (c *Client) Stage(ctx context.Context, tx blob.Tx, b *blob.Blob) ([]fs.NodeID, error) {
	voters, err := c.Set.Stage(ctx, tx, b)
	if errors.Is(err, fs.ErrNoSpace) {
		if time.Since(c.link.FullAt) > cluster.FullAfter {
			c.link.FullSince = time.Now()
		}
		c.link.FullAt, c.link.NoSpaceAt = time.Now(), time.Now()
		c.link.Refused()
	}
	return voters, err
}

func (r *remote) Get(ctx context.Context, of *fs.BlobInfo, off, n uint32) (*blob.Range, error) {
	info, ownCopy := new(*of), blob.WantsOwnCopy(ctx)
	_, isCut := blob.FileRefOf(ctx)
	got, err := call(ctx, r, "Get", info.ID, func(ctx context.Context, p *process) (*blob.Range, error) {
		if ownCopy {
			ctx = blob.WithOwnCopy(ctx)
		}
		got, err := watchedStore{p.store, p}.Get(ctx, info, off, n)
		if isDamage(err) && !ownCopy {
			if computed, failed := p.keeper.Compute(ctx, info, off, n); !errors.Is(failed, fs.ErrNotExist) {
				return computed, failed
			}
		}
		return got, err
	})
	if err == nil && isCut {
		got = got.Cut(off, n)
	}
	return got, err
}

func (r *remote) Do(ctx context.Context, t *blob.Task) (*blob.TaskResult, error) {
	return call(ctx, r, "Do", t, func(ctx context.Context, p *process) (*blob.TaskResult, error) { return p.keeper.Do(ctx, t) })
}

func (r *remote) Commit(ctx context.Context, ids []fs.BlobID) error {
	return change(ctx, r, "Commit", slices.Clone(ids), blob.Store.Commit)
}

func (r *remote) Drop(ctx context.Context, staged []blob.Staged) error {
	return change(ctx, r, "Drop", slices.Clone(staged), blob.Store.Drop)
}

func (r *remote) Delete(ctx context.Context, ids []fs.BlobID) error {
	return change(ctx, r, "Delete", slices.Clone(ids), blob.Store.Delete)
}

func (r *remote) List(ctx context.Context, after fs.BlobID, limit int) ([]blob.Entry, error) {
	return call(ctx, r, "List", after, func(ctx context.Context, p *process) ([]blob.Entry, error) {
		return p.store.List(ctx, after, limit)
	})
}

func (r *remote) Usage(ctx context.Context) (blob.Usage, error) {
	return call(ctx, r, "Usage", "", func(ctx context.Context, p *process) (blob.Usage, error) { return p.store.Usage(ctx) })
}
