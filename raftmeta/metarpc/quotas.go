package metarpc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"dfs/fs"
	"dfs/raftmeta/metapb"
)

// Quotas and space reservations: client, server and conversions.

var _ fs.Quotas = (*Client)(nil)

// SetQuota implements fs.Quotas at the leader, like the methods below.
func (c *Client) SetQuota(ctx context.Context, of fs.QuotaOf, change fs.LimitChange) error {
	req := &metapb.SetQuotaRequest{Of: toQuotaOf(of), SetBytes: change.SetBytes, SetInodes: change.SetInodes,
		Limits: toLimits(change.Limits)}
	if err := checkSetQuota(req); err != nil {
		return fmt.Errorf("set quota: %w", err)
	}
	return explainOldLeader(of, longAtLeader(ctx, c, "set quota", req, checkSetQuota, metapb.ClusterClient.SetQuota, nil))
}

// groupPath is the path in a metapb.QuotaOf of a group.
const groupPath = "(group)"

// explainOldLeader replaces the error with which a leader of an older version refuses groupPath.
func explainOldLeader(of fs.QuotaOf, err error) error {
	if of.Group && errors.Is(err, fs.ErrInvalid) {
		return fmt.Errorf("quotas for groups need the new version of dfs on all nodes: %w", fs.ErrNotSupported)
	}
	return err
}

// RemoveQuota implements fs.Quotas.
func (c *Client) RemoveQuota(ctx context.Context, of fs.QuotaOf) error {
	err := longAtLeader(ctx, c, "remove quota", toQuotaOf(of), checkQuotaOf, metapb.ClusterClient.RemoveQuota, nil)
	return removed(explainOldLeader(of, err))
}

// classesLevel is the feature level from which all leaders know the classes of a policy.
const classesLevel = 16

// SetPolicy implements fs.Quotas.
func (c *Client) SetPolicy(ctx context.Context, path string, p fs.Policy) error {
	if p.HasClasses() { // an older leader would ignore them
		s, err := c.Status(ctx)
		if err == nil && s.Level < classesLevel {
			err = fmt.Errorf("this needs feature level %d, and the cluster has level %d until all its nodes run the "+
				"new version of dfs: %w", classesLevel, s.Level, fs.ErrNotSupported)
		}
		if err != nil {
			return fmt.Errorf("set a policy with classes of disks: %w", err)
		}
	}
	return longAtLeader(ctx, c, "set policy", &metapb.SetPolicyRequest{Path: []byte(path), Policy: toPolicy(p)},
		checkSetPolicy, metapb.ClusterClient.SetPolicy, nil)
}

// RemovePolicy implements fs.Quotas.
func (c *Client) RemovePolicy(ctx context.Context, path string) error {
	return removed(longAtLeader(ctx, c, "remove policy", &metapb.SetPolicyRequest{Path: []byte(path)}, checkSetPolicy,
		metapb.ClusterClient.SetPolicy, nil))
}

// Quotas implements fs.Quotas.
func (c *Client) Quotas(ctx context.Context, after fs.QuotaID, limit int, all bool) (list []fs.Quota, err error) {
	req := &metapb.QuotasRequest{After: toQuotaID(after), Limit: count(limit), All: all, Groups: true}
	err = atLeader(ctx, c, "list quotas", req, checkQuotas, metapb.ClusterClient.Quotas,
		func(rep *metapb.QuotasReply) { list = each(rep.GetQuotas(), fromQuota) })
	return list, err
}

// Reserve implements fs.Space.
func (c *Client) Reserve(ctx context.Context, s fs.Session, add fs.Addition, back fs.Return) (fs.Reservation, error) {
	req := &metapb.RoomRequest{Session: toSession(s), Ino: uint64(add.Ino), Uid: add.UID, Gid: add.GID, Want: add.Bytes,
		WantInodes: add.Inodes, ReturnAll: back.All, Held: back.Held.Bytes, HeldInodes: back.Held.Inodes,
		Announced: add.Announced}
	rep, err := unary(ctx, c, "room", req, checkRoom, metapb.MetaClient.Room)
	return fromRoom(rep), err
}

