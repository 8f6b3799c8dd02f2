package vfs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs/internal/losses"
	"dfs/fs/vfs/writeback"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// rescuing is a mount with a rescue directory. Inode N has the path /N.
type rescuing struct {
	*mount
	t       *testing.T
	w       *world
	refused *atomic.Bool
}

// refusable is a connection whose certificate the cluster may refuse.
type refusable struct {
	fs.Meta
	refused *atomic.Bool
}

func (r refusable) Refused() bool { return r.refused.Load() }

func withRescue(t *testing.T, cfg Config, test func(*testing.T, *rescuing)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		if cfg.RescueDirs == nil {
			cfg.RescueDirs = []string{t.TempDir()}
		}
		cfg.Boottime = uptime
		refused := &atomic.Bool{}
		w.wrap = func(m fs.Meta) fs.Meta { return refusable{m, refused} }
		m := w.start(t, cfg)
		t.Cleanup(m.abandon)
		m.awaitLeases()
		m.SetPaths(func(ino fs.Ino) string { return fmt.Sprintf("/%d", ino) })
		test(t, &rescuing{m, t, w, refused})
	})
}

// fence ends the session, calls meanwhile before the mount learns of that, and waits for the rescue.
func (m *rescuing) fence(meanwhile ...func()) Rescue {
	m.t.Helper()
	before := len(m.Rescues())
	m.sw.set("*", fs.ErrUnavailable)
	time.Sleep(2 * time.Second) // a keepalive breaks the stream
	s := expire(m.t, m.w, m.mount)
	for _, do := range meanwhile {
		do()
	}
	m.client.Fenced(s)
	m.sw.set("*", nil)
	time.Sleep(rescueFetchMax + time.Second)
	all := m.Rescues()
	if len(all) != before+1 || !all[before].Done {
		m.t.Fatalf("the rescues are %+v", all)
	}
	return all[before]
}

func readSaved(t *testing.T, r Rescue, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(r.Dir, "0", name))
	if err != nil {
		notes, _ := os.ReadFile(filepath.Join(r.Dir, "0", "README.txt"))
		t.Fatalf("%v; %+v\n%s", err, r, notes)
	}
	return data
}

func wantSaved(t *testing.T, r Rescue, tree string, h *Handle, want []byte) {
	t.Helper()
	if got := readSaved(t, r, fmt.Sprintf("%s/%d", tree, h.Ino())); !bytes.Equal(got, want) {
		t.Errorf("inode %d is saved with other content: %s", h.Ino(), diff(got, want))
	}
}

func wantCounts(t *testing.T, r Rescue, complete, incomplete int) {
	t.Helper()
	if r.Complete != complete || r.Incomplete != incomplete || r.Failed != 0 {
		t.Errorf("%+v, want %d complete and %d incomplete", r, complete, incomplete)
	}
}

func wantNote(t *testing.T, r Rescue, text string) {
	t.Helper()
	if notes := string(readSaved(t, r, "README.txt")); !strings.Contains(notes, text) {
		t.Errorf("the notes lack %q:\n%s", text, notes)
	}
}

// stored returns a file with durable content in a blob.
func (m *rescuing) stored(name string, content []byte) *Handle {
	h := m.create(name)
	h.mustWrite(m.t, content, 0)
	h.mustFlush(m.t)
	return h
}

// onLog calls a function for each line of a log.
type onLog func(line string)

func (f onLog) Write(p []byte) (int, error) {
	f(string(p))
	return len(p), nil
}

