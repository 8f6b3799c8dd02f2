package leader

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/leader/internal/freeing"
	"dfs/raftmeta/state"
	"dfs/test/must"
)

// scheduled is a scheduler with a state in memory and a clock of its own.
type scheduled struct {
	Log // only the methods below are called
	scheduler
	t       *testing.T
	kv      *state.Memory
	index   uint64
	nodes   []fs.NodeInfo
	now     time.Time
	logged  bytes.Buffer
	session fs.Session
	seq     uint64
}

var (
	roomy = fs.Load{DiskTotalBytes: 100 << 30, DiskFreeBytes: 50 << 30}
	tight = fs.Load{DiskTotalBytes: 100 << 30, DiskFreeBytes: 4 << 30}
)

func newScheduled(t *testing.T, level uint64, schedule fs.SnapshotSchedule) *scheduled {
	s := &scheduled{t: t, kv: state.NewMemory(), now: time.Date(2026, 3, 1, 10, 30, 0, 0, time.UTC)}
	for _, id := range []fs.NodeID{"a", "b", "c"} {
		s.nodes = append(s.nodes, fs.NodeInfo{ID: id, State: fs.NodeAlive, Load: roomy})
	}
	s.l = &Leader{log: s, ctx: t.Context(), cfg: Config{Operation: time.Minute}, snapshotNames: newSnapshotNames(),
		logger: slog.New(slog.NewTextHandler(&s.logged, nil))}
	s.l.space = &freeing.Estimator{Nodes: s.Nodes, IsOpen: func(fs.Ino) bool { return false }}
	s.do(&command.Init{Cluster: "c", Time: fs.TimeOf(s.now), Replicas: 3, MinReplicas: 1, SessionTimeout: 1, Founders: s.nodes})
	s.do(&command.RaiseLevel{Level: level})
	s.do(&command.ScheduleSnapshots{SnapshotSchedule: schedule})
	s.session = s.do(&command.OpenSession{}).Session
	s.do(&command.AllocInos{Session: s.session.ID, Epoch: s.session.Epoch, N: 100})
	return s
}

func (s *scheduled) Local(fn func(state.View, uint64) error) error {
	return fn(state.NewView(s.kv), s.index)
}

func (s *scheduled) Nodes() fs.Event { return fs.Event{Nodes: s.nodes} }

func (s *scheduled) Propose(_ context.Context, encoded []byte, decided func(Outcome)) (o Outcome) {
	cmd, err := command.Decode(encoded)
	if err == nil {
		s.index++
		o.Answer, err = state.Apply(s.kv, s.index, cmd)
	}
	must.Succeed(s.t, err)
	if decided != nil {
		decided(o)
	}
	return o
}

func (s *scheduled) do(cmd command.Command) state.Reply {
	s.t.Helper()
	reply, err := s.l.change(s.t.Context(), cmd)
	if err == nil && reply.Tx != nil {
		err = fs.FromCode(reply.Tx.Err)
	}
	must.Succeed(s.t, err)
	return reply
}

func (s *scheduled) commit(blobs []fs.BlobInfo, ops ...fs.Op) {
	s.t.Helper()
	s.seq++
	s.do(&command.Tx{Tx: fs.Tx{ID: fs.TxID{Session: s.session.ID, Seq: s.seq}, Epoch: s.session.Epoch, Ops: ops,
		Blobs: blobs, Replicas: 3}})
}

// write creates a file with a blob of its own, and returns the blob.
func (s *scheduled) write(ino fs.Ino) fs.BlobID {
	id := fs.BlobID{Session: s.session.ID, Counter: uint64(ino)}
	s.commit([]fs.BlobInfo{{ID: id, Length: 10, Replicas: []fs.NodeID{"a", "b", "c"}}},
		&fs.Create{Parent: fs.RootIno, Name: string(rune('a' + ino)), Ino: ino, Type: fs.TypeRegular},
		&fs.Write{Ino: ino, Extents: []fs.Extent{{Len: 10, Blob: id}}})
	return id
}

func (s *scheduled) truncate(ino fs.Ino) { s.commit(nil, &fs.Setattr{Ino: ino, Set: fs.SetSize}) }

func (s *scheduled) makeByHand(name string) {
	must.Succeed(s.t, s.l.makeSnapshot(s.t.Context(), &command.MakeSnapshot{Name: name, Time: fs.TimeOf(s.now), Origin: fs.OriginManual}))
}

// pass lets time pass, with a look at the schedule every minute.
func (s *scheduled) pass(d time.Duration) {
	s.t.Helper()
	for range d / time.Minute {
		s.now = s.now.Add(time.Minute)
		must.Succeed(s.t, s.step(s.now))
		s.do(&command.ForgetHistory{Records: 1000})
	}
	must.Succeed(s.t, state.Check(s.kv))
}

func (s *scheduled) want(names ...string) {
	s.t.Helper()
	list, err := state.NewView(s.kv).Snapshots(false)
	must.Succeed(s.t, err)
	var got []string
	for _, one := range list {
		got = append(got, one.Name)
	}
	if !slices.Equal(got, names) {
		s.t.Fatalf("the snapshots are %q, want %q", got, names)
	}
}

