package install

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"dfs/test/harness"
)

// fromSource installs a clone below /usr/local, and mounts with the helper. The staged files are laid
// over the machine's own, in namespaces that end with the script.
const fromSource = `
ip link set lo up
mount --make-rprivate /
mount -t tmpfs none /run
cmp stage/etc/dfs/dfsnode.yaml stage/usr/local/share/dfs-samples/etc/dfs/dfsnode.yaml
grep -q '^ExecStart=/usr/local/bin/dfsnode --config /etc/dfs/' stage/usr/local/lib/systemd/system/dfsnode.service
for unit in s3 webdav; do
	grep -q "^ExecStart=/usr/local/bin/dfs serve $unit " stage/usr/local/lib/systemd/system/dfs-$unit.service
	test -s stage/etc/default/dfs-$unit
done
for page in README.md docs/production.md changelog.gz monitoring/alerts.yml; do test -s stage/usr/local/share/doc/dfs/$page; done
for page in man1/dfs.1 man1/dfs-status.1 man8/mount.dfs.8; do gzip -t stage/usr/local/share/man/$page.gz; done
mount --bind stage/usr/local/bin /usr/local/bin
mount -t overlay -o "lowerdir=$PWD/stage/sbin:$(realpath /sbin)" none /sbin
export PATH=/usr/local/bin:/usr/bin:/bin
sh -eux threenodes

dfsnode --dir single >single.log 2>&1 &
mkdir one
mount -t dfs 127.0.0.1 one -o "connect_timeout=1m,log_file=$PWD/one.log"
echo x >one/f
umount one
kill $!; wait
echo all is well
`

func TestMakeInstall_FromACloneRunsThreeNodesAndAMount(t *testing.T) {
	t.Parallel()
	needRoot(t)
	harness.NeedProgram(t, "git", "make")
	dir := harness.MountPoint(t)
	origin, err := filepath.Abs(repository)
	if err != nil {
		t.Fatal(err)
	}
	harness.RunFor(t, time.Minute, "git", "clone", "-q", "--depth=1", "file://"+origin, filepath.Join(dir, "clone"))
	harness.Shell(t, 10*time.Minute, dir, `make -C clone install DESTDIR="$PWD/stage"; rm -rf clone`)
	write(t, filepath.Join(dir, "threenodes"), threeNodes)
	r := harness.Command{Dir: dir, Env: []string{"VERSION=" + version(t)}, Timeout: 3 * time.Minute,
		Argv: []string{"unshare", "--mount", "--pid", "--fork", "--mount-proc", "--net", "--kill-child", "sh",
			"-euxc", fromSource}}.Exec()
	if err := r.Failure(); err != nil || !strings.HasSuffix(r.Out, "all is well\n") {
		t.Errorf("the script has failed: %v", err)
	}
}

func TestGoInstall_GivesTheVersionOfThePackages(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	r := harness.Command{Argv: []string{"go", "install", "./cmd/..."}, Dir: repository, Env: []string{"GOBIN=" + dir},
		Timeout: 10 * time.Minute}.Exec()
	if err := r.Failure(); err != nil {
		t.Fatal(err)
	}
	for _, program := range []string{"dfs", "dfsnode", "dfsmount"} {
		if got := harness.Run(t, filepath.Join(dir, program), "--version"); !strings.HasSuffix(got, " "+version(t)+"\n") {
			t.Errorf("%s says %q, want version %s", program, got, version(t))
		}
	}
}
