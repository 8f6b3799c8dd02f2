package install

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"dfs/test/tier"
)

func TestKubernetesCluster_WorksAsPrinted(t *testing.T) {
	tier.Soak.Test(t)
	all := startKubernetes(t)
	k := kubernetes{all[0], all[1], all[2]}
	for _, step := range []func(){k.install, k.share, k.copyVolume, k.disturbDriver, k.moveNodes, k.checkWriter, k.uninstall} {
		step()
	}
}

// kubernetes is a test cluster of three machines. kubectl runs on the embedded one, the pod "writer"
// on b, and the pod "reader" on c.
type kubernetes struct {
	*container
	b, c *container
}

func (k kubernetes) apply(manifest string) {
	k.t.Helper()
	k.run("kubectl apply -f - <<'END'\n" + manifest + "\nEND")
}

// startPod runs a script in a volume. A pod whose script fails is not started again.
func (k kubernetes) startPod(name, machine, claim, script string) {
	k.t.Helper()
	k.apply(fmt.Sprintf(`{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": %q, "labels": {"app": "user"}}, "spec": {
		"nodeSelector": {"kubernetes.io/hostname": %q}, "restartPolicy": "Never", "terminationGracePeriodSeconds": 1,
		"securityContext": {"runAsUser": 1000, "fsGroup": 2000},
		"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": %q}}],
		"containers": [{"name": "sh", "image": "busybox:1", "command": ["busybox", "sh", "-ec", %q], "workingDir": "/data",
			"volumeMounts": [{"name": "data", "mountPath": "/data"}]}]}}`, name, machine, claim, script))
	k.run("kubectl wait --timeout 2m --for condition=Ready pod/" + name)
}

func inPod(name, script string) string {
	return "kubectl exec " + name + " -- busybox sh -ec '" + script + "'"
}

const nodesAlive = `test $(kubectl exec dfs-0 -- dfs node ls --tls-dir /etc/dfs/tls --addr dfs-0.dfs | grep -c ' alive ') = 3`

func (k kubernetes) install() {
	k.run("ln -s /source/.packaging .\n" + printed(k.t, "containers.md", "Kubernetes: three nodes as a StatefulSet")[0] + nodesAlive)
	driver := printed(k.t, "kubernetes.md", "Install the driver")
	k.run("CLONE=/source\n" + driver[0])
	k.write("/csi/kustomization.yaml", driver[1])
	k.run(driver[2])
}

// share starts the writer, which keeps one file open, and makes others that are too large for the metadata.
func (k kubernetes) share() {
	k.apply(printed(k.t, "kubernetes.md", "Make a volume")[0])
	k.startPod("writer", "b", "data", `exec 3>>log; i=0
		until [ -e stop ]; do i=$((i + 1)); seq $i 30000 >$i; sync $i; echo $i >&3; sleep 0.5; done
		sync log .; echo stopped; sleep inf`)
	k.startPod("reader", "c", "data", "sleep inf")
	k.writerGoesOn()
	k.run(inPod("reader", `df -h . | grep " 10.0G "; test $(stat -c %u:%g log) = 1000:2000`))
	k.run(`kubectl patch pvc data -p '{"spec": {"resources": {"requests": {"storage": "11Gi"}}}}'
		kubectl wait --timeout 2m --for jsonpath='{.status.capacity.storage}'=11Gi pvc/data`)
	k.await(inPod("reader", `df -h . | grep " 11.0G "`))
}

func (k kubernetes) writerGoesOn() {
	k.t.Helper()
	k.run(inPod("reader", `next=$(($(wc -l <log) + 3)); timeout 60 sh -c "until [ -e $next ]; do sleep 0.2; done"`))
}

// allWritten checks the files that the writer has noted.
const allWritten = `test -s log; seq $(wc -l <log) | cmp - log; for i in $(cat log); do seq $i 30000 | cmp - $i; done`

