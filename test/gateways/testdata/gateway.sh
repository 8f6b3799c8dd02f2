# Runs SCRIPT as on a machine of its own, called NAME, which has EXPORTED mounted at POINT and keeps
# its files below STATE. It must be started in new mount, UTS and PID namespaces.
set -eu
[ $$ = 1 ] || { echo "this script needs namespaces of its own" >&2; exit 1; }
hostname "$NAME"
mount -t tmpfs tmpfs /run
mkdir /run/samba /run/ganesha
mkdir -p "$STATE/var/lib/samba/private" "$STATE/var/lib/nfs/ganesha" "$STATE/var/cache/samba" "$STATE/var/log/samba"
for path in /etc/hosts /etc/samba /etc/ganesha /var/lib/samba /var/lib/nfs /var/cache/samba /var/log; do
	mount --bind "$STATE$path" "$path"
done
mount --bind "$EXPORTED" /run/ganesha
mount -t tmpfs tmpfs /mnt
mkdir "$POINT"
mount --move /run/ganesha "$POINT"

# The copies of other mounts would keep them alive after their tests have unmounted them.
awk -v point="$POINT" '$3 ~ /^fuse(blk)?\.dfs$/ && $2 != point { print $2 }' /proc/self/mounts |
	xargs -r umount --lazy --no-canonicalize --internal-only || true
cd /
eval "$SCRIPT"
