package kind

import "dfs/fs"

// Names are released: scripts and alert rules rely on them. So a row is never renamed or removed.

// The cluster and its voters.
var (
	Refused = row("refused", critical, "",
		"the command's certificate is missing, or may not ask this")
	Unreachable = row("unreachable", critical, "",
		"no node answers the command")
	NoCluster = row("no-cluster", critical, "",
		"the node has not formed or joined a cluster yet")
	NoQuorum = row("no-quorum", critical, "",
		"the node sees no leader with a majority of the voters")
	CatchingUp = row("catching-up", maybeCritical, "",
		"the node that answers has not applied its log yet")
	QuorumMargin = row("quorum-margin", warning, "",
		"if one more voter fails, nothing can be written")
	MetadataDiffers = row("metadata-differs", critical, "",
		"nodes have different metadata, and no majority agrees")
	ChangesDropped = row("changes-dropped", critical, "node",
		"the node has committed changes that the cluster lacks")
	VoterRestored = row("voter-restored", warning, "node",
		"the voter runs on a copy of its data directory")
	VoteLost = row("vote-lost", warning, "node",
		"the node has a new data directory, and cannot vote yet")
	Versions = row("versions", warning, "",
		"nodes or mounts run different versions")
	ReceiverFails = row("receiver-fails", warning, "receiver",
		"an address for alerts has not taken its last message")
	ClockSkew = row("clock-skew", warning, "",
		"the clocks of two nodes differ by more than 2 s")
)

// Nodes.
var (
	NodeDown = row(fs.NameNodeDown, warning, "node",
		"the node is dead, or was stopped")
	NodeSuspect = row("node-suspect", warning, "node",
		"the node has not answered gossip for a moment")
	NodeSilent = row("node-silent", maybeWarning, "node",
		"gossip hears the node, but it does not answer")
	NodeUnheard = row("node-unheard", maybeWarning, "node",
		"the node answers, but gossip does not hear it")
	NodeCutOff = row("node-cut-off", warning, "node",
		"the node does not reach the leader")
	NodeLags = row("node-lags", warning, "node",
		"the node is more than 4,096 log entries behind")
	NodeFlaps = row("node-flaps", warning, "node",
		"the node has started or failed four times within an hour")
	NodeCloned = row("node-cloned", warning, "node",
		"a second process was started with a copy of its data directory")
	LinkSlow = row("link-slow", warning, "node",
		"even the fastest reply of other nodes takes 250 ms")
	LinkNarrow = row("link-narrow", warning, "node",
		"the node's link carries small packets, but no messages of the full size")
	NamesSlow = row("names-slow", warning, "node",
		"the node takes a second to look up names")
	NamesFail = row("names-fail", warning, "node",
		"the node cannot look up its own name, or those of `--join`")
	MemoryShort = row("memory-short", warning, "node",
		"the node may need more memory than it has")
	AuditStopped = row("audit-stopped", warning, "node",
		"the node cannot write its audit log")
)

// Disks and space.
var (
	WritesFail = row("writes-fail", critical, "",
		"file data cannot be written")
	MetadataFull = row("metadata-full", critical, "node",
		"the disk of the metadata is full; a warning if the others go on")
	MetadataDiskFailed = row("metadata-disk-failed", warning, "node",
		"the node cannot write to its data directory")
	MetadataDiskHangs = row("metadata-disk-hangs", warning, "node",
		"the disk of the metadata has not answered for 5 s")
	MetadataDiskSlow = row("metadata-disk-slow", warning, "node",
		"the disk of the metadata takes a second for a small write")
	NoDisk = row("no-disk", warning, "node",
		"no disk for file data works")
	DiskFull = row("disk-full", warning, "node",
		"the node takes no new file data, or only small writes")
	DiskNearlyFull = row("disk-nearly-full", warning, "node",
		"less than a tenth of the node's space is free")
	SpaceRunsOut = row("space-runs-out", warning, "",
		"at the present growth, the disks will be full within six weeks")
	DiskOpening = row("disk-opening", maybeWarning, "node:disk",
		"the disk is being opened")
	DiskFailed = row("disk-failed", warning, "node:disk",
		"the node continues without the disk")
	DiskHangs = row("disk-hangs", warning, "node:disk",
		"the disk has not answered for 5 s")
	DiskSlow = row("disk-slow", warning, "node:disk",
		"the disk takes a second for a small write")
	DiskUnreliable = row("disk-unreliable", warning, "node:disk",
		"the disk has failed, and works again")
)

