package main

const long = `dfsmount mounts the filesystem of a dfs cluster on a directory.

NODES names some or all of the cluster's nodes (comma-separated, default port 7400). The mount
learns the others from them. Without NODES, dfsmount looks for a cluster on this machine.
NODES:/PATH mounts only that directory, like --subtree.

dfsmount returns when the filesystem can be used; the mount continues in the background. With
--foreground it stays in the foreground. Other users can use the mount only with -o allow_other.

The manual is in /usr/share/doc/dfs/docs (after "make install": below PREFIX/share/doc/dfs); see
mounts.md there.

CRASHES
A mount has two processes. The supervisor is the one in --pid-file. Its child, the worker, serves the
mount. If the worker dies, the supervisor starts another one: programs keep their directories,
open files, locks and unsynced changes. After ten failures in a row the supervisor gives up. Then,
or if both processes are killed, mount again on the same directory. If the worker hangs, kill it with
SIGKILL.

SAVED FILES
A mount that has to end before it can send its unsynced work saves that in --rescue-dir. The next
writable mount of the same cluster and directory with that --rescue-dir delivers it. If somebody has
changed one of the files since, both versions stay. DIR/.dfs/status and 'dfs doctor' tell of work that
cannot be delivered; see 'dfs rescue'.

UPGRADES AND NEW OPTIONS
With --replace, this program takes over a mount that is in use; programs only notice a pause. Options
that are given override those of the mount, and all others stay, also NODES. The kernel's options
(see MOUNT OPTIONS), --subtree, --read-only, --block-device, --log-file and --pid-file cannot change.
If the take-over fails, the old version goes on. The mount stays with its supervisor, so --foreground
is refused. On a directory without a live mount, --replace has no effect: dfsmount mounts. To upgrade
all mounts, use 'dfs mount upgrade --all'.

UNMOUNTING
'umount DIR' and SIGTERM commit all pending changes first. With the packages, umount fails if that is
not possible. Without them it waits only if DIR is absolute, or for a mount of the type fuseblk.dfs,
which root gets unless there is no loop device or --block-device=false is given. Other mounts have the
type fuse.dfs. Before 'fusermount3 -u', run 'dfs sync DIR'. 'umount -f DIR' is the last resort for a
mount that hangs. It loses changes that were not synced, as a killed worker does.

THE KERNEL
dfs needs Linux 6.1 or later. DIR/.dfs/status and 'dfs doctor' say what this kernel, or a mount
without root, lacks or makes slower.

MOUNT OPTIONS
Options for -o are comma-separated, as in fstab:

    ro, rw                    read-only, or read and write (default)
    allow_other               give all users access, not only the one who mounts
    default_permissions       the kernel checks permission bits and ACLs (default)
    no_default_permissions    the kernel does not check them
    suid, dev                 allow setuid programs and device files (default: nosuid, nodev)
    noexec                    do not allow programs to run
    noatime, nodiratime       do not record read times (default: relatime; strictatime is refused)

Every long flag is a mount option, too: -o tls-dir=/etc/dfs/tls,read-policy=p2c. The opposite of hard,
the default, is soft. dfsmount ignores options for mount(8) and systemd, such as noauto, nofail,
_netdev and x-….

The packages install dfsmount as /sbin/mount.dfs, too. It then works in /etc/fstab; see
mount.dfs(8):

    a,b,c  /mnt/x  dfs  _netdev,tls-dir=/etc/dfs/tls,allow_other  0 0
    a,b,c:/www  /var/www  dfs  _netdev,nofail,tls_dir=/etc/dfs/tls,ro,allow_other  0 0

CERTIFICATES
A machine without a certificate gets one with a token from "dfs join-token --role mount". Give the
token with --join-token TOKEN, or @FILE with the token in it, and the directory for the certificate
with --tls-dir. Certificates renew themselves.

FILES MAPPED INTO MEMORY
Other mounts see a change through a shared writable mapping (mmap) when the program gives up a write
lock on the file (fcntl or flock). Without locks they see it after msync, munmap, or when the kernel
writes the page back.

SQLite in WAL mode relies on this. It works from several mounts at once if all their machines run
Linux 6.16 or later. Older kernels may write a page back after the lock was given up. There it works
from one mount at a time: locks fail with ENOLCK while another mount has the file open.

Atomic operations and futexes in a mapping work only within one mount. Programs that synchronize
with them alone, such as LMDB with its lock file, must stay on one mount.

If another mount makes a file longer, a mapping follows within about a second, or at the next stat or
read of the file. A mount that is cut off or stopped for longer than its session timeout keeps
showing old data in mappings until it is connected again.

TWO MOUNTS ON ONE MACHINE
A filesystem that is mounted twice on one machine looks like two filesystems. So programs do not
notice that a path in one mount and a path in the other are the same file. Never copy or move a file
onto itself that way: cp empties it, and mv removes it.

OPTIONS IN FILES AND THE ENVIRONMENT
Every option can also be set in the environment (DFS_FLUSH_AGE for --flush-age) or in a YAML file
named with --config ("flush-age: 1s"). Flags override the environment, and the environment overrides
the file. Unknown names are errors.

EXIT CODES
0 after mounting (with --foreground: after a clean unmount), 1 after a failure or if unsynced changes
were lost, 2 after wrong usage.`

