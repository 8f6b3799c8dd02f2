package commands

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/e2e/internal/manual"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// After the commands of the page, each machine fails in turn, and the witness changes its role twice.
func TestManual_TwoServersAndAWitnessWorkAsPrinted(t *testing.T) {
	harness.Parallel(t)
	w, p := manual.NewSite(t), manual.ReadPage(t, "two-servers.md")
	p.Skip("Set up the machines", 1) // package access follows those; these nodes need a limit of their space
	const server = `dfsnode --name "$(hostname -s)" --insecure --bootstrap-expect 3 --replicas 2 --join a,b,c` + "\n"
	witness := strings.TrimSpace(server) + " --witness\n"
	lines := map[string]string{"a": server, "b": server, "c": witness}
	start := func(name string) {
		size := map[string]string{"a": "2GiB", "b": "2GiB", "c": "400MiB"}[name]
		w.Nodes[name] = w.Fabric.StartShell(name, w.Here(name, lines[name]),
			w.Env("DFS_DIR="+filepath.Join(w.Root, name+".data"), "DFS_NAME="+name, "DFS_MAX_BYTES="+size)...)
	}
	for _, name := range manual.Nodes {
		start(name)
	}
	ops, check := "export DFS_ADDR=a,b,c DFS_INSECURE=true\n", p.Next("Check the cluster")
	awaitData := func(want bool) {
		t.Helper()
		must.Eventually(t, time.Minute, func() error {
			r := w.Fabric.Shell("ops", "dfs status --json --insecure --addr "+w.Fabric.Address("c"), w.Env()...)
			var s fs.Status
			if err := json.Unmarshal([]byte(r.Out), &s); err != nil || s.Node != "c" || s.Disks[0].Blobs > 0 != want {
				return fmt.Errorf("the disks of %s are %+v, want blobs: %v: %v", s.Node, s.Disks, want, err)
			}
			return nil
		})
	}
	type finding struct{ Name, Cause string }
	healthy := func(expected ...string) {
		t.Helper()
		must.Eventually(t, time.Minute, func() error {
			r := w.Fabric.Shell("ops", w.Here("ops", ops+"dfs status --json"), w.Env()...)
			var s struct {
				fs.Status
				Findings []finding
			}
			err := json.Unmarshal([]byte(r.Out), &s)
			s.Findings = slices.DeleteFunc(s.Findings, func(f finding) bool { return f.Name == "no-tls" || slices.Contains(expected, f.Name) })
			if err != nil || len(s.Findings) > 0 || !s.Quorum || s.Leader == "c" {
				return fmt.Errorf("%s leads, with the findings %v: %v", s.Leader, s.Findings, err)
			}
			return nil
		})
		w.Await("ops", ops+check, "voter, witness")
		awaitData(false)
	}
	healthy()

	dir := harness.MountPoint(t)
	use := func(script string) string {
		t.Helper()
		return w.Run("laptop", strings.ReplaceAll(script, "/mnt/x", dir), "DFS_LOG_FILE="+filepath.Join(w.Root, "mount.log"))
	}
	use("mkdir -p /mnt/x\ndfsmount --insecure a,b,c /mnt/x\n")
	defer use("umount /mnt/x")
	local := filepath.Join(w.Root, "numbers")
	write := func(name string) {
		t.Helper()
		use(fmt.Sprintf("cp %[1]s /mnt/x/%[2]s; sync /mnt/x/%[2]s", local, name))
	}
	const size = "df -BG --output=size /mnt/x"
	use("seq 1000000 > " + local)
	write("first")
	must.Succeed(t, rig.Want(use(size), " 2G"))

	for _, name := range manual.Nodes {
		w.Nodes[name].Kill()
		w.Await("ops", ops+"dfs status", "quorum ok", "NODE "+name)
		write(name)
		w.Await("ops", ops+"dfs status | grep 'leader [ab] '")
		w.Run("ops", ops+"for f in first "+name+"; do dfs cat /$f | cmp - "+local+"; done")
		must.Succeed(t, rig.Want(use(size), " 2G"))
		if name != "c" {
			awaitData(true)
		}
		start(name)
		healthy()
	}

	must.Succeed(t, rig.Want(w.Run("ops", ops+"! dfs node undrain c 2>&1"), "start it without --witness"))
	restartWitness := func(line string) {
		w.Nodes["c"].Signal(syscall.SIGTERM)
		w.Nodes["c"].Wait(time.Minute)
		lines["c"] = line
		start("c")
	}
	restartWitness(server)
	w.Await("ops", ops+"dfs node ls | grep '^c ' | grep -v -e witness -e draining", "alive", "yes")
	w.Run("ops", ops+"dfs policy set / --replicas 3")
	awaitData(true)
	restartWitness(witness)
	change := p.Next("Change a cluster")
	w.Await("ops", ops+"dfs doctor || true", strings.TrimSpace(change))
	w.Run("ops", ops+change)
	healthy("node-flaps") // c has started for the fourth time, which is reported once the leader has noted it
	use("for f in first a b c; do cmp /mnt/x/$f " + local + "; done")
	p.WantAllUsed()
}
