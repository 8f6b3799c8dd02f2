package chaos

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"dfs/test/harness"
)

// TestPowerCut_LosesNothingSynced cuts the power of all nodes and of one mount at the same moment. The
// other mount is on a machine that keeps running. Beside them, the same writers work on a local disk,
// which loses its power at the same moments, and must keep what was synced as well.
func TestPowerCut_LosesNothingSynced(t *testing.T) {
	t.Parallel()
	mustRun(t)
	c := harness.StartClusterOnDisks(t, 3, diskBytes, "--garbage-grace", "1s", "--session-timeout", "3s")
	disk := harness.NewDisk(t, diskBytes)
	r := newRun(t, c, c.Mount(), c.Mount())
	cuts, pending, lostLocal := cmp.Or(*cycles, 2), 0, 0
	for range cuts {
		control := startCrew(t, disk.Dir, filepath.Join(r.notes, fmt.Sprint(local, r.round)), 0)
		var kept *notes
		r.during(func() {
			control.waitForProgress()
			r.wait(time.Second)
			// Only what was acknowledged before the cut counts: if ext4 is shut down during an fsync,
			// the fsync may return 0 although nothing was written.
			kept = control.read()
			restore := r.cutPower(disk)
			r.mounts[1].Kill()
			for _, c := range r.crews {
				_, p, _ := c.read().count()
				pending += p
			}
			control.stop()
			restore()
			r.mounts[1].Start(nil)
		})
		dir := filepath.Base(control.notes)
		r.judge(kept.compare(disk.Dir, dir))
		lostLocal += control.read().compare(disk.Dir, dir).Lost // of all that was written until the cut
		if err := os.RemoveAll(filepath.Join(disk.Dir, dir)); err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("%d power cuts: %d records acknowledged, none of them lost; %d records not acknowledged at a cut, %d of them lost; the local disk has lost %d",
		cuts, r.acked, pending, r.lost, lostLocal)
}

// cutPower cuts the power of all nodes and of further disks at the same moment. The returned function
// restores it. The nodes are stopped before, so that they cannot notice that a disk has failed.
func (r *run) cutPower(others ...*harness.Disk) (restore func()) {
	r.t.Helper()
	disks := others
	for _, n := range r.nodes {
		n.Signal(syscall.SIGSTOP)
		disks = append(disks, n.Disk)
	}
	for _, n := range r.nodes {
		n.Disk.WriteBack()
	}
	for _, d := range disks {
		d.CutPower()
	}
	for _, n := range r.nodes {
		n.Kill()
	}
	return func() {
		for _, d := range disks {
			d.RestorePower()
		}
		for _, n := range r.nodes {
			n.Restart()
		}
		r.cluster.WaitFormed(len(r.nodes))
	}
}
