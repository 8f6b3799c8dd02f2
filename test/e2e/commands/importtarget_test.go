package commands

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/test/e2e/internal/rig"
	"dfs/test/harness"
	"dfs/test/loopdisk"
	"dfs/test/must"
)

// inTarget runs a script in the copy, and makes its changes durable.
func (s *oldServer) inTarget(script string) string {
	s.t.Helper()
	return s.m.Sh(time.Minute, "cd data; "+script+"; sync -f .")
}

func (s *oldServer) wantInTarget(script, want string) {
	s.t.Helper()
	if got := strings.Join(strings.Fields(s.inTarget(script)), " "); got != want {
		s.t.Errorf("%s prints %q, want %q", script, got, want)
	}
}

func TestImport_KeepsWhatOthersHaveMadeOrChanged(t *testing.T) {
	s := newOldServer(t, `mkdir -p closed gone/deep own; for f in edited stealthy private linked gone/deep/f own/f; do
		echo old > $f; done; ln -s old link; chmod 755 closed; chmod 644 private`)
	s.run(0, "")
	s.inTarget(`echo work > edited; was=$(stat -c %y stealthy); echo new > stealthy; touch -d "$was" stealthy
		chmod 600 private; chmod 700 closed; ln -sfn new link; echo work | tee linked gone/deep/added added
		mkdir empty`)
	s.change("rm -r gone own; echo f > closed/f; ln -f closed/f linked")
	for range 2 { // the first run must not make anything its own
		if r := s.run(1, "--delete", "dfs:/data/edited differs", "dfs:/data/gone/deep/added differs"); r.Kept != 9 {
			t.Errorf("the import has done %+v", r)
		}
		s.wantInTarget("cat edited stealthy linked added gone/deep/* closed/f; stat -c %a private closed; readlink link; ls",
			"work new work work work old f 600 700 new added closed edited empty gone link linked private stealthy")
	}
	s.run(0, "--delete --force")
	s.wantEqual()
}

func TestImport_TakesOverAnotherCopyOnlyByForce(t *testing.T) {
	s := newOldServer(t, "mkdir d; echo 1 > d/same; echo 2 > d/later; chmod 700 .; sleep 3")
	s.change("rsync -a ./ " + s.m.Path("data/"))
	s.inTarget("chmod 755 .; echo thesis > thesis")
	s.run(1, "--delete", "no record of an import")
	s.run(1, "", "dfs:/data is open to more users")
	s.change("chmod 775 .")
	s.run(1, "", "dfs:/data differs")
	s.run(1, "--delete", "dfs:/data/thesis differs")
	s.wantInTarget("stat -c %a .; cat thesis", "755 thesis")
	if r := s.run(0, "--force"); r.Copied != 0 {
		t.Errorf("the takeover has done %+v", r)
	}
	s.change("echo changed > d/later; rm d/same")
	s.run(1, "--delete", "dfs:/data/thesis differs")
	s.wantInTarget("cat d/* thesis", "changed thesis")
}

func TestImport_CopiesNothingIntoAMoreOpenDirectoryOfOthers(t *testing.T) {
	s := newOldServer(t, "mkdir -m 755 home; chmod 755 .")
	s.run(0, "")
	s.inTarget("touch home/added; mkdir -m 755 filled empty; touch filled/added")
	s.change("mkdir filled empty; chmod 700 *; touch home/secret filled/secret empty/secret")
	for _, flags := range []string{"--dry-run", "", ""} {
		s.run(1, flags, "dfs:/data/home is open to more users", "dfs:/data/filled is open to more users")
	}
	s.wantInTarget("ls */secret; stat -c %a *", "empty/secret 700 755 755")
	s.inTarget("chmod 700 home filled")
	s.run(0, "")
	s.wantInTarget("ls */secret", "empty/secret filled/secret home/secret")
}

func TestImport_AllowEmptyRemovesOnlyItsOwnWork(t *testing.T) {
	s := newOldServer(t, "mkdir spool; touch spool/f")
	s.run(0, "")
	s.change("rm spool/f")
	s.inTarget("touch thesis")
	s.run(1, "--delete --allow-empty", "dfs:/data/thesis differs")
	s.wantInTarget("find . -type f", "./thesis")
}

func TestImport_TakesOverNoFileByLinkingToIt(t *testing.T) {
	s := newOldServer(t, "echo old > a; echo other > replaced")
	s.run(0, "")
	s.inTarget("ln a mine")
	s.change("ln a new; ln -f a replaced")
	s.run(1, "", "new is not copied, because it is a hard link", "replaced is not copied, because it is a hard link")
	s.change("rm new replaced; echo changed > a")
	s.run(1, "", "dfs:/data/a differs")
	s.wantInTarget("cat a", "old")
}

func TestImport_FindsChangesThatKeepSizeAndTime(t *testing.T) {
	s := newOldServer(t, `mkdir -p live/sub next/sub; echo 1 | tee container live/sub/f; echo 2 > next/sub/f
		touch -d 2001-02-03 container */sub/f`)
	s.run(0, "")
	s.change("echo 2 > container; touch -d 2001-02-03 container; mv live last; mv next live")
	s.run(0, "--delete")
	s.wantInTarget("cat container live/sub/f last/sub/f", "2 2 1")
	if r := s.run(0, "--delete"); r.ReadBytes != 0 {
		t.Errorf("an import without changes has done %+v", r)
	}
}