const examples = `  # the cluster on this machine
  dfsmount /mnt/x

  # three other machines; all users have access
  dfsmount --tls-dir /etc/dfs/tls a,b,c /mnt/x -o allow_other

  # one directory of the filesystem
  dfsmount --tls-dir /etc/dfs/tls --subtree /projects/x a,b,c /mnt/x

  # a larger cache for a mount that is in use
  dfsmount --replace --cache-memory 1GiB /mnt/x

  # read-only, in the foreground
  dfsmount -f -o ro 127.0.0.1:7410 /mnt/y`

const mountHelperLong = `mount(8) runs mount.dfs for the filesystem type dfs, also for lines in /etc/fstab. mount.dfs is
dfsmount(8) under another name, with the arguments and exit codes that mount(8) expects.

NODES names some or all of the cluster's nodes (comma-separated, default port 7400). The mount
learns the others from them. mount.dfs returns when the filesystem can be used, or prints why
mounting failed. The mount's process continues in the background and logs to /var/log/dfs, or under
systemd to the journal.
NODES:/PATH mounts only that directory.

MOUNT OPTIONS
    ro, rw                     read-only, or read and write (default)
    allow_other                give all users access, not only the one who mounts
    default_permissions        the kernel checks permission bits and ACLs (default)
    no_default_permissions     the kernel does not check them
    suid, dev, exec            as in mount(8); nosuid, nodev and exec are the default
    nosuid, nodev, noexec
    relatime                   record the first read after each change, and one a day (default)
    noatime, nodiratime        record no reads, or none of directories; strictatime is refused
    hard, soft                 without a cluster, calls wait (default), or fail after op_timeout
    insecure                   allow unencrypted, unauthenticated traffic beyond loopback
    tls_dir=DIR                use TLS with the certificate in DIR, made by "dfs ca issue"
    log_level=…, log_file=…    and every other long flag of dfsmount(8), with _ or -

mount.dfs ignores options for mount(8), systemd and boot scripts: noauto, nofail, _netdev, user,
users, lazytime and the like, comment=… and x-…. Any other option is an error, unless -s is given.

FSTAB
Always set _netdev. Only then do mount(8) and systemd mount dfs after the network is up, and unmount
it before the network goes down. With nofail the machine boots even without the cluster. systemd
makes a mount unit from each line (mnt-x.mount for /mnt/x); with x-systemd.automount it mounts at
the first use instead of at boot.

REMOUNTING
'mount -o remount DIRECTORY', or -o replace, applies the options in fstab to a mount that
is in use, and upgrades it. Options that fstab no longer names stay. To change the kernel's options,
such as ro, unmount and mount again. See dfsmount(8).

EXIT CODES
As for mount(8): 0 mounted, 1 wrong usage, 2 no process could be started, 8 interrupted, 32 not
mounted.`

const mountHelperExamples = `  # mount by hand
  mount -t dfs a,b,c /mnt/x -o tls_dir=/etc/dfs/tls,allow_other

  # in /etc/fstab
  a,b,c  /mnt/x  dfs  _netdev,nofail,tls_dir=/etc/dfs/tls,allow_other  0 0

  # list the mounts
  findmnt -t fuse.dfs,fuseblk.dfs`
