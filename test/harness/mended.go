package harness

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// The mounts of 3192d74f and 347aaa64 can keep an extent of a file after another mount has truncated
// it, and then read old bytes or zeros. They do so with any leader, and docs/upgrades.md warns of it.
// Without the lines in staleExtentCause they forget that extent; no message or format changes.
const (
	staleExtentFile  = "raftmeta/state/partial_data.go"
	staleExtentCause = "\tif p.files[ino] == nil {\n\t\treturn\n\t}\n"
)

// MendedMount returns the path of the release's dfsmount without its fault of stale extents. It is
// for tests that check every byte of files which several mounts extend and truncate.
func (r *Release) MendedMount(t testing.TB) string {
	t.Helper()
	source := r.Source(t)
	r.mended.Do(func() { r.mendErr = buildMendedMount(source) })
	if r.mendErr != nil {
		t.Fatalf("mend the mount of release %s: %v", r.Commit, r.mendErr)
	}
	return filepath.Join(source+"-mended", "dfsmount")
}

// buildMendedMount leaves the source as it is, because other tests read it.
func buildMendedMount(source string) error {
	faulty, out := filepath.Join(source, staleExtentFile), source+"-mended"
	text, err := os.ReadFile(faulty)
	if err != nil {
		return err
	}
	mended, overlay := out+".go", out+".json"
	if err := os.WriteFile(mended, bytes.Replace(text, []byte(staleExtentCause), nil, 1), 0o644); err != nil {
		return err
	}
	files, err := json.Marshal(struct{ Replace map[string]string }{map[string]string{faulty: mended}})
	if err != nil {
		return err
	}
	if err := os.WriteFile(overlay, files, 0o644); err != nil {
		return err
	}
	cmd := exec.Command("go", "build", "-trimpath", "-ldflags", "-s -w", "-overlay", overlay, "-o", out+"/", "./cmd/dfsmount")
	cmd.Dir, cmd.Env = source, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	return nil
}