// SetQuota implements metapb.ClusterServer, like the methods below.
func (s *clusterServer) SetQuota(ctx context.Context, r *metapb.SetQuotaRequest) (*metapb.Empty, error) {
	return s.change(ctx, checkSetQuota(r), s.to.Quotas != nil, "quotas", func() error {
		change := fs.LimitChange{SetBytes: r.GetSetBytes(), SetInodes: r.GetSetInodes(), Limits: fromLimits(r.GetLimits())}
		return s.to.Quotas.SetQuota(ctx, fromQuotaOf(r.GetOf()), change)
	})
}

func (s *clusterServer) RemoveQuota(ctx context.Context, r *metapb.QuotaOf) (*metapb.Empty, error) {
	return s.change(ctx, checkQuotaOf(r), s.to.Quotas != nil, "quotas", func() error {
		return s.to.Quotas.RemoveQuota(ctx, fromQuotaOf(r))
	})
}

func (s *clusterServer) SetPolicy(ctx context.Context, r *metapb.SetPolicyRequest) (*metapb.Empty, error) {
	return s.change(ctx, checkSetPolicy(r), s.to.Quotas != nil, "policies", func() error {
		if r.GetPolicy() == nil {
			return s.to.Quotas.RemovePolicy(ctx, string(r.GetPath()))
		}
		return s.to.Quotas.SetPolicy(ctx, string(r.GetPath()), fromPolicy(r.GetPolicy()))
	})
}

func (s *clusterServer) Quotas(ctx context.Context, r *metapb.QuotasRequest) (*metapb.QuotasReply, error) {
	return query(ctx, s, checkQuotas(r), s.to.Quotas != nil, "quotas", func() ([]fs.Quota, error) {
		list, err := s.to.Quotas.Quotas(ctx, fromQuotaID(r.GetAfter()), int(r.GetLimit()), r.GetAll())
		if !r.GetGroups() { // they come last, so the caller takes the short page for the end
			list = slices.DeleteFunc(list, func(q fs.Quota) bool { return q.ID.Group })
		}
		return list, err
	}, func(list []fs.Quota) *metapb.QuotasReply { return &metapb.QuotasReply{Quotas: each(list, toQuota)} })
}

// Room implements metapb.MetaServer.
func (s *Server) Room(ctx context.Context, r *metapb.RoomRequest) (*metapb.RoomReply, error) {
	return serve(ctx, s.limit, r, checkRoom, func(ctx context.Context) (fs.Reservation, error) {
		add := fs.Addition{Ino: fs.Ino(r.GetIno()), UID: r.Uid, GID: r.Gid, Announced: r.GetAnnounced(),
			Usage: fs.Usage{Bytes: r.GetWant(), Inodes: r.GetWantInodes()}}
		back := fs.Return{All: r.GetReturnAll(), Held: fs.Usage{Bytes: r.GetHeld(), Inodes: r.GetHeldInodes()}}
		return s.meta.Reserve(ctx, fromSession(r.GetSession()), add, back)
	}, toRoom)
}

func toQuotaOf(of fs.QuotaOf) *metapb.QuotaOf {
	if of.Group {
		return &metapb.QuotaOf{User: true, Path: []byte(groupPath), Gid: &of.GID}
	}
	return &metapb.QuotaOf{User: of.User, Uid: of.UID, Path: []byte(of.Path)}
}

func fromQuotaOf(of *metapb.QuotaOf) fs.QuotaOf {
	if isGroup(of) {
		return fs.QuotaOf{Group: true, GID: of.GetGid()}
	}
	return fs.QuotaOf{User: of.GetUser(), UID: of.GetUid(), Path: string(of.GetPath())}
}

func isGroup(of *metapb.QuotaOf) bool { return of != nil && of.Gid != nil }

func toLimits(l fs.Limits) *metapb.Limits { return &metapb.Limits{Bytes: l.Bytes, Inodes: l.Inodes} }

func fromLimits(l *metapb.Limits) fs.Limits {
	return fs.Limits{Bytes: l.GetBytes(), Inodes: l.GetInodes()}
}

func toQuotaID(id fs.QuotaID) *metapb.QuotaID {
	return &metapb.QuotaID{User: id.User, Number: id.Number, Group: id.Group}
}

