package fusefs

import (
	"os"
	"os/exec"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"dfs/fs"
	"dfs/fs/fusefs/internal/dentries"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/retry"
	"dfs/fs/vfs"
	"dfs/test/must"
)

// nameKernel counts how often each name has expired.
type nameKernel map[string]int

func (nameKernel) DropAttr(fs.Ino) {}
func (k nameKernel) ExpireName(_ fs.Ino, name string) error {
	k[name]++
	return nil
}

func TestDroppedNames_ExpireOnceBeforeTheirDirectoryIsSearched(t *testing.T) {
	t.Parallel()
	r, expired := newRig(t, nil), nameKernel{}
	r.Can.Walks, r.cache.Names = false, dentries.New(r.Conn, expired)
	dir := must.Get(r.FS.Mkdir(t.Context(), vfs.Caller{}, fs.RootIno, "d", 0o755)).Ino
	var unique uint64
	in := func(ino fs.Ino) *fuse.InHeader {
		unique++
		return &fuse.InHeader{Unique: unique, NodeId: uint64(ino), Caller: fuse.Caller{Pid: uint32(os.Getpid())}}
	}
	isCached := func(ino fs.Ino, name string) bool {
		var out fuse.EntryOut
		return r.Lookup(nil, in(ino), name, &out).Ok() && out.EntryTimeout() > 0
	}
	if !isCached(fs.RootIno, "kept") || !isCached(dir, "dropped") {
		t.Fatal("missing names are not cached")
	}
	if r.cache.DropNamesIn(dir); len(expired) > 0 || isCached(dir, "later") {
		t.Errorf("the drop has waited for %v, or admits more names", expired)
	}
	for _, ino := range []fs.Ino{fs.RootIno, dir, dir} {
		r.ok("getattr", r.GetAttr(nil, &fuse.GetAttrIn{InHeader: *in(ino)}, &fuse.AttrOut{}))
	}
	if len(expired) != 1 || expired["dropped"] != 1 || !isCached(dir, "later") {
		t.Errorf("expired: %v; or names are not cached again", expired)
	}
}

// idleCaller returns a request about the root from a process that sleeps in read(2).
func idleCaller(t *testing.T) *fuse.InHeader {
	cat := exec.Command("cat")
	in, out := must.Get(cat.StdinPipe()), must.Get(cat.StdoutPipe())
	must.Succeed(t, cat.Start())
	t.Cleanup(func() { _, _ = in.Close(), cat.Wait() })
	must.Get(in.Write([]byte{0}))
	must.Get(out.Read([]byte{0}))
	return &fuse.InHeader{Unique: 2, NodeId: uint64(fs.RootIno), Caller: fuse.Caller{Pid: uint32(cat.Process.Pid)}}
}

func TestOutdatedReply_HoldsBackPathsUntilItIsProcessed(t *testing.T) {
	t.Parallel()
	r, expired := newRig(t, nil), nameKernel{}
	r.Can.Walks, r.cache.Names = false, dentries.New(r.Conn, expired)
	var written atomic.Bool
	r.IsServing = func(uint64) bool { return !written.Load() }
	r.ok("lookup", r.Lookup(nil, idleCaller(t), "d", &fuse.EntryOut{}))
	must.Get(r.FS.Mkdir(t.Context(), vfs.Caller{}, fs.RootIno, "d", 0o755))
	r.cache.DropNamesIn(fs.RootIno)
	time.AfterFunc(1500*time.Millisecond, func() { written.Store(true) }) // long after the name's time-out
	r.ok("getattr", r.GetAttr(nil, &fuse.GetAttrIn{InHeader: *idleCaller(t)}, &fuse.AttrOut{}))
	if !written.Load() || expired["d"] != 1 {
		t.Errorf("waited for the reply: %v; expired: %v", written.Load(), expired)
	}
}

