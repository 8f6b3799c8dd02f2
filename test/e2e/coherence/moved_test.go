package coherence

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"dfs/test/harness"
)

// shellIn runs a script in the mount m. The variable $b is the directory of the other mount.
func shellIn(m, other *harness.Mount, script string) string {
	return m.Sh(2*time.Minute, fmt.Sprintf("b=%s\n%s", other.Dir, script))
}

// withEachMover runs a test with a mount a that may open inodes by their numbers, and with one that
// must find them by their paths, as in a container.
func withEachMover(t *testing.T, test func(t *testing.T, c *harness.Cluster, a, b *harness.Mount)) {
	harness.Parallel(t)
	harness.NeedProgram(t, "setpriv")
	if os.Geteuid() != 0 {
		t.Skip("needs root to change owners and capabilities")
	}
	t.Run("by handle", func(t *testing.T) {
		c := harness.StartCluster(t, 1)
		test(t, c, c.Mount(), c.Mount())
	})
	t.Run("by path", func(t *testing.T) {
		c := harness.StartCluster(t, 1)
		limited := filepath.Join(c.Dir, "limited-dfsmount")
		script := fmt.Sprintf("#!/bin/sh\nexec setpriv --bounding-set -dac_read_search %s \"$@\"\n",
			harness.Program(t, "dfsmount"))
		harness.Run(t, "sh", "-c", `printf %s "$1" >"$0"; chmod +x "$0"`, limited, script)
		test(t, c, c.MountBy(limited, []string{"DFS_RESCUE_DIR=none"}), c.Mount())
	})
}

func TestMovedDirectory_ParentIsTheNewOneForWhoWorksInIt(t *testing.T) {
	withEachMover(t, parentIsTheNewOne)
}

func parentIsTheNewOne(t *testing.T, c *harness.Cluster, a, b *harness.Mount) {
	for name, script := range map[string]string{
		"moved": `cd old/job
			mv $b/$top/old/job $b/$top/new/job
			test "$(cat ../mark)" = new
			echo x > ../written; test -e $b/$top/new/written; test ! -e $b/$top/old/written`,
		"its parent moved, back and forth": `mkdir old/job/deep; cd old/job/deep
			for i in 1 2 3 4 5; do
				mv $b/$top/old/job $b/$top/new/other; test "$(cat ../../mark)" = new
				mv $b/$top/new/other $b/$top/old/job; test "$(cat ../../mark)" = old
			done`,
		"to where this mount has never looked": `cd old/job
			mkdir -p $b/$top/far/away/place; echo far > $b/$top/far/away/place/mark
			mv $b/$top/old/job $b/$top/far/away/place/x
			test "$(cat ../mark)" = far; test "$(cat ../../../../new/mark)" = new`,
		"over another directory that this mount knows": `mkdir new/job; ls new/job; cd old/job
			mv -T $b/$top/old/job $b/$top/new/job
			test "$(cat ../mark)" = new; touch here; test -e ../job/here`,
		"beneath what was beneath it": `mkdir old/job/deep; echo deep > old/job/deep/mark; cd old/job
			mv $b/$top/old/job/deep $b/$top/new/deep; mv $b/$top/old/job $b/$top/new/deep/job
			test "$(cat ../mark)" = deep; test "$(cat ../../mark)" = new`,
		"moved by this mount, then back by the other": `mv old/job new/job; cd new/job; test "$(cat ../mark)" = new
			mv $b/$top/new/job $b/$top/old/job; test "$(cat ../mark)" = old`,
		"and back by rename(2), which looks for it with locks held": `cd old/job
			for i in 1 2 3; do
				mv $b/$top/old/job $b/$top/new/job
				perl -e 'rename $ARGV[0], $ARGV[1] or die "rename: $!\n"' $OLDPWD/new/job $OLDPWD/old/job
				test "$(cat ../mark)" = old
			done`,
		"and back by rename(2), after one that failed": `mkdir -p old/full/x; cd old/job
			perl -e '
				my ($here, $b) = @ARGV;
				sub moved { system("mv $b/old/job $b/new/job") == 0 or die }
				moved();
				rename "$here/new/job", "$here/old/full" and die "a directory that is not empty was replaced\n";
				system("grep -q new ../mark") == 0 or die "wrong parent\n";
				rename "$here/new/job", "$here/old/job" or die "rename: $!\n";
				moved();
				rename "$here/new/job", "$here/old/job" or die "rename again: $!\n"' $OLDPWD $b/$top`,
		"and back by rename(2), though somebody else owns it": `chown 1000 old/job; chmod 775 old/job; setfacl -m u:1:rx old/job; cd old/job
			mv $b/$top/old/job $b/$top/new/job
			perl -e 'rename $ARGV[0], $ARGV[1] or die "rename: $!\n"' $OLDPWD/new/job $OLDPWD/old/job
			test "$(cat ../mark)" = old`,
		"and the first to look for it is a rename within it": `echo x > old/job/f; cd old/job
			mv $b/$top/old/job $b/$top/new/job
			perl -e 'rename $ARGV[0], $ARGV[1] or die "rename: $!\n"' $OLDPWD/new/job/f $OLDPWD/new/job/g
			test -e g; test ! -e f; test -e $b/$top/new/job/g`,
		"and the first to look for it is mv(1) into it": `cd old/job
			mv $b/$top/old/job $b/$top/new/job
			mv $OLDPWD/new/mark $OLDPWD/new/job/; test -e mark; test ! -e $b/$top/new/mark`,
		"and a rename by .. is the first to need its parent": `cd old/job
			mv $b/$top/old/job $b/$top/new/job
			perl -e 'rename "../mark", "../renamed" or die "rename: $!\n"'
			test "$(cat $b/$top/new/renamed)" = new; test "$(cat $b/$top/old/mark)" = old`,
		"moved and removed": `cd old/job
			mv $b/$top/old/job $b/$top/new/job; rmdir $b/$top/new/job
			if touch f 2>/dev/null; then exit 1; fi`,
	} {
		t.Run(name, func(t *testing.T) {
			c.In(t)
			shellIn(a, b, `top=$(mktemp -d case.XXXXXX); cd $top
				mkdir -p old/job new; echo old > old/mark; echo new > new/mark
				`+script)
		})
	}
}