// The next session finds that files which were never committed do not exist, and drops their data.
func TestFencedSession_SavesNewFilesBeforeTheNextOneBegins(t *testing.T) {
	var whileEnding atomic.Pointer[func()]
	log := onLog(func(line string) {
		if strings.Contains(line, "the session was fenced") {
			(*whileEnding.Load())()
		}
	})
	withRescue(t, Config{Logger: slog.New(slog.NewTextHandler(log, nil))}, func(t *testing.T, m *rescuing) {
		h := m.create("new")
		h.mustWrite(t, []byte("chapter 1"), 0)
		whileEnding.Store(new(func() {
			m.sw.set("*", nil)
			for range 100_000 { // fake time would not pass while a goroutine waits for a mutex
				runtime.Gosched()
			}
		}))
		wantSaved(t, m.fence(), "files", h, []byte("chapter 1"))
	})
}

func TestFencedSession_DoesNotCallAFileWithLostWritesComplete(t *testing.T) {
	withRescue(t, Config{}, func(t *testing.T, m *rescuing) {
		h := m.stored("f", []byte("old"))
		m.writer.Losses().Record(h.Ino(), losses.OfData, fs.ErrNoSpace)
		h.mustWrite(t, []byte("end"), 10)
		r := m.fence()
		wantCounts(t, r, 0, 1)
		wantNote(t, r, "offset 10 length 3")
		if index, err := ReadSavedFiles(filepath.Join(r.Dir, "0")); err != nil || len(index.Files) > 0 || index.Others != 1 {
			t.Errorf("dfs rescue would see %+v, %v", index, err)
		}
	})
}

func TestFencedSession_RecordsItsOwnCommitWhoseReplyIsLost(t *testing.T) {
	withRescue(t, Config{}, func(t *testing.T, m *rescuing) {
		h := m.stored("f", []byte("old"))
		m.sw.set("commit.answer", fs.ErrUnavailable)
		h.mustWrite(t, []byte("er"), 3)
		m.writer.StartFlush()
		synctest.Wait()
		h.mustWrite(t, []byte(" one"), 5)
		r := m.fence()
		wantSaved(t, r, "files", h, []byte("older one"))
		saved := must.Get(ReadSavedFiles(filepath.Join(r.Dir, "0"))).Files[0]
		if now := must.Get(m.Getattr(ctxT(t), h.Ino())); now.Version == saved.Base.Version || !slices.Contains(saved.OwnCtimes, now.Ctime) {
			t.Errorf("the cluster has %+v, and the index %+v", now, saved)
		}
	})
}

func TestFencedSession_SavesEachKindOfUnsyncedFile(t *testing.T) {
	withRescue(t, Config{}, func(t *testing.T, m *rescuing) {
		big := pattern(1, 300<<10)
		synced, moved, changed, flying := m.stored("synced", big), m.stored("moved", big), m.stored("changed", big), m.stored("flying", nil)
		m.sw.set("stage", fs.ErrUnavailable)
		flying.mustWrite(t, big, 0)
		m.writer.StartFlush()
		flying.mustWrite(t, []byte("later"), 7)
		changed.mustWrite(t, []byte("later"), 7)
		small, empty, renamed, removed := m.create("small"), m.create("empty"), m.create("tmp"), m.create("removed")
		small.mustWrite(t, []byte("small"), 0)
		removed.mustWrite(t, big, 0)
		renamed.mustWrite(t, big, 0)
		must.Get(m.Symlink(ctxT(t), Caller{}, fs.RootIno, "link", "some/where"))
		for from, to := range map[string]string{"tmp": "renamed", "moved": "elsewhere"} {
			must.Get(m.RenameOp(ctxT(t), Guards{}, fs.Rename{Parent: fs.RootIno, Name: from, NewParent: fs.RootIno, NewName: to}))
		}
		if err := m.Unlink(ctxT(t), fs.RootIno, "removed"); err != nil {
			t.Fatal(err)
		}

		r := m.fence()
		wantCounts(t, r, 5, 0)
		later := bytes.Clone(big)
		copy(later[7:], "later")
		for h, want := range map[*Handle][]byte{flying: later, changed: later, small: []byte("small"), empty: {}, renamed: big} {
			wantSaved(t, r, "files", h, want)
		}
		wantNote(t, r, `was a new symlink to "some/where"`)
		wantNote(t, r, fmt.Sprintf(`"/%d" was renamed; the cluster may still have it as "moved"`, moved.Ino()))
		synced.mustBe(t, big)
		changed.mustBe(t, big) // nothing of the session is committed any more
		mustBeErr(t, changed.Fsync(ctxT(t), false), fs.ErrFenced)
	})
}