// The file .dfs/status tells users why their certificate is refused. The kernel can open it only if the
// request for the root directory's attributes succeeds.
func TestRefusedCertificate_DoesNotEndTheWaitForDroppedNames(t *testing.T) {
	t.Parallel()
	r, expired := newRig(t, nil), nameKernel{}
	r.Can.Walks, r.cache.Names = false, dentries.New(r.Conn, expired)
	r.ok("lookup", r.Lookup(nil, idleCaller(t), "d", &fuse.EntryOut{}))
	r.cache.DropNamesIn(fs.RootIno)
	r.meta.refused.Store(true)
	r.ok("getattr", r.Do(OpGetattr, nil, idleCaller(t), func(call *protocol.Request) error {
		<-call.Done() // as after a wait for the cluster
		_, _, err := r.getattrPlaced(call)
		return err
	}))
	if expired["d"] != 1 {
		t.Errorf("expired: %v", expired)
	}
}

func TestWaitForTheKernel_EndsWithItsThreadDespiteARefusal(t *testing.T) {
	t.Parallel()
	r, interrupt, program := newRig(t, nil), make(chan struct{}), exec.Command("sleep", "600")
	must.Succeed(t, program.Start())
	t.Cleanup(func() { _, _ = program.Process.Kill(), program.Wait() })
	in := fuse.InHeader{NodeId: uint64(fs.RootIno), Caller: fuse.Caller{Pid: uint32(program.Process.Pid)}}
	r.meta.refused.Store(true)
	r.Do(OpGetattr, interrupt, &in, func(call *protocol.Request) error {
		ctx, cancel := call.DespiteRefusal()
		defer cancel()
		if <-call.Done(); retry.Sleep(ctx, 200*time.Millisecond) != nil {
			t.Error("the refusal has ended the wait")
		}
		must.Succeed(t, program.Process.Kill())
		if close(interrupt); retry.Sleep(ctx, time.Minute) == nil {
			t.Error("the wait goes on for a thread that is killed")
		}
		return nil
	})
}

var aToB = dentries.Move{From: fs.Name{Dir: fs.RootIno, Name: "a"}, To: fs.Name{Dir: fs.RootIno, Name: "b"}, Ino: 7}

// Another mount may move the inode back before the kernel has processed the reply to the RENAME.
func TestLookupAfterRename_IsNotCachedUntilTheKernelHasMovedTheName(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	var written atomic.Bool
	r.IsServing = func(uint64) bool { return !written.Load() }
	r.Do(OpRename, nil, idleCaller(t), func(rename *protocol.Request) error {
		r.cache.Names.WillMove(rename, aToB)
		return nil
	})
	r.Do(OpLookup, nil, idleCaller(t), func(lookup *protocol.Request) error {
		isCached := func() bool {
			return r.cache.Names.Admit(lookup, r.cache.Names.Stamp(), "a", &fs.Attr{Ino: 7}, time.Second) > 0
		}
		if isCached() {
			t.Error("the reply may renew the new name")
		}
		written.Store(true)
		must.Happen(t, time.Minute, "the name is cached again", isCached)
		return nil
	})
}

func TestLookupDuringRename_IsNotCached(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.Do(OpLookup, nil, idleCaller(t), func(lookup *protocol.Request) error {
		since := r.cache.Names.Stamp()
		r.cache.Names.Moved(aToB)
		if valid := r.cache.Names.Admit(lookup, since, "a", &fs.Attr{Ino: 7}, time.Second); valid > 0 {
			t.Errorf("the kernel may keep b for %v, and b has no record", valid)
		}
		return nil
	})
}

func TestDroppedNames_ExpireBeforeAReaderGetsTheAttributes(t *testing.T) {
	t.Parallel()
	r, expired, in := newRig(t, nil), nameKernel{}, idleCaller(t)
	r.cache.Names = dentries.New(r.Conn, expired)
	dir := must.Get(r.FS.Mkdir(t.Context(), vfs.Caller{}, fs.RootIno, "d", 0o755)).Ino
	r.ok("lookup", r.Lookup(nil, &fuse.InHeader{NodeId: uint64(dir), Caller: in.Caller}, "f", &fuse.EntryOut{}))
	r.cache.DropNamesIn(dir)
	if r.ok("lookup", r.Lookup(nil, in, "d", &fuse.EntryOut{})); expired["f"] != 1 {
		t.Errorf("expired: %v", expired)
	}
}
