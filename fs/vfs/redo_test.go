package vfs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs/internal/losses"
	"dfs/fs/vfs/mapped"
	"dfs/test/must"
)

// These tests are about work that a mount has accepted when its process dies, or when its session
// ends.

// mapPage has the kernel read the first page of a file.
func (h *Handle) mapPage(t testing.TB) {
	_, _, err := h.FillPages(ctxT(t), make([]byte, mapped.PageSize), 0, func(fs.Attr) {})
	must.Succeed(t, err)
}

var conflictMark = regexp.MustCompile(`\.conflict-\d{8}T\d{6}Z-\d+`)

// contents returns what is below a directory, by path. The names of conflict copies have "!" in
// place of their mark.
func (m *mount) contents(dir fs.Ino) map[string]string {
	all, d := map[string]string{}, must.Get(m.OpenDir(ctxT(m.t), dir))
	defer d.Release()
	var names []string
	must.Succeed(m.t, d.Read(ctxT(m.t), 0, func(e fs.Dirent) bool { names = append(names, e.Name); return true }))
	for _, name := range names {
		if name == "." || name == ".." {
			continue
		}
		a := must.Get(m.Lookup(ctxT(m.t), dir, name))
		name = conflictMark.ReplaceAllString(name, "!")
		if a.IsDir() {
			all[name+"/"] = ""
			for path, content := range m.contents(a.Ino) {
				all[name+"/"+path] = content
			}
			continue
		}
		_, h, _, err := m.Open(ctxT(m.t), a.Ino, syscall.O_RDONLY)
		must.Succeed(m.t, err)
		all[name] = string(h.content(m.t))
		h.Release()
	}
	return all
}

func (m *mount) mustHold(want map[string]string) {
	m.t.Helper()
	if got := m.contents(fs.RootIno); !maps.Equal(got, want) {
		m.t.Errorf("the tree is %.200q, want %.200q", got, want)
	}
}

// script runs commands on a mount, as a shell would. They are separated by semicolons: "PATH >
// TEXT", "PATH >> TEXT", "PATH <> TEXT", which overwrites the beginning, "mkdir PATH", "rm PATH",
// "rmdir PATH", "mv PATH PATH", "ln PATH PATH", "chmod PATH OCTAL", "cat PATH" and "sync". It names
// inodes for the ledger, as a front end does.
type script struct {
	*mount
	names map[fs.Ino]fs.Name
}

func newScript(m *mount) *script {
	s := &script{m, map[fs.Ino]fs.Name{}}
	m.Ledger().SetNamer(func(ino fs.Ino, name *ledger.Name) { name.Set(s.names[ino].Dir, s.names[ino].Name, false) })
	return s
}

func (s *script) find(path string) (at fs.Name, ino fs.Ino) {
	ino = fs.RootIno
	for name := range strings.SplitSeq(path, "/") {
		at = fs.Name{Dir: ino, Name: name}
		a, _ := s.Lookup(ctxT(s.t), ino, name)
		ino = a.Ino
		s.names[ino] = at
	}
	return at, ino
}

func (s *script) run(commands string) {
	s.t.Helper()
	for command := range strings.SplitSeq(commands, ";") {
		if words := strings.Fields(command); len(words) > 0 {
			if err := s.do(append(words, "", "")); err != nil {
				s.t.Fatalf("%s: %v", command, err)
			}
		}
	}
}

