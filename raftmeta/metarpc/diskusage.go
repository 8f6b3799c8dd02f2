package metarpc

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"dfs/fs"
	"dfs/raftmeta/metapb"
)

// usageProgressInterval is the least time between two replies with the progress of a count.
const usageProgressInterval = 250 * time.Millisecond

var _ fs.UsageCounter = (*Client)(nil)

// DiskUsage implements fs.UsageCounter, at the first node that can serve it.
func (c *Client) DiskUsage(ctx context.Context, r fs.DiskUsageRequest) (u *fs.DiskUsage, err error) {
	if err := r.Validate(); err != nil {
		return nil, err
	}
	open := func(ctx context.Context, conn grpc.ClientConnInterface) (replies[metapb.DiskUsageReply], error) {
		return metapb.NewDiskUsageClient(conn).Count(ctx, toUsageRequest(&r), callOptions()...)
	}
	take := func(rep *metapb.DiskUsageReply) (bool, error) {
		if rep.GetTop() != nil {
			u = &fs.DiskUsage{Top: fromUsageEntry(rep.GetTop()), Users: each(rep.GetUsers(), fromUserSize)}
		} else if report := fs.UsageProgressOf(ctx); report != nil && rep.GetDone() > 0 {
			report(rep.GetDone(), rep.GetTotal())
		}
		return false, nil
	}
	older := ""
	err = firstReply(c.peers.list(), func(addr string) (bool, error) {
		again, err := callLongAt(ctx, c, addr, open, take)
		if errors.Is(err, errUnknownCall) {
			older = addr
		}
		return again && ctx.Err() == nil, err
	})
	_, unanswered := errors.AsType[*noReplyError](err)
	switch {
	case unanswered && older != "":
		return nil, fmt.Errorf("the node at %s runs an older version of dfs, which cannot count space; "+
			"upgrade it, or ask another node: %w", older, fs.ErrNotSupported)
	case err != nil:
		return nil, err
	case u == nil:
		return nil, fmt.Errorf("the node ended the call without a result: %w", fs.ErrInternal)
	}
	return u, nil
}

// RegisterDiskUsage registers the service that Client.DiskUsage calls. The counter must validate the
// requests, and limit how many it serves at once.
func RegisterDiskUsage(r grpc.ServiceRegistrar, counter fs.UsageCounter) {
	metapb.RegisterDiskUsageServer(r, usageServer{counter: counter})
}

type usageServer struct {
	metapb.UnimplementedDiskUsageServer
	counter fs.UsageCounter
}

// Count implements metapb.DiskUsageServer.
func (s usageServer) Count(r *metapb.DiskUsageRequest, out grpc.ServerStreamingServer[metapb.DiskUsageReply]) error {
	return keepAlive(out, func(ctx context.Context, send func(*metapb.DiskUsageReply) error) error {
		var sent time.Time
		ctx = fs.WithUsageProgress(ctx, func(done, total uint64) {
			if time.Since(sent) >= usageProgressInterval {
				sent = time.Now()
				_ = send(&metapb.DiskUsageReply{Done: done, Total: total}) // a failure cancels ctx
			}
		})
		u, err := s.counter.DiskUsage(ctx, fromUsageRequest(r))
		if err != nil {
			return err
		}
		return send(&metapb.DiskUsageReply{Top: toUsageEntry(u.Top), Users: each(u.Users, toUserSize)})
	})
}

func toUsageRequest(r *fs.DiskUsageRequest) *metapb.DiskUsageRequest {
	m := &metapb.DiskUsageRequest{Dir: uint64(r.Dir), Path: []byte(r.Path), Depth: count(r.Depth), Limit: count(r.Limit),
		Order: string(r.Order), ByUser: r.ByUser, Retained: r.Retained, Flush: r.Flush}
	if r.User != nil {
		m.User = &metapb.UsageUser{Uid: r.User.UID, Groups: r.User.Groups}
	}
	return m
}

func fromUsageRequest(m *metapb.DiskUsageRequest) fs.DiskUsageRequest {
	r := fs.DiskUsageRequest{Dir: fs.Ino(m.GetDir()), Path: string(m.GetPath()), Depth: int(m.GetDepth()),
		Limit: int(m.GetLimit()), Order: fs.UsageOrder(m.GetOrder()), ByUser: m.GetByUser(), Retained: m.GetRetained(),
		Flush: m.GetFlush()}
	if u := m.GetUser(); u != nil {
		r.User = &fs.UsageUser{UID: u.GetUid(), Groups: u.GetGroups()}
	}
	return r
}

func toUsageEntry(e fs.UsageEntry) *metapb.UsageEntry {
	return &metapb.UsageEntry{Name: []byte(e.Name), IsDir: e.IsDir, Size: toTreeSize(e.TreeSize), Denied: e.Denied,
		Entries: each(e.Entries, toUsageEntry), More: e.More, Rest: toTreeSize(e.Rest)}
}

func fromUsageEntry(m *metapb.UsageEntry) fs.UsageEntry {
	return fs.UsageEntry{Name: string(m.GetName()), IsDir: m.GetIsDir(), TreeSize: fromTreeSize(m.GetSize()),
		Denied: m.GetDenied(), Entries: each(m.GetEntries(), fromUsageEntry), More: m.GetMore(), Rest: fromTreeSize(m.GetRest())}
}

func toUserSize(u fs.UserSize) *metapb.UserSize {
	return &metapb.UserSize{Uid: u.UID, Size: toTreeSize(u.TreeSize)}
}

func fromUserSize(m *metapb.UserSize) fs.UserSize {
	return fs.UserSize{UID: m.GetUid(), TreeSize: fromTreeSize(m.GetSize())}
}

func toTreeSize(s fs.TreeSize) *metapb.TreeSize {
	return &metapb.TreeSize{Bytes: s.Bytes, ApparentBytes: s.ApparentBytes, Files: s.Files, Dirs: s.Dirs,
		SnapshotBytes: s.SnapshotBytes, TrashBytes: s.TrashBytes, Unreadable: s.Unreadable}
}

func fromTreeSize(m *metapb.TreeSize) fs.TreeSize {
	return fs.TreeSize{Bytes: m.GetBytes(), ApparentBytes: m.GetApparentBytes(), Files: m.GetFiles(), Dirs: m.GetDirs(),
		SnapshotBytes: m.GetSnapshotBytes(), TrashBytes: m.GetTrashBytes(), Unreadable: m.GetUnreadable()}
}
