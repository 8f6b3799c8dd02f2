package commands

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"dfs/test/e2e/internal/manual"
	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/must"
)

// oldServer is a directory to import, and a cluster with a mount.
type oldServer struct {
	t   *testing.T
	c   *harness.Cluster
	m   *harness.Mount
	dir string
}

func newOldServer(t *testing.T, script string) *oldServer {
	harness.Parallel(t)
	harness.NeedProgram(t, "rsync", "setfacl", "setfattr")
	if os.Geteuid() != 0 {
		t.Skip("only root can make devices, and files of other users")
	}
	s := &oldServer{t: t, c: harness.StartCluster(t, 1), dir: harness.MountPoint(t)}
	s.m = s.c.Mount()
	s.change(script)
	return s
}

func (s *oldServer) change(script string) string {
	s.t.Helper()
	return harness.Shell(s.t, time.Minute, s.dir, script)
}

type imported struct {
	Files, Copied, ReadBytes, Removed, Adapted, LeftOut, Kept, Changed, Failed, Differences int
}

// run imports into /data, and checks the exit code and the messages.
func (s *oldServer) run(code int, flags string, messages ...string) (result imported) {
	s.t.Helper()
	r := s.c.Dfs(s.c.Addrs(), append([]string{"import", s.dir, "dfs:/data", "--json"}, strings.Fields(flags)...)...)
	if err := rig.Want(r.Err, messages...); err != nil || r.Code != code {
		s.t.Fatalf("import %s: exit code %d, want %d; %v\n%s%s", flags, r.Code, code, err, r.Out, r.Err)
	}
	if r.Out != "" {
		must.Succeed(s.t, json.Unmarshal([]byte(r.Out), &result))
	}
	return result
}

// wantEqual lets rsync judge the copy.
func (s *oldServer) wantEqual() {
	s.t.Helper()
	if diff := s.change("rsync -aHAX --numeric-ids --delete -nci ./ " + s.m.Path("data/")); diff != "" {
		s.t.Fatalf("rsync would change:\n%s", diff)
	}
}

const oddTree = `mkdir -p a/b/c sealed shared; seq 900000 > a/big; ln a/big a/b/c/link; echo x > 'a/new
line'; echo y > "$(printf 'not-utf8-\377')"; : > empty; ln -s /nowhere a/symlink; ln a/symlink a/b/linked-symlink
	mkfifo fifo; mknod null c 1 3; truncate -s 300M holes; echo z >> holes; truncate -s 400M holes
	echo s > setid; chown 7:8 setid; chmod 6755 setid; chown -h 9:9 a/symlink; echo u > sealed/f; chmod 500 sealed
	echo before > shared/without-acl; setfacl -m u:5:rwx,d:g:6:r-x shared; echo after > shared/with-acl
	setfattr -n user.colour -v red a/big; setfattr -n trusted.mark -v 1 a; chmod 3775 shared
	find . -exec touch -h -d '2001-02-03 04:05:06.789' {} +`

func TestImport_KeepsWhatRsyncKeepsAndThenCopiesOnlyChanges(t *testing.T) {
	s := newOldServer(t, oddTree)
	s.run(0, "")
	s.wantEqual()
	if kib := rig.ParseNumber(t, s.m, "du -k data/holes | cut -f1"); kib > 1024 {
		t.Errorf("a file of holes takes %d KiB", kib)
	}
	if r := s.run(0, ""); r.Copied != 0 || r.ReadBytes != 0 {
		t.Errorf("an import without changes has done %+v", r)
	}

	s.change(`echo more >> sealed/f; chmod 600 a/big; setfattr -x user.colour a/big; setfacl -b shared/with-acl
		rm empty fifo; mkdir fifo; ln a/big third; rm a/b/linked-symlink; ln -s other a/b/linked-symlink`)
	if r := s.run(0, ""); r.Copied != 4 || r.Removed != 0 { // the symlink, and the three files with a new ctime
		t.Errorf("the import of small changes has done %+v", r)
	}
	s.run(1, "--verify", `has no "empty"`)
	s.change("rm -r a/b; echo file > a/b")
	s.run(1, "", "--delete removes that")
	s.run(0, "--delete")
	s.wantEqual()
	s.run(0, "--verify")

	s.m.Sh(time.Minute, `cd data; printf X | dd of=a/big bs=1 seek=5000000 conv=notrunc; touch -r setid a/big
		printf X | dd of=holes bs=1 seek=1000000 conv=notrunc; touch -r setid holes; chown 1 null`)
	if r := s.run(1, "--verify", "holes has another content", "null has another owner"); r.Differences != 3 {
		t.Errorf("the verification has found %+v", r)
	}
}

