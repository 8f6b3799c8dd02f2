package install

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"dfs/test/harness"
)

// eightCommands follows docs/three-machines.md. Then all machines reboot, the client first.
func eightCommands(t *testing.T, base string) {
	harness.NeedProgram(t, "systemd-nspawn")
	page := printed(t, "three-machines.md", "Three nodes and a client")[0]
	if !strings.Contains(harness.Run(t, "cat", repository+"/README.md"), page) {
		t.Error("the README shows other commands")
	}
	fabric, lines := harness.NewFabric(t), strings.Split(page, "\n")
	var all []*container
	for _, name := range []string{"n1", "n2", "n3", "client"} {
		c := newContainer(t, fabric, name, base)
		c.options = "--bind=" + harness.NewDisk(t, 1<<30).Dir + ":/srv/disk"
		c.boot()
		c.run("cd /root\n" + lines[0])
		all = append(all, c)
	}
	a, b, c, client := all[0], all[1], all[2], all[3]
	out := a.run(lines[1])
	tokens := regexp.MustCompile(`echo (\S+) \| dfs join `+fabric.Address(a.name)).FindAllStringSubmatch(out, -1)
	if len(tokens) != 3 {
		t.Fatalf("dfs init has printed:\n%s", out)
	}
	fill := strings.NewReplacer("NODE-TOKEN", tokens[0][1], "MOUNT-TOKEN", tokens[1][1], "10.0.0.1", fabric.Address(a.name)).Replace
	a.run("seq 500000 > /root/early; dfs cp /root/early dfs:/early")
	b.run(fill(lines[2]))
	c.run(strings.Replace(fill(lines[2]), "#", "--store /srv/disk --mount '/mnt/my files' #", 1))
	client.run(fill(lines[3]) + "\ntest -e /mnt/dfs/early")
	a.run(lines[1])
	b.run(fill(lines[2]))
	client.run(fill(lines[3]))
	c.await("dfs fsck | grep '1 blob with 3 copies'")
	a.run("dfs status | grep '3 replicas, at least 2'")
	for _, m := range all {
		m.run(fmt.Sprintf(`systemctl is-active dfs-refresh.timer; systemctl start dfs-refresh.service
			if journalctl | grep -F -e %s -e %s; then exit 1; fi`, tokens[0][1], tokens[1][1]))
	}
	for _, m := range []*container{client, c, b, a} {
		m.shutDown("true")
	}
	for _, m := range []*container{client, b, c} { // without the node that all others have joined
		m.boot()
	}
	client.await("seq 500000 | cmp - /mnt/dfs/early; echo late > /mnt/dfs/late; sync /mnt/dfs/late")
	c.await("grep late '/mnt/my files/late'")
	b.run("dfs ls /late")
	a.boot()
	backup := printed(t, "backup.md", "On a schedule")
	b.write("/etc/default/dfs-backup", backup[0])
	b.run(backup[1])
	b.await("journalctl -u dfs-backup | grep 'is complete'")
	b.run("dfs restore /backups/dfs --path /late --to /restored")
	client.run("grep late /mnt/dfs/restored")
	a.await("test $(dfs node ls | grep -c ' alive ') = 3")
}
