package frontends

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"dfs/test/harness"
	"dfs/test/must"
	"dfs/test/tier"
)

// sanityTests is the conformance test for CSI drivers. It is a program of its own, because its
// libraries would be many more in go.mod.
const sanityTests = "github.com/kubernetes-csi/csi-test/v5/cmd/csi-sanity@v5.6.0"

func TestCSI_PassesTheConformanceTests(t *testing.T) {
	tier.Install.Test(t)
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	k := startCSI(t, c)
	harness.InstallTool(t, c.Dir, sanityTests)
	argv := []string{filepath.Join(c.Dir, "csi-sanity"), "--csi.endpoint", k.machine(t).socket,
		"--csi.controllerendpoint", k.socket, "--ginkgo.no-color",
		"--csi.mountdir", filepath.Join(c.Dir, "target"), "--csi.stagingdir", filepath.Join(c.Dir, "staging")}
	r := harness.Command{Argv: argv, Timeout: 5 * time.Minute}.Exec()
	if err := r.Failure(); err != nil {
		t.Errorf("%v\n%s", err, r.Out)
	}
}

// kubernetes calls the driver as Kubernetes does.
type kubernetes struct {
	csi.ControllerClient
	cluster  *harness.Cluster
	socket   string
	machines int
}

// machine is a machine in Kubernetes, with the driver's node service.
type machine struct {
	csi.NodeClient
	*harness.Process
	socket string
	dir    string // for mount points
	start  func()
}

const volumeSize = 64 << 20

var shared = &csi.VolumeCapability{AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{}},
	AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER}}

func startCSI(t *testing.T, c *harness.Cluster) *kubernetes {
	t.Helper()
	harness.NeedFUSE(t)
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	k := &kubernetes{cluster: c, socket: filepath.Join(c.Dir, "controller.sock")}
	c.StartDfs("csi-controller", c.Addrs(), "serve", "csi", "--socket", k.socket).WaitPrinted(time.Minute, "serving")
	k.ControllerClient = csi.NewControllerClient(dialSocket(t, k.socket))
	return k
}

func dialSocket(t *testing.T, socket string) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient("unix:"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := conn.Close(); err != nil {
			t.Error(err)
		}
	})
	return conn
}

// machine starts the node service of another machine.
func (k *kubernetes) machine(t *testing.T, flags ...string) *machine {
	t.Helper()
	k.machines++
	name := fmt.Sprintf("machine%d", k.machines)
	m := &machine{dir: k.cluster.MountPoint(name), socket: filepath.Join(k.cluster.Dir, name+".sock")}
	starts := 0
	m.start = func() {
		t.Helper()
		starts++
		m.Process = k.cluster.StartDfs(fmt.Sprint(name, "-", starts), k.cluster.Addrs(),
			append([]string{"serve", "csi", "--socket", m.socket, "--node", name, "--log-dir", m.dir + "-logs",
				"-o", "rescue-dir=" + m.dir + "-rescue"}, flags...)...)
		m.WaitPrinted(time.Minute, "serving")
		m.NodeClient = csi.NewNodeClient(dialSocket(t, m.socket))
	}
	m.start()
	return m
}

// ask calls fn, and fails the test after an error. Its context bounds the call.
func ask[Request, Response any](t *testing.T, fn func(context.Context, Request, ...grpc.CallOption) (Response, error),
	r Request) Response {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	response, err := fn(ctx, r)
	if err != nil {
		t.Fatalf("%T: %v", r, err)
	}
	return response
}

func (k *kubernetes) create(t *testing.T, name string, from *csi.VolumeContentSource) (id string) {
	t.Helper()
	return ask(t, k.CreateVolume, &csi.CreateVolumeRequest{Name: name, VolumeCapabilities: []*csi.VolumeCapability{shared},
		CapacityRange: &csi.CapacityRange{RequiredBytes: volumeSize}, VolumeContentSource: from}).Volume.VolumeId
}

func (m *machine) staging(volume string) string { return filepath.Join(m.dir, "staging-"+volume) }

// publish gives a volume to a pod, and returns its directory there.
func (m *machine) publish(t *testing.T, volume, pod string, readOnly bool) (dir string) {
	t.Helper()
	if err := os.MkdirAll(m.staging(volume), 0o755); err != nil && !os.IsExist(err) {
		t.Fatal(err)
	}
	dir = filepath.Join(m.dir, pod)
	ask(t, m.NodeStageVolume, &csi.NodeStageVolumeRequest{VolumeId: volume, StagingTargetPath: m.staging(volume),
		VolumeCapability: shared})
	ask(t, m.NodePublishVolume, &csi.NodePublishVolumeRequest{VolumeId: volume, StagingTargetPath: m.staging(volume),
		VolumeCapability: shared, TargetPath: dir, Readonly: readOnly})
	return dir
}

