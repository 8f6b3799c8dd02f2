package install

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"dfs/cluster/pki"
	"dfs/test/harness"
	"dfs/test/tier"
)

// printed returns the code blocks below a heading of the manual.
func printed(t *testing.T, page, heading string) (blocks []string) {
	text := harness.Run(t, "cat", repository+"/docs/"+page)
	_, text, _ = strings.Cut(text, "\n## "+heading+"\n")
	text, _, _ = strings.Cut(text, "\n## ")
	for _, m := range regexp.MustCompile("(?s)```[a-z]*\n(.*?)```").FindAllStringSubmatch(text, -1) {
		blocks = append(blocks, m[1])
	}
	return blocks
}

func TestSystemd(t *testing.T) {
	tier.Soak.Test(t)
	base := newDebian(t, "mount,passwd,systemd,systemd-sysv,dbus,udev,curl,apt")
	t.Run("EightCommandsMakeACluster", func(t *testing.T) { t.Parallel(); eightCommands(t, base) })
	t.Run("ThreeMachinesWorkAsPrinted", func(t *testing.T) { t.Parallel(); threeMachines(t, base) })
	t.Run("WaitingNodeHoldsUpOnlyItsMount", func(t *testing.T) { t.Parallel(); waitingNode(t, base) })
	t.Run("AutomountWorksInAVirtualMachine", func(t *testing.T) {
		t.Parallel()
		r := harness.Command{Argv: []string{"testdata/automount", base, t.TempDir()}, Timeout: 20 * time.Minute}.Exec()
		if err := r.Failure(); err != nil || !strings.Contains(r.Out, "\nall is well") {
			t.Errorf("%v\n%s", err, r.Out)
		}
	})
}

const (
	allAlive = `test $(dfs node ls --tls-dir /etc/dfs/tls --addr a,b,c | grep -c ' alive ') = 3`
	// writer never syncs. It notes each file on the local disk after closing it.
	writer = `i=0; while i=$((i + 1)); seq $i 9000 > /mnt/x/$1-$i; do echo $i >> /root/$1; sleep 0.05; done`
)

func startWriter(name string) string {
	return fmt.Sprintf(`systemd-run -q --unit writer -p After=remote-fs.target -p After=mnt-x.mount sh /root/writer %[1]s
		until grep -qsx 30 /root/%[1]s; do sleep 0.1; done`, name)
}

func checkWritten(name string) string {
	return fmt.Sprintf(`test -s /root/%[1]s; for i in $(cat /root/%[1]s); do seq $i 9000 | cmp - /mnt/x/%[1]s-$i; done`, name)
}

// makeDue replaces a certificate with one that is old enough to be renewed.
func makeDue(t *testing.T, authority, name string, role pki.Role) {
	ca, old := filepath.Join(authority, "dfs-ca"), t.TempDir()
	if err := pki.Issue(ca, old, pki.Request{Role: role, Name: name, From: time.Now().AddDate(0, 0, -80)}); err != nil {
		t.Fatal(err)
	}
	harness.Shell(t, time.Minute, old, fmt.Sprintf("cp %[1]s.crt due; cp %[1]s.* due %[2]s/%[1]s/", name, ca))
}

// checkRenewed returns a shell command that succeeds once a service has replaced the old
// certificate that makeDue gave it.
func checkRenewed(dir, name string) string {
	return fmt.Sprintf("cmp /etc/dfs/%[1]s/due /etc/dfs/%[1]s/%[2]s.crt | grep differ", dir, name)
}