func TestMovedDirectory_WhileBothParentsAreBusy(t *testing.T) {
	withEachMover(t, whileBothParentsAreBusy)
}

func whileBothParentsAreBusy(_ *testing.T, _ *harness.Cluster, a, b *harness.Mount) {
	shellIn(a, b, `mkdir -p old/job new; echo old > old/mark; echo new > new/mark
		for d in old new; do (while test ! -e stop; do touch $d/f; rm $d/f; done) & done
		cd old/job
		for i in 1 2 3 4 5; do
			mv $b/old/job $b/new/job; test "$(cat ../mark)" = new
			mv $b/new/job $b/old/job; test "$(cat ../mark)" = old
		done
		touch ../../stop; wait`)
}

// The kernel cannot move a dentry while the old parent directory is locked. Nevertheless, a look-up
// by the new name must succeed.
func TestMovedDirectory_IsFoundByItsNewNameWhileTheOldParentIsBusy(t *testing.T) {
	withEachMover(t, isFoundByItsNewName)
}

func isFoundByItsNewName(_ *testing.T, _ *harness.Cluster, a, b *harness.Mount) {
	shellIn(a, b, `mkdir -p old/job new; top=$PWD
		for i in 1 2 3; do (while test ! -e stop; do touch old/f$i; rm old/f$i; done) & done
		(cd old/job; while test ! -e $top/stop; do sleep 0.1; done) & # the kernel remembers a directory in which a program works
		for i in 1 2 3 4 5; do
			mv $b/old/job $b/new/job; stat $top/new/job
			mv $b/new/job $b/old/job; stat $top/old/job
			mv $b/old/job $b/new/job; (cd new; stat job)
			mv $b/new/job $b/old/job; stat $top/old/job
		done
		touch stop; wait`)
}