// unpublish takes a volume from pods, and from the machine.
func (m *machine) unpublish(t *testing.T, volume string, pods ...string) {
	t.Helper()
	for _, pod := range pods {
		ask(t, m.NodeUnpublishVolume, &csi.NodeUnpublishVolumeRequest{VolumeId: volume, TargetPath: filepath.Join(m.dir, pod)})
	}
	ask(t, m.NodeUnstageVolume, &csi.NodeUnstageVolumeRequest{VolumeId: volume, StagingTargetPath: m.staging(volume)})
}

func TestCSI_VolumesAreSharedLimitedCopiedAndRemoved(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	k := startCSI(t, c)
	m1, m2 := k.machine(t), k.machine(t)
	sh := func(dir, script string) string { t.Helper(); return harness.Shell(t, time.Minute, dir, script) }

	// Pods on two machines see the same files at once.
	v := k.create(t, "pvc-1", nil)
	writer, reader := m1.publish(t, v, "writer", false), m2.publish(t, v, "reader", true)
	sh(writer, "echo one >f; head -c 20M /dev/urandom >big")
	if got := sh(reader, "cat f; ls; ! touch x 2>&1"); !strings.HasPrefix(got, "one\nbig\nf\n") ||
		!strings.Contains(got, "Read-only") {
		t.Errorf("the reader gets %q", got)
	}

	// The volume is full after 64 MiB, until it grows.
	if got := sh(writer, "(head -c 50M /dev/zero >more; sync more) 2>&1 || true; rm more"); !strings.Contains(got, "quota") {
		t.Errorf("70 MB fit into a volume of 64 MiB: %q", got)
	}
	grown := ask(t, k.ControllerExpandVolume, &csi.ControllerExpandVolumeRequest{VolumeId: v,
		CapacityRange: &csi.CapacityRange{RequiredBytes: 2 * volumeSize}})
	if grown.CapacityBytes != 2*volumeSize || grown.NodeExpansionRequired {
		t.Errorf("the larger volume: %v", grown)
	}
	sh(writer, "head -c 50M /dev/zero >more; sync more; rm more")
	must.Eventually(t, time.Minute, func() error { // removed files count for a moment
		u := ask(t, m2.NodeGetVolumeStats, &csi.NodeGetVolumeStatsRequest{VolumeId: v, VolumePath: reader}).Usage[0]
		if u.Total != 2*volumeSize || u.Used < 20e6 || u.Used > 30e6 {
			return fmt.Errorf("the usage of the volume is %v", u)
		}
		return nil
	})

	// A snapshot has the old files, and copies share their data.
	snapshot := ask(t, k.CreateSnapshot, &csi.CreateSnapshotRequest{Name: "s", SourceVolumeId: v}).Snapshot
	sh(writer, "echo two >f")
	before := blobBytes(t, c)
	old := k.create(t, "pvc-2", &csi.VolumeContentSource{Type: &csi.VolumeContentSource_Snapshot{Snapshot: &csi.VolumeContentSource_SnapshotSource{SnapshotId: snapshot.SnapshotId}}})
	clone := k.create(t, "pvc-3", &csi.VolumeContentSource{Type: &csi.VolumeContentSource_Volume{Volume: &csi.VolumeContentSource_VolumeSource{VolumeId: v}}})
	if got := sh(m1.publish(t, old, "old", false),
		"cat f; cmp big "+reader+"/big; echo three >f; cat f") + sh(m2.publish(t, clone, "clone", false),
		"cat f; cmp big "+reader+"/big"); got != "one\nthree\ntwo\n" {
		t.Errorf("the copies have %q", got)
	}
	if after := blobBytes(t, c); after-before > 5e6 {
		t.Errorf("two copies of 20 MB take %d bytes", after-before)
	}

	m1.unpublish(t, v, "writer")
	m2.unpublish(t, v, "reader")
	m1.unpublish(t, old, "old")
	m2.unpublish(t, clone, "clone")
	for _, id := range []string{v, old, clone} {
		ask(t, k.DeleteVolume, &csi.DeleteVolumeRequest{VolumeId: id})
	}
	ask(t, k.DeleteSnapshot, &csi.DeleteSnapshotRequest{SnapshotId: snapshot.SnapshotId})
	if got := c.Mount().Sh(time.Minute, "ls -A volumes; ls .snapshots"); got != "" {
		t.Errorf("what is left: %q", got)
	}
	harness.Shell(t, time.Minute, c.Dir, "rmdir machine*/staging-*; test -z \"$(ls -A machine1 machine2 | grep -v :)\"")
}

// blobBytes returns how much file data the cluster has.
func blobBytes(t *testing.T, c *harness.Cluster) int64 {
	t.Helper()
	s, err := c.Status()
	if err != nil {
		t.Fatal(err)
	}
	return int64(s.Blobs.Bytes)
}