func TestImport_KeepsTheContentOfWhatDfsCannotStore(t *testing.T) {
	s := newOldServer(t, `mkdir -p inner .snapshots .snapshots.imported; echo 1 > .snapshots/f; echo 2 > .snapshots.imported/f
		echo 3 > linked; ln linked inner/linked; touch -d 2001-02-03 linked .snap*/f`)
	s.m.Sh(time.Minute, "mkdir -p data/inner; sync data/inner")
	must.Eventually(t, time.Minute, func() error {
		return rig.Dfs(s.c, s.c.Addrs(), 0, nil, "policy", "set", "dfs:/data/inner", "--compress", "on")
	})
	s.run(0, "", "is a copy instead of a hard link", "is stored as .snapshots.imported,")
	if got := s.m.Sh(time.Minute, "cd data; cat .snapshots.imported/f .snapshots.imported.imported/f linked inner/linked"); got != "1\n2\n3\n3\n" {
		t.Errorf("the files have %q", got)
	}
	if r := s.run(0, "--delete"); r.Copied != 0 || r.Removed != 0 {
		t.Errorf("the second import has done %+v", r)
	}
	s.run(0, "--verify")
	must.Succeed(t, rig.Want(rig.Operate(t, s.c, 0, "policy", "ls"), "/data/inner"))
}

func TestImport_DeletesNothingForAMissingDisk(t *testing.T) {
	s := newOldServer(t, "mkdir disk; echo 1 > disk/f; touch -d 2001-02-03 disk/f")
	s.run(0, "")
	s.change("rm disk/f")
	fstab := filepath.Join(t.TempDir(), "fstab")
	must.Succeed(t, os.WriteFile(fstab, []byte("LABEL=old "+s.dir+"/disk ext4 nofail 0 0\n"), 0o644))
	for _, paths := range []string{s.dir + " dfs:/data", s.dir + "/disk dfs:/data/disk"} {
		r := harness.Command{Argv: []string{"unshare", "--mount", "sh", "-ec", fmt.Sprintf(
			"mount --bind %s /etc/fstab; %s import %s --delete --addr %s", fstab, harness.Program(t, "dfs"), paths, s.c.Addrs())}}.Exec()
		if r.Code != 1 || !strings.Contains(r.Err, "not mounted") {
			t.Errorf("import %s: %+v", paths, r)
		}
	}
	s.run(1, "--delete", "without --allow-empty")
	s.change("mv disk lost+found")
	s.run(1, "--delete --force", "is empty")
	s.m.Sh(time.Minute, "grep 1 data/disk/f")
	s.change("mv lost+found disk")
	s.run(0, "--delete --force")
	s.wantEqual()
}

// A directory has moved to the cluster already, and is mounted at its old place.
func TestImport_LeavesTheFilesOfAMountAlone(t *testing.T) {
	s := newOldServer(t, "mkdir moved")
	s.m.Sh(time.Minute, "mkdir -p data/moved; echo only > data/moved/f")
	s.change(fmt.Sprintf(`unshare --mount sh -ec 'mount --bind %s moved
		for flag in delete verify; do %s import . dfs:/data --$flag --force --addr %s; done'`,
		s.m.Path("data/moved"), harness.Program(t, "dfs"), s.c.Addrs()))
	s.m.Sh(time.Minute, "grep only data/moved/f")
}