func (s *script) do(words []string) error {
	ctx := ctxT(s.t)
	if words[0] == "sync" {
		return s.Sync(ctx)
	}
	if flags, is := map[string]uint32{">": syscall.O_TRUNC, ">>": syscall.O_APPEND, "<>": 0}[words[1]]; is {
		at, _ := s.find(words[0])
		_, h, err := s.Create(ctx, Caller{}, at.Dir, at.Name, 0o644, syscall.O_WRONLY|flags)
		if err != nil {
			return err
		}
		defer h.Release()
		return errOf(h.Write(ctx, []byte(strings.ReplaceAll(words[2], "*", bulky)), 0))
	}
	at, ino := s.find(words[1])
	switch words[0] {
	case "mkdir":
		return errOf(s.Mkdir(ctx, Caller{}, at.Dir, at.Name, 0o755))
	case "rm":
		return s.Unlink(ctx, at.Dir, at.Name)
	case "rmdir":
		return s.Rmdir(ctx, at.Dir, at.Name)
	case "cat":
		s.contents(at.Dir)
		return nil
	case "chmod":
		set := fs.Setattr{Set: fs.SetMode}
		_, err := fmt.Sscanf(words[2], "%o", &set.Mode)
		return errors.Join(err, errOf(s.Setattr(ctx, ino, set)))
	}
	to, _ := s.find(words[2])
	if words[0] == "ln" {
		return errOf(s.Link(ctx, ino, to.Dir, to.Name))
	}
	return s.Rename(ctx, at.Dir, at.Name, to.Dir, to.Name, 0)
}

// bulky is what "*" stands for in a script. It needs a blob.
var bulky = string(pattern(7, 100_000))

const (
	storedWork   = "mkdir d; d/log > one; d/old > old; d/gone > x; d/big > *; sync"
	unsyncedWork = "d/log >> two; d/tmp > *; mv d/tmp d/old; rm d/gone; mkdir d/e; d/e/f > new; ln d/e/f d/g; d/big <> head"
)

func afterWork() map[string]string {
	return map[string]string{"d/": "", "d/log": "onetwo", "d/old": bulky, "d/e/": "", "d/e/f": "new", "d/g": "new",
		"d/big": "head" + bulky[4:]}
}

