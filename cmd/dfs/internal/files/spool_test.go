package files

import (
	"context"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"
	"testing"

	"dfs/cmd/dfs/internal/admintest"
	"dfs/fs/rest"
	"dfs/test/must"
	"dfs/test/size"
	"dfs/test/tier"
)

// wideSide has directories with many empty files, and stores nothing.
type wideSide struct {
	stdioSide
	files   int
	changed func(name string)
}

func wideName(i int) string { return fmt.Sprintf("%0200d", i) }

func (s wideSide) each(_ context.Context, _ string, visit func(dirEntry) error) (err error) {
	for i := 0; i < s.files && err == nil; i++ {
		err = visit(dirEntry{wideName(i), kindFile, fileInfo{0, filePerm}})
	}
	return err
}

func (wideSide) mkdir(context.Context, string, os.FileMode) error { return nil }

func (s wideSide) write(_ context.Context, name string, _ io.Reader, _ fileInfo) error {
	s.changed(name)
	return nil
}

func (s wideSide) remove(_ context.Context, name string) error {
	s.changed(name)
	return nil
}

func TestSize_MemoryOfCp(t *testing.T) {
	tier.Slow.Test(t)
	size.Flat(t, size.N(5000, 20_000), "files", func(n int) size.Costs {
		var memory runtime.MemStats
		copied := 0
		s := wideSide{files: n, changed: func(name string) {
			if name != "to/"+wideName(copied) {
				t.Errorf("file %d is %s", copied, name)
			}
			if copied++; copied == 1 {
				runtime.GC()
				runtime.ReadMemStats(&memory)
			}
		}}
		must.Succeed(t, (&copier{from: s, to: s, parallel: 1, stderr: io.Discard}).copyTree(t.Context(), ".", "to", false))
		if copied != n {
			t.Errorf("%d of %d files were copied", copied, n)
		}
		return size.Costs{"bytes of heap during dfs cp -r": float64(memory.HeapAlloc)}
	})
}

func TestPrune_ComparesInBatches(t *testing.T) {
	removed := map[string]int{}
	c := &copier{to: wideSide{files: 8, changed: func(name string) { removed[strings.TrimLeft(name, "0")]++ }}, parallel: 1}
	wanted := must.Get(c.scan(t.Context(), wideSide{files: 5}, ".", "", nil))
	must.Succeed(t, c.prune(t.Context(), ".", wanted, 3))
	if got := fmt.Sprint(removed); got != "map[5:1 6:1 7:1]" {
		t.Error(got)
	}
}

func TestCp_FailsIfItCannotStoreItsList(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir()+"/missing")
	err := (&copier{from: wideSide{files: 2000}, parallel: 1}).copyTree(t.Context(), ".", "to", false)
	if err == nil || !strings.Contains(err.Error(), "TMPDIR") {
		t.Error(err)
	}
}

func TestCp_IntoItsSourceEnds(t *testing.T) {
	n, src := startNode(t, rest.Config{}), t.TempDir()
	admintest.WriteFile(t, src+"/sub/f", "x")
	n.mustDfs("cp", "-r", src, "dfs:/d")
	n.mustDfs("cp", "-r", "dfs:/d", "dfs:/d/sub")
	n.lists("/d/sub/d/sub", "f")
}
