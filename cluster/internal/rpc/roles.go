package rpc

import (
	"fmt"
	"slices"
	"strings"

	"dfs/cluster/pki"
	"dfs/fs"
)

// These tables say which certificate role may use which protocol and method. A method that is not
// listed is forbidden to all. Without TLS there are no roles, and everything is allowed: plaintext
// is used only on loopback and on networks that the operator trusts.
//
// A node may do what a mount may, because its HTTP front end acts as a mount. Only an operator may
// remove a node.
var (
	forNodes   = []pki.Role{pki.RoleNode}
	forAdmins  = []pki.Role{pki.RoleAdmin}
	forClients = []pki.Role{pki.RoleMount, pki.RoleNode}
	forAll     = []pki.Role{pki.RoleNode, pki.RoleMount, pki.RoleAdmin} // accounts only use HTTP
	// forOperators: on a node, the dfs command has only the node's certificate.
	forOperators = []pki.Role{pki.RoleNode, pki.RoleAdmin}
	// forWatchers: mounts watch the cluster to replay remote changes for inotify. A mount whose
	// certificate is limited to a subtree receives only events below it.
	forWatchers = []pki.Role{pki.RoleMount, pki.RoleAdmin}

	protocolRoles = map[Protocol][]pki.Role{ProtocolRaft: forNodes, ProtocolGRPC: forAll, ProtocolCalls: forAll}

	methodRoles = map[string]map[string][]pki.Role{
		"dfs.cluster.v1.Cluster":      {"Hello": forNodes, "Promise": forNodes},
		"dfs.cluster.v1.Certificates": {"Renew": forAll},
		"dfs.meta.v1.Meta": {
			// Clients find the leader by Getattr, and "dfs policy" counts bytes with these three.
			"Getattr": forAll, "Lookup": forAll, "Readdir": forAll,
			"Commit": forClients, "Abort": forClients, "Readlink": forClients, "Layout": forClients,
			"Getxattr": forClients, "Listxattr": forClients, "Statfs": forClients, "Lock": forClients,
			"OpenSession": forClients, "CloseSession": forClients, "Attach": forClients, "Pin": forClients,
			"AllocInos": forClients, "Room": forClients,
		},
		"dfs.meta.v1.Cluster": {
			"Join": forNodes, "RedeemToken": forNodes, "GiveUpReplicas": forOperators,
			"Status": forAll, "Watch": forWatchers,
			// These reports change nothing, and a node may dump all metadata anyway.
			"Removal": forOperators, "Transactions": forOperators, "Transaction": forOperators, "Raft": forOperators,
			"Explain": forOperators, "Locks": forOperators, "Quotas": forOperators, "Snapshots": forOperators,
			"RemoveNode": forAdmins, "DrainNode": forAdmins, "ChangeDisk": forAdmins, "Recover": forAdmins,
			"Scrub": forAdmins, "Blobs": forAdmins, "CheckMetadata": forAdmins,
			"PutToken": forAdmins, "Tokens": forAdmins, "RevokeToken": forAdmins,
			"PutAccount": forAdmins, "ResetAccount": forAdmins, "RemoveAccount": forAdmins, "Accounts": forAdmins,
			"RevokeCertificate": forAdmins, "RestoreCertificate": forAdmins, "RevokedCertificates": forAll,
			"SetQuota": forAdmins, "RemoveQuota": forAdmins, "SetPolicy": forAdmins,
			"CreateSnapshot": forAdmins, "RemoveSnapshot": forAdmins, "ScheduleSnapshots": forAdmins,
			"SnapshotDiff":   forAdmins,
			"AccountSecrets": forClients, // the leader gives them only to nodes and gateways
			"DumpMetadata":   forClients, // it contains data of files
		},
		"dfs.meta.v1.DiskUsage":  {"Count": forAll}, // it shows less than Readdir
		"dfs.meta.v1.Backups":    {"Note": forClients, "Unwatch": forAdmins},
		"dfs.meta.v1.Pieces":     {"Send": forClients}, // like DumpMetadata
		"dfs.meta.v1.History":    {"Note": forOperators, "Read": forOperators},
		"dfs.meta.v1.Restraints": {"SetRateLimit": forAdmins, "EndSession": forAdmins},
		"dfs.meta.v1.Documents":  {"Get": forAdmins, "Put": forAdmins}, // one has passwords
		// Clients call List and RevokedCertificates to learn which nodes they may trust. If the
		// caller is a mount, the leader leaves all machines but nodes out of both replies.
		"dfs.meta.v1.Machines":  {"List": forAll, "Report": forNodes, "Add": forAdmins, "SetGateway": forAdmins},
		"dfs.meta.v1.Holds":     {"Set": forAdmins},
		"dfs.meta.v1.Repair":    {"Set": forAdmins},
		"dfs.meta.v1.Mirrors":   {"Get": forAdmins, "Set": forAdmins, "Delta": forClients},
		"dfs.meta.v1.Anchors":   {"Set": forNodes},
		"dfs.blob.v1.Work":      {"Do": forNodes},
		"dfs.meta.v1.Mounts":    {"Flush": forNodes},
		"dfs.meta.v1.Writers":   {"Check": forClients},
		"grpc.health.v1.Health": {"Check": forAll, "List": forAll, "Watch": forAll},
		"dfs.blob.v1.Blobs": {
			"Stage": forClients, "Get": forClients, "Usage": forClients, "List": forOperators,
			"Commit": forNodes, "Drop": forNodes, "Delete": forNodes, "Compress": forNodes,
		},
		"dfs.blob.v1.Chain": {"Announce": forClients, "Stage": forClients, "Fetch": forNodes},
		"dfs.blob.v1.Catalog": {
			"Judge": forNodes, "Expected": forNodes, "Blob": forNodes, "Committed": forNodes,
			"MayStage": forNodes, "MayGet": forNodes, "Overview": forNodes,
		},
	}
)

// maySpeak returns fs.ErrPermission if a peer may not open a connection of a protocol. p is nil
// without TLS.
func maySpeak(p *pki.Peer, proto Protocol) error {
	if p == nil || slices.Contains(protocolRoles[proto], p.Role) {
		return nil
	}
	return fmt.Errorf("%q has the role %q and may not use %s: %w", p.Name, p.Role, proto, fs.ErrPermission)
}

// mayCall reports whether a peer may call a method, given by its full name. p is nil without TLS.
func mayCall(p *pki.Peer, method string) bool {
	if p == nil {
		return true
	}
	service, name, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/")
	return slices.Contains(methodRoles[service][name], p.Role)
}