func TestCrash_LosesNothing(t *testing.T) {
	flushUntil := func(step string) func(*lineage) {
		return func(a *lineage) {
			a.sw.set(step, fs.ErrUnavailable)
			a.writer.StartFlush()
			a.writer.StartCommit()
			time.Sleep(time.Second)
			a.crash(nil)
		}
	}
	deliverUntil := func(step string) func(*lineage) {
		return func(a *lineage) {
			a.crash(func() { a.sw.set(step, fs.ErrUnavailable) })
			time.Sleep(time.Second)
			a.crash(nil)
		}
	}
	for name, crash := range map[string]func(*lineage){
		"before the flush":              func(a *lineage) { a.crash(nil) },
		"while blobs are stored":        flushUntil("stage"),
		"before the commit":             flushUntil("commit"),
		"before its reply":              flushUntil("commit.answer"),
		"again before the delivery":     deliverUntil("deliver.decide.before"),
		"again before that has a reply": deliverUntil("deliver.decide.after"),
		"again in an outage":            deliverUntil("*"),
		"and the leader changes": func(a *lineage) {
			a.crash(func() { must.Succeed(a.t, a.w.meta.Failover()) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			inherited(t, func(t *testing.T, a *lineage, b *mount) {
				newScript(a.mount).run(storedWork + ";" + unsyncedWork)
				session := a.Session()
				crash(a)
				b.mustHold(afterWork())
				if err := a.Sync(ctxT(t)); err != nil || a.lost != nil || a.Session() != session {
					t.Errorf("sync: %v; lost %v; session %d after %d", err, a.lost, a.Session(), session)
				}
				a.mustHold(afterWork())
				if left := a.redo.Inodes(); len(left) > 0 {
					t.Errorf("the log has entries for %v", left)
				}
			})
		})
	}
}

// The log is shortened, divided and replaced meanwhile.
func TestCrash_LeavesAFileAsProgramsHaveSeenIt(t *testing.T) {
	for seed := range uint64(12) {
		inherited(t, func(t *testing.T, a *lineage, b *mount) {
			r, h := rand.New(rand.NewPCG(seed, 0)), a.create("f")
			span := []int{3000, 300_000, 2 * fs.BlobMax}[seed%3]
			for i := range 60 {
				set := fs.Setattr{Size: uint64(r.IntN(span)), Mode: uint32(r.IntN(0o1000)), Mtime: fs.Time(i)}
				set.Set = []fs.SetMask{fs.SetSize, fs.SetMode, fs.SetMtime, 11: 0}[r.IntN(12)]
				if set.Set != 0 {
					must.Get(a.Setattr(ctxT(t), h.Ino(), set))
				} else {
					h.mustWrite(t, pattern(i, 1+r.IntN(span/4)), uint64(r.IntN(span)))
				}
				time.Sleep(time.Millisecond)
			}
			content, want := h.content(t), must.Get(a.Getattr(ctxT(t), h.Ino()))
			a.crash(nil)
			b.open("f", rw).mustBe(t, content)
			if got := must.Get(b.Getattr(ctxT(t), h.Ino())); got.Mode != want.Mode || got.Mtime != want.Mtime {
				t.Errorf("seed %d: %+v, want %+v", seed, got, want)
			}
		})
	}
}

func TestCrash_KeepsLocksAndDescriptors(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, b *mount) {
		id, closed := a.keep(a.create("f")), a.keep(a.create("closed"))
		mustLock(t, a.handles[id], rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		mustLock(t, a.handles[id], rangeLock(1, fs.LockRead, 5, 9), fs.LockGranted)
		mustLock(t, a.handles[closed], rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		a.handles[closed].Release()
		a.handles[id].mustWrite(t, []byte("one"), 0)
		a.crash(nil)
		a.crash(nil)
		other := b.open("f", rw)
		mustLock(t, other, rangeLock(1, fs.LockRead, 0, 0), fs.LockBusy)
		mustLock(t, other, rangeLock(1, fs.LockRead, 5, 5), fs.LockGranted)
		mustLock(t, b.open("closed", rw), rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		a.handles[id].mustWrite(t, []byte("two"), 3)
		must.Succeed(t, a.handles[id].CloseLocks(ctxT(t), 1))
		mustLock(t, other, rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		other.mustBe(t, []byte("onetwo"))
	})
}

func TestCrash_KeepsTheStoresInTheKernelAndTheirLock(t *testing.T) {
	for name, isShared := range map[string]bool{"alone": false, "with twins": true} {
		t.Run(name, func(t *testing.T) {
			inherited(t, func(t *testing.T, a *lineage, b *mount) {
				page := bytes.Repeat([]byte("."), mapped.PageSize)
				id, theirs := a.keep(a.stored("index", page)), (*Handle)(nil)
				if isShared {
					theirs = b.open("index", rw)
					theirs.mustBe(t, page)
				}
				mustLock(t, a.handles[id], rangeLock(1, fs.LockRead, 0, 9), fs.LockGranted)
				a.handles[id].mapPage(t)
				copy(page, "ours")
				kernel := &dirtyKernel{Kernel: a, page: page}
				a.crash(func() { a.SetKernel(kernel) })
				a.crash(func() { a.SetKernel(kernel) })
				kernel.through.Store(a.handles[id])
				theirs = b.open("index", rw)
				theirs.mustWrite(t, []byte("theirs"), 4)
				must.Succeed(t, a.handles[id].LockLost())
				mustLock(t, theirs, rangeLock(1, fs.LockWrite, 0, 9), fs.LockBusy)
				must.Happen(t, waitMax, "the page is written back", kernel.isClean.Load)
				a.handles[id].mustFlush(t)
				theirs.mustBe(t, slices.Concat([]byte("ourstheirs"), page[10:]))
			})
		})
	}
}

func TestEndedSession_DeliversTheStoresInTheKernel(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, b *mount) {
		page := bytes.Repeat([]byte("."), mapped.PageSize)
		h := a.stored("index", page)
		h.mapPage(t)
		copy(page, "ours")
		kernel := &dirtyKernel{Kernel: a, page: page}
		kernel.through.Store(h)
		a.SetKernel(kernel)
		a.endSessionMeanwhile(b, "other > theirs")
		must.Happen(t, waitMax, "the page is written back", kernel.isClean.Load)
		h.mustFlush(t)
		b.open("index", rw).mustBe(t, page)
	})
}

// dirtyKernel has stores in the first page of a file. It keeps that until it has a handle.
type dirtyKernel struct {
	Kernel
	page    []byte
	through atomic.Pointer[Handle]
	isClean atomic.Bool
}

func (k *dirtyKernel) DropPages(fs.Ino) bool {
	h := k.through.Load()
	if h == nil {
		time.Sleep(time.Second)
		return false
	}
	if !k.isClean.Swap(true) {
		must.Get(h.WritePages(context.Background(), k.page, 0))
	}
	return true
}

func TestWorkThatKillsEachProcess_IsSavedAndEndsAllChanges(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, b *mount) {
		newScript(a.mount).run("old > old; sync; new > new")
		a.rescueDirs = []string{t.TempDir()}
		for deaths := 0; !a.IsHalted(); deaths++ {
			if deaths > 8 {
				t.Fatal("the supervisor would soon give up")
			}
			a.crash(func() { a.sw.set("deliver.decide.before", fs.ErrUnavailable) })
			time.Sleep(time.Second)
		}
		a.sw.set("deliver.decide.before", nil)
		must.Happen(t, waitMax, "the file is saved", func() bool { return len(a.Rescues()) == 1 && a.Rescues()[0].Complete == 1 })
		a.crash(nil)
		mustBeErr(t, a.Unlink(ctxT(t), fs.RootIno, "old"), fs.ErrReadOnly)
		a.mustHold(map[string]string{"old": "old"})
		b.mustHold(map[string]string{"old": "old"})
		if a.Sync(ctxT(t)) == nil {
			t.Error("sync reports no loss")
		}
	})
}

