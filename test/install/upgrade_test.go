package install

import (
	"path/filepath"
	"testing"

	"dfs/test/harness"
)

// configured follows the installation of the release's package. It changes all files of options, and
// mounts a node that uses them. The function kept checks that the options are still the same.
const configured = `
files='/etc/dfs/dfsnode.yaml /etc/default/dfs-backup /etc/default/dfs-mirror /etc/default/dfs-s3 /etc/logrotate.d/dfs'
printf 'name: mine\nbootstrap-expect: 1\npid-file: /run/dfsnode.pid\n' >>/etc/dfs/dfsnode.yaml
for f in $files; do echo "# my $f" >>$f; done
chown dfs /etc/default/dfs-s3
mkdir /etc/dfs/tls; echo secret >/etc/dfs/tls/mine.key
show() { stat -c '%n %a %U' $files; cat $files; }
show >/tmp/options
kept() { show | cmp - /tmp/options; }
dfsnode --config /etc/dfs/dfsnode.yaml >/tmp/node.log 2>&1 &
mkdir -p /mnt/x; mount -t dfs 127.0.0.1 /mnt/x -o connect_timeout=1m
seq 100000 >/mnt/x/f; sync /mnt/x/f
`

// restarted follows the upgrade. It restarts the node, as the package does under systemd.
const restarted = `
grep '^/mnt/x: upgraded' /tmp/said; kept
kill "$(cat /run/dfsnode.pid)"; wait
dfsnode --config /etc/dfs/dfsnode.yaml >/tmp/node.log 2>&1 &
seq 100000 | cmp - /mnt/x/f; echo new >/mnt/x/g; sync /mnt/x/g
dfs node ls | grep '^mine '
umount /mnt/x; kill "$(cat /run/dfsnode.pid)"; wait
`

// dpkg asks about a conffile only if the package has changed it, too. So for the second upgrade, the
// script gives dpkg the checksums of other samples. Standard input is empty, so a question is an error.
const debUpgrade = `
mount -t proc proc /proc
dpkg -i /root/old.deb
` + configured + `
dpkg -i /root/dfs.deb >/tmp/said 2>&1; kept
dpkg -i /root/old.deb; kept # the way back asks nothing either
sed -i '/^Package: dfs$/,/^$/ s/^\( \/etc\/[^ ]*\) [0-9a-f]*$/\1 0123456789abcdef0123456789abcdef/' /var/lib/dpkg/status
test "$(dpkg-query -W -f '${Conffiles}' dfs | grep -c 0123456789abcdef)" = 6
if dpkg -i /root/old.deb >/tmp/said 2>&1; then exit 1; fi; grep 'conffile prompt' /tmp/said # the release's package asks now
dpkg -i /root/dfs.deb >/tmp/said 2>&1
if grep -i warning /tmp/said; then exit 1; fi
` + restarted + `
# Even these options of dpkg replace nothing. A missing file returns, and a link stays.
rm /etc/default/dfs-webdav /etc/default/dfs-webdav.dpkg-new # the stopped upgrade has left the second
dpkg -i --force-confnew --force-confask /root/dfs.deb; kept
test "$(stat -c %a /etc/default/dfs-webdav)" = 600
ln -sf /srv/not-mounted /etc/default/dfs-webdav
dpkg -r dfs; kept
dpkg -i /root/dfs.deb; kept
test "$(readlink /etc/default/dfs-webdav)" = /srv/not-mounted; test ! -e /srv/not-mounted

dpkg -P dfs
test "$(find /etc /usr/share -path '*/dfs*' | sort | xargs)" = '/etc/dfs /etc/dfs/tls /etc/dfs/tls/mine.key'
test -d /var/lib/dfs/meta

# dpkg has now forgotten the conffiles of the release, so only the package itself can remove the files.
rm -r /etc/dfs /var/lib/dfs; dpkg -i /root/dfs.deb; ls $files; dpkg -P dfs
test -z "$(find /etc /usr/share -path '*/dfs*')"
echo all is well
`

const rpmUpgrade = `
mount -t proc proc /proc
rpm -U --nodeps /root/old.rpm
` + configured + `
rpm -U --nodeps /root/dfs.rpm >/tmp/said 2>&1
test "$(rpm -q --qf '%{VERSION}-%{RELEASE}' dfs)" = "$VERSION-2"
test "$(rpm -q --qf '[%{FILEFLAGS:fflags} %{FILENAMES}\n]' dfs | grep ' /etc/' | cut -d ' ' -f 1 | uniq -c | xargs)" = '6 cn' # noreplace
` + restarted + `
rpm -e dfs
grep 'name: mine' /etc/dfs/dfsnode.yaml.rpmsave; test -s /etc/dfs/tls/mine.key; test -d /var/lib/dfs/meta
rm -r /etc/*/dfs*.rpmsave /etc/dfs /var/lib/dfs
echo all is well
`

func TestUpgradeOfThePackage_AsksNothingAndKeepsAllOptions(t *testing.T) {
	t.Parallel()
	release := harness.NewestRelease.Source(t)
	root := newDebian(t, "mount,passwd,rpm") // each script leaves it without dfs
	t.Run("deb", func(t *testing.T) {
		harness.Run(t, "cp", buildPackage(t, release, "deb"), filepath.Join(root, "root/old.deb"))
		runIn(t, root, debUpgrade)
	})
	t.Run("rpm", func(t *testing.T) {
		harness.Run(t, "cp", buildPackage(t, release, "rpm"), filepath.Join(root, "root/old.rpm"))
		harness.Run(t, "cp", buildPackage(t, repository, "rpm", "PACKAGE_REVISION=2"), filepath.Join(root, "root/dfs.rpm"))
		runIn(t, root, rpmUpgrade)
	})
}
