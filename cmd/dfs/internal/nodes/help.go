package nodes

const nodeLong = `Nodes are the machines that store the metadata and the file data. If a node does not work for ten
minutes, its data is copied to other nodes, if there are enough. The node stays a member of the
cluster until it is removed. A cluster of two nodes needs both of them; a cluster of three survives
the loss of any one.`

const nodeDrainLong = `Moves all file data of a node to other nodes. The command shows the progress, and returns when the
node has no data any more. The node stays a member of the cluster and gets no new data until "dfs
node undrain". If the other nodes cannot take the data, the node stays in use.`

const diskLong = `A node can store its file data on several disks ("dfsnode --store"). If one of them fails, the node
continues without it, and copies the lost data from other nodes to its other disks.`

const diskDrainLong = `Moves all file data of a disk to the other disks of the same node. The command shows the progress, and
returns when the disk has no data any more. Until "dfs node disk undrain", it gets no new data.

To remove the disk then, stop the node, unmount the disk, and start the node without its --store. To
replace it, mount the new disk in its place while the node is stopped, start the node as before, and
run "dfs node disk open --new".

If the other disks are full, the command waits. The cluster then moves data from this node to emptier
ones, if there are any.`

const diskOpenLong = `Makes a node use a disk again that has failed, was not mounted or was replaced. First mount the disk
in its old place. If it is a new, empty one, give --new: the node then starts to store file data on
it. What was lost has been copied to other disks already.

The node also tries each failed disk by itself, so only a new disk needs this command. As a service of
systemd, the node sees a disk that is mounted after its start only if ReadWritePaths names the
directory above the mount point. Otherwise restart it first.`

const nodeReplaceLong = `Moves all file data of a node to other nodes, and then removes the node for good. Start the new node
before. If the old one has failed already, its data is copied from the other replicas.`

const nodeRemoveLong = `Removes a node for good. The command first prints the consequences, and on a terminal asks whether to
go on. The node is no member any more, its blobs are copied to other nodes, and its process ends if it
is running.

With TLS, the command also ends all access of the node's machine: it revokes the machine's certificates,
and whatever the machine could still issue. Other machines keep theirs. For a node that was removed
before, it does only that. The machine's disks still have file data and the secrets of accounts, so
erase them.

The command refuses to remove a node that is alive, or that has the last copy of a blob that is known
to be readable, unless --force is given; see "dfs node ok-to-stop". It always refuses if there would
be no quorum without the node.

The node's name cannot be used again. To use the machine again, delete the node's data directory and
start dfsnode with another --name, or without --name. With TLS, it also needs a new certificate.`

const lbLong = `Prints the share of blobs that each node would get under a policy, to check the effect of a policy
in advance. The file contains a JSON array of nodes. Disk sizes are in bytes; cpu and memory are the
used shares from 0 to 1:

    [{"id": "a", "zone": "r1", "disk_total": 1000000000, "disk_free": 900000000,
      "cpu": 0.1, "memory": 0.3, "in_flight": 2, "latency_ms": 1.5}, …]`