// The saved file is compared with a plain slice, after random writes, truncations and flushes.
func TestRescuedFile_IsWhatTheProgramWouldHaveRead(t *testing.T) {
	for seed := range uint64(60) {
		withRescue(t, Config{BlobSize: 16 << 10}, func(t *testing.T, m *rescuing) {
			random, h := rand.New(rand.NewPCG(seed, 0)), m.create("f")
			var model []byte
			resize := func(size int) {
				model = append(model[:min(size, len(model))], make([]byte, max(0, size-len(model)))...)
			}
			write := func(step int) {
				off, p := random.IntN(150<<10), pattern(step, 1+random.IntN(1<<random.IntN(18)))
				h.mustWrite(t, p, uint64(off))
				resize(max(len(model), off+len(p)))
				copy(model[off:], p)
			}
			for step := range 12 {
				switch random.IntN(6) {
				case 0:
					h.mustFlush(t)
				case 1:
					resize(random.IntN(200 << 10))
					must.Get(m.Setattr(ctxT(t), h.Ino(), fs.Setattr{Set: fs.SetSize, Size: uint64(len(model))}))
				default:
					write(step)
				}
			}
			synctest.Wait()
			m.sw.set("commit", fs.ErrUnavailable)
			write(12)
			m.writer.StartFlush()
			write(13)
			if seed%2 == 0 {
				m.cache.ForgetLayout(h.Ino()) // the rescue must ask the leader
			}
			wantSaved(t, m.fence(func() { m.sw.set("commit", nil) }), "files", h, model)
			if t.Failed() {
				t.Fatalf("seed %d", seed)
			}
		})
	}
}

func TestRescuedFile_HasNoContentThatWasCutOff(t *testing.T) {
	withRescue(t, Config{}, func(t *testing.T, m *rescuing) {
		old := pattern(1, 200<<10)
		h := m.stored("f", old)
		for _, size := range []uint64{1000, 100 << 10} {
			must.Get(m.Setattr(ctxT(t), h.Ino(), fs.Setattr{Set: fs.SetSize, Size: size}))
		}
		h.mustWrite(t, []byte("new"), 5000)
		want := h.content(t)
		if m.cache.Pending(h.Ino()) == nil {
			t.Fatal("the truncations are not in the journal")
		}
		m.cache.ForgetLayout(h.Ino())
		wantSaved(t, m.fence(), "files", h, want)
	})
}

func TestRescuedFile_NeverHasAnotherMountsBytes(t *testing.T) {
	for _, knowsExtents := range []bool{true, false} {
		withRescue(t, Config{}, func(t *testing.T, m *rescuing) {
			want := pattern(1, 200<<10)
			h := m.stored("f", want)
			h.mustWrite(t, []byte("mine"), 1000)
			if !knowsExtents {
				m.cache.ForgetLayout(h.Ino())
			}
			r := m.fence(func() {
				theirs := m.w.mount(t, Config{}).open("f", rw)
				theirs.mustWrite(t, pattern(2, 100<<10), 0)
				theirs.mustFlush(t)
			})
			if knowsExtents {
				copy(want[1000:], "mine")
				wantSaved(t, r, "files", h, want)
				return
			}
			clear(want)
			copy(want[1000:], "mine")
			wantCounts(t, r, 0, 1)
			wantSaved(t, r, "incomplete", h, want)
			wantNote(t, r, "has changed in the cluster since\"\n    offset 1000 length 4\n")
		})
	}
}

