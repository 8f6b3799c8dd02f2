package fusefs

import (
	"os"
	"testing"

	"github.com/hanwen/go-fuse/v2/fuse"

	"dfs/fs"
	"dfs/fs/fusefs/internal/dentries"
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
	in := func(ino fs.Ino) *fuse.InHeader {
		return &fuse.InHeader{NodeId: uint64(ino), Caller: fuse.Caller{Pid: uint32(os.Getpid())}}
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
