package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"dfs/cmd/internal/pieces"
	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage"
	"dfs/test/must"
	"dfs/test/tier"
)

// newNodes is a world that sends pieces, and counts their bytes. A world itself has only dumps, as the
// nodes up to 0.4.0.
type newNodes struct {
	*world
	sent int
}

func (n *newNodes) WritePieces(ctx context.Context, r fs.PiecesRequest, to io.Writer) (err error) {
	var stream bytes.Buffer
	n.View(func(v state.View) {
		err = pieces.Send(&stream, r.Key, r.Known, func(fn func(key, value []byte) error) error {
			return v.EachBackupRecord(r.Snapshot, ctx.Err, fn)
		})
	})
	n.sent += len(r.Known) + stream.Len()
	_, failed := stream.WriteTo(to)
	return errors.Join(err, failed)
}

// backUpAsDump makes a backup in the format of 0.4.0, and returns its name.
func (w *world) backUpAsDump(d repository) string {
	ctx, name := w.t.Context(), create(w.t, d, w, Unlimited).Name
	var whole, trimmed bytes.Buffer
	must.Succeed(w.t, w.DumpMetadata(ctx, &whole))
	must.Get(storage.TrimDump(&trimmed, bytes.NewReader(whole.Bytes())))
	must.Succeed(w.t, d.put(ctx, path.Join(dumpsDir, name), bytes.NewReader(trimmed.Bytes())))
	return name
}

// makeDirs makes directories "0", "1" and so on, each with 100 symlinks.
func (w *world) makeDirs(n int) (dirs []fs.Ino) {
	for i := range n {
		dir := must.Get(w.fs.Mkdir(w.t.Context(), vfs.Caller{}, w.fs.Root(), fmt.Sprint(i), 0o755)).Ino
		for k := range 100 {
			must.Get(w.fs.Symlink(w.t.Context(), vfs.Caller{}, dir, fmt.Sprint("link-", k), fmt.Sprint("target-", i, "-", k)))
		}
		dirs = append(dirs, dir)
	}
	must.Succeed(w.t, w.fs.Sync(w.t.Context()))
	return dirs
}

// counting counts what is read, written and listed below each top directory.
type counting struct {
	objects
	read, written atomic.Int64
	lists         sync.Map // of *atomic.Int32: those that have reached their end
}

