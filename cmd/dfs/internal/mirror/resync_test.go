package mirror

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage"
	"dfs/test/must"
)

// eachKind runs a test for both kinds of mirror. source returns one that has the present files of a.
func eachKind(t *testing.T, test func(t *testing.T, a, b *site, source func() Source)) {
	t.Run("cluster", func(t *testing.T) {
		withSites(t, func(t *testing.T, a, b *site) { test(t, a, b, func() Source { return a.sourceFor(b) }) })
	})
	t.Run("backups", func(t *testing.T) {
		place := t.TempDir()
		withSites(t, func(t *testing.T, a, b *site) { test(t, a, b, func() Source { return a.backUp(place, nil) }) })
	})
}

func (s *site) round(from Source) (Result, error) {
	return s.process("/").Round(s.t.Context(), s.link, from)
}

func TestSourceThatWentBack_StopsTheMirrorUntilResync(t *testing.T) {
	for backups := range 2 { // one more displaces that of the mirror's moment
		eachKind(t, func(t *testing.T, a, b *site, source func() Source) {
			must.Get(b.round(source()))
			restore := a.Image()
			a.mkdir(fs.RootIno, "newest")
			must.Get(b.round(source()))
			better := a.list("", "/")
			must.Do(restore())
			for i := range 3 { // all counters catch up
				a.remount()
				a.mkdir(fs.RootIno, fmt.Sprint(i))
			}
			for range backups {
				source()
			}
			for range 2 {
				if _, err := b.round(source()); !errors.Is(err, errWentBack) || b.state().Role != fs.MirrorStopped {
					t.Fatalf("the round ends with %v, %+v", err, b.state())
				}
			}
			b.tryPromotion(b.state().Moment, better, nil)
			before := must.Get(b.process("").Resync(t.Context(), b.link))
			for _, name := range []string{"x", "y"} {
				a.mkdir(fs.RootIno, name)
				must.Get(b.round(source()))
			}
			b.want("", a.list("", "/"))
			b.want(before, better)
		})
	}
}

// lateDump calls first before each dump.
type lateDump struct {
	*site
	first func()
}

func (d lateDump) DumpMetadata(ctx context.Context, to io.Writer) error {
	d.first()
	return d.site.DumpMetadata(ctx, to)
}

func TestDiskImageFromJustBeforeADump_StopsTheMirror(t *testing.T) {
	place := t.TempDir()
	withSites(t, func(t *testing.T, a, b *site) {
		var restore func() error
		must.Get(b.round(a.backUpFrom(lateDump{a, func() { restore = a.Image() }}, place, nil)))
		must.Do(restore())
		if _, err := b.round(a.backUp(place, nil)); !errors.Is(err, errWentBack) {
			t.Errorf("the round ends with %v", err)
		}
	})
}

// Backups of clusters below feature level 15 have no marks.
func TestStatesWithoutMarks_ShowIDsThatWereUsedAgain(t *testing.T) {
	withSites(t, func(t *testing.T, a, _ *site) {
		id := a.writeBlob("f", 0, "a")
		first := a.records()
		a.writeBlob("f", 100, "b")
		later := a.records()
		descends := func(after, before *state.Memory) bool {
			return must.Get(state.NewView(after).DescendsFrom(state.NewView(before), 0))
		}
		if on, back := descends(later, first), descends(first, later); !on || back {
			t.Errorf("a later state descends: %v; an earlier one: %v", on, back)
		}
		info, _, _ := state.NewView(first).Blob(id)
		sum := func(n uint32) []byte { return binary.LittleEndian.AppendUint32(nil, n) }
		from, to := state.BlobKeys()
		must.Do(first.Scan(from, to, func(key, value []byte) bool {
			return later.Set(key, bytes.Replace(value, sum(info.Sum), sum(info.Sum+1), 1)) == nil
		}))
		if descends(later, first) {
			t.Error("a state descends, although a blob has other bytes")
		}
	})
}

func (s *site) records() *state.Memory {
	var dump bytes.Buffer
	m := state.NewMemory()
	must.Do(s.DumpMetadata(s.t.Context(), &dump))
	must.Do(storage.ReadDump(&dump, m.Set))
	return m
}

func TestIdleRounds_UseNoNumbersAndFreeOldMoments(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		p := b.process("/")
		p.Every = 5 * time.Second
		must.Get(p.Round(t.Context(), b.link, a.sourceFor(b)))
		a.mkdir(fs.RootIno, "unsynced")
		last := must.Get(b.follow(a, "/"))
		for _, want := range []int{2, 1, 1} {
			time.Sleep(p.Every + time.Second)
			must.Get(b.follow(a, "/"))
			if m := b.state(); m.Moment != last.Moment || m.Lag(now()) > time.Second {
				t.Errorf("after an idle round: %+v", m)
			}
			for _, s := range []Source{a.sourceFor(b), b.sourceFor(a)} {
				if all := must.Get(s.moments(t.Context())); len(all) != want {
					t.Errorf("%s has the moments %v, want %d", s.cluster(), all, want)
				}
			}
		}
		must.Get(a.user.Transact(t.Context(), nil, &fs.Setxattr{Ino: fs.RootIno, Name: "user.a", Value: []byte("b")}))
		if id := must.Get(a.link.FindSnapshot(t.Context(), must.Get(b.follow(a, "/")).Snapshot)); id != 3 {
			t.Errorf("the third snapshot has the number %d", id)
		}
		b.want("", a.list("", "/"))
	})
}

func TestRoundsForChangesElsewhere_LeaveOnlyTheKeptSnapshots(t *testing.T) {
	eachKind(t, func(t *testing.T, a, b *site, source func() Source) {
		var r Result
		for i := range 3 {
			a.mkdir(fs.RootIno, fmt.Sprint(i))
			r = must.Get(b.process("/top").Round(t.Context(), b.link, source()))
		}
		if r.Operations != 0 || r.Bytes != 0 {
			t.Errorf("the last round has done %+v", r)
		}
		for _, s := range []*site{a, b} {
			if left, _, _ := s.Snapshots(t.Context()); len(left) > 2 {
				t.Errorf("%s has the snapshots %v", s.link.ID, left)
			}
		}
	})
}
