package mirror

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"dfs/cmd/dfs/backup"
	"dfs/cmd/dfs/internal/bulk"
	"dfs/cmd/dfs/internal/treediff"
	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/test/must"
	"dfs/test/tier"
)

var seeds = flag.Uint64("seeds", 8, "how many random histories each test tries")

// withSites runs a test in fake time, with a source that has /top/keep, and an empty cluster.
func withSites(t *testing.T, test func(t *testing.T, a, b *site)) {
	synctest.Test(t, func(t *testing.T) {
		a := newSite(t, "a")
		a.mkdir(a.mkdir(fs.RootIno, "top"), "keep")
		test(t, a, newSite(t, "b"))
	})
}

func eachSeed(t *testing.T, test func(t *testing.T, r *rand.Rand, a, b *site)) {
	for seed := range *seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withSites(t, func(t *testing.T, a, b *site) { test(t, rand.New(rand.NewPCG(seed, 1)), a, b) })
		})
	}
}

// differences runs the drill.
func differences(run func(*treediff.Comparison) error) (found []string) {
	must.Do(run(&treediff.Comparison{SamplePercent: 100, Progress: func(uint64) {},
		Report: func(path, what string) { found = append(found, path+" "+what) }}))
	return found
}

func (s *site) backUp(place string, snapshots backup.Snapshots) Source {
	return s.backUpFrom(s, place, snapshots)
}

func (s *site) backUpFrom(from backup.Source, place string, snapshots backup.Snapshots) Source {
	r := must.Get(backup.Open(s.t.Context(), place))
	time.Sleep(time.Millisecond)
	must.Do(s.user.Sync(s.t.Context()))
	must.Do(s.link.Mount(s.t.Context(), fs.BackupPath, func(*vfs.FS) error {
		_, err := r.Create(s.t.Context(), backup.CreateConfig{Cluster: s.link.ID, From: from, Keep: 2, CheckPercent: -1,
			Snapshots: snapshots, Sessions: s.Mount(nil), Progress: func(_, _ uint64) {}})
		return err
	}))
	return Backups{must.Get(r.NewReader(s.t.Context(), ""))}
}

// tryPromotion checks a snapshot and a promotion after a kill, and then puts the disks back. old has the
// files of the moment before the round, and next those of the round.
func (s *site) tryPromotion(before fs.Time, old, next []string) {
	s.t.Helper()
	m, restore := s.state(), s.Image()
	if m.Moment == 0 && !m.Applying { // there is no whole round yet
		return
	}
	if err := s.CreateSnapshot(s.t.Context(), "by-hand", 1); errors.Is(err, fs.ErrBusy) != m.Applying {
		s.t.Errorf("a snapshot of %+v: %v", m, err)
	}
	must.Get(s.process("").Promote(s.t.Context(), s.link))
	if m.Moment == before && !m.Applying {
		next = old
	}
	s.want("", next)
	must.Do(restore())
}

func TestRounds_CopyRandomChangesThroughInterruptions(t *testing.T) {
	tier.Slow.Test(t)
	eachSeed(t, func(t *testing.T, r *rand.Rand, a, b *site) {
		path, place, from := pick(r, "/", "/top"), pick(r, "", t.TempDir()), a.sourceFor(b)
		var last Result
		var want []string
		for range 8 {
			if a.change(r, r.IntN(50)+1); place != "" {
				from = a.backUp(place, pick[backup.Snapshots](r, nil, a))
			}
			switch r.IntN(8) {
			case 0:
				if want != nil {
					must.Do(from.release(t.Context(), last.Moment))
					b.want(must.Get(b.process("").Resync(t.Context(), b.link)), want)
				}
			case 1:
				must.Do(b.Failover())
			}
			before, round := last, func(ctx context.Context) (err error) {
				last, err = b.process(path).Round(ctx, b.link, from)
				return err
			}
			for b.interrupt(r.IntN(40), round) {
				if want != nil && b.state().Moment == before.Moment {
					b.want(before.Snapshot, want)
				}
				b.tryPromotion(before.Moment, want, a.list("", path))
			}
			want = a.list("", path)
			b.want("", want)
			b.want(last.Snapshot, want)
		}
		if found := differences(func(c *treediff.Comparison) error { _, err := Verify(t.Context(), b.link, from, c); return err }); found != nil {
			t.Errorf("the drill finds %q", found)
		}
		if left, _, _ := a.Snapshots(t.Context()); len(left) > 2 {
			t.Errorf("the source still has %v", left)
		}
		if _, err := b.link.FindSnapshot(t.Context(), Snapshots{b.link, a.link.ID}.name(0)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the mirror still has the snapshot from before its first round: %v", err)
		}
	})
}