func TestImport_DryRunChangesNothing(t *testing.T) {
	s := newOldServer(t, "mkdir d gone; echo 1 | tee d/f gone/f same; ln same second")
	s.run(0, "--dry-run", "would add dfs:/data/d/f", "would add dfs:/data/second")
	s.m.Sh(time.Minute, "test ! -e data")
	s.run(0, "")
	s.change("rm -r gone; echo 22 > d/f; mkdir new; touch new/f; chmod 700 d")
	const state = "find . -printf '%p %m %s %C@\\n' | sort"
	before := s.inTarget(state)
	planned := s.run(0, "--delete --dry-run", "would remove dfs:/data/gone\n", "would replace dfs:/data/d/f\n",
		"would add dfs:/data/new/f\n", "would set the attributes of dfs:/data/d\n")
	if after := s.inTarget(state); after != before {
		t.Errorf("the dry run has changed\n%s\ninto\n%s", before, after)
	}
	if done := s.run(0, "--delete"); done.Copied != planned.Copied || done.Removed != planned.Removed {
		t.Errorf("planned %+v, done %+v", planned, done)
	}
}

func TestImport_LeavesExcludedNamesAlone(t *testing.T) {
	s := newOldServer(t, "mkdir -p a/cache b; touch a/cache/f a/x.tmp b/cache kept.tmp")
	s.run(0, "--exclude cache/ --exclude /a/*.tmp")
	s.change("rm kept.tmp")
	const flags = " --exclude cache/ --exclude *.tmp"
	s.run(0, "--delete"+flags)
	s.run(0, "--verify"+flags)
	s.wantInTarget("find . | sort", ". ./a ./b ./b/cache ./kept.tmp")
}

func TestImport_LeavesSnapshotsAndOtherFilesystemsOut(t *testing.T) {
	s := newOldServer(t, "true")
	harness.NeedProgram(t, "btrfs")
	s.dir = loopdisk.New(t, "btrfs", 256<<20)
	s.change(`mkdir -p tests/.snapshots; touch tests/.snapshots/expected; btrfs subvolume create volume; touch volume/f
		btrfs subvolume create .snapshots; btrfs subvolume snapshot -r . .snapshots/1`)
	s.run(0, "--one-file-system", "volume is left out")
	s.wantInTarget("find . -type f", "./tests/.snapshots.imported/expected")
	s.run(0, "", ".snapshots is left out")
	s.wantInTarget("find . -type f | sort", "./tests/.snapshots.imported/expected ./volume/f")
}

func TestImport_KeepsSmallHolesAndDeepTreesButNoPrivateAttributes(t *testing.T) {
	s := newOldServer(t, `for i in $(seq 0 49); do head -c 4K /dev/urandom | dd of=sparse bs=1M seek=$i status=none; done
		for key in gfid overlay.opaque glusterfs.dht mine; do setfattr -n trusted.$key -v y sparse; done`)
	root, deep := must.Get(os.OpenRoot(s.dir)), strings.Repeat(strings.Repeat("p", 200)+"/", 45)
	defer root.Close()
	must.Succeed(t, root.MkdirAll(deep, 0o755))
	must.Succeed(t, root.WriteFile(deep+"f", []byte("deep"), 0o644))
	s.run(0, "", "loses the attribute trusted.gfid")
	if r := s.run(0, "--verify"); r.ReadBytes < 49<<20 {
		t.Errorf("the verification has trusted the source's holes: %+v", r)
	}
	s.wantInTarget(`du -k sparse; getfattr -m - . sparse; find . -name f -execdir cat {} +`,
		"200 sparse # file: sparse trusted.mine deep")
}

func TestImport_WaitsForALeaseAndKeepsTheTargetPrivateMeanwhile(t *testing.T) {
	s := newOldServer(t, "echo text > f; chmod 700 .")
	f := must.Get(os.OpenFile(s.dir+"/f", os.O_RDWR, 0))
	defer f.Close()
	must.Get(unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK))
	p := s.c.StartDfs("import", s.c.Addrs(), "import", s.dir, "dfs:/data")
	must.Eventually(t, time.Minute, func() error {
		if lease, err := unix.FcntlInt(f.Fd(), unix.F_GETLEASE, 0); lease == unix.F_WRLCK || err != nil {
			return fmt.Errorf("the lease is not recalled: %v", err)
		}
		return nil
	})
	s.wantInTarget("stat -c %a .", "700")
	must.Get(unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_UNLCK))
	if code := p.Wait(time.Minute); code != 0 {
		t.Fatalf("exit code %d", code)
	}
	s.wantEqual()
}

func TestImport_FinishesADirectoryWithADeadMount(t *testing.T) {
	s := newOldServer(t, "mkdir -p team/remote; echo text > team/plan; chmod 2775 team")
	out := s.change(fmt.Sprintf(`unshare --mount sh -ec 'exec 7<>/dev/fuse
		mount -i -t fuse -o fd=7,rootmode=40000,user_id=0,group_id=0 gone team/remote; exec 7<&-
		%[1]s import . dfs:/other -x --addr %[2]s; ! %[1]s import . dfs:/data --addr %[2]s' 2>&1`,
		harness.Program(t, "dfs"), s.c.Addrs()))
	must.Succeed(t, rig.Want(out, "remote is left out", "remote cannot be examined"))
	s.wantInTarget("stat -c %a team; cat team/plan", "2775 text")
}

func TestCat_InAMountPrintsTheFileThatIsThere(t *testing.T) {
	s := newOldServer(t, "true")
	got := s.m.Sh(time.Minute, fmt.Sprintf(
		"mkdir project; echo top > notes; cd project; echo mine > notes; %s cat notes --addr %s --http %s",
		harness.Program(t, "dfs"), s.c.Addrs(), s.c.Nodes[0].URL("")))
	if got != "mine\n" {
		t.Errorf("dfs cat prints %q", got)
	}
}