// endSessionMeanwhile ends the session of a mount that is cut off, runs commands on another one,
// and lets the first return.
func (l *lineage) endSessionMeanwhile(other *mount, commands string) {
	l.sw.set("*", fs.ErrUnavailable)
	must.Succeed(l.t, l.w.meta.Mount(nil).CloseSession(ctxT(l.t), l.client.Session().Session))
	time.Sleep(time.Second)
	newScript(other).run(commands + "; sync")
	l.sw.set("*", nil)
}

func TestEndedSession_DeliversItsWork(t *testing.T) {
	for _, step := range []string{"", "stage", "commit", "commit.answer"} {
		for _, dies := range []bool{false, true} {
			t.Run(fmt.Sprint(step, ", dies: ", dies), func(t *testing.T) {
				inherited(t, func(t *testing.T, a *lineage, b *mount) {
					newScript(a.mount).run(storedWork + ";" + unsyncedWork)
					synced := make(chan error, 1)
					if step != "" {
						a.sw.set(step, fs.ErrUnavailable)
					} else {
						a.sw.set("*", fs.ErrUnavailable)
					}
					go func(first *FS) { synced <- first.Sync(t.Context()) }(a.FS)
					synctest.Wait()
					a.endSessionMeanwhile(b, "d/other > theirs")
					if dies {
						a.crash(nil)
					} else if step != "" {
						a.sw.set(step, nil)
					}
					if err := <-synced; !dies {
						must.Succeed(t, err)
					}
					must.Succeed(t, a.Sync(ctxT(t)))
					want := afterWork()
					want["d/other"] = "theirs"
					b.mustHold(want)
				})
			})
		}
	}
}

func TestEndedSession_RepeatsNoCommitThatOthersHaveUndone(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, b *mount) {
		newScript(a.mount).run("f > a; sync; mv f g; new > b")
		a.sw.set("commit.answer", fs.ErrUnavailable)
		synced := underWay(func() error { return a.Sync(t.Context()) })
		a.endSessionMeanwhile(b, "mv g f; rm new")
		a.sw.set("commit.answer", nil)
		must.Succeed(t, <-synced)
		b.mustHold(map[string]string{"f": "a"})
	})
}

// conflict has three scripts, and the tree after the late delivery of ours.
type conflict struct {
	stored, ours, theirs string
	want                 map[string]string
}

