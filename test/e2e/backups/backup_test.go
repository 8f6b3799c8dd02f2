package backups

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// manifest describes a tree: everything but the ctimes, which nobody can set, and the atimes, which
// reading changes. Files with hard links are listed with the first of their names.
const manifest = `find . -printf '%P|%y|%m|%U:%G|%s|%b|%T@|%l|%n\n' | sort
find . -type f -links +1 -printf '%i %P\n' | sort | awk '{ if (!($1 in first)) first[$1] = $2; print first[$1], $2 }' | sort
find . -type f -print0 | sort -z | xargs -0 sha256sum
find . \( -type c -o -type b \) -exec stat -c '%n %t:%T' {} + | sort
getfattr -R -h -d -m - -e hex . | grep -v '^$'
getfacl -R -n -p .`

func TestBackup_BringsBackAllFilesAfterTheLossOfEveryNode(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "getfattr", "getfacl", "setfattr", "setfacl")
	if os.Getuid() != 0 {
		t.Skip("only root can give files to other users and make device nodes")
	}
	dir := filepath.Join(t.TempDir(), "backups")
	old := harness.StartCluster(t, 3)
	m := old.Mount()
	m.Sh(2*time.Minute, `
cp -r /usr/include/linux source
mkdir -p d/e; head -c 20M /dev/urandom > d/large; cp d/large d/e/copy; echo text > d/small
truncate -s 90M d/sparse; head -c 100000 /dev/urandom | dd of=d/sparse bs=100000 seek=500 conv=notrunc iflag=fullblock 2>/dev/null
ln d/large hardlink; ln d/large d/e/hardlink; ln -s d/small symlink; ln -s /nowhere dangling
mkfifo fifo; mknod null c 1 3; mknod disk b 7 9; touch "$(printf 'odd \377 name')"
setfattr -n user.note -v "a note" d/small; setfattr -n trusted.t -v x d; setfacl -m u:1000:rwx,g:7:r d/small; setfacl -d -m u:8:rx d
chown -R 1000:1001 d/e; chown -h 5:6 symlink; chmod 4711 source/fs.h; chmod 2770 d; chmod 1777 d/e
touch -d '2001-02-03 04:05:06.789' d/small d/e; touch -h -d 2002-01-01 symlink; touch -d 2003-01-01 d .
find . -type f -exec sync {} +`)
	rig.Operate(t, old, 0, "quota", "set", "/source", "--bytes", "1GiB")
	rig.Operate(t, old, 2, "backup", m.Path("source/new/backups"))
	first := rig.Operate(t, old, 0, "backup", dir)
	m.Sh(time.Minute, "rm -r source/netfilter; head -c 3M /dev/urandom > new; mv d/e/copy moved; sync new .")
	rig.Operate(t, old, 0, "backup", dir)
	if names, err := os.ReadDir(filepath.Join(dir, "metadata")); err != nil || len(names) != 2 ||
		!strings.Contains(first, names[0].Name()) {
		t.Errorf("after %s the backups are %v, %v", first, names, err)
	}
	want := m.Sh(time.Minute, manifest)
	rig.Operate(t, old, 0, "fsck")
	place := must.Get(os.Hostname()) + ":" + dir
	if out := rig.Operate(t, old, 0, "status"); !strings.Contains(out, "last good backup to "+place+": 2") {
		t.Errorf("the status is\n%s", out)
	}
	rig.Operate(t, old, 0, "backup", "unwatch", dir)
	damaged := filepath.Join(dir, "metadata", "2001-01-01T00-00-00.000Z")
	must.Succeed(t, os.WriteFile(damaged, []byte("no dump"), 0o600))
	rig.Operate(t, old, 1, "backup", dir)
	rig.Operate(t, old, 1, "backup", "unwatch", dir) // a backup that fails at its end is not a good one
	must.Succeed(t, os.Remove(damaged))
	m.Unmount()
	for _, n := range old.Nodes {
		n.Kill()
		rig.Wipe(t, n)
	}

	if out := rig.Operate(t, old, 0, "backup", "files", dir, "/d/e"); out != "/d/e\n/d/e/hardlink\n" {
		t.Errorf("without a cluster, the files are %q", out)
	}
	rescued := t.TempDir()
	rig.Operate(t, old, 0, "restore", dir, "--path", "/d/small", "--local", rescued)
	if got := string(must.Get(os.ReadFile(filepath.Join(rescued, "small")))); got != "text\n" {
		t.Errorf("without a cluster, the file has %q", got)
	}

	fresh := harness.StartClusterNamed(t, "m", 3)
	rig.Operate(t, fresh, 0, "restore", dir)
	if got := fresh.Mount().Sh(time.Minute, manifest); got != want {
		t.Errorf("the restored files differ:\n%s", differences(want, got))
	}
	if out := rig.Operate(t, fresh, 0, "quota", "ls"); !strings.Contains(out, "/source") {
		t.Errorf("the quotas are\n%s", out)
	}
	rig.Operate(t, fresh, 0, "fsck")
	rig.Operate(t, fresh, 1, "restore", dir)
	rig.Operate(t, fresh, 1, "backup", dir)
}

