package sessions

import (
	"fmt"
	"testing"
	"time"

	"dfs/test/harness"
	"dfs/test/must"
	"dfs/test/tier"
)

const (
	// With slowLink, a flush of slowBytes takes several times slowSession: 24 MiB are sent
	// at 10 Mbit/s.
	slowLink    = "10mbit"
	slowBytes   = 24 << 20
	slowSession = 5 * time.Second
)

// copyTo copies a random file to a mount in the background and syncs it. done receives the result.
func copyTo(t *testing.T, m *harness.Mount, bytes int) (source string, done <-chan harness.Result) {
	t.Helper()
	source = t.TempDir() + "/source"
	harness.Shell(t, time.Minute, "/", fmt.Sprintf("head -c %d /dev/urandom > %s", bytes, source))
	result := make(chan harness.Result, 1)
	script := fmt.Sprintf("cp %s copy && sync copy", source)
	go func() {
		result <- harness.Command{Argv: []string{"sh", "-c", script}, Dir: m.Dir, Timeout: 3 * time.Minute}.Exec()
	}()
	return source, result
}

// look lists the files of a mount with their attributes, and returns how long that took.
func look(t *testing.T, m *harness.Mount) time.Duration {
	t.Helper()
	began := time.Now()
	r := harness.Command{Argv: []string{"ls", "-l"}, Dir: m.Dir, Timeout: time.Minute}.Exec()
	if err := r.Failure(); err != nil {
		t.Errorf("ls on the other mount: %v", err)
	}
	return time.Since(began)
}

// A mount with a slow link must work, only slowly. It must not lose data, even if other mounts read
// what it is writing. The other mounts may have to wait for some seconds.
func TestSlowMount_LosesNothingWhenOthersLook(t *testing.T) {
	tier.Timing.Test(t)
	harness.Parallel(t)
	c, fabric := harness.StartNetnsCluster(t, 3, "--session-timeout", slowSession.String())
	fabric.Throttle("far", slowLink)
	far, near := c.MountAt("far"), c.Mount()
	source, done := copyTo(t, far, slowBytes)
	for copying := true; copying; {
		if took := look(t, near); took > time.Second {
			t.Logf("ls took %s", took.Round(time.Millisecond))
		}
		select {
		case copied := <-done:
			copying = false
			if err := copied.Failure(); err != nil {
				t.Errorf("copy over a slow link: %v", err)
			}
		case <-time.After(500 * time.Millisecond):
		}
	}
	harness.RunFor(t, time.Minute, "cmp", source, near.Path("copy"))
	if far.Logged("fenced") {
		t.Error("the slow mount has lost its session")
	}
}

// If the link does not work at all any more, the session ends after its timeout, so that other
// mounts do not wait forever.
func TestSlowMountCutOff_HoldsUpOthersForItsSession(t *testing.T) {
	tier.Timing.Test(t)
	harness.Parallel(t)
	c, fabric := harness.StartNetnsCluster(t, 3, "--session-timeout", slowSession.String())
	fabric.Throttle("far", slowLink)
	far, near := c.MountAt("far"), c.Mount()
	source, done := copyTo(t, far, slowBytes)
	must.Eventually(t, time.Minute, func() error { // wait until the copy has begun
		return harness.Command{Argv: []string{"test", "-e", near.Path("copy")}, Timeout: time.Minute}.Exec().Failure()
	})
	fabric.CutHost("far")
	took := look(t, near)
	t.Logf("ls on the other mount took %s", took.Round(time.Millisecond))
	if took > 3*slowSession {
		t.Errorf("ls on the other mount took %s, with a session timeout of %s", took, slowSession)
	}
	fabric.HealHost("far")
	// The copy fails, except if none of its data was waiting when the session ended. Then the rest
	// is written in the next session, and nothing is lost.
	copied := (<-done).Failure()
	t.Logf("the copy ended with: %v", copied)
	if copied == nil {
		harness.RunFor(t, time.Minute, "cmp", source, near.Path("copy"))
	}
	harness.Run(t, "touch", far.Path("again"))
}