func startMachines(t *testing.T, base string) (all []*container) {
	harness.NeedProgram(t, "systemd-nspawn")
	fabric, authority, hosts := harness.NewFabric(t), t.TempDir(), "127.0.0.1 localhost\n"
	issue, _, _ := strings.Cut(printed(t, "tls.md", "Make the certificates")[0], "for m in") // the rest is scp
	harness.Shell(t, time.Minute, authority, "PATH="+filepath.Dir(harness.Program(t, "dfs"))+":$PATH\n"+issue+
		printed(t, "systemd.md", "A mount")[0]+printed(t, "backup.md", "On a schedule")[2]+printed(t, "systemd.md", "A mirror")[0]+
		printed(t, "systemd.md", "S3 and WebDAV")[0])
	makeDue(t, authority, "c", pki.RoleNode)
	makeDue(t, authority, "backup", pki.RoleMount)
	makeDue(t, authority, "mirror", pki.RoleAdmin)
	makeDue(t, authority, "gateway", pki.RoleMount)
	for _, name := range []string{"a", "b", "c"} {
		all, hosts = append(all, newContainer(t, fabric, name, base)), hosts+fabric.Address(name)+" "+name+"\n"
	}
	node := printed(t, "systemd.md", "A node")
	for _, c := range all {
		c.write("/etc/hosts", hosts)
		c.write("/root/writer", writer)
		c.boot()
		c.run("dpkg -i /root/dfs.deb")
		harness.Run(t, "cp", "-rp", filepath.Join(authority, "dfs-ca", c.name), c.root+"/etc/dfs/tls")
		for _, service := range []string{"backup", "mirror", "gateway"} {
			harness.Run(t, "cp", "-rp", filepath.Join(authority, "dfs-ca", service), c.root+"/etc/dfs/tls-"+service)
		}
		c.write("/etc/dfs/dfsnode.yaml", strings.Replace(node[0], "name: a", "name: "+c.name, 1))
		c.run(node[1])
	}
	all[0].await(allAlive)
	return all
}

func threeMachines(t *testing.T, base string) {
	all := startMachines(t, base)
	a, b, c := all[0], all[1], all[2]
	mount := printed(t, "systemd.md", "A mount")
	a.write("/etc/fstab", mount[1])
	a.run(mount[2])
	a.await(`journalctl -u mnt-x.mount | grep '"mounted"'`)
	a.run(startWriter("upgrade") + `
		sed -i s/nofail/nofail,zone=z1/ /etc/fstab; systemctl daemon-reload; systemctl reload mnt-x.mount
		grep -x 'zone: z1' /mnt/x/.dfs/config
		systemctl restart systemd-journald
		node=$(systemctl show -p MainPID dfsnode); dpkg -i /root/dfs.deb | grep '^/mnt/x: upgraded'
		test $(systemctl show -p MainPID dfsnode) != $node
		systemctl is-active writer; systemctl stop writer; systemctl restart mnt-x.mount
		` + checkWritten("upgrade"))
	startGateways(a, printed(t, "systemd.md", "S3 and WebDAV"))
	a.reboot(startWriter("fstab"))
	a.await(gatewaysServe)
	a.await("systemctl is-active mnt-x.mount")
	a.run(checkWritten("fstab") + "; ! journalctl | grep -E 'remains running|left-over|ordering cycle'")

	service := printed(t, "systemd.md", "A mount as a service")
	a.write("/etc/systemd/system/dfs-x.service", service[0])
	a.run("systemctl stop mnt-x.mount; : > /etc/fstab; systemctl daemon-reload\n" + service[1] + "systemctl reload dfs-x")
	a.reboot(startWriter("service"))
	a.run(checkWritten("service") + "; journalctl -b -1 | grep -E 'Stopped dfs-x|Stopping dfsnode' | head -n 1 | grep dfs-x")
	a.await(allAlive)

	c.await(checkRenewed("tls", "c"))
	c.run("systemctl kill -s STOP dfsnode")
	backup := printed(t, "backup.md", "On a schedule")
	b.write("/etc/default/dfs-backup", backup[0]+backup[3])
	b.run("chown -R dfs: /etc/dfs/tls-backup\n" + backup[1])
	b.await("journalctl -u dfs-backup | grep 'is complete'; dfs backup verify /backups/dfs")
	b.run(checkRenewed("tls-backup", "backup"))
	startMirror(b, printed(t, "systemd.md", "A mirror"))
	c.await("journalctl -u dfsnode | grep 'Watchdog timeout'; systemctl is-active dfsnode; " + allAlive)
	startGateways(b, printed(t, "systemd.md", "S3 and WebDAV"))
	b.run("dpkg -r dfs; test -d /var/lib/dfs/meta; ! systemctl is-active dfsnode dfs-backup dfs-mirror dfs-s3 dfs-webdav")
	a.run(checkWritten("upgrade"))
}

