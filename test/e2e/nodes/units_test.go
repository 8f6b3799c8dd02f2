package nodes

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"dfs/test/harness"
	"dfs/test/must"
)

const packaging = "../../../.packaging/"

func TestUnits_AreSound(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "systemd-analyze")
	for name, program := range map[string]string{"dfsnode": "dfsnode", "dfs-backup": "dfs", "dfs-mirror": "dfs",
		"dfs-s3": "dfs", "dfs-webdav": "dfs"} {
		text, err := os.ReadFile(packaging + name + ".service")
		if err != nil {
			t.Fatal(err)
		}
		settings := strings.Split(string(text), "\n")
		if !slices.Contains(settings, "LimitCORE=1") { // only this value stops a core dump into a pipe
			t.Errorf("a crash of %s may leave its keys in a core file", name)
		}
		if name == "dfsnode" && !slices.Contains(settings, "OOMPolicy=continue") {
			t.Error("systemd stops the whole node when the kernel kills the process of one disk")
		}
		unit := filepath.Join(t.TempDir(), name+".service")
		// systemd-analyze complains about files that are not installed here.
		installed := strings.NewReplacer("/usr/bin/"+program+" ", harness.Program(t, program)+" ", "Documentation=man:",
			"Documentation=http://").Replace(string(text))
		if err := os.WriteFile(unit, []byte(installed), 0o644); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.Command("systemd-analyze", "verify", unit).CombinedOutput(); err != nil || len(out) > 0 {
			t.Errorf("systemd-analyze verify: %v\n%s", err, out)
		}
		// The threshold is 2.0 on a scale up to 10, which systemd calls "OK": a service may only use
		// its own files and the network.
		r := harness.Command{Argv: []string{"systemd-analyze", "security", "--offline=true", "--threshold=20", unit}}.Exec()
		if err := r.Failure(); err != nil {
			t.Errorf("systemd-analyze security: %v", err)
		}
	}
}

// bootOrder lets systemd load the node's units with a table of filesystems, and returns its dump of each unit.
func bootOrder(t *testing.T, fstab string) map[string]string {
	harness.NeedProgram(t, "systemd-analyze")
	dir := t.TempDir()
	must.Succeed(t, os.WriteFile(dir+"/fstab", []byte(fstab), 0o644))
	out := harness.Shell(t, time.Minute, dir, "from='"+must.Get(filepath.Abs(packaging))+`'
		mkdir -p generated packaged/dfsnode.service.d; cp "$from/mounts.conf" packaged/dfsnode.service.d
		for unit in dfsnode dfsnode-wait; do sed 's|/usr/bin/dfsnode|/bin/true|' "$from/$unit.service" >packaged/$unit.service; done
		printf '[Unit]\nWants=dfsnode.service remote-fs.target\n' >packaged/boot.target
		export SYSTEMD_FSTAB=$PWD/fstab SYSTEMD_UNIT_PATH=$PWD/generated:$PWD/packaged:
		for generator in /lib/systemd/system-generators/systemd-fstab-generator "$from/dfs-generator"; do
			"$generator" "$PWD/generated" "$PWD/generated" "$PWD/generated"
		done
		SYSTEMD_LOG_LEVEL=debug systemd-analyze verify --man=no boot.target dfsnode.service $(cd generated; ls -d *.mount) 2>&1`)
	if _, cycle, found := strings.Cut(out, "ordering cycle"); found {
		t.Errorf("there is an ordering cycle%.500s", cycle)
	}
	units := map[string]string{}
	for dump := range strings.SplitSeq(out, "-> Unit ") {
		name, text, _ := strings.Cut(dump, ":\n")
		units[name] = text
	}
	return units
}

func TestNode_StopsAfterTheMountsOfItsMachineAndBeforeItsDisks(t *testing.T) {
	harness.Parallel(t)
	const mounts = "a /mnt/x dfs _netdev,nofail 0 0\n# a /mnt/old dfs _netdev\na /mnt/my\\040y dfs _netdev 0 0\n" +
		"a /mnt/local dfs defaults\n"
	expect := func(units map[string]string, unit, dependency string, wanted bool) {
		t.Helper()
		if units[unit] == "" || strings.Contains(units[unit], "\t"+dependency+" ") != wanted {
			t.Errorf("%s has %q: want %v", unit, dependency, wanted)
		}
	}
	local := bootOrder(t, mounts+"LABEL=data /var/lib/dfs ext4 nofail\nnas:/ /mnt/nas nfs _netdev\n")
	expect(local, "dfsnode.service", "Before: remote-fs-pre.target", true)
	remote := bootOrder(t, mounts+"LABEL=data /var/lib/dfs ext4 _netdev\n/dev/sdx /mnt/a xfs nofail,_netdev 0 2")
	expect(remote, "dfsnode.service", "After: mnt-a.mount", true)
	for _, units := range []map[string]string{local, remote} {
		expect(units, "dfsnode.service", "After: var-lib-dfs.mount", true)
		expect(units, "mnt-x.mount", "After: dfsnode.service", true)
		expect(units, "mnt-x.mount", "After: dfsnode-wait.service", true)
		expect(units, `mnt-my\x20y.mount`, "After: dfsnode.service", true)
		expect(units, `mnt-my\x20y.mount`, "After: dfsnode-wait.service", false) // logins wait for this mount
	}
}
