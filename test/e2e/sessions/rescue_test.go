package sessions

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"dfs/test/harness"
)

// loseWork runs three scripts: synced and then unsynced on one mount, and meanwhile on another one
// while the first is stopped. The result runs a script on the first mount, after its rescue.
func loseWork(t *testing.T, synced, unsynced, meanwhile string) (run func(script string)) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 1, "--session-timeout", "2s")
	flags := []string{"--flush-age=1m"}
	if os.Geteuid() == 0 {
		flags = append(flags, "-oallow_other")
		harness.Run(t, "chmod", "a+x", c.Dir, filepath.Dir(c.Dir))
	}
	a, b := c.MountThatSaves(flags...), c.Mount()
	run = func(script string) {
		t.Helper()
		a.Sh(time.Minute, fmt.Sprintf("dfs() { DFS_ADDR=%s %q \"$@\"; }; saved=%q; set -x\n%s",
			c.Addrs(), harness.Program(t, "dfs"), a.RescueDir, script))
	}
	run("mkdir contested; " + synced + "; dfs sync .")
	run(unsynced + "; mkdir contested/both")
	a.Signal(syscall.SIGSTOP)
	b.Sh(time.Minute, "mkdir contested/both; sync contested; "+meanwhile)
	a.Signal(syscall.SIGCONT)
	run("until grep -q 'files are saved in' .dfs/status; do sleep 0.05; done")
	return run
}

func TestRescue_AppliesADirectoryOnlyIfItIsWholeAndUnchanged(t *testing.T) {
	run := loseWork(t,
		`for d in calm written unlinked partial; do mkdir $d; echo older | tee $d/db $d/log; done; ln calm/log calm/link
		mkdir linked; echo older >linked/log; ln linked/log link`,
		`for d in calm written unlinked partial linked; do echo new | tee $d/log $d/journal; done; rm partial/db`,
		`echo theirs >>written/db; rm unlinked/db`)
	run(`exec 3<calm/log; cat calm/log; said=$(dfs rescue apply $saved)
		test "$(cat calm/journal calm/link - <&3 | xargs)" = "new new new"
		for d in written unlinked partial; do
			test ! -e $d/journal; test "$(cat $d/log $d/*.rescued-* | xargs)" = "older new new"
		done
		test ! -e linked/journal; test "$(cat link)" = older
		eval "$(echo "$said" | grep "in-place 'written'")"
		test "$(cat written/log written/journal partial/log | xargs)" = "new new older"`)
}

func TestRescue_ChangesNothingUnlessAllFilesFit(t *testing.T) {
	run := loseWork(t, `mkdir d; echo old | tee d/a d/b`, `echo new | tee d/a d/c; seq 100000 >d/b`, `true`)
	run(`dfs quota set /d --bytes 100KiB
		if dfs rescue apply $saved; then exit 1; fi
		test "$(ls -A d | xargs) $(cat d/* | xargs)" = "a b old old"
		dfs quota rm /d; dfs rescue apply $saved
		test "$(cat d/a d/c | xargs)" = "new new"; seq 100000 | cmp - d/b`)
}

func TestRescue_DoesNotExposeFilesInADirectoryThatWasOpened(t *testing.T) {
	run := loseWork(t, `umask 022; mkdir -p private/sub; echo old >private/sub/key`,
		`umask 022; chmod 700 private; echo secret | tee private/new private/sub/key`, `chmod 755 private`)
	run(`dfs rescue apply $saved | grep '"private" may admit more users'
		test "$(cat private/sub/key)" = old
		test "$(grep -rl secret private | xargs stat -c %a | xargs)" = "600 600"`)
}