func TestImport_GoesOnAfterAnInterruption(t *testing.T) {
	s := newOldServer(t, "for i in $(seq 40); do head -c 300K /dev/urandom > $i; done; touch -d 2001-02-03 *")
	for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGINT} {
		const count = "ls data 2>/dev/null | wc -l"
		before := rig.ParseNumber(t, s.m, count)
		p := s.c.StartDfs("import", s.c.Addrs(), "import", s.dir, "dfs:/data", "--rate", "600KiB", "--parallel", "2")
		s.m.Sh(2*time.Minute, fmt.Sprintf("until [ $(%s) -gt %d ]; do sleep 0.3; done", count, before+6))
		p.Signal(signal)
		if p.Wait(time.Minute) == 0 {
			t.Fatal("the import has not kept to its rate")
		}
	}
	if r := s.run(0, ""); r.Copied == 0 || r.Copied > 34 {
		t.Errorf("the last import has done %+v", r)
	}
	s.wantEqual()
}

func TestImport_KeepsTheOldCopyOfAFileThatChangesMeanwhile(t *testing.T) {
	s := newOldServer(t, "echo first > log")
	s.run(0, "")
	s.change("head -c 6M /dev/urandom > log")
	writer := s.c.StartProgram("writer", "sh", "-c", "while sleep 0.1; do echo line >> "+s.dir+"/log; done")
	s.run(1, "--rate 2MiB", "log has changed while it was read")
	writer.Kill()
	s.m.Sh(time.Minute, `test "$(ls -A data) $(cat data/log)" = "log first"; cd data
		touch .dfs-import-notes .dfs-import-LEFTBYACRASH23456723456723`)
	s.run(0, "")
	s.m.Sh(time.Minute, "rm data/.dfs-import-notes") // it is no draft, so it has stayed
	s.run(0, "")
	s.wantEqual()
}

func TestManual_ImportWorksAsPrinted(t *testing.T) {
	s := newOldServer(t, oddTree)
	p := manual.ReadPage(t, "importing.md")
	for range 3 {
		s.change(fmt.Sprintf("export DFS_ADDR=%s PATH=%s:$PATH\n", s.c.Addrs(), filepath.Dir(harness.Program(t, "dfs"))) +
			strings.ReplaceAll(p.Next("Steps"), "/srv/old", s.dir))
	}
	s.wantEqual()
	p.WantAllUsed()
}

func TestImport_FollowsHardLinksThatComeAndGo(t *testing.T) {
	const old = "; find . -exec touch -d 2001-02-03 {} +"
	s := newOldServer(t, "mkdir dir sub; echo x > dir/x; echo 1 > a; ln a sub/split; echo 1 > joined"+old)
	s.run(0, "")
	for _, c := range []struct{ change, message string }{
		{"rm sub/split; cp a sub/split", "is a hard link to another file"},
		{"ln -f a joined", "is a copy instead of a hard link"},
		{"rm -r dir; ln a dir", "dir has another type"},
	} {
		s.change(c.change + old)
		s.run(1, "--verify", c.message)
		s.run(0, "--delete")
		s.run(0, "--verify")
		s.wantEqual()
	}
}

func TestImport_ReadsARelativeSourceAsTheKernelDoes(t *testing.T) {
	s := newOldServer(t, "mkdir -p disk/app disk/data data; ln -s disk/app app; touch -d 2001-02-03 disk/data/right data/wrong")
	s.m.Sh(time.Minute, "mkdir -p own/inner; touch own/inner/f")
	dfs := harness.Program(t, "dfs") + " import --delete --addr " + s.c.Addrs()
	s.change("cd app; " + dfs + " ../data dfs:/data")
	refusal := s.change("ln -s " + s.m.Path("own/inner") + " inner; cd inner; ! " + dfs + " . dfs:/own 2>&1")
	must.Succeed(t, rig.Want(refusal, "within each other"))
	s.m.Sh(time.Minute, "ls data/right own/inner/f")
}
