package rpc

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/grpc/metadata"

	"dfs/cluster/pki"
)

// An operator who uses the web console shows the certificate to one node, which has to pass the call
// on to the leader or to the node with the disk. That node names the operator in a header, and the
// receiver believes it, as nodes believe each other in everything.

// operatorHeader carries the name in the certificate of the operator for whom a node makes a call.
const operatorHeader = "dfs-operator-bin"

// relayedMethods are the methods for operators that the web console needs.
var relayedMethods = map[string][]string{
	"dfs.meta.v1.Cluster": {
		"SetQuota", "RemoveQuota", "SetPolicy", "DrainNode", "ChangeDisk",
		"PutAccount", "ResetAccount", "RemoveAccount", "Accounts",
		"CreateSnapshot", "RemoveSnapshot", "ScheduleSnapshots",
	},
	"dfs.meta.v1.History": {"Note"},
	"dfs.meta.v1.Holds":   {"Set"},
}

// ForOperator returns a context whose calls count as those of an operator, if a node makes them and
// the web console needs them. The node must have checked the operator's certificate, which has this
// name. Nodes of older versions ignore it, and refuse the calls.
func ForOperator(ctx context.Context, name string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, operatorHeader, name)
}

// relayedFor returns the name of the operator for whom a node makes a served call, or "".
func relayedFor(ctx context.Context, method string) string {
	named := metadata.ValueFromIncomingContext(ctx, operatorHeader)
	if len(named) != 1 {
		return ""
	}
	service, name, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/")
	if p := callerFrom(ctx).peer; p == nil || p.Role != pki.RoleNode || !slices.Contains(relayedMethods[service], name) {
		return ""
	}
	return named[0]
}
