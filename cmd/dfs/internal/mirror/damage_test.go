package mirror

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/test/must"
	"dfs/test/tier"
)

const blobBytes = 256 << 10

func (s *site) attr(name string) fs.Attr {
	must.Do(s.user.Sync(s.t.Context()))
	return must.Get(s.Reader().Lookup(s.t.Context(), fs.RootIno, name))
}

func (s *site) writeBlob(name string, off uint64, letter string) fs.BlobID {
	must.Do(s.write(fs.RootIno, name, off, bytes.Repeat([]byte(letter), blobBytes)))
	return must.Get(s.Reader().Layout(s.t.Context(), s.attr(name).Ino, off, 1)).Extents[0].Blob
}

func wantDamaged(t *testing.T, r Result, want ...string) {
	t.Helper()
	var got []string
	for _, f := range r.Damaged {
		got = append(got, f.Path)
	}
	if !slices.Equal(got, want) {
		t.Fatalf("the damaged files are %q, want %q", got, want)
	}
}

func TestDamagedFile_IsNamedKeepsItsContentAndIsCopiedLater(t *testing.T) {
	eachKind(t, func(t *testing.T, a, b *site, source func() Source) {
		a.writeBlob("old", 0, "a")
		first, sound := must.Get(b.round(source())), a.list("", "/")
		a.unreadable = map[fs.BlobID]error{a.writeBlob("old", 100, "b"): fs.ErrCorrupt, a.writeBlob("new", 0, "c"): fs.ErrNotExist}
		must.Get(a.user.Transact(t.Context(), nil, &fs.Setxattr{Ino: a.attr("old").Ino, Name: fs.XattrACLAccess, Value: aclOf(1)}))
		a.writeBlob("other", 0, "d")
		wantDamaged(t, must.Get(b.round(source())), "/old", "/new")
		if old, new := b.attr("old"), b.attr("new"); old.Used != blobBytes || new.Size != 0 || old.Mode|new.Mode != 0 ||
			b.attr("other").Used != blobBytes {
			t.Errorf("the mirror has %q", b.list("", "/"))
		}
		for _, name := range []string{"old", "new"} {
			if _, _, _, err := b.user.Open(t.Context(), b.attr(name).Ino, syscall.O_RDONLY); !errors.Is(err, fs.ErrCorrupt) {
				t.Errorf("root opens %s: %v", name, err)
			}
		}
		b.tryOut(source, "old")
		must.Get(a.user.Transact(t.Context(), nil, &fs.Unlink{Parent: fs.RootIno, Name: "new"},
			&fs.Rename{Parent: fs.RootIno, Name: "old", NewParent: a.attr("top").Ino, NewName: "moved"}))
		for range 2 {
			wantDamaged(t, must.Get(b.round(source())), "/top/moved")
		}
		b.want(first.Snapshot, sound)
		older := b.state() // as a command of version 0.2.0 stores it
		older.Version, older.Checked, older.BackupMark, older.Damaged = older.Version+1, 0, 0, nil
		must.Do(b.SetMirror(t.Context(), older))
		a.unreadable = nil
		wantDamaged(t, must.Get(b.round(source())))
		b.want("", a.list("", "/"))
	})
}

func TestDamagedBlob_CostsNoOtherFileWhereverTheRoundStops(t *testing.T) {
	tier.Slow.Test(t)
	for steps, cut := 0, true; cut; steps++ {
		withSites(t, func(t *testing.T, a, b *site) {
			shared := a.writeBlob("bad", 0, "a")
			a.writeBlob("good", 0, "b")
			must.Get(a.user.Transact(t.Context(), nil, &fs.Clone{Src: a.attr("bad").Ino, Dst: a.attr("good").Ino, Len: 5000}))
			a.Damage(shared, blobBytes-1)
			cut = b.interrupt(steps, func(ctx context.Context) error {
				_, err := b.process("/").Round(ctx, b.link, a.sourceFor(b))
				return err
			})
			wantDamaged(t, must.Get(b.follow(a, "/")), "/bad")
			must.Do(a.user.Unlink(t.Context(), fs.RootIno, "bad"))
			wantDamaged(t, must.Get(b.follow(a, "/")))
			a.Damage(shared, blobBytes-1) // flips the bit back, because list reads whole blobs
			b.want("", a.list("", "/"))
		})
	}
}

func TestUnreachableData_IsDamageOnlyIfItsNodesAreDead(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		a.unreadable = map[fs.BlobID]error{a.writeBlob("f", 0, "a"): fs.ErrUnavailable}
		if _, err := b.follow(a, "/"); !errors.Is(err, fs.ErrUnavailable) {
			t.Errorf("with a broken link: %v", err)
		}
		a.node, a.link.Level = fs.NodeDead, state.LevelMirrors
		if _, err := b.follow(a, "/"); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), `"/f"`) || b.state().Next != 0 {
			t.Errorf("with an old source: %v, %+v", err, b.state())
		}
		a.link.Level = state.NewestLevel
		wantDamaged(t, must.Get(b.follow(a, "/")), "/f")
	})
}

func TestDemote_DoesNotBuildOnAFileThatWasNotCopied(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		a.unreadable = map[fs.BlobID]error{a.writeBlob("f", 0, "a"): fs.ErrCorrupt}
		must.Get(b.follow(a, "/"))
		must.Get(b.process("").Promote(t.Context(), b.link))
		a.unreadable = nil
		must.Get(a.process("").Demote(t.Context(), a.link, b.sourceFor(a), false))
		wantDamaged(t, must.Get(a.follow(b, "/")))
		a.want("", b.list("", "/"))
	})
}

func TestTooManyDamagedFiles_KeepTheMomentUntilTheyAreFewer(t *testing.T) {
	tier.Slow.Test(t)
	withSites(t, func(t *testing.T, a, b *site) {
		last, want := must.Get(b.follow(a, "/")), a.list("", "/")
		a.unreadable = map[fs.BlobID]error{a.writeBlob("f", 0, "a"): fs.ErrCorrupt}
		original := a.attr("f").Ino
		for i := range fs.UncopiedFilesMax {
			ino := must.Get(a.user.NewIno(t.Context()))
			must.Get(a.user.Transact(t.Context(), nil, &fs.Create{Parent: fs.RootIno, Name: strconv.Itoa(i), Ino: ino, Type: fs.TypeRegular},
				&fs.Clone{Src: original, Dst: ino, Len: 5000}))
		}
		if r, err := b.follow(a, "/"); !errors.Is(err, ErrDamaged) || r.Moment != last.Moment || b.state().Next != 0 {
			t.Fatalf("with one file too many: %v, %+v", err, b.state())
		}
		b.want("", want)
		b.tryPromotion(last.Moment, want, nil)
		must.Do(a.user.Unlink(t.Context(), fs.RootIno, "f"))
		for range 2 { // the second round is idle
			if n := len(must.Get(b.follow(a, "/")).Damaged); n != fs.UncopiedFilesMax {
				t.Fatalf("%d files are named", n)
			}
		}
		a.unreadable = nil
		wantDamaged(t, must.Get(b.follow(a, "/")))
		b.want("", a.list("", "/"))
	})
}
