package stores

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/raftmeta/state/statetest"
	"dfs/test/must"
	"dfs/test/sim/internal/workout"
)

// metadata is a random state. It implements catalog.Source.
type metadata struct {
	*workout.Run
	kv        *state.Memory
	index     uint64
	generator *statetest.Generator
	local     *catalog.Local
	conn      *grpc.ClientConn
}

func (m *metadata) view() state.View                          { return state.NewView(m.kv) }
func (m *metadata) AppliedNotify() (uint64, <-chan struct{})  { return m.index, nil }
func (m *metadata) Committed(context.Context) (uint64, error) { return m.index, nil }

func (m *metadata) View(fn func(state.View, catalog.Position) error) error {
	return fn(m.view(), catalog.Position{Index: m.index, Term: 2})
}

// Catalog demands that a node without metadata gets the same replies as a node that has it, and that
// both let a session use only its own files.
func Catalog(r *workout.Run) {
	m := &metadata{Run: r, kv: state.NewMemory(), generator: statetest.NewGenerator(r.IntN)}
	m.local, m.conn = &catalog.Local{Source: m, Seen: &catalog.Seen{}}, serve(r, catalog.NewServer(m, 0).Register)
	m.advance()
	m.apply(&command.RaiseLevel{Level: state.NewestLevel})
	r.Add("copies", 2, m.askAboutCopies)
	r.Add("rights", 2, m.askAboutRights)
	r.Repeat(m.advance)
}

func (m *metadata) apply(cmd command.Command) {
	m.index++
	m.generator.Observe(cmd, must.Get(state.Apply(m.kv, m.index, cmd)))
}

func (m *metadata) advance() {
	for range 10 {
		m.apply(m.generator.Next())
	}
}

// patientConn ignores the time-outs of the client, which a busy machine could exceed.
type patientConn struct{ *grpc.ClientConn }

func (c patientConn) Invoke(ctx context.Context, method string, request, reply any, opts ...grpc.CallOption) error {
	return c.ClientConn.Invoke(context.WithoutCancel(ctx), method, request, reply, opts...)
}

// newClient returns a client that has cached nothing of earlier states.
func (m *metadata) newClient() *catalog.Client {
	return catalog.NewClient(&catalog.Seen{}, func() []string { return []string{"peer"} },
		func(string) (grpc.ClientConnInterface, error) { return patientConn{m.conn}, nil })
}

func (m *metadata) askAboutCopies() {
	all := must.Get(m.view().Blobs(fs.BlobID{}, blob.ListMax))
	if used := slices.DeleteFunc(slices.Clone(all), func(r state.BlobRecord) bool { return !r.Needed() }); len(used) > 0 {
		all = append(used, workout.Pick(m.Run, all...))
	}
	all = append(all, state.BlobRecord{BlobInfo: fs.BlobInfo{ID: fs.BlobID{Session: 1, Counter: 1 << 30}}})
	one := workout.Pick(m.Run, all...)
	copies := &catalog.Copies{Node: workout.Pick(m.Run, append(one.Replicas, "g1")...),
		Committed:         workout.Pick(m.Run, 0, m.index, m.index+1),
		RecompressedAfter: workout.Pick(m.Run, nil, new(m.Uint64N(m.index)))}
	for _, r := range all {
		label := new(catalog.Labels).Next(workout.Pick(m.Run, r.ID.Session, blob.HealSession, blob.RepairSession),
			catalog.Position{Index: m.index + m.Uint64N(2)}, 1+m.Uint64N(2))
		copies.List = append(copies.List, blob.Entry{ID: r.ID}, blob.Entry{ID: r.ID, Staged: true, Tx: label})
	}
	ask := func(c catalog.Catalog) []any {
		b, at, err := c.Blob(m.Ctx, one.ID)
		return []any{must.Get(b, err), at, must.Get(c.Judge(m.Ctx, copies)), must.Get(c.Expected(m.Ctx, copies.Node, one.ID)),
			must.Get(c.Overview(m.Ctx, copies.Node)), must.Get(c.Committed(m.Ctx))}
	}
	client := m.newClient()
	checkSame(m.Run, "verdict", ask(client), ask(m.local))
	m.index--
	_, err := client.Judge(m.Ctx, copies)
	checkCode(m.Run, "a verdict by older metadata", err, fs.ErrUnavailable)
	m.index++
}

// askAboutRights makes a plausible request, and then others that differ in one field. The client has
// cached its first permission by then.
func (m *metadata) askAboutRights() {
	sessions := must.Get(m.view().Sessions())
	extents := slices.DeleteFunc(must.Get(m.view().MappedExtents(0, 0, blob.ListMax)), func(e state.MappedExtent) bool { return e.Inline() })
	if len(sessions) == 0 || len(extents) == 0 {
		return
	}
	s, e, client := workout.Pick(m.Run, sessions...), workout.Pick(m.Run, extents...), m.newClient()
	for _, vary := range []func(*catalog.Read){
		func(*catalog.Read) {},
		func(r *catalog.Read) { r.N = min(r.N+1, e.Stored.Length-r.Off) },
		func(r *catalog.Read) { r.File.Off++ },
		func(r *catalog.Read) { r.File.Epoch-- },
		func(r *catalog.Read) { r.File.Ino = workout.Pick(m.Run, extents...).Ino },
		func(r *catalog.Read) { r.Blob = workout.Pick(m.Run, extents...).Blob },
		func(r *catalog.Read) { r.Caller = workout.Pick(m.Run, sessions...).Owner },
		func(r *catalog.Read) { r.Caller.Scope.Squash = fs.Squash{UID: fs.Nobody, GID: fs.Nobody} },
	} {
		r := &catalog.Read{Caller: s.Owner, File: blob.FileRef{Session: s.ID, Epoch: s.Epoch, Ino: e.Ino, Off: e.Off},
			Blob: e.Blob, Off: uint32(e.BlobOff), N: uint32(e.Len)}
		vary(r)
		isOwn := r.Caller == s.Owner && r.File.Epoch == s.Epoch
		isInside := s.Root == fs.RootIno || must.Get(m.view().Within(r.File.Ino, s.Root))
		if _, err := client.MayGet(m.Ctx, r); (err == nil) != (isOwn && isInside && isMapped(r, extents)) {
			m.Failf("rights: the session %+v gets %v for %+v", s, err, r)
		}
		err := client.MayStage(m.Ctx, r.Caller, blob.Tx{ID: fs.TxID{Session: s.ID}, Epoch: r.File.Epoch})
		if (err == nil) != (isOwn && !s.ReadOnly) {
			m.Failf("rights: the session %+v gets %v for a Stage as in %+v", s, err, r)
		}
	}
}

func isMapped(r *catalog.Read, extents []state.MappedExtent) bool {
	for i := range uint64(r.N) {
		at := r.File.Off + i
		if !slices.ContainsFunc(extents, func(e state.MappedExtent) bool {
			return e.Ino == r.File.Ino && e.Blob == r.Blob && e.Off <= at && at < e.End() && e.BlobOff+at-e.Off == uint64(r.Off)+i
		}) {
			return false
		}
	}
	return true
}