func TestPromote_LeavesOneWholeMomentAfterEachStepOfARound(t *testing.T) {
	tier.Slow.Test(t)
	outcomes := map[bool]int{}
	for steps, cut := 0, true; cut; steps++ {
		withSites(t, func(t *testing.T, a, b *site) {
			r := rand.New(rand.NewPCG(1, 2))
			a.change(r, 40)
			old, want := must.Get(b.follow(a, "/")), a.list("", "/")
			a.change(r, 40)
			cut = b.interrupt(steps, func(ctx context.Context) error {
				_, err := b.process("/").Round(ctx, b.link, a.sourceFor(b))
				return err
			})
			for n := 0; b.interrupt(n, func(ctx context.Context) error { _, err := b.process("").Promote(ctx, b.link); return err }); n++ {
			}
			dropped := b.state().Moment == old.Moment
			if outcomes[dropped]++; !dropped {
				want = a.list("", "/")
			}
			if _, err := b.follow(a, "/"); !errors.Is(err, ErrRefused) {
				t.Errorf("a round after the promotion: %v", err)
			}
			b.want("", want)
		})
	}
	if outcomes[true] < 5 || outcomes[false] < 5 {
		t.Errorf("rounds by whether they were dropped: %v", outcomes)
	}
}

func TestDemote_SwitchesBackAndForthAndKeepsWhatWasNotMirrored(t *testing.T) {
	tier.Slow.Test(t)
	eachSeed(t, func(t *testing.T, r *rand.Rand, a, b *site) {
		a.change(r, 50)
		must.Get(b.follow(a, "/"))
		for range 3 {
			a.change(r, 30)
			unmirrored, before := a.list("", "/"), ""
			must.Get(b.process("").Promote(t.Context(), b.link))
			b.remount()
			b.change(r, 30)
			if _, err := b.process("").Demote(t.Context(), b.link, a.sourceFor(b), false); !errors.Is(err, ErrRefused) {
				t.Fatalf("with exchanged addresses: %v", err)
			}
			for a.interrupt(r.IntN(25), func(ctx context.Context) (err error) {
				before, err = a.process("").Demote(ctx, a.link, b.sourceFor(a), false)
				return err
			}) {
			}
			must.Get(a.follow(b, "/"))
			a.want("", b.list("", "/"))
			a.want(before, unmirrored)
			a, b = b, a
		}
	})
}

func TestDemote_UndoesATrialAndCanBeGivenUp(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		undo := func(ctx context.Context) error {
			_, err := b.process("").Demote(ctx, b.link, a.sourceFor(b), true)
			return err
		}
		must.Get(b.follow(a, "/top"))
		must.Get(b.process("").Promote(t.Context(), b.link))
		b.remount()
		b.mkdir(fs.RootIno, "trial")
		tried := b.list("", "/")
		if !b.interrupt(4, undo) || must.Get(b.process("").Promote(t.Context(), b.link)) != 0 {
			t.Fatal("the rewind was not dropped")
		}
		b.want("", tried)
		time.Sleep(time.Second)
		must.Do(undo(t.Context()))
		must.Get(b.follow(a, "/top"))
		b.want("", a.list("", "/top"))
	})
}

func (s *site) writeFragments(name string) fs.Ino {
	must.Do(s.write(fs.RootIno, name, 0, nil))
	ino := s.attr(name).Ino
	var extents []fs.Extent
	for i := range uint64(fs.ExtentsMax + 100) {
		extents = append(extents, fs.Extent{Off: 2 * i, Len: 1, Data: []byte("x")})
	}
	for part := range slices.Chunk(extents, 4096) {
		must.Get(s.user.Transact(s.t.Context(), nil, &fs.Write{Ino: ino, Extents: part}))
	}
	return ino
}