func TestClose_WithoutAClusterSavesWhatItCannotFlush(t *testing.T) {
	withRescue(t, Config{Hard: true}, func(t *testing.T, m *rescuing) {
		old := m.stored("old", pattern(1, 200<<10))
		old.mustWrite(t, []byte("appended"), 200<<10)
		fresh := m.create("new")
		fresh.mustWrite(t, pattern(2, 200<<10), 0)
		m.sw.set("*", fs.ErrUnavailable)
		ctx, cancel := context.WithTimeout(t.Context(), 40*time.Second)
		defer cancel()
		began := time.Now()
		mustBeErr(t, m.Close(ctx), fs.ErrUnavailable)
		if took := time.Since(began); took > time.Minute {
			t.Errorf("Close took %v", took)
		}
		r := m.Rescues()[0]
		wantCounts(t, r, 1, 1)
		wantSaved(t, r, "files", fresh, pattern(2, 200<<10))
		wantSaved(t, r, "incomplete", old, append(make([]byte, 200<<10), "appended"...))
		wantNote(t, r, "offset 204800 length 8\n")
	})
}

func TestRefusedCertificate_SavesACopyOnceAndKeepsTheData(t *testing.T) {
	withRescue(t, Config{Hard: true}, func(t *testing.T, m *rescuing) {
		small, large := m.stored("small", []byte("old")), m.stored("large", pattern(1, 200<<10))
		large.mustWrite(t, []byte("new"), 0)
		m.sw.set("*", fs.ErrUnavailable)
		m.refused.Store(true)
		time.Sleep(2 * time.Second)
		small.mustWrite(t, []byte(" and new"), 3) // the lease is still valid
		time.Sleep(30 * time.Second)
		all := m.Rescues()
		if len(all) != 1 {
			t.Fatalf("the rescues are %+v", all)
		}
		wantCounts(t, all[0], 1, 1)
		wantSaved(t, all[0], "files", small, []byte("old and new"))

		m.refused.Store(false) // it had only expired, and was replaced
		m.sw.set("*", nil)
		small.mustFlush(t)
		m.w.mount(t, Config{}).open("small", rw).mustBe(t, []byte("old and new"))
	})
}

func TestRevokedMount_DoesNotWaitForAnotherSessionToSaveItsFiles(t *testing.T) {
	withRescue(t, Config{Hard: true}, func(t *testing.T, m *rescuing) {
		m.stored("f", pattern(1, 200<<10)).mustWrite(t, []byte("new"), 0)
		m.sw.set("opensession", fs.ErrPermission)
		m.client.Fenced(expire(t, m.w, m.mount))
		time.Sleep(time.Second / 2)
		m.refused.Store(true)
		time.Sleep(2 * time.Second)
		wantCounts(t, m.Rescues()[0], 0, 1)
		wantNote(t, m.Rescues()[0], "refuses the certificate")
	})
}

func TestNextSession_DoesNotWaitForTheRescue(t *testing.T) {
	withRescue(t, Config{}, func(t *testing.T, m *rescuing) {
		m.stored("f", pattern(1, 200<<10)).mustWrite(t, []byte("new"), 0)
		g := m.block("get")
		m.client.Fenced(expire(t, m.w, m.mount))
		<-g.reached
		m.stored("next", []byte("x"))
		if r := m.Rescues()[0]; r.Done {
			t.Errorf("%+v", r)
		}
		// The data in memory is on the disk before the cluster is asked.
		if found, _ := filepath.Glob(m.cfg.RescueDirs[0] + "/*/0/incomplete/*"); len(found) != 1 {
			t.Errorf("the incomplete files are %q", found)
		}
		close(g.open)
	})
}

