package mounts

import (
	"strings"
	"testing"
	"time"

	"dfs/test/harness"
)

func TestMountOfAUser_FollowsAMovedDirectoryOrFails(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "setpriv", "fusermount3")
	inContainer(t, harness.StartCluster(t, 1, "--insecure"), `
		mknod -m 666 fuse c 10 229; mount --bind fuse /dev/fuse # the machine's own node may be only for root
		nobody() { setpriv --reuid=65534 --regid=65534 --clear-groups "$@"; }
		mkdir -p b own/a; chown -R 65534 own
		dfsmount $NODES b -o allow_other --log-file b.log --pid-file b.pid
		nobody dfsmount $NODES own/a --log-file own/log --pid-file own/pid
		mkdir -p b/old/job b/far/new b/shut/in; echo old >b/old/mark; echo new >b/far/new/mark
		chown -R 65534 b

		nobody sh -euxc 'cd own/a/old/job
			mv /mnt/b/old/job /mnt/b/far/new/job; test "$(cat ../mark)" = new
			mv /mnt/b/far/new/job /mnt/b/job; test -d ../far
			mv /mnt/b/job /mnt/b/far/new/job; rm ../mark'
		test -e b/old/mark; test ! -e b/far/new/mark

		# The mount cannot follow into a directory that its user may not search.
		echo new >b/far/new/mark
		nobody sh -euxc 'cd own/a/far/new/job
			mv /mnt/b/far/new/job /mnt/b/shut/in/job; chmod 0 /mnt/b/shut
			if rm ../mark 2>/mnt/own/said; then exit 1; fi; grep Stale /mnt/own/said
			chmod 700 /mnt/b/shut; touch ../here'
		test -e b/far/new/mark; test -e b/shut/in/here

		umount -i b; nobody fusermount3 -u own/a
		while [ -e b.pid ] || [ -e own/pid ]; do sleep 0.05; done
		echo all is well`)
}

func TestEntryThatTheMountCovers_FailsACopy(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1)
	whole := c.Mount()
	whole.Sh(time.Minute, "mkdir -p top/.dfs top/d/.dfs; echo real >top/.dfs/status; echo deep >top/d/.dfs/status\n"+
		"echo real >top/.go-fuse-epoll-hack; sync top")
	part := c.Mount("--subtree", "/top")
	to := t.TempDir()

	r := harness.Command{Argv: []string{"cp", "-r", ".", to}, Dir: part.Dir, Timeout: time.Minute}.Exec()
	if r.Code != 1 || strings.Count(r.Err, "(covered by the mount)") != 2 {
		t.Errorf("cp has the exit code %d, and says %q", r.Code, r.Err)
	}
	part.Sh(time.Minute, "test ! -e "+to+"/.dfs; grep -x deep "+to+"/d/.dfs/status; grep '^process: ' .dfs/status")

	whole.Sh(time.Minute, "mv top/.dfs top/was-dfs; rm top/.go-fuse-epoll-hack")
	part.Sh(time.Minute, "cp -r . "+to+"; grep -x real "+to+"/was-dfs/status")
}