func TestBackup_ToS3OnAScheduleCanBeRestored(t *testing.T) {
	harness.Parallel(t)
	s3 := harness.StartS3(t)
	const place = "s3://" + harness.S3Bucket + "/dfs"
	old := harness.StartCluster(t, 1)
	old.CommandEnv = s3.Env
	sums := rig.WriteFiles(old.Mount(), 20)
	service := old.StartDfs("schedule", old.Addrs(), "backup", place, "--every", "24h")
	service.WaitPrinted(time.Minute, "is complete")
	service.Stop(time.Minute)
	service = old.StartDfs("restarted", old.Addrs(), "backup", place, "--every", "1ms")
	service.WaitPrinted(time.Minute, "is complete")
	service.Stop(time.Minute)
	if out := rig.Operate(t, old, 0, "backup", "ls", place); strings.Count(out, " complete\n") < 2 {
		t.Errorf("the backups are\n%s", out)
	}
	fresh := harness.StartClusterNamed(t, "m", 1)
	fresh.CommandEnv = s3.Env
	rig.Operate(t, fresh, 0, "restore", place)
	if got := fresh.Mount().Sh(time.Minute, "sha256sum f*"); got != sums {
		t.Errorf("the restored files are\n%s, but were\n%s", got, sums)
	}
}

// Each file has the checksum of its content as its name, so that a restored file can be checked.
// Files are removed all the time, and their data a moment later.
func TestBackup_OfABusyFilesystemIsConsistent(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3, "--garbage-grace", "10ms")
	m := c.Mount()
	m.SwitchTrashOff(".") // so that blobs disappear during a backup
	const write = `n=0
while [ ! -e stop ]; do
	head -c 200000 /dev/urandom > new
	mv new "f-$(sha256sum < new | cut -c 1-64)"
	set -- f-*
	[ $# -lt 30 ] || rm $(ls -tr f-* | head -n 20)
	n=$((n + 1))
	echo $n > "$COUNT"
done`
	dir, count := filepath.Join(t.TempDir(), "backups"), filepath.Join(t.TempDir(), "count")
	writer := make(chan error, 1)
	go func() {
		writer <- harness.Command{Argv: []string{"sh", "-eu", "-c", write}, Env: []string{"COUNT=" + count}, Dir: m.Dir,
			Timeout: 3 * time.Minute}.Exec().Failure()
	}()
	for round := range 8 {
		must.Eventually(t, time.Minute, func() error {
			text, _ := os.ReadFile(count) // it is missing at first
			if n, _ := strconv.Atoi(strings.TrimSpace(string(text))); n < 40*(round+1) {
				return fmt.Errorf("%d files were written", n)
			}
			return nil
		})
		rig.Operate(t, c, 0, "backup", dir, "--keep", "2")
	}
	rig.Operate(t, c, 0, "fsck")
	m.Sh(time.Minute, "touch stop")
	if err := <-writer; err != nil {
		t.Fatal(err)
	}
	names, err := os.ReadDir(filepath.Join(dir, "metadata"))
	if err != nil || len(names) != 2 {
		t.Fatalf("the backups are %v, %v", names, err)
	}
	for _, name := range names {
		fresh := harness.StartClusterNamed(t, "m", 1)
		rig.Operate(t, fresh, 0, "restore", dir, "--backup", name.Name())
		fresh.Mount().Sh(time.Minute, `set -- f-*; test $# -gt 3
for f; do test "$f" = "f-$(sha256sum < "$f" | cut -c 1-64)"; done`)
		rig.Operate(t, fresh, 0, "fsck")
	}
}

func TestFsck_RepairsANodeThatHasLostItsBlobs(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3)
	m := c.Mount()
	sums := rig.WriteFiles(m, 20)
	c.WaitSettled(time.Minute)
	rig.Operate(t, c, 0, "fsck")
	n := c.Follower()
	n.Kill()
	if out := rig.Operate(t, c, 1, "fsck", "--timeout",
		"3s"); !strings.Contains(out, "node "+n.Name+": its copies could not be checked") {
		t.Errorf("a node is down, but fsck says\n%s", out)
	}
	if err := os.RemoveAll(filepath.Join(n.Data, "blobs")); err != nil {
		t.Fatal(err)
	}
	n.Restart()
	c.WaitFormed(3)
	rig.Operate(t, c, 0, "fsck", "--repair")
	c.After(n).Kill() // one of the two nodes that are left has had no blobs
	if got := c.Mount().Sh(time.Minute, "sha256sum f*"); got != sums {
		t.Errorf("after the repair the files are\n%s, but were\n%s", got, sums)
	}
}

// differences returns the first lines that only one of two texts has.
func differences(want, got string) string {
	var b strings.Builder
	for _, side := range []struct{ sign, a, b string }{{"-", want, got}, {"+", got, want}} {
		other := map[string]bool{}
		for line := range strings.SplitSeq(side.b, "\n") {
			other[line] = true
		}
		shown := 0
		for line := range strings.SplitSeq(side.a, "\n") {
			if !other[line] && shown < 20 {
				b.WriteString(side.sign + line + "\n")
				shown++
			}
		}
	}
	return b.String()
}
