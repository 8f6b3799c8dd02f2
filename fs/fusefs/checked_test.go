package fusefs

import (
	"context"
	"syscall"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/test/must"
)

const statusStale = fuse.Status(syscall.ESTALE)

// thread sends requests about names in the root, as the kernel does for one thread.
type thread struct {
	*rig
	in *fuse.InHeader
}

func (r *rig) thread() thread { return thread{r, idleCaller(r.t)} }

func (th thread) want(what string, got, want fuse.Status) {
	th.t.Helper()
	if got != want {
		th.t.Fatalf("%s: %v, want %v", what, got, want)
	}
}

func (th thread) lookup(names ...string) {
	th.t.Helper()
	for _, name := range names {
		if st := th.Lookup(nil, th.in, name, new(fuse.EntryOut)); st != fuse.ENOENT {
			th.ok("lookup of "+name, st)
		}
	}
}

func (th thread) rename(from, to string, flags uint32) fuse.Status {
	return th.Rename(nil, &fuse.RenameIn{InHeader: *th.in, Newdir: th.in.NodeId, Flags: flags}, from, to)
}

// replace gives a name a new directory without the handler, as another mount does.
func (r *rig) replace(name string) fs.Ino {
	r.t.Helper()
	_ = r.FS.Rmdir(r.t.Context(), fs.RootIno, name) // it may be missing
	return must.Get(r.FS.Mkdir(r.t.Context(), vfs.Caller{}, fs.RootIno, name, 0o755)).Ino
}

func TestChangeOfAName_IsStaleUnlessTheKernelHasCheckedItsInodes(t *testing.T) {
	t.Parallel()
	rename := func(to string, flags uint32) func(thread) fuse.Status {
		return func(th thread) fuse.Status { return th.rename("a", to, flags) }
	}
	for what, c := range map[string]struct {
		replaced string
		call     func(thread) fuse.Status
	}{
		"victim of rmdir":      {"a", func(th thread) fuse.Status { return th.Rmdir(nil, th.in, "a") }},
		"source":               {"a", rename("b", 0)},
		"victim":               {"b", rename("b", 0)},
		"no victim":            {"c", rename("c", 0)},
		"source of noreplace":  {"a", rename("c", unix.RENAME_NOREPLACE)},
		"target of exchange":   {"b", rename("b", unix.RENAME_EXCHANGE)},
		"source with whiteout": {"a", rename("b", unix.RENAME_WHITEOUT)},
	} {
		t.Run(what, func(t *testing.T) {
			th := newRig(t, nil).thread()
			th.replace("a")
			th.replace("b")
			th.lookup("a", "b", "c")
			ino := th.replace(c.replaced)
			th.want("first attempt", c.call(th), statusStale)
			if a := must.Get(th.FS.Lookup(t.Context(), fs.RootIno, c.replaced)); a.Ino != ino {
				t.Fatalf("the name has inode %d, want %d", a.Ino, ino)
			}
			th.lookup("a", "b", "c")
			th.want("repeat", c.call(th), fuse.OK)
		})
	}
}

func TestChangeOfAName_ThatIsGoneNeedsNoRepeat(t *testing.T) {
	t.Parallel()
	th := newRig(t, nil).thread()
	th.replace("a")
	th.lookup("a", "b")
	must.Succeed(t, th.FS.Rmdir(t.Context(), fs.RootIno, "a"))
	th.want("rename", th.rename("a", "b", 0), fuse.ENOENT)
}

// The kernel revalidates a name without the directory's lock, which the remover holds.
func TestChangeOfAName_IsStaleIfOnlyAnotherThreadHasSeenTheNewInode(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	for _, remover := range []thread{r.thread(), {r, new(header(1))}} {
		reader := r.thread()
		if remover.in.Pid == 0 { // all threads of other PID namespaces look alike
			reader = remover
		}
		r.replace("a")
		remover.lookup("a")
		r.replace("a")
		reader.lookup("a")
		remover.want("rmdir", r.Rmdir(nil, remover.in, "a"), statusStale)
	}
}

func TestChangeOfAName_ThatTheKernelHasCachedNeedsNoLookupOfItsOwn(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	reader, remover := r.thread(), r.thread()
	r.replace("a")
	reader.lookup("a")
	r.replace("a")
	reader.lookup("a", "a") // the kernel finds its name invalid, and looks it up under the lock
	remover.want("rmdir", r.Rmdir(nil, remover.in, "a"), fuse.OK)
}

