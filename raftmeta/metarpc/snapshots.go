package metarpc

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/grpc/metadata"

	"dfs/fs"
	"dfs/raftmeta/metapb"
)

// Snapshots: client, server and conversions.

var _ fs.Snapshots = (*Client)(nil)

// CreateSnapshot implements fs.Snapshots at the leader, like the methods below.
func (c *Client) CreateSnapshot(ctx context.Context, name string, now fs.Time) error {
	return longAtLeader(ctx, c, "create snapshot", &metapb.SnapshotName{Name: name, Time: int64(now)},
		checkSnapshotName, metapb.ClusterClient.CreateSnapshot, nil)
}

// RemoveSnapshot implements fs.Snapshots.
func (c *Client) RemoveSnapshot(ctx context.Context, name string) error {
	return removed(atLeader(ctx, c, "remove snapshot", &metapb.SnapshotName{Name: name}, checkSnapshotName,
		metapb.ClusterClient.RemoveSnapshot, nil))
}

// Snapshots implements fs.Snapshots.
func (c *Client) Snapshots(ctx context.Context) (list []fs.Snapshot, schedule fs.SnapshotSchedule, err error) {
	err = longAtLeader(sendSizesWish(ctx), c, "list snapshots", &metapb.Empty{}, noCheck, metapb.ClusterClient.Snapshots,
		func(rep *metapb.SnapshotsReply) {
			list, schedule = each(rep.GetSnapshots(), fromSnapshot), fromSchedule(rep.GetSchedule())
		})
	return list, schedule, err
}

// noSizesHeader carries fs.WithoutSnapshotSizes. Nodes of older versions ignore it.
const noSizesHeader = "dfs-no-snapshot-sizes"

func sendSizesWish(ctx context.Context) context.Context {
	if fs.WantsSnapshotSizes(ctx) {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, noSizesHeader, "1")
}

func receiveSizesWish(ctx context.Context) context.Context {
	if len(metadata.ValueFromIncomingContext(ctx, noSizesHeader)) == 0 {
		return ctx
	}
	return fs.WithoutSnapshotSizes(ctx)
}

// ScheduleSnapshots implements fs.Snapshots.
func (c *Client) ScheduleSnapshots(ctx context.Context, s fs.SnapshotSchedule) error {
	return atLeader(ctx, c, "schedule snapshots", toSchedule(s), noCheck, metapb.ClusterClient.ScheduleSnapshots, nil)
}

// CreateSnapshot implements metapb.ClusterServer, like the methods below.
func (s *clusterServer) CreateSnapshot(ctx context.Context, r *metapb.SnapshotName) (*metapb.Empty, error) {
	return s.change(ctx, checkSnapshotName(r), s.to.Snapshots != nil, "snapshots", func() error {
		now := cmp.Or(fs.Time(r.GetTime()), fs.TimeOf(time.Now()))
		return s.to.Snapshots.CreateSnapshot(ctx, r.GetName(), now)
	})
}

func (s *clusterServer) RemoveSnapshot(ctx context.Context, r *metapb.SnapshotName) (*metapb.Empty, error) {
	return s.change(ctx, checkSnapshotName(r), s.to.Snapshots != nil, "snapshots", func() error {
		return s.to.Snapshots.RemoveSnapshot(ctx, r.GetName())
	})
}

func (s *clusterServer) Snapshots(ctx context.Context, r *metapb.Empty) (*metapb.SnapshotsReply, error) {
	return query(ctx, s, nil, s.to.Snapshots != nil, "snapshots", func() (*metapb.SnapshotsReply, error) {
		list, schedule, err := s.to.Snapshots.Snapshots(receiveSizesWish(ctx))
		return &metapb.SnapshotsReply{Snapshots: each(list, toSnapshot), Schedule: toSchedule(schedule)}, err
	}, identity)
}

func (s *clusterServer) ScheduleSnapshots(ctx context.Context, r *metapb.SnapshotSchedule) (*metapb.Empty, error) {
	return s.change(ctx, nil, s.to.Snapshots != nil, "snapshots", func() error {
		return s.to.Snapshots.ScheduleSnapshots(ctx, fromSchedule(r))
	})
}

func toSchedule(s fs.SnapshotSchedule) *metapb.SnapshotSchedule {
	return &metapb.SnapshotSchedule{Hourly: count(s.Hourly), Daily: count(s.Daily)}
}

func fromSchedule(s *metapb.SnapshotSchedule) fs.SnapshotSchedule {
	return fs.SnapshotSchedule{Hourly: int(s.GetHourly()), Daily: int(s.GetDaily())}
}

