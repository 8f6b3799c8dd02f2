package backup

import (
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/fs"
	"dfs/test/must"
	"dfs/test/tier"
)

func TestRestore_CarriesNoPrivateAttributesOfAnotherFilesystem(t *testing.T) {
	tier.Slow.Test(t) // it syncs a whole filesystem
	if os.Geteuid() != 0 {
		t.Skip("only root can set trusted attributes")
	}
	ctx, w, d := t.Context(), newWorld(t), openDir(t)
	file := w.write(fs.RootIno, "f", 0o640, 0, []byte("x"))
	for _, key := range []string{"trusted.SGI_ACL_FILE", "trusted.gfid", "trusted.mine", "trusted.overlay.opaque"} {
		must.Succeed(t, w.fs.Setxattr(ctx, file, key, []byte("y"), 0))
	}
	must.Succeed(t, w.fs.Sync(ctx))
	create(t, d, w, 1)

	dir, list := t.TempDir(), make([]byte, fs.XattrMax)
	must.Get(d.RestoreLocal(ctx, w.restoreConfig(), dir))
	local := strings.Split(string(list[:must.Get(unix.Listxattr(dir+"/f", list))]), "\x00")
	local = slices.DeleteFunc(local, func(key string) bool { return !strings.HasPrefix(key, "trusted.") })
	if !slices.Equal(local, []string{"trusted.mine"}) {
		t.Errorf("the local file has %q", local)
	}

	other := newWorld(t)
	other.restore(d.Repository, "")
	got := must.Get(other.fs.Listxattr(ctx, must.Get(other.fs.Lookup(ctx, fs.RootIno, "f")).Ino))
	if !slices.Equal(got, []string{"trusted.mine", "trusted.overlay.opaque"}) {
		t.Errorf("the file in the cluster has %q", got)
	}
}
