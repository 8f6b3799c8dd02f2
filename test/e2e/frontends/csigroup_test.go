package frontends

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"dfs/test/harness"
)

// Kubelet publishes a volume again every minute. Unless the driver takes care of fsGroup, kubelet
// changes all files each time.
func TestCSI_FSGroupIsAppliedOnce(t *testing.T) {
	harness.Parallel(t)
	k := startCSI(t, harness.StartCluster(t, 1))
	m, v := k.machine(t), k.create(t, "v", nil)
	if !slices.ContainsFunc(ask(t, m.NodeGetCapabilities, &csi.NodeGetCapabilitiesRequest{}).Capabilities,
		func(c *csi.NodeServiceCapability) bool {
			return c.GetRpc().GetType() == csi.NodeServiceCapability_RPC_VOLUME_MOUNT_GROUP
		}) {
		t.Error("the driver leaves fsGroup to kubelet")
	}
	dir, outside := m.publish(t, v, "first", false), t.TempDir()
	harness.Shell(t, time.Minute, dir, "umask 077; mkdir d; touch d/f "+outside+"/f; ln -s "+outside+"/f link")
	publish := func(pod, group string, mode csi.VolumeCapability_AccessMode_Mode) string {
		ask(t, m.NodePublishVolume, &csi.NodePublishVolumeRequest{VolumeId: v, StagingTargetPath: m.staging(v),
			TargetPath: filepath.Join(m.dir, pod),
			VolumeCapability: &csi.VolumeCapability{AccessMode: &csi.VolumeCapability_AccessMode{Mode: mode},
				AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{VolumeMountGroup: group}}}})
		return harness.Shell(t, time.Minute, dir, "stat -L --printf '%a:%g ' . d d/f link")
	}
	const writer, reader = csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER,
		csi.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY
	if got := publish("a", "4242", writer); got != "2775:4242 2770:4242 660:4242 600:0 " {
		t.Errorf("for a pod with a group: %s", got)
	}
	harness.Shell(t, time.Minute, dir, "chmod 600 d/f")
	if got := publish("b", "4242", writer); !strings.Contains(got, " 600:4242 ") {
		t.Errorf("for another pod with that group: %s", got)
	}
	want := publish("c", "7", writer)
	if got := publish("a", "4242", writer); got != want || !strings.Contains(got, " 660:7 ") {
		t.Errorf("after the first pod's volume is published again: %s, want %s", got, want)
	}
	if got := publish("d", "4242", reader); got != want {
		t.Errorf("for a pod that only reads: %s, want %s", got, want)
	}
	if got := harness.Shell(t, time.Minute, m.dir, "! touch d/x 2>&1"); !strings.Contains(got, "Read-only") {
		t.Errorf("a pod that only reads can write: %q", got)
	}
	m.unpublish(t, v, "first", "a", "b", "c", "d")
}
