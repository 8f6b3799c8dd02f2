package posix

import (
	"os"
	"strings"
	"testing"

	"dfs/test/must"
)

// overlay is a shell script that works in an overlayfs with its upper layer on the mount, as a
// container does. A second start must show the same tree. The mounts end with the script, because it
// has a mount namespace of its own.
const overlay = `
mkdir -p lower/{etc/conf.d,usr/bin,d/sub} upper work merged
for i in $(seq 30); do echo $i > lower/d/f$i; done
ln lower/d/f1 lower/d/hard
cp "$(type -P true)" lower/usr/bin/ping
setfattr -n security.capability -v 0x0100000200200000000000000000000000000000 lower/usr/bin/ping
echo base > lower/etc/passwd; echo base > lower/etc/conf.d/old
begin() { mount -t overlay overlay -o "lowerdir=lower,upperdir=upper,workdir=work$1" merged; }
tree() { (cd merged; find . -printf '%p %y %m %U:%G %s %T@ %l\n' | sort; find . -type f | sort | xargs md5sum; getfattr -R -d -m- .); }
begin "$1"
cd merged
echo user >> etc/passwd; [ "$(cat etc/passwd)" = $'base\nuser' ]
rm -r etc/conf.d; mkdir etc/conf.d; touch etc/conf.d/new; [ "$(ls etc/conf.d)" = new ]
chmod 700 usr/bin/ping; getfattr -n security.capability usr/bin/ping > /dev/null
rm d/f2 d/hard; mv d/f3 d/f4; ln d/f5 d/f2; mkfifo d/fifo; truncate -s 10M d/f6
mv d/sub d/moved; mkdir d/sub; mv d/moved d/sub/; [ "$(ls d/sub)" = moved ]
mkdir new; tar cf - d | tar xf - -C new; diff -r --no-dereference -x fifo d new/d; rm -r new/d/sub; mv new newer
cd ..
tree > first; umount merged
[ "$(stat -c '%F %t:%T' upper/d/hard)" = "character special file 0:0" ]
[ "$(cat lower/etc/passwd lower/etc/conf.d/old | sort -u)" = base ]
begin "$1"; tree > second; diff first second`

func TestOverlayfs_KeepsTheUpperLayerOfAContainer(t *testing.T) {
	need(t, "unshare", "mount", "setfattr", "getfattr", "tar", "diff")
	if os.Geteuid() != 0 {
		t.Skip("only root can mount an overlayfs")
	}
	known, err := os.ReadFile("/proc/filesystems")
	must.Succeed(t, err)
	if !strings.Contains(string(known), "\toverlay\n") {
		t.Skip("no overlayfs in this kernel")
	}
	r := start(t, 1, options{})
	for _, opts := range []string{"", ",index=on,redirect_dir=on", ",metacopy=on"} {
		t.Run("options"+opts, func(t *testing.T) {
			d, err := os.MkdirTemp(r.dir(), "")
			must.Succeed(t, err)
			script(t, d, "unshare -m --propagation private bash -euo pipefail -c '"+strings.ReplaceAll(overlay, "'",
				`'\''`)+"' - '"+opts+"'")
		})
	}
}