func TestRescues_InARowKeepEachVersion(t *testing.T) {
	withRescue(t, Config{}, func(t *testing.T, m *rescuing) {
		h := m.stored("f", []byte("0"))
		var all []Rescue
		for _, text := range []string{"1", "2"} {
			h.mustWrite(t, []byte(text), 0)
			all = append(all, m.fence())
			mustBeErr(t, h.Fsync(ctxT(t), false), fs.ErrFenced)
		}
		wantSaved(t, all[0], "files", h, []byte("1"))
		wantSaved(t, all[1], "files", h, []byte("2"))
	})
}

func TestMountWithoutUnsyncedFiles_SavesNothing(t *testing.T) {
	withRescue(t, Config{}, func(t *testing.T, m *rescuing) {
		m.stored("f", pattern(1, 20<<10)) // it is durable in the metadata
		m.client.Fenced(expire(t, m.w, m.mount))
		m.create("g").mustWrite(t, []byte("flushed by Close"), 0)
		err := m.Close(ctxT(t))
		if left, _ := os.ReadDir(m.cfg.RescueDirs[0]); err != nil || len(left)+len(m.Rescues()) > 0 {
			t.Errorf("%v, %v, %+v", err, left, m.Rescues())
		}
	})
}

func TestRescueThatFails_LeavesTheLossReported(t *testing.T) {
	withRescue(t, Config{RescueDirs: []string{"/dev/null/rescue"}}, func(t *testing.T, m *rescuing) {
		h := m.stored("f", []byte("old"))
		h.mustWrite(t, []byte("new"), 0)
		if r := m.fence(); r != (Rescue{Done: true, Failed: 1}) {
			t.Errorf("%+v", r)
		}
		if err := m.Sync(ctxT(t)); !errors.Is(err, fs.ErrFenced) {
			t.Errorf("sync: %v", err)
		}
	})
}

func TestFlushUnderAnotherCertificate_SavesTheFile(t *testing.T) {
	for _, call := range []string{"stage", "commit"} {
		withRescue(t, Config{}, func(t *testing.T, m *rescuing) {
			h, content := m.stored("f", nil), pattern(1, 200<<10)
			m.sw.set(call, fs.ErrPermission)
			h.mustWrite(t, content, 0)
			mustBeErr(t, h.Fsync(ctxT(t), false), fs.ErrFenced)
			m.sw.set(call, nil)
			time.Sleep(rescueFetchMax + time.Second)
			all := m.Rescues()
			if len(all) != 1 {
				t.Fatalf("%s: the rescues are %+v", call, all)
			}
			wantSaved(t, all[0], "files", h, content)
		})
	}
}

func TestRescue_KnowsTheExtentsOfAFileOfWhichOnlyTheStartWasRead(t *testing.T) {
	withRescue(t, Config{}, func(t *testing.T, m *rescuing) {
		const n, apart = 4 * fs.LayoutSpare, 100
		h := m.create("f")
		fragment(t, m.mount, h, n, apart)
		h.mustFlush(t)
		want := h.content(t)
		m.cache.ForgetLayout(h.Ino())
		must.Get(m.open("f", 0).Read(t.Context(), []byte{0}, 0))
		h.mustWrite(t, []byte("new"), 0)
		copy(want, "new")
		r := m.fence(func() {
			other := m.w.mount(t, Config{}).open("f", rw)
			other.mustWrite(t, []byte("other"), n*apart/2)
			other.mustFlush(t)
		})
		wantSaved(t, r, "files", h, want)
	})
}

func TestRescue_DoesNotCallAFileCompleteOfWhichSomeExtentsAreUnknown(t *testing.T) {
	withRescue(t, Config{}, func(t *testing.T, m *rescuing) {
		h := m.create("f")
		fragment(t, m.mount, h, fs.LayoutMax+1, 2)
		m.cache.ForgetLayout(h.Ino())
		must.Get(h.Read(t.Context(), []byte{0}, 0))
		h.mustWrite(t, []byte("new"), 0)
		wantCounts(t, m.fence(func() {
			other := m.w.mount(t, Config{}).open("f", rw)
			other.mustWrite(t, []byte("x"), 2*fs.LayoutMax)
			other.mustFlush(t)
		}), 0, 1)
	})
}