func conflicts() map[string]conflict {
	type tree = map[string]string
	return map[string]conflict{
		"both append":                          {"f.txt > a", "f.txt >> b", "f.txt >> c", tree{"f.txt": "ac", "f!.txt": "ab"}},
		"both rewrite":                         {"f > a", "f > b", "f > c", tree{"f": "c", "f!": "b"}},
		"they rewrite":                         {"f > *; cat f", "f >> b", "f > c", tree{"f": "c", "f!": bulky + "b"}},
		"they remove":                          {"f > a", "f > b", "rm f", tree{"f!": "b"}},
		"they replace":                         {"f > a", "f > b", "t > c; mv t f", tree{"f": "c", "f!": "b"}},
		"both replace":                         {"f > a", "t > b; mv t f", "u > c; mv u f", tree{"f": "c", "f!": "b"}},
		"we replace":                           {"f > a", "t > b; mv t f", "f >> c", tree{"f": "ac", "f!": "b"}},
		"both create":                          {"", "f > b; f >> b", "f > c", tree{"f": "c", "f!": "bb"}},
		"both use one temp":                    {"", "t > b; mv t f", "t > c", tree{"t": "c", "f": "b"}},
		"we remove":                            {"f > a", "rm f", "f >> c", tree{"f": "ac"}},
		"we remove and make":                   {"f > a", "rm f; f > b", "f >> c", tree{"f": "ac", "f!": "b"}},
		"we write and move":                    {"f > a", "f >> b; mv f g", "f >> c", tree{"f": "ac", "g": "ab"}},
		"we move and write":                    {"f > a", "mv f g; g >> b", "f >> c", tree{"g": "ac", "g!": "ab"}},
		"both move":                            {"f > a", "mv f g", "mv f h", tree{"h": "a"}},
		"we change the mode":                   {"f > a", "chmod f 666", "chmod f 600", tree{"f": "a"}},
		"we write and remove one of two names": {"f > a; ln f g", "g >> b; rm g", "f >> c", tree{"f": "ac", "g": "ac", "g!": "ab"}},
		"we write and replace one of two names": {"f > a; ln f g", "g >> b; t > d; mv t g", "f >> c",
			tree{"f": "ac", "g": "ac", "g!": "ab", "g!-2": "d"}},
		"both make a directory": {"", "mkdir d; d/f > b", "mkdir d; d/g > c",
			tree{"d/": "", "d/g": "c", "d!/": "", "d!/f": "b"}},
		"they fill a directory": {"mkdir d", "rmdir d", "d/f > c", tree{"d/": "", "d/f": "c"}},
		"they remove a directory": {"mkdir d; d/f > a", "d/f > b; d/g > b", "rm d/f; rmdir d",
			tree{"removed-directory!/": "", "removed-directory!/f!": "b", "removed-directory!/g!": "b"}},
	}
}

// The reply to a later commit has told the mount a Version that includes the commit without a reply.
func TestEndedSession_TakesNoChangeOfOthersForItsCommitWithoutAReply(t *testing.T) {
	for theirs, want := range map[string]map[string]string{"": {"f": "abd"}, "f >> c": {"f": "abc", "f!": "abd"}} {
		inherited(t, func(t *testing.T, a *lineage, b *mount) {
			s := newScript(a.mount)
			s.run("f > a; sync; f >> b")
			_, ino := s.find("f")
			var replies atomic.Int32
			a.sw.hook("flush.decide.after", func() error {
				if replies.Add(1) == 1 {
					time.Sleep(2 * time.Second)
					return fs.ErrUnavailable
				}
				return nil
			})
			a.writer.StartFlush()
			synctest.Wait()
			must.Succeed(t, a.Setxattr(ctxT(t), ino, "user.a", nil, 0), a.Commit(ctxT(t)))
			s.run("f >> d")
			a.endSessionMeanwhile(b, theirs)
			_ = a.Sync(ctxT(t)) // it reports the conflict
			b.mustHold(want)
		})
	}
}