func (c *counting) get(ctx context.Context, name string) (io.ReadCloser, error) {
	f, err := c.objects.get(ctx, name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(f)
	c.read.Add(int64(len(data)))
	return io.NopCloser(bytes.NewReader(data)), err
}

func (c *counting) put(ctx context.Context, name string, content io.Reader) error {
	data := must.Get(io.ReadAll(content))
	c.written.Add(int64(len(data)))
	return c.objects.put(ctx, name, bytes.NewReader(data))
}

func (c *counting) listsOf(dir string) *atomic.Int32 {
	n, _ := c.lists.LoadOrStore(dir, new(atomic.Int32))
	return n.(*atomic.Int32)
}

func (c *counting) list(ctx context.Context, dir string) iter.Seq2[object, error] {
	return func(yield func(object, error) bool) {
		for o, err := range c.objects.list(ctx, dir) {
			if !yield(o, err) {
				return
			}
		}
		c.listsOf(dir).Add(1)
	}
}

func (d repository) counted() (repository, *counting) {
	c := &counting{objects: d.objects}
	return repository{&Repository{c, d.temp}, d.path}, c
}

// piecesOf returns the pieces of a backup, the root first.
func piecesOf(t *testing.T, d repository, backup string) (all []pieces.ID) {
	t.Helper()
	if root := must.Get(d.readManifest(t.Context(), backup)); root != nil {
		must.Succeed(t, d.newCache(t.Context()).Tree(*root).Walk(func(id pieces.ID) bool { all = append(all, id); return true }))
	}
	return all
}

func requireNoUnneededPiece(t *testing.T, d repository) {
	t.Helper()
	needed := map[string]bool{}
	for _, name := range backups(t, d) {
		for _, id := range piecesOf(t, d, name) {
			needed[pieceName(id, 0)], needed[pieceName(id, 1)] = true, true
		}
	}
	stored := must.Get(listByAge(t.Context(), d, piecesDir))
	if len(stored) != len(needed) || slices.ContainsFunc(stored, func(o object) bool { return !needed[o.name] }) {
		t.Errorf("%d copies of pieces are stored, and %d are needed", len(stored), len(needed))
	}
}

func TestBackupAndRestoreOfOneFile_CostLittleAmongManyFiles(t *testing.T) {
	tier.Slow.Test(t)
	w := &newNodes{world: newWorld(t)}
	d, cost := openDir(t).counted()
	dirs := w.makeDirs(1000)
	createUnchecked(t, d, w)
	sent, written := w.sent, cost.written.Swap(0)
	w.write(dirs[500], "new", 0o644, 0, []byte("text"))
	w.sent = 0
	cost.read.Store(0)
	createUnchecked(t, d, w)
	if w.sent > sent/20 || cost.written.Load() > written/20 || cost.read.Load() > written/10 {
		t.Errorf("%d bytes are fetched after %d; %d are written and %d read after %d", w.sent, sent, cost.written.Load(),
			cost.read.Load(), written)
	}
	cost.read.Store(0)
	cfg, to := w.restoreConfig(), t.TempDir()
	cfg.Path = "/500"
	must.Get(d.RestoreLocal(t.Context(), cfg, to))
	if text, _ := os.ReadFile(to + "/500/new"); string(text) != "text" || cost.read.Load() > written/20 {
		t.Errorf("the restore of %q reads %d of %d bytes", text, cost.read.Load(), written)
	}
}

func TestBackupThatPrunes_ListsADirectoryOnce(t *testing.T) {
	w, plain := newWorld(t), openDir(t)
	w.backUpVersions(plain, 2)
	w.replaceFile()
	d, cost := plain.counted()
	r := create(t, d, w, 2)
	if blobs, pieces := cost.listsOf(blobsDir).Load(), cost.listsOf(piecesDir).Load(); blobs != 1 || pieces != 1 {
		t.Errorf("the blobs are listed %d times, and the pieces %d times", blobs, pieces)
	}
	if r.DeletedBlobs != 1 || r.DeletedPieces == 0 {
		t.Errorf("%+v", r)
	}
	requireWhole(t, d)
	requireNoUnneededPiece(t, d)
}

// sharedLeaf returns a leaf that all backups have.
func sharedLeaf(t *testing.T, d repository) pieces.ID {
	t.Helper()
	counts, all := map[pieces.ID]int{}, backups(t, d)
	for _, name := range all {
		for _, id := range piecesOf(t, d, name) {
			counts[id]++
		}
	}
	for _, id := range slices.SortedFunc(maps.Keys(counts), pieces.ID.Compare) {
		if content := must.Get(d.readPiece(t.Context(), id)); counts[id] == len(all) && content[0] == 0 && content[2] == 'i' {
			return id
		}
	}
	t.Fatal("the backups share no leaf of inodes")
	return pieces.ID{}
}

func TestDamagedPiece_IsFoundNamedAndMended(t *testing.T) {
	for _, secret := range []string{"", "one"} {
		w, d := &newNodes{world: newWorld(t)}, openDir(t)
		if secret != "" {
			d = d.encrypted(t, secret)
		}
		dirs := w.makeDirs(40)
		create(t, d, w, 9)
		w.write(dirs[39], "new", 0o644, 0, nil)
		create(t, d, w, 9)
		id := sharedLeaf(t, d)
		damage := func(copies int) {
			for number := range copies {
				flipBit(t, filepath.Join(d.path, pieceName(id, number)))
			}
		}
		want := func(lost, weak uint32) {
			t.Helper()
			for _, b := range verify(t, d, "") {
				if b.LostPieces != lost || b.WeakPieces != weak || b.Intact() != (lost == 0) {
					t.Errorf("%+v, want %d lost and %d weak pieces", b, lost, weak)
				}
			}
		}
		for copies := range uint32(pieceCopies) {
			damage(int(copies + 1))
			want(copies, 1-copies)
			fresh := newWorld(t)
			if _, err := d.Restore(t.Context(), fresh.restoreConfig()); errors.Is(err, fs.ErrCorrupt) != (copies == 1) {
				t.Errorf("a restore with %d damaged copies: %v", copies+1, err)
			}
			if r := createUnchecked(t, d, w); r.MendedPieces != 1 || r.DamagedPieces > 0 {
				t.Errorf("after verify has found %d damaged copies: %+v", copies+1, r)
			}
			want(0, 0)
		}
		damage(pieceCopies)
		if r := create(t, d, w, 1); r.MendedPieces != 1 {
			t.Errorf("with its own check: %+v", r)
		}
		w.requireRestored(d)
	}
}

// The backup does not check the pieces, but reads some for its own work.
func TestBackup_DoesNotBuildOnAPieceThatItCannotRead(t *testing.T) {
	w, d := &newNodes{world: newWorld(t)}, openDir(t)
	w.replaceFile()
	for _, id := range piecesOf(t, d, create(t, d, w, 9).Name) {
		for number := range pieceCopies {
			flipBit(t, filepath.Join(d.path, pieceName(id, number)))
		}
	}
	createUnchecked(t, d, w)
	w.requireRestored(d)
}

func TestDamagedPieceOfAnOldBackup_IsReportedUntilThatIsDeleted(t *testing.T) {
	w, d := newWorld(t), openDir(t)
	names := w.backUpVersions(d, 2)
	newer := piecesOf(t, d, names[1])
	only := slices.DeleteFunc(piecesOf(t, d, names[0])[1:], func(id pieces.ID) bool { return slices.Contains(newer, id) })
	for number := range pieceCopies {
		flipBit(t, filepath.Join(d.path, pieceName(only[len(only)-1], number)))
	}
	if first, second := create(t, d, w, 9), createUnchecked(t, d, w); first.DamagedPieces != 1 || second.DamagedPieces != 1 {
		t.Errorf("%+v, then %+v", first, second)
	}
	if all := verify(t, d, ""); all[0].LostPieces != 1 || !all[1].Intact() {
		t.Errorf("%+v", all)
	}
	create(t, d, w, 1)
	if r := create(t, d, w, 1); r.DamagedPieces > 0 {
		t.Errorf("after the backup was deleted: %+v", r)
	}
}

// shortList leaves each second object out of the lists of a directory.
type shortList struct {
	objects
	dir string
}

func (s shortList) list(ctx context.Context, dir string) iter.Seq2[object, error] {
	return func(yield func(object, error) bool) {
		isLeftOut := false
		for o, err := range s.objects.list(ctx, dir) {
			if isLeftOut = dir == s.dir && !isLeftOut; !isLeftOut && !yield(o, err) {
				return
			}
		}
	}
}

func TestShortListOfPiecesOrBlobs_LosesNothing(t *testing.T) {
	for _, dir := range []string{piecesDir, blobsDir} {
		w, d := newWorld(t), openDir(t)
		w.makeDirs(20)
		w.backUpVersions(d, 3)
		short := repository{&Repository{shortList{d.objects, dir}, d.temp}, d.path}
		create(t, short, w, 3)
		must.Get(short.Prune(t.Context(), Retention{Last: 2}))
		requireWhole(t, d)
	}
}

func TestPiecesThatVanishDuringABackup_AreCopiedAgain(t *testing.T) {
	imitate(t, func(t *testing.T, m *imitation) {
		w, d := newWorld(t), m.open(t)
		w.backUpVersions(d, 1)
		lose := sync.OnceFunc(func() { m.lose(piecesDir) })
		must.Get(d.Create(t.Context(), CreateConfig{Cluster: "c1", From: w, Keep: 1, Progress: func(_, _ uint64) { lose() }}))
		w.requireRestored(d)
	})
}

func TestPlaceWithDumps_IsContinuedAndPruned(t *testing.T) {
	w, d := newWorld(t), openDir(t)
	w.replaceFile()
	old, before := w.backUpAsDump(d), w.list()
	w.replaceFile()
	create(t, d, w, 2)
	requireWhole(t, d)
	requireNoUnneededPiece(t, d)
	fresh := newWorld(t)
	fresh.restore(d.Repository, old)
	requireEqual(t, fresh.list(), before)
	if r := create(t, d, w, 2); !slices.Equal(r.Deleted, []string{old}) || r.DeletedBlobs != 1 {
		t.Errorf("%+v", r)
	}
}

func TestManifest_IsNeitherDamageNorADumpForEarlierVersions(t *testing.T) {
	d := openDir(t)
	manifest := must.Get(d.read(t.Context(), path.Join(dumpsDir, create(t, d, newWorld(t), 1).Name)))
	if _, err := storage.VerifyDump(bytes.NewReader(manifest)); err == nil || isDamage(err) {
		t.Errorf("as a dump: %v", err)
	}
	for bit := range 8 * len(manifest) {
		flipped := slices.Clone(manifest)
		flipped[bit/8] ^= 1 << (bit % 8)
		if _, err := parseManifest(flipped); !errors.Is(err, fs.ErrCorrupt) {
			t.Errorf("with bit %d flipped: %v", bit, err)
		}
	}
}

func TestEncryptedPieces_ShowNeitherTheirContentsNorTheirLengths(t *testing.T) {
	w, one, other := newWorld(t), openDir(t).encrypted(t, "one"), openDir(t).encrypted(t, "one")
	w.makeDirs(5)
	names := piecesOf(t, one, create(t, one, w, 1).Name)
	if slices.ContainsFunc(piecesOf(t, other, create(t, other, w, 1).Name), func(id pieces.ID) bool { return slices.Contains(names, id) }) {
		t.Error("two places have a piece of the same name")
	}
	for _, o := range must.Get(listByAge(t.Context(), one, piecesDir)) {
		if o.size%padBytes != 0 {
			t.Errorf("%s has %d bytes", o.name, o.size)
		}
	}
}

func TestRestoreFromABucket_ReadsEachPieceOnceWhenItHasManyOfThem(t *testing.T) {
	imitate(t, func(t *testing.T, m *imitation) {
		d := m.open(t)
		id := piecesOf(t, d, create(t, d, newWorld(t), 1).Name)[0]
		s, reads := d.newSpill(t.TempDir()), 0
		defer s.close()
		m.rule = func(_ *http.Request, key string, _ http.Header) string {
			reads += strings.Count(key, piecesDir)
			return ""
		}
		read := func(want int) {
			t.Helper()
			if content := must.Get(s.read(t.Context(), id)); d.pieceKey().IDOf(content) != id || reads != want {
				t.Errorf("%d reads, want %d", reads, want)
			}
		}
		read(1)
		s.passed = spillAfter
		read(2)
		read(2)
		must.Get(s.file.WriteAt([]byte("damage"), 0))
		read(3)
	})
}

func TestVersions_NamesTheBackupsOfEach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := newWorld(t), openDir(t)
		backUp := func() string { return create(t, d, w, 9).Name }
		without := backUp()
		w.replaceFile()
		first, last := w.backUpAsDump(d), backUp()
		w.replaceFile()
		damaged, newest := backUp(), backUp()
		flipBit(t, filepath.Join(d.path, dumpsDir, damaged))
		var got []string
		must.Succeed(t, d.Versions(t.Context(), "f", "", func(v Version) error {
			got = append(got, fmt.Sprintln(v.First, v.Last, v.File != nil, v.Err != nil))
			return nil
		}))
		want := []string{fmt.Sprintln(without, without, false, false), fmt.Sprintln(first, last, true, false),
			fmt.Sprintln(damaged, damaged, false, true), fmt.Sprintln(newest, newest, true, false)}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// lateList still lists the objects of a directory that it has listed before.
type lateList struct {
	objects
	dir    string
	listed []object
}

func (l lateList) list(ctx context.Context, dir string) iter.Seq2[object, error] {
	if dir != l.dir {
		return l.objects.list(ctx, dir)
	}
	return func(yield func(object, error) bool) {
		for i := 0; i < len(l.listed) && yield(l.listed[i], nil); i++ {
		}
	}
}

// When a new file is gone, the leaves with the names are as they were before it.
func TestListThatStillHasDeletedPieces_SpoilsNoBackup(t *testing.T) {
	w, d := newWorld(t), openDir(t)
	w.makeDirs(1)
	create(t, d, w, 1)
	late := repository{&Repository{lateList{d.objects, piecesDir, must.Get(listByAge(t.Context(), d, piecesDir))}, d.temp}, d.path}
	w.replaceFile()
	create(t, d, w, 1)
	w.remove(w.fs.Root(), "f")
	createUnchecked(t, late, w)
	requireWhole(t, d)
}

func TestPlaceTooFullForThePieces_KeepsTheBlobsOfAnInterruptedBackup(t *testing.T) {
	imitate(t, func(t *testing.T, m *imitation) {
		w, d := newWorld(t), m.open(t)
		for range 2 {
			w.replaceFile()
			create(t, d, w, 9)
			m.age(oneDay)
		}
		w.replaceFile()
		m.lose(path.Join(dumpsDir, create(t, d, w, 9).Name))
		m.lose(rulesDir)
		w.makeDirs(20)
		m.setQuota(m.usedBytes() + 1000)
		if r := create(t, d, w, 1); r.Copied > 0 || len(r.Deleted) != 2 {
			t.Errorf("%+v", r)
		}
		w.requireRestored(d)
	})
}

func TestManyDamagedPieces_CauseNoCheckOfAllBlobs(t *testing.T) {
	d, c := openDir(t), checks{Damaged: map[string]bool{"blobs/1": true}}
	for i := range failuresMax + 1 {
		c.Damaged[fmt.Sprint(piecesDir, "/", i)] = true
	}
	must.Succeed(t, d.writeChecks(t.Context(), c))
	if got := must.Get(d.readChecks(t.Context())); got.All || !got.AllPieces || len(got.Damaged) != 1 {
		t.Errorf("all: %v, all pieces: %v, %d names", got.All, got.AllPieces, len(got.Damaged))
	}
}
