package harness

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"dfs/test/torture"
)

// mountFault is a bug that makes the dfsmount of a release return wrong data, with old and new nodes
// alike. It names the source lines that cause the bug. Deleting them changes neither the protocol
// nor stored data. the manual warns of each bug, and test/compat reproduces it.
type mountFault struct {
	file, lines string
	provokedBy  []torture.Kind
}

var (
	// The mount keeps a cached extent that another mount has removed by truncating the file.
	staleExtent = mountFault{"raftmeta/state/partial_data.go", "\tif p.files[ino] == nil {\n\t\treturn\n\t}\n",
		[]torture.Kind{torture.Truncate}}
	// The mount drops the unflushed data of a removed file that a program is about to open.
	droppedOrphan = mountFault{"fs/vfs/writeback/handles.go", "\tif orphan && n.waiting() {\n\t\tn.dropDirty()\n\t}\n",
		[]torture.Kind{torture.Remove, torture.Prune}}
)

// GetsWrong returns the operations of the torture that provoke the bugs of the release's dfsmount.
func (r *Release) GetsWrong() (kinds []torture.Kind) {
	for _, f := range r.faults {
		kinds = append(kinds, f.provokedBy...)
	}
	return kinds
}

// MendedMount builds the release's dfsmount without the bugs that Releases lists for it, and returns
// the program's path. With it, random tests can also do the operations that GetsWrong returns.
func (r *Release) MendedMount(t testing.TB) string {
	t.Helper()
	if len(r.faults) == 0 {
		return r.Program(t, "dfsmount")
	}
	source := r.Source(t)
	out := source + "-mended"
	r.mended.Do(func() { r.mendErr = buildMendedMount(source, out, r.faults) })
	if r.mendErr != nil {
		t.Fatalf("mend the mount of release %s: %v", r.Commit, r.mendErr)
	}
	return filepath.Join(out, "dfsmount")
}

// buildMendedMount builds dfsmount into the directory out. It gives the patched files to
// "go build -overlay", because other tests need the release's source unchanged.
func buildMendedMount(source, out string, faults []mountFault) error {
	overlay := struct{ Replace map[string]string }{map[string]string{}}
	for i, f := range faults {
		faulty, mended := filepath.Join(source, f.file), fmt.Sprintf("%s-%d.go", out, i)
		text, err := os.ReadFile(faulty)
		if err != nil {
			return err
		}
		before, after, found := bytes.Cut(text, []byte(f.lines))
		if !found {
			return fmt.Errorf("%s lacks the lines %q", f.file, f.lines)
		}
		if err := os.WriteFile(mended, append(before, after...), 0o644); err != nil {
			return err
		}
		overlay.Replace[faulty] = mended
	}
	text, err := json.Marshal(overlay)
	if err != nil {
		return err
	}
	if err := os.WriteFile(out+".json", text, 0o644); err != nil {
		return err
	}
	cmd := exec.Command("go", "build", "-trimpath", "-ldflags", "-s -w", "-overlay", out+".json", "-o", out+"/", "./cmd/dfsmount")
	cmd.Dir, cmd.Env = source, append(os.Environ(), "CGO_ENABLED=0")
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w\n%s", err, output)
	}
	return nil
}