// Copies of file data.
var (
	DataUnavailable = row("data-unavailable", critical, "",
		"some files have no copy on a node that works")
	DataUncounted = row("data-uncounted", maybeCritical, "none, or node",
		"some files may have no readable copy")
	ReplicaLost = row("replica-lost", critical, "node",
		"the node has copies that it could not repair")
	ReplicasMissing = row("replicas-missing", warning, "node",
		"the node lacks copies, and is fetching them")
	ReplicaDamaged = row("replica-damaged", warning, "node",
		"the node has repaired missing or damaged copies")
	CopiesUnknown = row("copies-unknown", maybeWarning, "node",
		"the node has not yet checked that it has its copies")
	Redundancy = row("redundancy", warning, "none, or `replicas`",
		"too few nodes store data, or fewer than three replicas are set")
	UnderReplicated = row("under-replicated", warning, "",
		"some blobs have fewer replicas than they should")
	NoPlace = row("no-place", warning, "",
		"no node can take the replicas of a dead or drained one")
	NodeDrained = row("node-drained", warning, "node",
		"the node is drained, and the others are too few for all replicas")
	RepairPaused = row("repair-paused", warning, "",
		"an operator has paused the repair")
	ScrubOverdue = row("scrub-overdue", warning, "node",
		"the check of all bytes has not ended in time")
	CodeZones = row("code-zones", warning, "",
		"the code of `dfsnode --code` would not survive the loss of a zone")
)

// Policies and quotas.
var (
	PolicyReplicas = row("policy-replicas", warning, "directory",
		"too few nodes can store the policy's replicas")
	PolicyCode = row("policy-code", warning, "directory",
		"the policy's erasure code cannot be used")
	PolicyClass = row("policy-class", warning, "directory",
		"the policy's class of disks is missing or full")
	QuotaFull = row("quota-full", warning, "inode, user or group",
		"the quota is used up")
	QuotaNearlyFull = row("quota-nearly-full", warning, "inode, user or group",
		"more than 90 % of the quota are used")
	QuotasUnknown = row("quotas-unknown", maybeWarning, "",
		"the quotas and policies could not be read")
)

// Mounts.
var (
	MountLostChanges = row("mount-lost-changes", critical, "session",
		"the mount has lost unsynced changes within a day")
	MountCallsFail = row("mount-calls-fail", critical, "session",
		"the cluster has not served calls of programs within the last 30 s")
	MountCutOff = row("mount-cut-off", critical, "host:directory",
		"the mount reaches a node, but not the leader")
	MountSilent = row("mount-silent", warning, "session",
		"the mount has sent no keepalive for some seconds")
	MountSlow = row("mount-slow", warning, "session",
		"other mounts wait for this one")
)

// Certificates.
var (
	NoTLS = row("no-tls", warning, "node",
		"traffic beyond loopback is not encrypted")
	CertificateEnds = row("certificate-ends", warning, "node",
		"the node's certificate ends within a week")
	CertificateUnusable = row("certificate-unusable", warning, "node",
		"the files of the node's certificate are missing or invalid")
	ClientCertificateEnds = row("client-certificate-ends", warning, "role and name",
		"a program uses a certificate that was not renewed")
	AuthorityEnds = row("authority-ends", warning, "",
		"the certificate authority ends within 180 days")
)

// Backups and mirrors.
var (
	BackupOverdue = row("backup-overdue", warning, "place",
		"the next backup to a place is late")
	RestoreUnfinished = row("restore-unfinished", warning, "directory",
		"a restore is running, or has stopped")
	MirrorBehind = row("mirror-behind", warning, "",
		"the mirror has missed its rounds")
	MirrorLacksData = row("mirror-lacks-data", warning, "",
		"files are damaged in the mirror's source")
	MirrorStopped = row("mirror-stopped", critical, "",
		"the mirror's source may have gone back in time")
	PromotionUnfinished = row("promotion-unfinished", warning, "",
		"the mirror's promotion has not ended")
)

// The machine on which "dfs doctor" runs.
var (
	NoFUSE = row("no-fuse", warning, "",
		"the machine cannot mount")
	OpenFiles = row("open-files", warning, "",
		"a process may open fewer than 4,096 files")
	MountDead = row("mount-dead", critical, "",
		"the process of a mount has died")
	MountHangs = row("mount-hangs", critical, "",
		"a mount does not answer")
	MountCertificate = row("mount-certificate", critical, "",
		"a mount has a problem with certificates")
	MountSavedFiles = row("mount-saved-files", warning, "",
		"a mount cannot deliver the work that is saved on its local disk")
	DataUnreadable = row("data-unreadable", warning, "",
		"the data directory could not be examined")
	DataVolatile = row("data-volatile", warning, "",
		"the data directory is in memory")
	DataIndirect = row("data-indirect", warning, "",
		"a sync in the data directory may not reach a disk")
	DataSpace = row("data-space", warning, "",
		"the disk of the data directory has less than 1 GiB left")
)