func (k kubernetes) copyVolume() {
	k.run(inPod("reader", "echo before >note"))
	copies := printed(k.t, "kubernetes.md", "Snapshots and clones")
	k.apply(copies[0])
	k.run("kubectl wait --timeout 2m --for jsonpath='{.status.readyToUse}'=true volumesnapshot/monday")
	k.run(inPod("reader", "echo after >note"))
	k.apply(copies[1])
	for claim, note := range map[string]string{"restored": "before", "clone": "after"} {
		k.startPod(claim, "b", claim, "sleep inf")
		k.run(inPod(claim, allWritten+"; grep -x "+note+" note; echo own >note"))
	}
	k.run(inPod("reader", "grep -x after note"))
}

// disturbDriver kills and upgrades the driver, and kills the kubelet, on the writer's machine.
func (k kubernetes) disturbDriver() {
	const upgraded = `test $(cat /var/log/containers/dfs-csi-node-*_dfs-csi_dfs-*.log | grep -c 'upgraded a mount') = 3`
	// Select by pod, too: the CSI controller may run on this machine, and its container is also named "dfs".
	const driver = `labels."io.kubernetes.container.name"==dfs,labels."io.kubernetes.pod.name"~="^dfs-csi-node-"`
	k.b.run(`ctr -n k8s.io tasks kill --all --signal KILL $(ctr -n k8s.io containers ls -q '` + driver + `')`)
	k.b.await(upgraded)
	k.writerGoesOn()
	old := strings.TrimSpace(k.b.run("ls -d /var/log/pods/dfs-csi_dfs-csi-node-*"))
	k.run(`sed -i 's/newTag: ".*"/newTag: next/' csi/kustomization.yaml` + "\n" + printed(k.t, "kubernetes.md", "Install the driver")[2])
	k.b.await("test ! -e " + old + "; " + upgraded) // the kubelet has deleted all files of the old pod
	k.writerGoesOn()
	k.b.run("systemctl kill -s KILL kubelet")
	k.startPod("later", "b", "data", "sleep inf")
	k.run(inPod("later", "grep -x after note") + "; kubectl delete pod later clone restored")
	k.writerGoesOn()
}

// moveNodes gives the nodes other addresses: one after the other, and then all at once.
func (k kubernetes) moveNodes() {
	const addresses = `kubectl get pods -l app=dfs -o jsonpath='{.items[*].status.podIP}'`
	for _, move := range []string{"kubectl rollout restart statefulset/dfs", "kubectl delete pods -l app=dfs"} {
		before := k.run(addresses)
		k.run(move + "; kubectl rollout status statefulset/dfs")
		k.await(nodesAlive)
		all := strings.Fields(before + " " + k.run(addresses))
		if slices.Sort(all); len(slices.Compact(all)) != 6 {
			k.t.Fatalf("%s: a node has kept its address: %s", move, all)
		}
		k.writerGoesOn()
	}
}

// checkWriter also checks that a mount gets a new worker after the pod that made it is gone.
func (k kubernetes) checkWriter() {
	k.run(inPod("reader", "touch stop"))
	k.await("kubectl logs writer | grep -x stopped")
	k.run(inPod("reader", allWritten))
	k.b.run(`kill -KILL $(awk '$1 == "process:" { print $2 }' /var/lib/kubelet/plugins/kubernetes.io/csi/csi.dfs/*/globalmount/.dfs/status)`)
	k.run(inPod("writer", "seq 30000 >last; sync last; "+allWritten))
}

func (k kubernetes) uninstall() {
	k.run("kubectl delete pods -l app=user; kubectl delete volumesnapshot/monday pvc/data pvc/restored pvc/clone")
	k.await(`test $(kubectl get pv,volumesnapshotcontents -o name | wc -l) = 3`) // the nodes' disks
	k.run(`at=$(kubectl get pod dfs-0 -o jsonpath='{.status.podIP}'); mkdir /mnt/x; dfsmount --tls-dir csi/mount $at /mnt/x
		test -d /mnt/x/volumes; test -z "$(ls /mnt/x/volumes)"; umount /mnt/x`)
	for _, c := range []*container{k.b, k.c} {
		c.await("grep -x 'populated 0' /sys/fs/cgroup/dfs-csi/cgroup.events; ! grep 'fuse.*dfs' /proc/mounts")
	}
	k.run("kubectl delete -k csi")
}
