package metarpc

import (
	"context"

	"dfs/fs"
	"dfs/raftmeta/metapb"
)

// OpenSession implements metapb.MetaServer, like the methods below.
func (s *Server) OpenSession(ctx context.Context, r *metapb.Mount) (*metapb.Session, error) {
	return serve(ctx, s.limit, r, checkMount, func(ctx context.Context) (fs.Session, error) {
		if len(s.streams) >= sessionsMax {
			return fs.Session{}, errTooManySessions
		}
		return s.meta.OpenSession(ctx, fromMount(r))
	}, toSession)
}

// CloseSession implements metapb.MetaServer.
func (s *Server) CloseSession(ctx context.Context, r *metapb.Session) (*metapb.Empty, error) {
	return serve(ctx, s.limit, r, checkSession, func(ctx context.Context) (*metapb.Empty, error) {
		return &metapb.Empty{}, s.meta.CloseSession(ctx, fromSession(r))
	}, identity)
}

// Pin implements metapb.MetaServer.
func (s *Server) Pin(ctx context.Context, r *metapb.PinRequest) (*metapb.AttrReply, error) {
	return serve(ctx, s.limit, r, checkPin, func(ctx context.Context) (fs.Attr, error) {
		return s.meta.Pin(ctx, fromSession(r.GetSession()), fs.Ino(r.GetIno()))
	}, toAttrReply)
}

// AllocInos implements metapb.MetaServer.
func (s *Server) AllocInos(ctx context.Context, r *metapb.AllocInosRequest) (*metapb.InoRange, error) {
	return serve(ctx, s.limit, r, checkAllocInos, func(ctx context.Context) (fs.InoRange, error) {
		return s.meta.AllocInos(ctx, fromSession(r.GetSession()), int(r.GetN()))
	}, toInoRange)
}
