package main

const long = `dfsnode runs one node of a dfs cluster. A node stores copies of file data and the metadata of the
filesystem, which the nodes replicate with Raft. Nodes exchange their health and load by gossip.

Without flags, dfsnode forms a cluster of one node on loopback. Other nodes can join it later.
Started again with the same --dir, a node continues where it stopped, even after a crash.

"dfsnode -h" prints a summary of the options. The manual is in /usr/share/doc/dfs/docs (after "make
install": below PREFIX/share/doc/dfs). Read production.md there before the cluster goes into service.

FORMING A CLUSTER
To form a cluster of three machines, run the same command on each of them, in any order:

    dfsnode --name "$(hostname -s)" --tls-dir /etc/dfs/tls --bootstrap-expect 3 --join a,b,c

The command can stay the same afterwards: a node that belongs to a cluster never forms another one.
Beyond loopback dfsnode requires TLS; "dfs ca" makes the certificates. With --insecure it runs
without TLS: nothing is encrypted, and everybody who can reach the ports can do everything.

TWO SERVERS AND A WITNESS
Two servers need a third vote to survive a failure, and a small machine can give it. Form the cluster
with --replicas 2 on all three machines, and add --witness on the small one. A witness holds all
metadata. It stores file data only while a server is away, so that fsync still reaches two machines,
and gives that data back by itself. It does not lead while a server can. The option can be added or
removed at any start.

ADDING A NODE
A new machine needs a token from "dfs join-token" and the names of some nodes. It gets its
certificate from them:

    dfsnode --name "$(hostname -s)" --join-token TOKEN a,b,c

The argument NODES means the same as --join. Certificates renew themselves.

PORTS
    7400   TCP           RPC and Raft, for nodes, mounts and dfs   --listen
    7401   TCP and UDP   gossip between nodes                      --gossip
    7480   TCP           web console, files, health, status        --http
    7490   TCP           Prometheus metrics, on loopback           --metrics

ACCESS
Without TLS, only root and the user who runs the node can mount the cluster and use dfs through a
node on loopback. With --insecure every user of this machine can.

The HTTP port serves a web console at / and files at /v1/fs/; /v1/openapi.yaml describes that
interface. Without TLS, root and the user who runs the node can use it without an account, and with
--insecure other machines can, too. All others need an account ("dfs account add"), and so do requests
that a proxy has forwarded. With --require-account everybody does.

ENCRYPTION
With --encryption-key FILE, a node encrypts the file data and the metadata that it stores, so that a
stolen or discarded disk tells nothing about them. Make the key like this, as the user who runs the
node, and store it on another disk than the data:

    openssl rand -hex 32 > FILE && chmod 600 FILE

Nodes may share a key or have one each. Keep a copy in a safe place: if the key is lost, the data on
the node's disk is lost, too. If only one node has lost its key, treat it as a node with a replaced
disk. The key protects the keys of the data, which are in DIR/KEYS: a backup of DIR needs that file.

The node reads the key only when it starts. To get it from a key server, use
--encryption-key-command. If the command fails, the node repeats it for three minutes, because the
server may be starting, too. With systemd, the key can also be a credential that only the TPM of this
machine can decrypt (LoadCredentialEncrypted=KEY:FILE, and "cat $CREDENTIALS_DIRECTORY/KEY" as the
command).

What a node has stored before stays readable on the disk. To encrypt all of it, start a new node with
a key and run "dfs node replace OLD-NODE", for one node after the other. Or stop one node at a time,
erase its disk, start it with a key as described under REPLACED DISK, and wait until "dfs doctor"
reports no problem. An older dfsnode refuses a data directory that is encrypted.

To change the key, write the new one into the first line of the file, leave the old one in the
second, and restart one node after the other. Then remove the old key. This does not encrypt old data
anew. If somebody may have both the old key and a copy of the disk, replace the nodes as above.

Not encrypted are the sizes and the number of stored pieces, the names of the node and the cluster,
logs, the files in --tls-dir, the --cache-dir of mounts, and backups without a key of their own. The node's
memory and its swap space contain data and keys. TLS protects the network.

OPTIONS IN FILES AND THE ENVIRONMENT
Every option can also be set in the environment (DFS_BOOTSTRAP_EXPECT for --bootstrap-expect) or in
a YAML file named with --config ("bootstrap-expect: 3"). Flags override the environment, and the
environment overrides the file. Unknown names are errors. With --config, a node forms a cluster of
one only if bootstrap-expect is set to 1.

STOPPING
SIGTERM and SIGINT stop the node cleanly: it leaves gossip and hands over leadership. Killing it
loses no acknowledged data. The exit code is 0 after a clean stop, 1 after a failure and 2 after
wrong usage.

SEVERAL DISKS
With --store DIR, once for each disk, a node stores file data on disks of their own. The metadata
stays in --dir. If the node has stored file data in --dir before, it goes on doing so until you drain
the directory "blobs" in --dir:

    dfsnode --dir /var/lib/dfs --store /mnt/a --store /mnt/b …

If such a disk fails, fills up or is pulled out, the node continues without it. It copies the lost
data from other nodes to its other disks. Two copies of the same data are never on the same node. The
node keeps trying to open the disk, and uses it again when it is back.

Each DIR must be the mount point of a disk, or a directory on it. The node never starts to store data
on a disk that is not mounted: DIR must be on another filesystem than --dir, / and /var, a disk that
/etc/fstab has for DIR must be mounted, and a disk that was used before must still have its data.
Subvolumes of btrfs and datasets of a ZFS pool count as one filesystem. To use the filesystem of / or
/var, or another subvolume than that of --dir, on purpose, create DIR/blobs first.
To store file data in --dir, too, give it a class, as in --disk-class /var/lib/dfs=ssd.
"dfs node disk ls" lists the disks, and "dfs doctor" says what to do about one that has failed. To
replace a disk, mount the new one in its place and run

    dfs node disk open NODE DIR --new

A service of systemd sees a disk that is mounted after its start only if ReadWritePaths names the
directory above the mount point. Otherwise restart it first.

To remove a disk, run "dfs node disk drain NODE DIR" first, and then start the node without it. To
move the file data out of --dir, drain DIR/blobs of the data directory.

--reserve and --max-bytes apply to each disk, and --encryption-key and --compress to all of them.

REPLACED DISK
If a node's disk was replaced, start the node with an empty data directory, its old --name, and
--join. Its old vote is lost. While a majority of the other voters is alive, the node joins as a new
member, copies its data back from the others, and votes again.

NEW ADDRESSES AND COPIES
Nodes may get new addresses, even all at once, if --join leads them to each other.

To move a node to another disk or machine, stop it and copy its data directory. A node that runs on a
copy cannot know whether the copy is old. Until it has caught up with a leader, it votes only while
all other voters answer. A copy that is started while its original runs is refused.

Never roll back a snapshot of a node's disk or virtual machine: the node cannot notice that, and the
cluster may lose synced changes. Start the node with an empty data directory instead.

DROPPED CHANGES
If a node finds that the cluster lacks changes that were committed, it stops and keeps them, and
"dfs doctor" says so. The node and the cluster then have two histories. Choose one:

  * The node's. Run "dfsnode --dir DIR --sole-voter" on it, and start it. The other nodes follow it,
    and set aside what was changed in the cluster while this node was away. Copy what you need of
    that from a mount first.
  * The cluster's. Start the node with an empty data directory, and empty disks for --store. Keep the
    old ones until you are sure that nothing is missing.

If several nodes have stopped like this, choose the history of one, and give the others empty data
directories.

LOST MAJORITY
If most voters are lost for good, including their disks, nothing can be changed any more, and no
node can be removed. "dfs recover" lets the cluster continue with what the best of the remaining
nodes knows. Everything that only the lost nodes knew is lost, even if it was fsynced. Never use it
while the lost nodes can still come back.

If that node was behind the others by more than --garbage-grace, old files may be unreadable, too,
even if nobody has changed them: the cluster moves their data to new places (--compact-every) and
then deletes the old copies, and the node knows only the old places. "dfs fsck" names these files.

If the remaining nodes cannot be reached over the network, --sole-voter does the same on one of
them, while it is stopped. The command prints the next steps and exits:

    dfsnode --dir DIR --sole-voter

Members of the old cluster that come back later notice the recovery. They move their metadata to
DIR/meta/before-TIME, and join as new members.

SYSTEMD
With Type=notify, as in the packages' dfsnode.service, the node reports READY when it serves
requests, whether or not it belongs to a cluster yet, and describes its state in STATUS. If the start
takes longer than ten seconds, the node reports READY then, so that it does not hold up logins. Its
STATUS begins with "starting" until it serves. The watchdog ends a start that has read and written
no data for 15 minutes. Once the node serves, it sends a watchdog keepalive only after it has synced
a small write to each of its disks and all its parts have answered. So systemd restarts a node whose
disk or process hangs, but not one whose disk is full.

TESTING
DFS_FAILPOINTS="STEP=ACTION[@N],…" makes the process fail when it reaches a named step for the N-th
time. ACTION is kill, stop, error, refuse or sleep:DURATION.`

const examples = `  # a cluster of one node on this machine; mount it with: dfsmount /mnt/x
  dfsnode

  # a second node on the same machine joins the first
  dfsnode --dir /srv/dfs2 --listen 127.0.0.1:7410 --gossip 127.0.0.1:7411 \
      --http 127.0.0.1:7482 --metrics 127.0.0.1:7491 --join 127.0.0.1

  # three machines form a cluster; the same command on each
  dfsnode --tls-dir /etc/dfs/tls --bootstrap-expect 3 --join 10.0.0.1,10.0.0.2,10.0.0.3

  # another node, in rack r2, that leaves 100 GiB of its disk free
  dfsnode --tls-dir /etc/dfs/tls --join 10.0.0.1 --zone r2 --reserve 100GiB

  # a new machine joins with the token in a file that only root can read
  dfsnode --join-token @/etc/dfs/token 10.0.0.1,10.0.0.2`