func TestConflict_CostsOneFileAndNoBytes(t *testing.T) {
	for name, c := range conflicts() {
		t.Run(name, func(t *testing.T) {
			inherited(t, func(t *testing.T, a *lineage, b *mount) {
				newScript(a.mount).run(c.stored + "; sync; before > x;" + c.ours + "; after > y")
				a.endSessionMeanwhile(b, c.theirs)
				if err := a.Sync(ctxT(t)); !errors.As(err, new(*Conflict)) {
					t.Errorf("sync: %v", err)
				}
				c.want["before"], c.want["after"] = "x", "y"
				b.mustHold(c.want)
				a.mustHold(c.want)
			})
		})
	}
}

func TestLateChmod_DoesNotOpenADirectoryThatOthersHaveClosed(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, b *mount) {
		newScript(a.mount).run("mkdir d; sync; d/f > a; chmod d 777")
		a.endSessionMeanwhile(b, "chmod d 700")
		if err := a.Sync(ctxT(t)); !errors.As(err, new(*Conflict)) {
			t.Errorf("sync: %v", err)
		}
		if mode := must.Get(b.Lookup(ctxT(t), fs.RootIno, "d")).Mode; mode != 0o700 {
			t.Errorf("the mode is %o", mode)
		}
	})
}

func TestCrash_GivesNoNameToAFileThatHasLostData(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, b *mount) {
		s := newScript(a.mount)
		s.run("f > good; t > half; sync; mv t f")
		_, ino := s.find("f")
		a.writer.Losses().Record(ino, losses.OfData, fs.ErrQuota)
		a.crash(nil)
		b.mustHold(map[string]string{"f": "good", "t": "half"})
	})
}

func TestCrash_AfterAConflictLeavesOutNoNewName(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, b *mount) {
		newScript(a.mount).run("f > a; sync; f > b; ln f g")
		a.sw.hook("deliver.decide.before", func() error {
			if a.writer.Losses().AnyIncomplete() {
				return fs.ErrUnavailable
			}
			return nil
		})
		a.endSessionMeanwhile(b, "f > c")
		must.Happen(t, time.Minute, "the conflict is reported", a.writer.Losses().AnyIncomplete)
		a.crash(nil)
		_ = a.Sync(ctxT(t)) // it reports the conflict
		b.mustHold(map[string]string{"f": "c", "f!": "b", "g": "b"})
	})
}

func TestConflictCopy_IsPrivateAndNamedByFsync(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, b *mount) {
		newScript(a.mount).run("f > a; sync; f >> b; chmod f 666")
		h := a.open("f", rw)
		a.endSessionMeanwhile(b, "chmod f 600; f > secret")
		c, is := errors.AsType[*Conflict](h.Fsync(ctxT(t), false))
		if !is {
			t.Fatal("fsync reports no conflict")
		}
		if mode := must.Get(b.Lookup(ctxT(t), fs.RootIno, c.Copy)).Mode; mode != 0o600 {
			t.Errorf("the mode is %o", mode)
		}
		h.mustFlush(t)
	})
}

func TestConflictCopy_TakesChangesOfExtendedAttributesThatItLacks(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, b *mount) {
		s := newScript(a.mount)
		s.run("f > a")
		_, ino := s.find("f")
		must.Succeed(t, a.Setxattr(ctxT(t), ino, "user.gone", nil, 0), a.Setxattr(ctxT(t), ino, "user.kept", nil, 0))
		s.run("sync; f >> b")
		must.Succeed(t, a.Removexattr(ctxT(t), ino, "user.gone"), a.Setxattr(ctxT(t), ino, "user.kept", []byte("new"), fs.XattrReplace))
		a.endSessionMeanwhile(b, "f >> c")
		c, is := errors.AsType[*Conflict](a.Sync(ctxT(t)))
		if !is {
			t.Fatal("the last error is no conflict")
		}
		ours := must.Get(b.Lookup(ctxT(t), fs.RootIno, c.Copy)).Ino
		if value := must.Get(b.Getxattr(ctxT(t), ours, "user.kept")); string(value) != "new" {
			t.Errorf("the copy has %q", value)
		}
	})
}

