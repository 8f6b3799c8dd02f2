package install

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/test/harness"
)

// installed is a script that installs and uses the package, in its own root directory.
const installed = `
mount -t proc proc /proc
export DEBIAN_FRONTEND=noninteractive
dpkg -i /root/dfs.deb
getent passwd dfs
test "$(dpkg-query -W -f '${Version}' dfs)" = "$VERSION-1"
test ! -e /var/lib/dfs # nothing was started
for f in /usr/sbin/mount.dfs /usr/lib/systemd/system/dfsnode.service /usr/lib/systemd/system/dfs-backup.service /usr/share/man/man8/mount.dfs.8.gz /usr/share/man/man1/dfs-status.1.gz \
	/usr/share/bash-completion/completions/dfs /usr/share/zsh/vendor-completions/_dfs /usr/share/fish/vendor_completions.d/dfs.fish \
	/usr/share/doc/dfs/copyright /usr/share/doc/dfs/monitoring/alerts.yml /usr/share/doc/dfs/monitoring/board.json \
	/usr/share/doc/dfs/README.md /usr/share/doc/dfs/docs/production.md /usr/share/doc/dfs/docs/reference/options.md \
	/usr/lib/systemd/system/dfs-s3.service /usr/lib/systemd/system/dfs-webdav.service /usr/lib/systemd/system/dfsnode-wait.service \
	/usr/lib/systemd/system/dfsnode.service.d/mounts.conf /usr/lib/systemd/system-generators/dfs-generator; do
	test -s "$f" || { echo "missing: $f"; exit 1; }
done
zcat /usr/share/doc/dfs/changelog.gz | cmp - /usr/share/doc/dfs/docs/changelog.md
for f in $(zcat /usr/share/man/man?/dfs*.gz | sed 's/\\-/-/g' | grep -o '/usr/share/doc/dfs[a-zA-Z/.-]*[a-z]'); do
	test -e "$f" || { echo "a help text names $f, which is missing"; exit 1; }
done
for page in $(find /usr/share/doc/dfs -name '*.md'); do
	for f in $(grep -o ']([^):#][^):]*)' $page | sed 's/^](//; s/[#)].*//'); do
		test -e "$(dirname $page)/$f" || { echo "$page has a dead link to $f"; exit 1; }
	done
done
test -z "$(dpkg-query -W -f '${Conffiles}' dfs)" # dpkg would ask about them
cmp /etc/dfs/dfsnode.yaml /usr/share/dfs-samples/etc/dfs/dfsnode.yaml
test -f /usr/lib/systemd/system/dfs-mirror.service
test "$(stat -c %a:%U /etc/default/dfs-backup /etc/default/dfs-mirror /etc/default/dfs-s3 /etc/default/dfs-webdav | uniq)" = 600:root # it may contain credentials

# With the default configuration a node does not form a cluster.
code=0; dfsnode --config /etc/dfs/dfsnode.yaml 2>/tmp/said || code=$?
test $code = 2; grep -q bootstrap-expect /tmp/said; test ! -e /var/lib/dfs

sed -i 's/^#bootstrap-expect: .*/bootstrap-expect: 1/; s/^#pid-file: .*/pid-file: \/run\/dfsnode.pid/' /etc/dfs/dfsnode.yaml
dfsnode --config /etc/dfs/dfsnode.yaml >/tmp/node.log 2>&1 &
i=0; until test -s /run/dfsnode.pid; do i=$((i + 1)); test $i -lt 100 || { cat /tmp/node.log; exit 1; }; sleep 0.1; done

# Mount manually.
mkdir -p /mnt/x
mount -v -t dfs 127.0.0.1 /mnt/x -o allow_other,connect_timeout=20s | grep 'mounted on /mnt/x'
findmnt -n -o SOURCE,FSTYPE /mnt/x | grep -q '^127.0.0.1 *fuse\(blk\)\?.dfs$'
mount | grep '^127.0.0.1 on /mnt/x type fuse\(blk\)\?.dfs (rw,nosuid,nodev,'
seq 1000000 >/mnt/x/f; seq 1000000 | cmp - /mnt/x/f
code=0; mount -o remount,ro /mnt/x 2>/tmp/said || code=$?
cat /tmp/said; test $code != 0; grep -q 'mount again' /tmp/said
mount -o remount,zone=z0 /mnt/x; grep -qx 'zone: z0' /mnt/x/.dfs/config

# An upgrade of the package upgrades the mounts. One that cannot be upgraded does not fail it.
mkdir /mnt/y; mount -t dfs 127.0.0.1 /mnt/y -o supervise=false
exec 7</mnt/x/f
before=$(grep ^process: /mnt/x/.dfs/status)
dpkg -i /root/dfs.deb >/tmp/said 2>&1
grep '^/mnt/x: upgraded' /tmp/said; grep '/mnt/y: no supervisor' /tmp/said
test "$(grep ^process: /mnt/x/.dfs/status)" != "$before"
test "$(sha256sum <&7)" = "$(seq 1000000 | sha256sum)"
exec 7<&-
umount /mnt/y
mounted=$(sed -n 's/^process: //p' /mnt/x/.dfs/status)
echo last >/mnt/x/last
umount -c /mnt/x; kill -9 "$mounted" || true # as systemd unmounts
test ! -e /mnt/x/f

# Mount by a line in fstab, read-only.
echo '127.0.0.1 /mnt/x dfs _netdev,nofail,noauto,user,x-systemd.automount,ro 0 0' >/etc/fstab
mount /mnt/x
grep -qx last /mnt/x/last
mount -o replace,zone=z1 /mnt/x; grep -qx 'zone: z1' /mnt/x/.dfs/config
test "$(sha256sum </mnt/x/f)" = "$(seq 1000000 | sha256sum)"
code=0; touch /mnt/x/g 2>/tmp/said || code=$?
test $code != 0; grep -q 'Read-only file system' /tmp/said
umount /mnt/x

# Errors have the exit codes of mount(8).
code=0; mount -t dfs 127.0.0.1:1 /mnt/x -o connect_timeout=1s 2>/tmp/said || code=$?
test $code = 32; grep -q 'no cluster at 127.0.0.1:1' /tmp/said
code=0; mount -t dfs 127.0.0.1 /mnt/x -o nosuch 2>/tmp/said || code=$?
test $code = 1; grep -q nosuch /tmp/said
if grep -E 'fuse(blk)?.dfs' /proc/mounts; then exit 1; fi

kill "$(cat /run/dfsnode.pid)"; wait
(cd /tmp; sh -eux threenodes)
cp /usr/bin/dfsnode /root
dpkg -r dfs
test -d /var/lib/dfs # removing the package keeps the data
echo all is well
`