func fromQuotaID(id *metapb.QuotaID) fs.QuotaID {
	return fs.QuotaID{User: id.GetUser(), Number: id.GetNumber(), Group: id.GetGroup()}
}

func toQuota(q fs.Quota) *metapb.Quota {
	return &metapb.Quota{Id: toQuotaID(q.ID), Path: []byte(q.Path), Limits: toLimits(q.Limits), UsedBytes: q.Used.Bytes,
		UsedInodes: q.Used.Inodes, State: q.State, Policy: toPolicy(q.Policy), PolicyPending: q.PolicyPending}
}

func fromQuota(q *metapb.Quota) fs.Quota {
	return fs.Quota{ID: fromQuotaID(q.GetId()), Path: string(q.GetPath()),
		Limits: fromLimits(q.GetLimits()), Used: fs.Usage{Bytes: q.GetUsedBytes(), Inodes: q.GetUsedInodes()},
		State: q.GetState(), Policy: fromPolicy(q.GetPolicy()), PolicyPending: q.GetPolicyPending()}
}

// toPolicy returns nil for the policy that sets nothing.
func toPolicy(p fs.Policy) *metapb.Policy {
	if p.IsZero() {
		return nil
	}
	return &metapb.Policy{Replicas: count(p.Replicas), Code: p.Code, Placement: p.Placement, Compress: p.Compress,
		Class: p.Class, OldAfterNanos: int64(p.OldAfter), OldClass: p.OldClass}
}

func fromPolicy(p *metapb.Policy) fs.Policy {
	return fs.Policy{Replicas: int(p.GetReplicas()), Code: p.GetCode(), Placement: p.GetPlacement(), Compress: p.GetCompress(),
		Class: p.GetClass(), OldAfter: time.Duration(p.GetOldAfterNanos()), OldClass: p.GetOldClass()}
}

func toRoom(r fs.Reservation) *metapb.RoomReply {
	return &metapb.RoomReply{Bytes: r.Bytes, Millis: r.Millis, Wait: r.Wait, Left: r.Left, Full: r.Full,
		Inodes: r.Inodes, Tree: uint64(r.Tree), Counting: r.Counting, Class: r.Class}
}

func fromRoom(r *metapb.RoomReply) fs.Reservation {
	return fs.Reservation{Bytes: r.GetBytes(), Millis: r.GetMillis(), Wait: r.GetWait(), Left: r.GetLeft(), Full: r.GetFull(),
		Inodes: r.GetInodes(), Tree: fs.Ino(r.GetTree()), Counting: r.GetCounting(), Class: r.GetClass()}
}

func checkQuotaOf(of *metapb.QuotaOf) error {
	p := string(of.GetPath())
	switch {
	case isGroup(of) && p == groupPath && of.GetUid() == 0:
	case isGroup(of):
		return invalid("a quota for gid %d, uid %d and path %.64q", of.GetGid(), of.GetUid(), p)
	case len(p) > fs.PathMax:
		return invalid("a path of %d bytes", len(p))
	case strings.ContainsRune(p, 0) || of.GetUser() && p != "" || !of.GetUser() && of.GetUid() != 0:
		return invalid("a quota for both uid %d and path %q", of.GetUid(), p)
	}
	return nil
}

func checkSetPolicy(r *metapb.SetPolicyRequest) error {
	if r.GetPolicy() != nil {
		p := fromPolicy(r.GetPolicy())
		if err := p.Validate(); err != nil || p.IsZero() {
			return invalid("the policy %+v: %v", p, err)
		}
	}
	return checkQuotaOf(&metapb.QuotaOf{Path: r.GetPath()})
}

func checkSetQuota(r *metapb.SetQuotaRequest) error {
	if !r.GetSetBytes() && !r.GetSetInodes() {
		return invalid("a quota without a limit")
	}
	return checkQuotaOf(r.GetOf())
}

func checkQuotas(r *metapb.QuotasRequest) error {
	if r.GetLimit() < 1 || r.GetLimit() > fs.QuotasMax {
		return invalid("%d quotas, want 1 … %d", r.GetLimit(), fs.QuotasMax)
	}
	return nil
}

func checkRoom(r *metapb.RoomRequest) error {
	if err := checkIno(r.GetIno()); err != nil {
		return err
	}
	return checkSession(r.GetSession())
}