// Another mount may have the lock by now, and would roll its database back by a journal that
// arrives late.
func TestEndedSession_ChangesNothingBesideALockedFile(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, b *mount) {
		s := newScript(a.mount)
		s.run("mkdir d; db > old; wal > x; sync")
		s.find("db")
		mustLock(t, a.open("db", rw), rangeLock(1, fs.LockWrite, 0, 9), fs.LockGranted)
		s.run("journal > undo; db <> new; rm wal; d/f > unrelated")
		a.endSessionMeanwhile(b, "")
		if err := a.Sync(ctxT(t)); !errors.As(err, new(*Conflict)) {
			t.Errorf("sync: %v", err)
		}
		b.mustHold(map[string]string{"db": "old", "db!": "new", "journal!": "undo", "wal": "x", "d/": "", "d/f": "unrelated"})
	})
}

func TestMountThatIsClosedBeforeItsDelivery_SavesTheFiles(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, _ *mount) {
		newScript(a.mount).run("f > *")
		a.rescueDirs = []string{t.TempDir()}
		a.crash(func() { a.sw.set("*", fs.ErrUnavailable) })
		if err := a.Close(ctxT(t)); err == nil || len(a.Rescues()) != 1 || a.Rescues()[0].Complete != 1 {
			t.Errorf("saved %v: %v", a.Rescues(), err)
		}
	})
}

func TestInterruptedCall_IsKnownToHaveTakenEffectOrNot(t *testing.T) {
	for name, c := range map[string]struct {
		failing string // the step at which the call hangs; the leader decides the call then
		isDone  bool
	}{"in the journal": {"", true}, "before the commit": {"commit", false}, "before its reply": {"commit.answer", true}} {
		t.Run(name, func(t *testing.T) {
			inherited(t, func(t *testing.T, a *lineage, b *mount) {
				newScript(a.mount).run("mkdir from; mkdir to; mkdir from/d; sync")
				from, to := must.Get(a.Lookup(ctxT(t), fs.RootIno, "from")), must.Get(a.Lookup(ctxT(t), fs.RootIno, "to"))
				moved := must.Get(a.Lookup(ctxT(t), from.Ino, "d"))
				if c.failing == "" {
					to = from
				} else {
					a.sw.set(c.failing, fs.ErrUnavailable)
					a.sw.set("abort", fs.ErrUnavailable)
				}
				call := WithRequest(t.Context(), 8)
				go func(first *FS) { _ = first.Rename(call, from.Ino, "d", to.Ino, "e", 0) }(a.FS)
				synctest.Wait()
				a.crash(func() { a.sw.set("*", fs.ErrUnavailable) })
				a.crash(nil)
				effect := must.Get(a.EffectOf(call))
				_, err := b.Lookup(ctxT(t), to.Ino, "e")
				if (effect != nil) != c.isDone || (err == nil) != c.isDone || c.isDone && effect.Ino != moved.Ino {
					t.Errorf("the effect is %+v; the new name: %v", effect, err)
				}
				a.Answered(8)
				if len(a.redo.Requests()) > 0 {
					t.Error("the receipt stays")
				}
			})
		})
	}
}

func TestInterruptedAppend_IsKnownAlsoAfterItsCommit(t *testing.T) {
	inherited(t, func(t *testing.T, a *lineage, _ *mount) {
		h, call := a.create("f"), WithRequest(t.Context(), 8)
		must.Get(h.Write(call, []byte("abc"), 0))
		h.mustFlush(t)
		a.crash(nil)
		if effect := must.Get(a.EffectOf(call)); effect == nil || effect.Bytes != 3 {
			t.Errorf("the effect is %+v", effect)
		}
		if effect := must.Get(a.EffectOf(WithRequest(t.Context(), 6))); effect != nil {
			t.Errorf("a call that has not begun has the effect %+v", effect)
		}
	})
}
