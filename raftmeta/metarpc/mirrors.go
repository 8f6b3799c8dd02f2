package metarpc

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"dfs/fs"
	"dfs/raftmeta/metapb"
)

var _ fs.Mirrors = (*Client)(nil)

// Mirror implements fs.Mirrors, at the leader.
func (c *Client) Mirror(ctx context.Context) (m fs.Mirror, err error) {
	err = c.retry(ctx, "read the mirror's state", func(ctx context.Context, _ leaderRef, conn grpc.ClientConnInterface) error {
		rep, err := metapb.NewMirrorsClient(conn).Get(ctx, &metapb.Empty{}, callOptions()...)
		m = fromMirror(rep)
		return err
	})
	return m, err
}

// SetMirror implements fs.Mirrors, at the leader. It waits for mounts as long as their flushes make progress.
func (c *Client) SetMirror(ctx context.Context, m fs.Mirror) error {
	set := func(ctx context.Context, _ leaderRef, conn grpc.ClientConnInterface) error {
		_, err := metapb.NewMirrorsClient(conn).Set(ctx, toMirror(m), callOptions()...)
		return err
	}
	for {
		err := c.retry(ctx, "set the mirror's state", set)
		if !errors.Is(err, fs.ErrStillFlushing) || ctx.Err() != nil {
			return err
		}
	}
}

// WriteDelta implements fs.Mirrors, at the first node that replies. After an error, a part may
// have been written.
func (c *Client) WriteDelta(ctx context.Context, r fs.DeltaRequest, to io.Writer) error {
	req := &metapb.DeltaRequest{From: r.From, To: r.To, Path: []byte(r.Path)}
	if r.Again != nil {
		for _, ino := range *r.Again {
			req.Again = append(req.Again, uint64(ino))
		}
	}
	open := func(ctx context.Context, conn grpc.ClientConnInterface) (replies[metapb.DumpPart], error) {
		return metapb.NewMirrorsClient(conn).Delta(ctx, req, callOptions()...)
	}
	return firstReply(c.peers.list(), func(addr string) (bool, error) {
		again, err := callLongAt(ctx, c, addr, open, writeParts(to))
		return again && ctx.Err() == nil, err
	})
}

// mirrorBytesMax bounds the record of a mirror, with its lists.
const mirrorBytesMax = 2 << 20

type mirrorsServer struct {
	metapb.UnimplementedMirrorsServer
	cluster *clusterServer
}

// Get implements metapb.MirrorsServer, like the methods below.
func (s mirrorsServer) Get(ctx context.Context, _ *metapb.Empty) (*metapb.Mirror, error) {
	m := s.cluster.to.Mirrors
	return query(ctx, s.cluster, nil, m != nil, "mirrors", func() (fs.Mirror, error) { return m.Mirror(ctx) }, toMirror)
}

func (s mirrorsServer) Set(ctx context.Context, r *metapb.Mirror) (*metapb.Empty, error) {
	var invalid error
	tooLong := func(f *metapb.UncopiedFile) bool { return len(f.GetPath()) > fs.UncopiedPathMax }
	if len(r.GetRole())+len(r.GetWriter())+len(r.GetSource())+len(r.GetPath()) > 2*fs.PathMax ||
		len(r.GetDamaged()) > 2*fs.UncopiedFilesMax || slices.ContainsFunc(r.GetDamaged(), tooLong) ||
		proto.Size(r) > mirrorBytesMax {
		invalid = fs.ErrTooLarge
	}
	m := s.cluster.to.Mirrors
	return s.cluster.change(ctx, invalid, m != nil, "mirrors", func() error { return m.SetMirror(ctx, fromMirror(r)) })
}

func (s mirrorsServer) Delta(r *metapb.DeltaRequest, out grpc.ServerStreamingServer[metapb.DumpPart]) error {
	return serveLong(s.cluster, out, func(ctx context.Context, send func(*metapb.DumpPart) error) error {
		m := s.cluster.to.Mirrors
		if m == nil {
			return notServed("mirrors")
		}
		var again []fs.Ino
		for _, ino := range r.GetAgain() {
			again = append(again, fs.Ino(ino))
		}
		req := fs.DeltaRequest{From: r.GetFrom(), To: r.GetTo(), Path: string(r.GetPath()), Again: &again}
		return m.WriteDelta(ctx, req, partWriter(send))
	})
}

func toMirror(m fs.Mirror) *metapb.Mirror {
	var damaged []*metapb.UncopiedFile
	for _, f := range m.DamagedFiles() {
		damaged = append(damaged, &metapb.UncopiedFile{Path: []byte(f.Path), Ino: uint64(f.Ino),
			BlobSession: uint64(f.Blob.Session), BlobCounter: f.Blob.Counter, Before: int64(f.Before)})
	}
	return &metapb.Mirror{Version: m.Version, Role: string(m.Role), Writer: m.Writer, Source: m.Source, Path: []byte(m.Path),
		Since: int64(m.Since), Every: int64(m.Every), Moment: int64(m.Moment), Next: int64(m.Next), Applying: m.Applying,
		Checked: int64(m.Checked), BackupMark: int64(m.BackupMark), Damaged: damaged,
		Policies: each(m.SourcePolicies(), toSourcePolicy)}
}

func toSourcePolicy(p fs.SourcePolicy) *metapb.SourcePolicy {
	return &metapb.SourcePolicy{Path: []byte(p.Path), Policy: toPolicy(p.Policy), Adopted: toPolicy(p.Adopted)}
}

func fromSourcePolicy(p *metapb.SourcePolicy) fs.SourcePolicy {
	return fs.SourcePolicy{Path: string(p.GetPath()), Policy: fromPolicy(p.GetPolicy()), Adopted: fromPolicy(p.GetAdopted())}
}

func fromMirror(m *metapb.Mirror) fs.Mirror {
	var damaged []fs.UncopiedFile
	for _, f := range m.GetDamaged() {
		damaged = append(damaged, fs.UncopiedFile{Path: string(f.GetPath()), Ino: fs.Ino(f.GetIno()),
			Before: fs.Time(f.GetBefore()),
			Blob:   fs.BlobID{Session: fs.SessionID(f.GetBlobSession()), Counter: f.GetBlobCounter()}})
	}
	to := fs.Mirror{Version: m.GetVersion(), Role: fs.MirrorRole(m.GetRole()), Writer: m.GetWriter(), Source: m.GetSource(),
		Path: string(m.GetPath()), Since: fs.Time(m.GetSince()), Every: time.Duration(m.GetEvery()),
		Moment: fs.Time(m.GetMoment()), Next: fs.Time(m.GetNext()), Applying: m.GetApplying(),
		Checked: fs.Time(m.GetChecked()), BackupMark: fs.Time(m.GetBackupMark())}
	to.SetDamagedFiles(damaged)
	to.SetSourcePolicies(each(m.GetPolicies(), fromSourcePolicy))
	return to
}