// SnapshotDiff implements fs.Snapshots.
func (c *Client) SnapshotDiff(ctx context.Context, from, to string,
	at fs.DiffPosition) (list []fs.SnapshotChange, next fs.DiffPosition, err error) {
	req := &metapb.SnapshotDiffRequest{From: from, To: to, At: toDiffPosition(at)}
	err = longAtLeader(ctx, c, "compare snapshots", req, checkSnapshotDiff, metapb.ClusterClient.SnapshotDiff,
		func(rep *metapb.SnapshotDiffReply) {
			list = each(rep.GetChanges(), fromSnapshotChange)
			next = fromDiffPosition(rep.GetNext())
		})
	return list, next, err
}

func (s *clusterServer) SnapshotDiff(ctx context.Context, r *metapb.SnapshotDiffRequest) (*metapb.SnapshotDiffReply, error) {
	return query(ctx, s, checkSnapshotDiff(r), s.to.Snapshots != nil, "snapshots", func() (*metapb.SnapshotDiffReply, error) {
		list, next, err := s.to.Snapshots.SnapshotDiff(ctx, r.GetFrom(), r.GetTo(), fromDiffPosition(r.GetAt()))
		return &metapb.SnapshotDiffReply{Next: toDiffPosition(next), Changes: each(list, toSnapshotChange)}, err
	}, identity)
}

func toSnapshotChange(c fs.SnapshotChange) *metapb.SnapshotChange {
	return &metapb.SnapshotChange{Kind: uint32(c.Kind), Type: uint32(c.Type), Path: []byte(c.Path)}
}

func fromSnapshotChange(c *metapb.SnapshotChange) fs.SnapshotChange {
	return fs.SnapshotChange{Kind: fs.DiffKind(c.GetKind()), Type: fs.FileType(c.GetType()), Path: string(c.GetPath())}
}

func toDiffPosition(at fs.DiffPosition) *metapb.DiffPosition {
	return &metapb.DiffPosition{Dir: uint64(at.Dir), Name: []byte(at.Name)}
}

func fromDiffPosition(at *metapb.DiffPosition) fs.DiffPosition {
	return fs.DiffPosition{Dir: fs.Ino(at.GetDir()), Name: string(at.GetName())}
}

func toSnapshot(s fs.Snapshot) *metapb.Snapshot {
	return &metapb.Snapshot{Id: uint32(s.ID), Name: s.Name, Time: int64(s.Time), Bytes: s.Bytes, Origin: string(s.Origin),
		By: s.By, Held: s.Held}
}

func fromSnapshot(s *metapb.Snapshot) fs.Snapshot {
	return fs.Snapshot{ID: fs.SnapshotID(s.GetId()), Name: s.GetName(), Time: fs.Time(s.GetTime()), Bytes: s.GetBytes(),
		Origin: fs.SnapshotOrigin(s.GetOrigin()), By: s.GetBy(), Held: s.GetHeld()}
}

func toSnapshotsStatus(s *fs.SnapshotsStatus) *metapb.SnapshotsStatus {
	return &metapb.SnapshotsStatus{Manual: count(s.Manual), Automatic: count(s.Automatic), Bytes: s.Bytes, Held: count(s.Held),
		Expired: each(s.Expired, func(e fs.ExpiredSnapshot) *metapb.ExpiredSnapshot {
			return &metapb.ExpiredSnapshot{Name: e.Name, Time: int64(e.Time), Reason: e.Reason, Early: e.Early}
		})}
}

func fromSnapshotsStatus(s *metapb.SnapshotsStatus) fs.SnapshotsStatus {
	return fs.SnapshotsStatus{Manual: int(s.GetManual()), Automatic: int(s.GetAutomatic()), Bytes: s.GetBytes(),
		Held: int(s.GetHeld()),
		Expired: each(s.GetExpired(), func(e *metapb.ExpiredSnapshot) fs.ExpiredSnapshot {
			return fs.ExpiredSnapshot{Name: e.GetName(), Time: fs.Time(e.GetTime()), Reason: e.GetReason(), Early: e.GetEarly()}
		})}
}

func checkSnapshotName(r *metapb.SnapshotName) error {
	if r.GetName() == "" {
		return invalid("a snapshot without a name")
	}
	return checkPrintable("snapshot", r.GetName())
}

func checkSnapshotDiff(r *metapb.SnapshotDiffRequest) error {
	return cmp.Or(checkPrintable("snapshot", r.GetFrom()), checkPrintable("snapshot", r.GetTo()))
}
