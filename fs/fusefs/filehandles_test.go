package fusefs

import (
	"context"
	"testing"

	"dfs/blob/memstore"
	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/vfs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// To open a file handle, the kernel asks for the parents up to the root of the mount, which may be
// a subtree.
func TestFileHandle_ParentsEndAtTheMountsRoot(t *testing.T) {
	t.Parallel()
	cluster, err := memleader.New(memleader.Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	engine := func(subtree string) *vfs.FS {
		cfg := vfs.Config{Mount: fs.Mount{Subtree: subtree}}
		f, err := vfs.New(t.Context(), cfg, cluster.Mount(nil), memstore.New(memstore.Config{Node: "n"}))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := f.Close(context.Background()); err != nil {
				t.Error(err)
			}
		})
		return f
	}
	all := engine("")
	mkdir := func(parent fs.Ino, name string) fs.Ino {
		a, err := all.Mkdir(t.Context(), vfs.Caller{}, parent, name, 0o755)
		if err != nil {
			t.Fatal(err)
		}
		return a.Ino
	}
	top := mkdir(fs.RootIno, "top")
	inside := mkdir(top, "inside")
	below := mkdir(inside, "below")
	file, err := all.Mknod(t.Context(), vfs.Caller{}, top, "file", fs.TypeRegular, 0o644, 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := all.Sync(t.Context()); err != nil { // the other engine has no names, only numbers
		t.Fatal(err)
	}
	conn := protocol.NewConn(engine("/top"), -1, nil)
	f := newHandler(&Config{FS: conn.FS}, conn, conn.Device)
	for _, c := range []struct {
		node uint64
		name string
		want uint64 // node id
		st   fuse.Status
	}{
		{uint64(inside), ".", uint64(inside), fuse.OK},
		{uint64(below), "..", uint64(inside), fuse.OK},
		{uint64(inside), "..", fuse.FUSE_ROOT_ID, fuse.OK},
		{fuse.FUSE_ROOT_ID, "..", fuse.FUSE_ROOT_ID, fuse.OK},
		{uint64(top), ".", fuse.FUSE_ROOT_ID, fuse.OK},
		{12345, ".", 0, fuse.ENOENT}, // which the kernel makes ESTALE
		{12345, "..", 0, fuse.ENOENT},
		{uint64(file.Ino), "..", 0, fuse.ENOTDIR},
	} {
		in, out := header(c.node), fuse.EntryOut{}
		if st := f.Lookup(nil, &in, c.name, &out); st != c.st || out.NodeId != c.want {
			t.Errorf("%q of node %d: %d, %v; want %d, %v", c.name, c.node, out.NodeId, st, c.want, c.st)
		}
	}
}

func TestDeviceUUID_StaysAndDiffersBetweenClustersAndSubtrees(t *testing.T) {
	t.Parallel()
	id := deviceUUID("one", fs.RootIno)
	if id.String() != "4f2346b9-6ff9-5ac2-8490-6e142f981a14" {
		t.Errorf("the UUID has changed to %s, which makes the handles of NFS clients stale", id)
	}
	if id == deviceUUID("two", fs.RootIno) || id == deviceUUID("one", fs.RootIno+1) {
		t.Error("different trees have the same UUID")
	}
}

// boundMeta refuses one inode, as a node refuses each deleted one to the session of a subtree.
type boundMeta struct {
	fs.Meta
	gone fs.Ino
}

func (m boundMeta) Getattr(ctx context.Context, ino fs.Ino) (fs.Attr, error) {
	if ino == m.gone {
		return fs.Attr{}, fs.ErrAccess
	}
	return m.Meta.Getattr(ctx, ino)
}

func TestFileHandle_OfADeletedFileIsStaleInASubtree(t *testing.T) {
	t.Parallel()
	const gone = 12345
	cluster, store := must.Get(memleader.New(memleader.Config{})), memstore.New(memstore.Config{Node: "n"})
	defer cluster.Close()
	all := must.Get(vfs.New(t.Context(), vfs.Config{}, cluster.Mount(nil), store))
	must.Get(all.Mkdir(t.Context(), vfs.Caller{}, fs.RootIno, "top", 0o755))
	must.Succeed(t, all.Close(t.Context()))
	part := must.Get(vfs.New(t.Context(), vfs.Config{Mount: fs.Mount{Subtree: "/top"}}, boundMeta{cluster.Mount(nil), gone}, store))
	defer func() { must.Succeed(t, part.Close(t.Context())) }()
	conn, in := protocol.NewConn(part, -1, nil), header(gone)
	f := newHandler(&Config{FS: part}, conn, conn.Device)
	for request, st := range map[string]fuse.Status{
		"lookup":  f.Lookup(nil, &in, ".", &fuse.EntryOut{}),
		"getattr": f.GetAttr(nil, &fuse.GetAttrIn{InHeader: in}, &fuse.AttrOut{}),
	} {
		if st != fuse.Status(unix.ESTALE) {
			t.Errorf("%s: %v", request, st)
		}
	}
}
