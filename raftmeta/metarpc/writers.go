package metarpc

import (
	"context"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"dfs/cluster/rpcerr"
	"dfs/fs"
	"dfs/raftmeta/metapb"
)

var _ fs.WriterChecker = (*Client)(nil)

// CheckWriter implements fs.WriterChecker.
func (c *Client) CheckWriter(ctx context.Context, s fs.Session, writer fs.SessionID, inos []fs.Ino) (fs.Writing, error) {
	req := &metapb.WriterCheckRequest{Session: toSession(s), Writer: uint64(writer), Inos: each(inos, toIno)}
	if err := checkWriterCheck(req); err != nil {
		return fs.Writing{}, err
	}
	var rep *metapb.WriterCheckReply
	err := c.retry(ctx, "check a writer", func(ctx context.Context, _ leaderRef, conn grpc.ClientConnInterface) (err error) {
		rep, err = metapb.NewWritersClient(conn).Check(ctx, req, callOptions()...)
		if status.Code(err) == codes.Unimplemented { // retry would take it for a node that is starting
			return rpcerr.ToStatus(fmt.Errorf("the leader runs an older version: %w", fs.ErrNotSupported))
		}
		return err
	})
	return fs.Writing{Inos: each(rep.GetInos(), fromIno), Index: rep.GetIndex()}, err
}

type writersServer struct {
	metapb.UnimplementedWritersServer
	to    fs.WriterChecker
	limit *limiter
}

// Check implements metapb.WritersServer.
func (s writersServer) Check(ctx context.Context, r *metapb.WriterCheckRequest) (*metapb.WriterCheckReply, error) {
	return serve(ctx, s.limit, r, checkWriterCheck, func(ctx context.Context) (fs.Writing, error) {
		return s.to.CheckWriter(ctx, fromSession(r.GetSession()), fs.SessionID(r.GetWriter()), each(r.GetInos(), fromIno))
	}, func(w fs.Writing) *metapb.WriterCheckReply {
		return &metapb.WriterCheckReply{Inos: each(w.Inos, toIno), Index: w.Index}
	})
}

func checkWriterCheck(r *metapb.WriterCheckRequest) error {
	if n := len(r.GetInos()); n > fs.WriterCheckMax {
		return fmt.Errorf("request refused: %d files, at most %d: %w", n, fs.WriterCheckMax, fs.ErrTooLarge)
	}
	if err := checkPins(r.GetInos()); err != nil {
		return err
	}
	return checkSession(r.GetSession())
}