func TestRescue_FetchesMoreExtentsThanOneReplyHas(t *testing.T) {
	withRescue(t, Config{}, func(t *testing.T, m *rescuing) {
		h := m.create("f")
		fragment(t, m.mount, h, fs.LayoutMax+10, 2)
		h.mustFlush(t)
		want := h.content(t)
		h.mustWrite(t, []byte("new"), 0)
		copy(want, "new")
		m.cache.ForgetLayout(h.Ino())
		wantSaved(t, m.fence(), "files", h, want)
	})
}

// "dfs rescue" compares these permissions with the present ones, so that it shows no file to other users.
func TestRescue_RecordsThePermissionsOfEachDirectoryAboveAFile(t *testing.T) {
	for _, loop := range []bool{false, true} { // outdated names may form a loop
		withRescue(t, Config{}, func(t *testing.T, m *rescuing) {
			outer := must.Get(m.Mkdir(ctxT(t), Caller{}, fs.RootIno, "outer", 0o700)).Ino
			inner := must.Get(m.Mkdir(ctxT(t), Caller{}, outer, "inner", 0o750)).Ino
			_, h, err := m.Create(ctxT(t), Caller{}, inner, "f", 0o644, rw)
			must.Succeed(t, err, m.Sync(ctxT(t)))
			parents := map[fs.Ino]fs.Ino{h.Ino(): inner, inner: outer, outer: fs.RootIno}
			want := []uint32{0o750, 0o700, m.attr(fs.RootIno).Mode}
			if loop {
				parents[outer], want = inner, want[:2]
			}
			m.Ledger().SetNamer(func(ino fs.Ino, name *ledger.Name) { name.Set(parents[ino], "name", ino != h.Ino()) })
			version := m.attr(inner).Version
			h.mustWrite(t, []byte("secret"), 0)

			dirs := must.Get(ReadSavedFiles(filepath.Join(m.fence().Dir, "0"))).Dirs
			var modes []uint32
			for _, d := range dirs {
				for _, p := range d.Permissions {
					modes = append(modes, p.Mode)
				}
				if d.Ino != inner || d.Version != version {
					t.Errorf("the file builds on %+v, want version %d of inode %d", d, version, inner)
				}
			}
			if !slices.Equal(modes, want) {
				t.Errorf("the modes are %o, want %o", modes, want)
			}
		})
	}
}

func TestSettle_WaitsForARescue(t *testing.T) {
	withRescue(t, Config{}, func(t *testing.T, m *rescuing) {
		m.stored("f", pattern(1, 200<<10)).mustWrite(t, []byte("new"), 0)
		g := m.block("get")
		m.client.Fenced(expire(t, m.w, m.mount))
		<-g.reached
		time.AfterFunc(100*time.Millisecond, func() { close(g.open) })
		if must.Succeed(t, m.Settle(ctxT(t))); !m.Rescues()[0].Done {
			t.Error("the rescue is still running")
		}
		<-g.open
	})
}

func TestRescue_ReportsEachErrorOfItsFetch(t *testing.T) {
	withRescue(t, Config{}, func(t *testing.T, m *rescuing) {
		u := &writeback.Unsynced{Attr: m.attr(m.stored("f", []byte("content")).Ino()), Committed: 7}
		missing, writes := []fs.Range{{From: 0, To: 2}, {From: 4, To: 7}}, 0
		failOnce := func([]byte, uint64) error {
			if writes++; writes == 1 {
				return fs.ErrNoSpace
			}
			return nil
		}
		mustBeErr(t, m.rescuer.fetch(ctxT(t), u, missing, failOnce), fs.ErrNoSpace)
		m.sw.set("layout", errFinal)
		mustBeErr(t, m.rescuer.fetch(ctxT(t), u, missing, failOnce), errFinal)
	})
}
