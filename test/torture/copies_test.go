package torture

import (
	"fmt"
	"os"
	"path"
	"testing"

	"dfs/test/must"
)

func TestCopies_AreReadAndRemovedWithTheirRound(t *testing.T) {
	w := &worker{workerConfig: workerConfig{Dir: t.TempDir()}}
	round := w.Dir + "/r1"
	for name, size := range map[string]int64{"r1/f0": 8, "r1/f0.conflict-1": 8, "r1/d0/a.conflict-1": 0, "r1/t/0/f0": 8,
		"removed-directory.conflict-1/c.conflict-1/f0": layouts[leaf].period} {
		must.Succeed(t, os.MkdirAll(path.Dir(w.Dir+"/"+name), 0o755))
		must.Succeed(t, os.WriteFile(w.Dir+"/"+name, encode(make([]byte, size), 7), 0o644))
	}
	var got string
	for _, c := range must.Get(w.collect(round)) {
		got += fmt.Sprintln(c.Path, c.Values, c.isOf(narrow), c.isOfName(), c.isOfTree())
	}
	const want = "removed-directory.conflict-1/c.conflict-1/f0 [7] false false true\n" +
		"d0/a.conflict-1 [] false true false\nf0.conflict-1 [7] true false false\n"
	if got != want {
		t.Errorf("the copies are\n%swant\n%s", got, want)
	}

	must.Succeed(t, os.WriteFile(round+"/f0.conflict-1", []byte("damaged!"), 0o644))
	if _, err := w.collect(round); err == nil {
		t.Error("a damaged copy was not noticed")
	}
	must.Succeed(t, w.remove(round))
	if left := must.Get(os.ReadDir(w.Dir)); len(left) > 0 {
		t.Errorf("the removal has left %v", left)
	}
}
