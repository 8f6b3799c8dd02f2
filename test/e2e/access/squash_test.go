package access

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/cluster/pki"
	"dfs/test/harness"
	"dfs/test/must"
)

// squashFiles are made by a mount that may act as root. Large files are in blobs.
const squashFiles = `
	umask 022
	head -c 100000 /dev/urandom > public; cp public secret; chmod 600 secret
	mkdir -m 700 private; echo hush > private/f
	mkdir -m 1777 tmp; echo roots > tmp/roots; chmod 666 tmp/roots
	echo old > program; chmod 6777 program
	install -d -m 700 -o 1000 -g 50 alice; echo hers > alice/f; chown 1000:50 alice/f
	install -d -m 755 -o 1001 -g 60 bob; cp public bob/f; chown 1001:60 bob/f; chmod 600 bob/f`

// as returns a command that runs script as a user with one group, such as "1000:50".
func as(user, script string) string {
	uid, gid, _ := strings.Cut(user, ":")
	return "setpriv --reuid=" + uid + " --regid=" + gid + " --clear-groups sh -ec '" + script + "'"
}

func TestSquash_IsEnforcedAtTheSystemCallAndOverHTTP(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "setpriv", "setfattr", "chattr")
	if os.Geteuid() != 0 {
		t.Skip("only root can switch to another user")
	}
	c := startCertified(t, 1)
	trusted := c.Mount("--tls-dir", c.issue("trusted", pki.Request{Role: pki.RoleMount, Name: "trusted"}))
	trusted.Sh(time.Minute, squashFiles)
	dfs := harness.Program(t, "dfs")

	expect := func(t *testing.T, m *harness.Mount, script, want string) {
		t.Helper()
		if r := inMount(m, script); r.Code != 0 || r.Out != want {
			t.Errorf("%s: %q, want %q; %s", script, r.Out, want, r.Err)
		}
	}
	refused := func(t *testing.T, m *harness.Mount, why string, scripts ...string) {
		t.Helper()
		for _, script := range scripts {
			if r := inMount(m, script); r.Code == 0 || !strings.Contains(r.Err, why) {
				t.Errorf("%s: exit code %d, %q; want %q", script, r.Code, r.Err, why)
			}
		}
	}
	// noRoot has what is the same for both kinds of certificates. Root acts as owner.
	noRoot := func(t *testing.T, m *harness.Mount, tlsDir, owner string) {
		refused(t, m, "Permission denied", "cat secret", "ls private", "cat private/f", "cat bob/f", "echo x >> public",
			"truncate -s 0 public", "touch public", "rm -f public", "mkdir new", "mv public moved", "setfattr -n user.a public")
		expect(t, m, "cd tmp; rm -rf own; mkdir own; cd own; cp ../../public f; chmod 400 f; cmp f ../../public; ln f g; mv g h; "+
			"ln -s f l; mkfifo p; setfattr -n user.a .; stat -c %u:%g . f l | uniq", owner+"\n")
		refused(t, m, "Operation not permitted", "chmod 777 public", "chown 0 tmp/own/f", "chgrp 0 tmp/own/f", "rm -f tmp/roots",
			"mknod tmp/own/null c 1 3", "setfattr -n trusted.a tmp/own/f", "chattr +i tmp/own/f", "ln secret tmp/own/s",
			"echo x > tmp/own/dirty; chown 0 tmp/own/dirty")
		// A file that may be written but not read, and one that is open while its directory is removed.
		trusted.Sh(time.Minute, "echo first > log; chmod 622 log; cp public biglog; chmod 622 biglog")
		expect(t, m, "for f in log biglog; do echo second >> $f; printf F | dd of=$f conv=notrunc status=none; done; "+
			"truncate -s 50000 biglog", "")
		expect(t, trusted, "cat log; cmp -i 1 -n 49999 public biglog; head -c 1 biglog", "First\nsecond\nF")
		expect(t, m, "mkdir tmp/gone; exec 3> tmp/gone/f 4< tmp/gone/f; rm -r tmp/gone; cat public >&3; "+
			dfs+" sync . >/dev/null; cmp public - <&4", "")
		// Root closes a directory above unsynced work, by its mode and by a move.
		for _, shut := range []string{"chmod 700 up", "mv up private/"} {
			trusted.Sh(time.Minute, "mkdir -m 777 up up/down")
			expect(t, m, "echo work > up/down/f; cd "+trusted.Path("")+"; "+shut+"; up=$(find . -name up); cat $up/down/f; rm -r $up", "work\n")
		}
		trusted.Sh(time.Minute, "chmod 6777 program")
		expect(t, m, "echo new > program; stat -c %a program", "777\n")
		if err := m.Upgrade(); err != nil {
			t.Fatal(err)
		}
		refused(t, m, "Permission denied", "cat secret", "mkdir new")
		expect(t, m, dfs+" sync . >/dev/null; grep -c 'limit: the certificate has' .dfs/status", "1\n") // nothing was lost

		remote := " --tls-dir " + tlsDir + " --addr " + c.Addrs() + " "
		files := remote + "--http " + strings.TrimPrefix(c.Nodes[0].URL(""), "http://") + " "
		expect(t, trusted, "cmp public tmp/own/f; "+dfs+" cp"+files+"public dfs:/tmp/own/put >/dev/null; stat -c %u:%g tmp/own/put",
			owner+"\n")
		refused(t, trusted, "denied", dfs+" cat"+files+"/secret", dfs+" cp"+files+"public dfs:/new", dfs+" ls"+files+"/private")
		// Commands for whole trees have the same permissions, in the mount and over HTTP.
		expect(t, m, dfs+" clone ./tmp/own ./tmp/copy >&2; cmp public tmp/copy/f; stat -c %u:%g tmp/copy/f; "+
			dfs+" rm -r ./tmp/copy >&2; test ! -e tmp/copy", owner+"\n")
		refused(t, m, "denied", dfs+" clone ./bob ./tmp/copy", dfs+" rm -r ./bob")
		refused(t, trusted, "denied", dfs+" clone"+files+"dfs:/bob dfs:/tmp/copy", dfs+" rm -r"+files+"dfs:/private",
			dfs+" du"+files+"dfs:/private")
		expect(t, trusted, "ls bob/f private/f; test ! -e tmp/copy", "bob/f\nprivate/f\n")
		refused(t, trusted, "may act as root", dfs+" backup"+remote+t.TempDir())
	}

	t.Run("root-squash by a join token", func(t *testing.T) {
		c.In(t)
		token, dir := c.dfs("join-token", "--role", "mount", "--root-squash"), filepath.Join(t.TempDir(), "tls")
		must.Succeed(c.t, token.Failure())
		m := c.Mount("--tls-dir", dir, "--join-token", strings.TrimSpace(token.Out), "-o", "allow_other")
		expect(t, m, as("1000:50", "cat alice/f; echo x > alice/g; stat -c %u:%g alice/g"), "hers\n1000:50\n")
		expect(t, m, as("1001:0", "cmp public bob/f; echo x > bob/g; stat -c %u:%g bob/g"), "1001:65534\n")
		refused(t, m, "Permission denied", "cat alice/f", as("1001:60", "cat alice/f"))
		// The kernel lets root follow cached names, so a chmod on the same mount must drop them.
		refused(t, m, "Permission denied", as("1000:50", "mkdir tmp/shut; echo x > tmp/shut/f; chmod 700 tmp/shut")+"; stat tmp/shut/f")
		refused(t, m, "Permission denied", as("1000:50", "echo x > tmp/moved; mv tmp/moved tmp/shut/")+"; stat tmp/shut/moved")
		noRoot(t, m, dir, "65534:65534")
		trusted.Sh(time.Minute, "cp public tmp/lost; chmod 666 tmp/lost; cp public tmp/theirs")
		must.Succeed(c.t, c.dfs("snapshot", "create", "s").Failure())
		trusted.Sh(time.Minute, "rm tmp/lost tmp/theirs")
		refused(t, m, "permission denied", dfs+" undelete tmp/theirs")
		expect(t, m, dfs+" undelete tmp/lost >&2; cmp public tmp/lost; stat -c %u tmp/lost", "65534\n")
		m.Unmount()
		trusted.Sh(time.Minute, "rm -r tmp/own")
	})
	t.Run("one user, renewed", func(t *testing.T) {
		c.In(t)
		harness.Run(t, dfs, "ca", "issue", "--dir", c.ca, "--role", "mount", "--name", "laptop", "--user", "1000:50")
		c.renew("laptop")
		dir := filepath.Join(c.ca, "laptop")
		m := c.Mount("--tls-dir", dir, "-o", "allow_other")
		expect(t, m, as("501:20", "mkdir -m 700 alice/d; echo x > alice/d/f; stat -c %u:%g alice/d/f"), "1000:50\n")
		expect(t, m, "test -r alice/f; test ! -w public; test ! -r secret; cat alice/f", "hers\n")
		refused(t, m, "Permission denied", as("1001:60", "cat bob/f"))
		noRoot(t, m, dir, "1000:50")

		// Root protects a file that the mount has open.
		revoke := "exec 3>> tmp/roots; echo a >&3; chmod 644 " + trusted.Path("tmp/roots") + "; /bin/echo b >&3"
		refused(t, m, "Permission denied", revoke)
		expect(t, trusted, "cat tmp/roots", "roots\na\n")
		m.Unmount()
	})
}

func TestSquashedJoinToken_IsRefusedBelowItsFeatureLevel(t *testing.T) {
	harness.Parallel(t)
	c := startCertified(t, 1, "--max-feature-level", "10")
	if r := c.dfs("join-token", "--role", "mount", "--root-squash"); r.Code != 1 || !strings.Contains(r.Err, "level 11") {
		t.Errorf("exit code %d: %s%s", r.Code, r.Out, r.Err)
	}
}