func TestRound_ReplacesMoreExtentsThanOneOperationMay(t *testing.T) {
	tier.Slow.Test(t)
	withSites(t, func(t *testing.T, a, b *site) {
		ino := a.writeFragments("f")
		must.Get(b.follow(a, "/"))
		must.Get(a.user.Setattr(t.Context(), ino, fs.Setattr{Set: fs.SetSize}))
		must.Do(a.write(fs.RootIno, "f", 0, make([]byte, 1<<20)))
		must.Get(b.follow(a, "/"))
		b.want("", a.list("", "/"))
	})
}

func TestRound_MendsAFileWithMoreExtentsThanOneOperationMayRemove(t *testing.T) {
	tier.Slow.Test(t)
	withSites(t, func(t *testing.T, a, b *site) {
		a.writeFragments("f")
		must.Get(b.follow(a, "/"))
		a.unreadable = map[fs.BlobID]error{a.writeBlob("f", 1<<20, "x"): fs.ErrCorrupt}
		wantDamaged(t, must.Get(b.follow(a, "/")), "/f")
		must.Get(a.user.Setattr(t.Context(), a.attr("f").Ino, fs.Setattr{Set: fs.SetSize, Size: 9}))
		wantDamaged(t, must.Get(b.follow(a, "/")))
		b.want("", a.list("", "/"))
	})
}

func TestRound_PassesOverDamagedBackups(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		place := t.TempDir()
		round := func(from Source) error { _, err := b.process("/").Round(t.Context(), b.link, from); return err }
		damage := func(from Source) {
			newest := backup.NameAt(must.Get(from.next(t.Context(), 0)).Std())
			must.Do(os.Truncate(filepath.Join(place, "metadata", newest), 20))
		}
		first := a.backUp(place, nil)
		a.mkdir(fs.RootIno, "new")
		must.Do(a.user.Sync(t.Context()))
		both := a.backUp(place, nil)
		c := newSite(t, "c")
		must.Get(c.process("/").Round(t.Context(), c.link, first))
		damage(first)
		if one, two := round(first), round(both); !errors.Is(one, fs.ErrCorrupt) || !errors.Is(two, fs.ErrCorrupt) {
			t.Errorf("rounds to a damaged backup: %v; %v", one, two)
		}
		must.Do(round(both))
		b.want("", a.list("", "/"))
		must.Get(c.process("/").Round(t.Context(), c.link, both)) // its base is damaged
		c.want("", a.list("", "/"))
	})
}

// lateDamage is a source that finds its base damaged when it has written all changes.
type lateDamage struct{ Source }

func (s lateDamage) writeDelta(ctx context.Context, q request, w io.Writer) (fs.Time, error) {
	mark, err := s.Source.writeDelta(ctx, q, w)
	if err == nil && q.from != 0 {
		err = errNoBase
	}
	return mark, err
}

func TestRound_DropsTheChangesSinceABaseThatTurnsOutDamaged(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		place := t.TempDir()
		a.mkdir(fs.RootIno, "old")
		must.Get(b.round(a.backUp(place, nil)))
		a.mkdir(fs.RootIno, "new")
		a.rename("old", "renamed")
		must.Get(b.round(lateDamage{a.backUp(place, nil)}))
		b.want("", a.list("", "/"))
	})
}

func TestRound_CopiesOnlyWhatHasChanged(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		dir := a.mkdir(fs.RootIno, "tree")
		for i := range 1000 {
			a.mkdir(dir, fmt.Sprint(i))
		}
		must.Do(a.write(dir, "large", 0, make([]byte, 9<<20)))
		must.Get(b.follow(a, "/"))
		a.read.Store(0)
		must.Get(a.user.Transact(t.Context(), nil, &fs.Rename{Parent: fs.RootIno, Name: "tree", NewParent: fs.RootIno, NewName: "moved"}))
		must.Do(a.write(dir, "large", 1<<20, bytes.Repeat([]byte("x"), 100_000)))
		must.Do(a.user.Rmdir(t.Context(), dir, "777"))
		if r := must.Get(b.follow(a, "/")); r.Operations > 7 || a.read.Load() != 100_000 {
			t.Errorf("the round has read %d bytes: %+v", a.read.Load(), r)
		}
		b.want("", a.list("", "/"))
	})
}