// buildPackage builds a package from a source as the manual says, and returns its path.
func buildPackage(t *testing.T, source, format string, variables ...string) string {
	t.Helper()
	dist := t.TempDir()
	argv := []string{"make", "-C", source, "packages", "PACKAGES=" + format + "/" + runtime.GOARCH, "DIST=" + dist}
	r := harness.Command{Argv: append(argv, variables...), Timeout: 5 * time.Minute}.Exec()
	if err := r.Failure(); err != nil {
		if regexp.MustCompile(`nfpm@.*(dial|Forbidden|lookup|timeout)`).MatchString(r.Err) {
			t.Skipf("nfpm cannot be downloaded: %s", r.Err)
		}
		t.Fatal(err)
	}
	built, err := filepath.Glob(filepath.Join(dist, "*."+format))
	if err != nil || len(built) != 1 {
		t.Fatalf("want one package, built %q, %v", built, err)
	}
	return built[0]
}

// runIn runs a script in a root directory, which must end with "all is well". The process, mount and
// network namespaces end with the script, and with them everything that it has started and mounted.
func runIn(t *testing.T, root, script string) {
	t.Helper()
	harness.Shell(t, time.Minute, root, "test -e dev/fuse || mknod dev/fuse c 10 229")
	write(t, filepath.Join(root, "tmp/script"), script)
	r := harness.Command{Timeout: 2 * time.Minute, Env: []string{"VERSION=" + version(t)},
		Argv: []string{"unshare", "--mount", "--pid", "--fork", "--net", "--kill-child",
			"sh", "-ec", `ip link set lo up; exec chroot "$1" sh -eux /tmp/script`, "sh", root}}.Exec()
	if err := r.Failure(); err != nil || !strings.HasSuffix(r.Out, "all is well\n") {
		t.Errorf("the script has failed: %v", err)
	}
}

// newDebian returns a minimal Debian in memory, with some more packages. Ours is in /root/dfs.deb there.
func newDebian(t *testing.T, packages string) (root string) {
	needRoot(t)
	harness.NeedProgram(t, "mmdebstrap", "gzip", "make")
	url, suite := mirror(t)
	root = harness.MountPoint(t)
	if err := unix.Mount("tmpfs", root, "tmpfs", 0, "size=4g,mode=755"); err != nil {
		t.Skipf("no tmpfs: %v", err)
	}
	r := harness.Command{Argv: []string{"mmdebstrap", "--quiet", "--variant=essential", "--include=" + packages, suite,
		root, url}, Timeout: 5 * time.Minute}.Exec()
	if err := r.Failure(); err != nil {
		t.Skipf("mmdebstrap of %s from %s: %v", suite, url, err)
	}
	harness.Run(t, "cp", buildPackage(t, repository, "deb"), filepath.Join(root, "root/dfs.deb"))
	return root
}

func TestPackage_InstallsServesAndMountsOnDebian(t *testing.T) {
	t.Parallel()
	root := newDebian(t, "mount,passwd")
	write(t, filepath.Join(root, "tmp/threenodes"), threeNodes)
	runIn(t, root, installed)
	checkToolchain(t, filepath.Join(root, "root/dfsnode"))
}

// mirror returns the Debian mirror that this machine uses.
func mirror(t *testing.T) (url, suite string) {
	t.Helper()
	files, err := filepath.Glob("/etc/apt/sources.list.d/*.sources")
	if err != nil {
		t.Fatal(err)
	}
	text := ""
	for _, f := range append(files, "/etc/apt/sources.list") {
		data, err := os.ReadFile(f)
		if err == nil {
			text += string(data) + "\n"
		}
	}
	for _, form := range []string{`(?m)^URIs: *(http\S+/debian/?)\s*\nSuites: *(\S+)`,
		`(?m)^deb +(?:\[.*\] +)?(http\S+/debian/?) +(\S+) `} {
		if m := regexp.MustCompile(form).FindStringSubmatch(text); m != nil {
			url, suite = strings.TrimSuffix(m[1], "/"), m[2]
			break
		}
	}
	if url == "" {
		t.Skip("/etc/apt names no Debian mirror")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodHead, url+"/dists/"+suite+"/InRelease", nil)
	if err != nil {
		t.Fatal(err)
	}
	client := http.Client{Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}}
	reply, err := client.Do(request)
	if err != nil {
		t.Skipf("the Debian mirror does not answer: %v", err)
	}
	_ = reply.Body.Close() // the reply to HEAD has no body
	if reply.StatusCode != http.StatusOK {
		t.Skipf("the Debian mirror %s answers %s", url, reply.Status)
	}
	return url, suite
}
