package metarpc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"dfs/fs"
	"dfs/raftmeta/metapb"
)

// Admin returns an fs.Admin that asks only the node at addr.
func (c *Client) Admin(addr string) fs.Admin { return &admin{c, []string{addr}} }

// Status implements fs.Admin at the first node that replies, like the methods below.
func (c *Client) Status(ctx context.Context) (*fs.Status, error) { return c.anyNode().Status(ctx) }

// Scrub makes the node at addr begin to check all of its blobs.
func (c *Client) Scrub(ctx context.Context, addr string) error {
	_, err := ask(ctx, &admin{c, []string{addr}}, "scrub", &metapb.Empty{}, noCheck, metapb.ClusterClient.Scrub)
	return err
}

// ChangeDisk changes how the node at addr uses one of its disks.
func (c *Client) ChangeDisk(ctx context.Context, addr, path string, change fs.DiskChange) error {
	req := &metapb.ChangeDiskRequest{Path: path, Change: string(change)}
	_, err := ask(ctx, &admin{c, []string{addr}}, "change disk", req, noCheck, metapb.ClusterClient.ChangeDisk)
	return err
}

// Recover makes the node at addr the only voter of its cluster, after a majority of the voters was
// lost for good. end is the end of its log. It returns before the node leads. ErrConflict: the node
// has a leader, or its log ends elsewhere.
func (c *Client) Recover(ctx context.Context, addr string, end fs.LogEnd) error {
	req := &metapb.RecoverRequest{Last: end.Last, LastTerm: end.LastTerm}
	_, err := ask(ctx, &admin{c, []string{addr}}, "recover", req, noCheck, metapb.ClusterClient.Recover)
	return err
}

// Transactions implements fs.Admin.
func (c *Client) Transactions(ctx context.Context, limit int) ([]fs.TxStatus, error) {
	return c.anyNode().Transactions(ctx, limit)
}

// Transaction implements fs.Admin.
func (c *Client) Transaction(ctx context.Context, id fs.TxID) (*fs.TxStatus, error) {
	return c.anyNode().Transaction(ctx, id)
}

// Raft implements fs.Admin.
func (c *Client) Raft(ctx context.Context) (*fs.RaftStatus, error) { return c.anyNode().Raft(ctx) }

// Explain implements fs.Admin.
func (c *Client) Explain(ctx context.Context, path string) (*fs.Explanation, error) {
	return c.anyNode().Explain(ctx, path)
}

func (c *Client) anyNode() *admin { return &admin{c, c.peers.list()} }

// admin asks the nodes one after the other until one replies.
type admin struct {
	client *Client
	addrs  []string
}

func (a *admin) Status(ctx context.Context) (*fs.Status, error) {
	rep, err := ask(ctx, a, "status", &metapb.Empty{}, noCheck, metapb.ClusterClient.Status)
	if err != nil {
		return nil, err
	}
	return fromStatus(rep), nil
}

func (a *admin) Transactions(ctx context.Context, limit int) ([]fs.TxStatus, error) {
	req := &metapb.TransactionsRequest{Limit: count(limit)}
	rep, err := ask(ctx, a, "transactions", req, checkTransactions, metapb.ClusterClient.Transactions)
	return each(rep.GetTransactions(), fromTxStatus), err
}

func (a *admin) Transaction(ctx context.Context, id fs.TxID) (*fs.TxStatus, error) {
	rep, err := ask(ctx, a, "transaction "+id.String(), toTxID(id), checkTxID, metapb.ClusterClient.Transaction)
	if err != nil {
		return nil, err
	}
	t := fromTxStatus(rep)
	return &t, nil
}

func (a *admin) Raft(ctx context.Context) (*fs.RaftStatus, error) {
	rep, err := ask(ctx, a, "raft status", &metapb.Empty{}, noCheck, metapb.ClusterClient.Raft)
	if err != nil {
		return nil, err
	}
	return fromRaft(rep), nil
}

func (a *admin) Explain(ctx context.Context, path string) (*fs.Explanation, error) {
	explain := withoutTimeout(sendSizesWish(ctx), a.client, metapb.ClusterClient.Explain)
	got, err := ask(ctx, a, "explain", &metapb.ExplainRequest{Path: []byte(path)}, checkExplain, explain)
	if err := cmp.Or(err, got.refusal); err != nil {
		return nil, err
	}
	return fromExplanation(got.reply), nil
}

// ask makes a call at the first node that replies. A node without a quorum needs time to notice
// that, so each node gets twice the attempt timeout.
func ask[Req, Rep any](ctx context.Context, a *admin, what string, req Req, check func(Req) error,
	m method[metapb.ClusterClient, Req, Rep]) (rep Rep, err error) {
	if err := check(req); err != nil {
		return rep, err
	}
	opctx, cancel := context.WithTimeout(ctx, a.client.cfg.OpTimeout)
	defer cancel()
	defer context.AfterFunc(a.client.base, cancel)()
	err = firstReply(a.addrs, func(addr string) (again bool, err error) {
		rep, again, err = askOne(opctx, a.client, addr, req, m)
		if err != nil && (opctx.Err() != nil || !again) {
			return false, a.client.finalError(ctx, opctx, what, err)
		}
		return again, err
	})
	if _, none := errors.AsType[*noReplyError](err); none {
		if problem := a.client.finder.certificates.askNow(); problem != nil {
			err = &certificateError{problem}
		}
	}
	return rep, err
}

// firstReply calls try for one address after the other, as long as it returns true. A node without
// metadata names one that has them, which is then the next.
func firstReply(addrs []string, try func(addr string) (again bool, err error)) error {
	failed := &noReplyError{}
	for i := 0; i < len(addrs); i++ {
		again, err := try(addrs[i])
		if !again {
			return err
		}
		failed.add(addrs[i], err)
		if hint := hintOf(err); hint != "" && !slices.Contains(addrs, hint) {
			addrs = slices.Insert(slices.Clone(addrs), i+1, hint)
		}
	}
	return failed
}

// noReplyError means that no node has served a call. It is an fs.ErrUnavailable.
type noReplyError struct {
	causes  []string // one per address
	summary string   // empty if no node could be reached
}

func (e *noReplyError) add(addr string, cause error) {
	e.causes = append(e.causes, fmt.Sprintf("%s: %v", addr, cause))
	if knowsNoLeader(cause) {
		e.summary = noQuorum
	} else if _, answered := errors.AsType[nodeError](cause); answered && e.summary == "" {
		e.summary = "no node can serve the request now: "
	}
}

func (e *noReplyError) Error() string {
	return cmp.Or(e.summary, "no node answers (is dfsnode running there?): ") + strings.Join(e.causes, "; ")
}

func (e *noReplyError) Unwrap() error { return fs.ErrUnavailable }

func askOne[Req, Rep any](ctx context.Context, c *Client, addr string, req Req,
	m method[metapb.ClusterClient, Req, Rep]) (rep Rep, again bool, err error) {
	actx, cancel := context.WithTimeout(ctx, 2*c.cfg.AttemptTimeout)
	defer cancel()
	conn, err := c.cfg.Dial(addr)
	if err != nil {
		return rep, true, err
	}
	rep, err = m(metapb.NewClusterClient(conn), actx, req, callOptions()...)
	again, err = retryable(err)
	if err != nil && (actx.Err() != nil || errors.Is(err, errAttemptTimeout)) {
		return rep, true, noReply(2 * c.cfg.AttemptTimeout)
	}
	return rep, again, err
}