func TestChangeOfAName_IsStaleIfAnEarlierProcessMayHaveToldAnotherInode(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.checked.Inherit()
	reader, remover := r.thread(), r.thread()
	r.replace("a")
	r.replace("b")
	reader.lookup("b")
	for _, name := range []string{"a", "b"} {
		remover.want("rmdir", r.Rmdir(nil, remover.in, name), statusStale)
		remover.lookup(name)
		remover.want("repeat", r.Rmdir(nil, remover.in, name), fuse.OK)
	}
}

func TestRepeat_KeepsOtherMountsOutUntilItsChange(t *testing.T) {
	t.Parallel()
	create := func(th thread) fuse.Status {
		return th.Create(nil, &fuse.CreateIn{InHeader: *th.in, Mode: 0o644}, "a", new(fuse.CreateOut))
	}
	rename := func(th thread) fuse.Status { return th.rename("b", "a", 0) }
	for _, call := range []func(thread) fuse.Status{create, rename} {
		th := newRig(t, nil).thread()
		other := th.otherMount()
		th.replace("b")
		th.lookup("a", "b")
		th.replace("a")
		th.want("first attempt", call(th), statusStale)
		must.Succeed(t, other.Rmdir(t.Context(), fs.RootIno, "a"))
		th.lookup("b", "a")
		mkdir := func(limit time.Duration) error {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			_, err := other.Mkdir(ctx, vfs.Caller{}, fs.RootIno, "a", 0o755)
			return err
		}
		if mkdir(200*time.Millisecond) == nil {
			t.Fatal("another mount has created the name during the repeat")
		}
		th.want("repeat", call(th), fuse.OK)
		if err := mkdir(time.Minute); fs.CodeOf(err) != fs.CodeExist {
			t.Errorf("mkdir after the repeat: %v", err)
		}
	}
}

// The kernel sends no request if it refuses the repeat itself, as in a sticky directory.
func TestRepeat_EndsWithItsThread(t *testing.T) {
	t.Parallel()
	th := newRig(t, nil).thread()
	th.replace("a")
	th.want("rmdir", th.Rmdir(nil, th.in, "a"), statusStale)
	th.lookup("a")
	if !th.checked.AnyRepeat() {
		t.Fatal("no repeat has begun")
	}
	must.Succeed(t, unix.Kill(int(th.in.Pid), unix.SIGKILL))
	must.Happen(t, 30*time.Second, "the repeat ends", func() bool { return !th.checked.AnyRepeat() })
}

// A reader's revalidation may be answered after the name was removed here, and created by another mount.
func TestRename_IsStaleIfALateLookupHasFoundAVictim(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	renamer, reader := r.thread(), r.thread()
	r.replace("a")
	renamer.lookup("a", "b")
	r.replace("b")
	reader.lookup("b")
	renamer.want("rename", renamer.rename("a", "b", 0), statusStale)
}

func TestThreadWithoutAnID_GetsNoSecondStaleAfterAnotherMountsExchange(t *testing.T) {
	t.Parallel()
	th := thread{newRig(t, nil), new(header(1))}
	th.replace("a")
	th.replace("b")
	th.lookup("a", "b")
	must.Succeed(t, th.FS.Rename(t.Context(), fs.RootIno, "a", fs.RootIno, "b", fs.RenameExchange))
	th.want("lookup", th.Lookup(nil, th.in, "a", new(fuse.EntryOut)), statusStale)
	th.ok("getattr", th.GetAttr(nil, &fuse.GetAttrIn{InHeader: *th.in}, new(fuse.AttrOut)))
	th.lookup("a", "b")
	th.want("repeat", th.rename("a", "b", 0), fuse.OK)
}

func TestThreadWithoutAnID_WinsItsRepeatHoweverLate(t *testing.T) {
	t.Parallel()
	th := thread{newRig(t, nil), new(header(1))}
	th.checked.Inherit()
	th.replace("a")
	th.lookup("a")
	th.want("rmdir", th.Rmdir(nil, th.in, "a"), statusStale)
	must.Happen(t, time.Minute, "the mount stops waiting for the repeat", func() bool { return !th.checked.AnyRepeat() })
	th.lookup("a")
	th.want("repeat", th.Rmdir(nil, th.in, "a"), fuse.OK)
}