func (s *scheduled) status() fs.SnapshotsStatus {
	status, err := state.NewView(s.kv).SnapshotsStatus()
	must.Succeed(s.t, err)
	return status
}

func TestSchedule_KeepsAsManySnapshotsAsItSaysAndAllManualOnes(t *testing.T) {
	for _, level := range []uint64{state.LevelSnapshotOrigins - 1, state.NewestLevel} {
		s := newScheduled(t, level, fs.SnapshotSchedule{Hourly: 2, Daily: 1})
		s.makeByHand("daily-before-upgrade")
		s.makeByHand("hourly-2020-01-01_00.00")
		s.pass(59 * time.Minute)
		s.want("daily-before-upgrade", "hourly-2020-01-01_00.00")
		s.pass(49*time.Hour + time.Minute)
		s.want("daily-before-upgrade", "hourly-2020-01-01_00.00", "daily-2026-03-03_10.30", "hourly-2026-03-03_11.30",
			"hourly-2026-03-03_12.30")
		if want := `snapshot=daily-2026-03-02_10.30 reason="the schedule keeps the last 1 daily snapshots"`; !strings.Contains(s.logged.String(), want) {
			t.Errorf("at level %d the log lacks %s", level, want)
		}
	}
}

func TestSchedule_KeepsAManualSnapshotWithTheNameOfAnAutomaticOne(t *testing.T) {
	s := newScheduled(t, state.NewestLevel, fs.SnapshotSchedule{Hourly: 1})
	s.makeByHand("hourly-2026-03-01_10.30")
	s.pass(2 * time.Hour)
	s.want("hourly-2026-03-01_10.30", "hourly-2026-03-01_12.30")
	if status := s.status(); status.Manual != 1 || status.Automatic != 1 || len(status.Expired) != 1 ||
		status.Expired[0].Name != "hourly-2026-03-01_11.30" {
		t.Errorf("%+v", status)
	}
	expire := &command.ExpireSnapshot{ExpiredSnapshot: fs.ExpiredSnapshot{Name: "hourly-2026-03-01_10.30"}}
	if _, err := s.l.change(t.Context(), expire); fs.CodeOf(err) != fs.CodeNotExist {
		t.Errorf("the expiry of a manual snapshot: %v", err)
	}
}

func TestSchedule_RemovesTheSnapshotsOfAnOlderVersionAfterAnUpgrade(t *testing.T) {
	s := newScheduled(t, state.LevelSnapshotOrigins-1, fs.SnapshotSchedule{Hourly: 1})
	s.pass(time.Hour)
	s.do(&command.RaiseLevel{Level: state.NewestLevel})
	s.pass(time.Hour)
	s.want("hourly-2026-03-01_12.30")
}

func TestSchedule_RemovesNoSnapshotWhoseSuccessorCannotBeMade(t *testing.T) {
	s := newScheduled(t, state.NewestLevel, fs.SnapshotSchedule{Hourly: 1})
	s.pass(time.Hour)
	s.makeByHand("hourly-2026-03-01_12.30")
	if err := s.step(s.now.Add(time.Hour)); fs.CodeOf(err) != fs.CodeExist {
		t.Errorf("the name is in use: %v", err)
	}
	s.want("hourly-2026-03-01_11.30", "hourly-2026-03-01_12.30")
}

func TestSchedule_GoesOnAfterTheClockWasWrong(t *testing.T) {
	s := newScheduled(t, state.NewestLevel, fs.SnapshotSchedule{Hourly: 5})
	must.Succeed(s.t, s.step(s.now.AddDate(10, 0, 0)))
	s.pass(time.Minute)
	s.want("hourly-2036-03-01_10.30", "hourly-2026-03-01_10.31")
}

func TestSchedule_LosesNoSnapshotToAJumpOfTheClock(t *testing.T) {
	for name, years := range map[string][]int{
		"switched off for long": {1}, "forward and back": {5, 0}, "backward and back": {-5, 0},
		"leaders with different clocks": slices.Repeat([]int{5, 0}, 10),
	} {
		t.Run(name, func(t *testing.T) {
			s := newScheduled(t, state.NewestLevel, fs.SnapshotSchedule{Hourly: 2, Daily: 1})
			s.pass(24 * time.Hour)
			before, err := s.readPlan()
			must.Succeed(s.t, err)
			right := s.now
			for _, ahead := range years {
				right = right.Add(time.Minute)
				s.now = right.AddDate(ahead, 0, 0)
				must.Succeed(s.t, s.step(s.now))
			}
			after, err := s.readPlan()
			must.Succeed(s.t, err)
			if n := len(after.list); n <= 3 || n > 3+3+2 || !slices.Equal(after.list[:3], before.list) {
				t.Fatalf("the snapshots were %v, and are %v", before.list, after.list)
			}
			s.pass(49 * time.Hour)
			if status := s.status(); status.Automatic != 3 {
				t.Errorf("%d snapshots are left after two days, want 3", status.Automatic)
			}
		})
	}
}