// waitingNode checks that a start which fails at once is reported. Then it boots while the name server is down.
func waitingNode(t *testing.T, base string) {
	harness.NeedProgram(t, "systemd-nspawn")
	c := newContainer(t, harness.NewFabric(t), "w", base)
	c.write("/etc/hosts", "127.0.0.1 localhost\n127.0.0.1 node.test\n")
	c.boot()
	c.run(`dpkg -i /root/dfs.deb; echo 'nameserver 127.0.0.53' >/etc/resolv.conf
		echo 'no-such-option: 1' >/etc/dfs/dfsnode.yaml; if systemctl start dfsnode; then exit 1; fi`)
	c.run(`printf 'bootstrap-expect: 1\nlisten: node.test\ndir: /srv/dfs\n' >/etc/dfs/dfsnode.yaml
		install -d -o dfs -g dfs /srv/dfs; echo 'LABEL=data /srv/dfs ext4 noauto' >/etc/fstab
		mkdir /etc/systemd/system/dfsnode.service.d
		printf '[Service]\nReadWritePaths=/srv/dfs\n' >/etc/systemd/system/dfsnode.service.d/override.conf
		systemctl daemon-reload; if systemctl start dfsnode; then exit 1; fi; systemctl stop dfsnode`)
	c.await("journalctl -u dfsnode | grep 'is not mounted'")
	c.reboot(`echo '127.0.0.1 /mnt/x dfs _netdev,nofail' >/etc/fstab; sed -i /node.test/d /etc/hosts
		systemctl enable dfsnode`)
	c.run(`systemctl is-active systemd-user-sessions dfsnode; systemctl status dfsnode | grep 'Status: "starting'
		systemctl list-jobs | grep 'mnt-x.mount.*waiting'; echo '127.0.0.1 node.test' >>/etc/hosts`)
	c.await("systemctl is-active mnt-x.mount")
	c.run(`grep -E 'core file size +1 +1 ' /proc/$(systemctl show -p MainPID --value dfsnode)/limits
		systemctl show -p WatchdogUSec -p NRestarts dfsnode | sort | xargs | grep -x 'NRestarts=0 WatchdogUSec=1min 30s'`)
}

// startMirror starts a second cluster of one node, and checks that dfs-mirror.service copies the
// first cluster into it.
func startMirror(c *container, manual []string) {
	c.write("/etc/default/dfs-mirror", strings.Replace(manual[1], "x,y,z", "127.0.0.1:7500", 1))
	c.run(`systemd-run -q --uid dfs dfsnode --dir /var/tmp/mirror --tls-dir /etc/dfs/tls \
		--listen 127.0.0.1:7500 --gossip 127.0.0.1:7501 --http off --metrics off` + "\n" + manual[2])
	c.await("journalctl -u dfs-mirror | grep 'the mirror has the moment'")
	c.run(checkRenewed("tls-mirror", "mirror"))
	c.run("dfs backup verify --mirror dfs://a,b,c --addr 127.0.0.1:7500 --tls-dir /etc/dfs/tls-mirror")
}

// gatewaysServe succeeds if S3 refuses a stranger on a privileged port, and WebDAV shows the
// files to a local user.
const gatewaysServe = `curl -sS --cacert /etc/dfs/tls/ca.crt --resolve $(uname -n):443:127.0.0.1 https://$(uname -n)/ | grep AccessDenied
	curl -fsS http://127.0.0.1:7470/upgrade-1 | grep -x 9000`

// startGateways starts dfs-s3.service as in the manual, and dfs-webdav.service without options. The node's
// certificate stands in for that of a public authority.
func startGateways(c *container, manual []string) {
	c.write("/etc/default/dfs-s3", manual[1])
	_, cluster, _ := strings.Cut(manual[1], "\n")
	c.write("/etc/default/dfs-webdav", cluster)
	c.run("mkdir /etc/dfs/web; for f in crt key; do cp /etc/dfs/tls/" + c.name + ".$f /etc/dfs/web/web.$f; done\n" +
		manual[2] + "systemctl enable --now dfs-webdav")
	c.await(gatewaysServe)
	c.await(checkRenewed("tls-gateway", "gateway"))
}