func TestRescue_RestoresLostDirectoriesOfSeveralUsers(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root to give files away")
	}
	run := loseWork(t, `mkdir -m 1777 tmp`,
		`umask 022; mkdir -m 777 tmp/job tmp/bare; echo new >tmp/job/log
		mkdir -m 700 tmp/team; chgrp 65534 tmp/team; chmod 770 tmp/team # a change that closes a directory would be committed
		for id in 4001 4002; do for d in tmp/job/$id tmp/bare/$id tmp/team/$id; do
			mkdir -m 700 $d; echo new >$d/f; chown $id:65534 $d $d/f; chmod 750 $d
		done; done`, `true`)
	run(`said=$(dfs rescue apply $saved)
		test "$(stat -c '%u %a' tmp/job tmp/job/400? | xargs)" = "0 777 4001 750 4002 750"
		test "$(cat tmp/job/*/f tmp/bare/*/f tmp/team/400?/f* | xargs)" = "new new new new new new"
		echo "$said" | grep '"tmp/bare" had the owner 0:0'`)
}

func TestRescue_RestoresOwnerModeAndACL(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root to give files away")
	}
	harness.NeedProgram(t, "setfacl")
	const write = `write() {
		touch $1/plain $1/acl; chown 4001:4002 $1/plain $1/acl
		setfacl -b $1/plain; chmod 4750 $1/plain; setfacl -m u:4004:- $1/acl
		echo new | tee -a $1/old $1/plain $1/acl; chmod 440 $1/old; }; `
	run := loseWork(t,
		write+`for d in want calm changed; do
			mkdir $d; echo old >$d/old; chown -R 4001:4002 $d; setfacl -dm u:4003:r $d
		done; write want`,
		write+`write calm; write changed`, `touch changed/other`)
	run(`dfs rescue apply $saved
		show() { getfacl -n $1 | tail -n +2; cat $1; }
		for f in old plain acl; do
			test "$(show calm/$f)" = "$(show want/$f)"; test "$(show changed/$f.rescued-*)" = "$(show want/$f)"
		done`)
}

func TestRescue_RootCreatesTheDirectoriesThatTheirOwnerCannot(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root to give files away")
	}
	run := loseWork(t, `mkdir -m 755 home moved opened elsewhere; chmod 750 opened`,
		`umask 022; import() {
			mkdir -m 700 $1 $1/docs; echo new | tee $1/f $1/docs/f; chown $2:4100 $1/f $1/docs/f $1/docs $1; chmod 750 $1 $1/docs; }
		import home/a 4001; mkdir home/staff; import home/staff/b 4002; import moved/c 4003; import opened/d 4004`,
		`rmdir moved; ln -s elsewhere moved; chmod 755 opened`)
	run(`dfs rescue ls $saved; test -z "$(ls home)"
		chmod o+w $saved/*; if dfs rescue apply $saved; then exit 1; fi; test -z "$(ls home)"; chmod o-w $saved/*
		dfs rescue apply $saved/*/400[12]
		test "$(cat home/a/f home/a/docs/f home/staff/b/docs/f | xargs)" = "new new new"
		test "$(stat -c %u:%g:%a home/a home/a/docs home/staff | xargs)" = "4001:4100:750 4001:4100:750 0:0:755"
		rm -r home/a; if dfs rescue apply $saved; then exit 1; fi
		test ! -e home/a; test -z "$(ls elsewhere)$(ls opened)"`)
}

func TestRescue_RootGivesBackNoDirectoryThatWasTakenAway(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root to give files away")
	}
	run := loseWork(t, `umask 022; mkdir www home shared other; install -d -o 4001 www/site; mkdir -m 700 half`,
		`umask 022; import() { mkdir $1; echo new >$1/f; chown $2 $1/f $1; }
		mkdir www/x; import www/site/new 4001; import shared/b 4002; import home/c 4003
		import half/d 4004; chown 4004 half`,
		`mv www/site www/closed; mv shared old; mv other shared`)
	run(`said=$(dfs rescue apply $saved) && exit 1
		test "$(cat home/c/f)" = new
		rm -r home/c $saved/*/4003/APPLIED; dfs rescue apply $saved && exit 1
		test "$(ls -d www/site shared/b home/c | xargs)" = ""
		echo "$said" | grep '"half" had the owner 4004:0'
		chown 4004 half; dfs rescue apply $saved/*/4004; test "$(cat half/d/f)" = new`)
}