func TestRound_RefusesEmptyAndWrongSources(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		refused := func(want error, to, from *site, path string) {
			t.Helper()
			if _, err := to.follow(from, path); !errors.Is(err, want) {
				t.Errorf("%s follows %s of %s: %v, want %v", to.link.ID, path, from.link.ID, err, want)
			}
		}
		refused(ErrRefused, a, b, "/")
		refused(ErrRefused, b, b, "/")
		refused(ErrEmptySource, b, a, "/typo")
		must.Get(b.follow(a, "/top"))
		want, c := a.list("", "/top"), newSite(t, "c")
		refused(ErrRefused, b, c, "/top")
		refused(ErrRefused, b, a, "/")
		refused(ErrRefused, c, b, "/")
		must.Do(a.user.Rmdir(t.Context(), must.Get(a.user.Lookup(t.Context(), fs.RootIno, "top")).Ino, "keep"))
		refused(ErrEmptySource, b, a, "/top")
		must.Do(a.user.Rmdir(t.Context(), fs.RootIno, "top"))
		refused(ErrEmptySource, b, a, "/top")
		top := a.mkdir(fs.RootIno, "top")
		refused(ErrEmptySource, b, a, "/top")
		a.mkdir(top, bulk.WorkPrefix+"restore-1")
		refused(ErrEmptySource, b, a, "/top")
		b.want("", want)
		a.mkdir(top, "new")
		must.Get(b.follow(a, "/top"))
		b.want("", a.list("", "/top"))
	})
}

func TestMirror_RefusesUsersAndEarlierWriters(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		writes := func(f *vfs.FS) error {
			time.Sleep(time.Minute) // the mount gets a new session
			_, err := f.Mkdir(t.Context(), vfs.Caller{}, fs.RootIno, "intruder", 0)
			return cmp.Or(err, f.Sync(t.Context()))
		}
		first := b.process("/")
		must.Get(first.Round(t.Context(), b.link, a.sourceFor(b)))
		if err := writes(b.user); !errors.Is(err, fs.ErrReadOnly) {
			t.Errorf("a mount from before: %v", err)
		}
		for _, takeOver := range []func(){func() { must.Get(b.follow(a, "/")) }, func() { must.Get(b.process("").Promote(t.Context(), b.link)) }} {
			err := b.link.Mount(t.Context(), b.state().Writer, func(f *vfs.FS) error { takeOver(); return writes(f) })
			if _, again := first.Round(t.Context(), b.link, a.sourceFor(b)); !errors.Is(err, fs.ErrReadOnly) || !errors.Is(again, ErrRefused) {
				t.Errorf("an earlier writer: %v; its next round: %v", err, again)
			}
		}
		must.Do(writes(b.user))
	})
}

func TestDrill_FindsEachChange(t *testing.T) {
	tier.Slow.Test(t)
	eachSeed(t, func(t *testing.T, r *rand.Rand, a, _ *site) {
		must.Do(a.write(fs.RootIno, "b", 0, []byte("old")))
		file := must.Get(a.user.Lookup(t.Context(), fs.RootIno, "b"))
		for i := range 60 {
			must.Do(a.CreateSnapshot(t.Context(), fmt.Sprint(i), now()))
			then, before := a.link.Tree(must.Get(a.link.FindSnapshot(t.Context(), fmt.Sprint(i)))), a.list("", "/")
			if i > 0 {
				a.change(r, 1)
			} else { // nothing but the content differs
				must.Do(a.write(fs.RootIno, "b", 0, []byte("new")))
				must.Get(a.user.Setattr(t.Context(), file.Ino, fs.Setattr{Set: fs.SetMtime, Mtime: file.Mtime}))
			}
			same := slices.Equal(before, a.list("", "/"))
			found := differences(func(c *treediff.Comparison) error { return c.Run(t.Context(), then, a.link.Tree(0)) })
			if same != (found == nil) {
				t.Fatalf("change %d: the trees are equal: %v; the drill finds %q", i, same, found)
			}
		}
	})
}

func TestBackupWithANameInTheFuture_CausesNoLag(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		place := t.TempDir()
		first := a.backUp(place, nil).(Backups).Backups[0].Name
		must.Do(os.Rename(place+"/metadata/"+first, place+"/metadata/2030-01-01T00-00-00.000Z"))
		for range 2 {
			must.Get(b.process("/").Round(t.Context(), b.link, a.backUp(place, nil)))
			if m := b.state(); m.Lag(now()) > time.Minute {
				t.Errorf("%+v", m)
			}
		}
	})
}