func TestSchedule_RemovesOldSnapshotsOfAClusterThatRunsRarely(t *testing.T) {
	s := newScheduled(t, state.NewestLevel, fs.SnapshotSchedule{Hourly: 2})
	s.pass(2 * time.Hour)
	for range 4 {
		s.now = s.now.AddDate(0, 0, 3)
		must.Succeed(s.t, s.step(s.now))
	}
	s.want("hourly-2026-03-07_12.30", "hourly-2026-03-10_12.30", "hourly-2026-03-13_12.30")
}

func TestSchedule_RemovesNothingEarlyWithoutEvidenceOfAShortage(t *testing.T) {
	closed, metaFull := roomy, fs.NodeID("a")
	closed.ReadOnly = true
	for name, change := range map[string]func(s *scheduled){
		"a node is drained":          func(s *scheduled) { s.nodes[0].Draining, s.nodes[0].Load = true, closed },
		"a full node is drained":     func(s *scheduled) { s.nodes[0].Draining, s.nodes[0].Load = true, tight },
		"a disk hangs":               func(s *scheduled) { s.nodes[0].Load = closed },
		"a node has no working disk": func(s *scheduled) { s.nodes[0].Load = fs.Load{ReadOnly: true} },
		"a full node is dead":        func(s *scheduled) { s.nodes[0].State, s.nodes[0].Load = fs.NodeDead, tight },
		"a member is behind":         func(s *scheduled) { s.l.logSpace.full.Store(&metaFull) },
		"the others have enough room": func(s *scheduled) {
			s.nodes = append(s.nodes, fs.NodeInfo{ID: "d", State: fs.NodeAlive, Load: tight})
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScheduled(t, state.NewestLevel, fs.DefaultSnapshotSchedule)
			s.write(2)
			s.pass(time.Hour)
			s.truncate(2)
			change(s)
			s.pass(time.Hour)
			s.want("hourly-2026-03-01_11.30", "hourly-2026-03-01_12.30")
		})
	}
}

func TestSchedule_RemovesEarlyOnlyWhatFreesSpace(t *testing.T) {
	s := newScheduled(t, state.NewestLevel, fs.SnapshotSchedule{Hourly: 4})
	s.write(2)
	s.makeByHand("mine")
	s.pass(time.Hour) // has only what "mine" has, too
	s.truncate(2)
	first := s.write(3)
	s.pass(time.Hour)
	s.truncate(3)
	s.write(4)
	s.pass(time.Hour)
	s.truncate(4)
	s.nodes[1].Load = tight
	s.pass(time.Hour) // the blob of the first removal is not deleted yet
	s.want("mine", "hourly-2026-03-01_11.30", "hourly-2026-03-01_13.30")
	s.do(&command.DeleteBlobs{Blobs: []fs.BlobID{first}})
	s.pass(time.Minute)
	s.do(&command.DeleteBlobs{Blobs: []fs.BlobID{{Session: first.Session, Counter: 4}}})
	s.pass(time.Hour)
	s.want("mine", "hourly-2026-03-01_11.30")
	if want := `snapshot=hourly-2026-03-01_12.30 reason="the disks are nearly full on b"`; !strings.Contains(s.logged.String(), want) {
		t.Errorf("the log lacks %s:\n%s", want, &s.logged)
	}

	s.nodes[1].Load = roomy
	s.pass(2 * fs.ExpiredMax * time.Hour)
	if list := s.status().Expired; len(list) != 2+fs.ExpiredMax || !list[0].Early || !list[1].Early || list[2].Early {
		t.Errorf("regular removals must not hide the early ones: %+v", list)
	}
}

func TestSchedule_RemovesEarlyWhenMetadataIsShort(t *testing.T) {
	s := newScheduled(t, state.NewestLevel, fs.DefaultSnapshotSchedule)
	s.pass(time.Hour)
	s.write(2) // changes the root directory, and no data
	s.nodes[0].Load.MetaFull = true
	s.l.logSpace.full.Store(&s.nodes[0].ID)
	s.pass(time.Minute)
	s.want()
}

func TestSchedule_LetsTheTrashGiveWayFirst(t *testing.T) {
	s := newScheduled(t, state.NewestLevel, fs.SnapshotSchedule{Hourly: 4})
	s.do(&command.TendTrash{})
	s.write(2)
	s.pass(time.Hour)
	s.truncate(2)
	blob := s.write(3)
	s.commit(nil, &fs.Unlink{Parent: fs.RootIno, Name: "d"})
	s.do(&command.Reap{Inos: []fs.Ino{3}})
	s.nodes[1].Load = tight
	s.pass(time.Hour)
	s.want("hourly-2026-03-01_11.30")
	s.do(&command.TendTrash{Purge: []command.TrashedName{{Dir: fs.RootIno, Cookie: fs.FirstCookie}}})
	s.do(&command.DeleteBlobs{Blobs: []fs.BlobID{blob}})
	s.pass(time.Minute)
	s.want()
}
