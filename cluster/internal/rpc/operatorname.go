package rpc

import (
	"cmp"
	"context"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"sync"

	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"dfs/cluster/pki"
	"dfs/fs"
)

// userHeader carries fs.Operator.User, for the audit log.
const userHeader = "dfs-user-bin"

// isExactlyFor reports whether roles is the complete list of roles that may call method.
func isExactlyFor(roles []pki.Role, method string) bool {
	service, name, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/")
	return slices.Equal(methodRoles[service][name], roles)
}

// ownUser returns who has started this process.
var ownUser = sync.OnceValue(func() string {
	name := strconv.Itoa(os.Getuid())
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	return cmp.Or(os.Getenv("SUDO_USER"), name)
})

// AsOperator adds the name of this process's user to ctx. The audit log records that name for RPCs
// made with ctx. Admin-only methods always send the name, so AsOperator is needed only for methods
// that nodes also call, such as GiveUpReplicas.
func AsOperator(ctx context.Context) context.Context {
	return fs.WithOperator(ctx, fs.Operator{User: ownUser()})
}

// withUserHeader names the user in a call of an operator.
func withUserHeader(ctx context.Context, method string) context.Context {
	named := fs.OperatorOf(ctx).User
	if named == "" && !isExactlyFor(forAdmins, method) {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, userHeader, cmp.Or(named, ownUser()))
}

// withOperator adds the operator's certificate name, address and user name to the context of an
// incoming RPC, if an operator has sent that RPC. ctx must already hold the authenticated caller.
func withOperator(ctx context.Context, method string) context.Context {
	names := metadata.ValueFromIncomingContext(ctx, userHeader)
	isAct := isExactlyFor(forAdmins, method) || len(names) > 0 && isExactlyFor(forOperators, method)
	if !isAct {
		return ctx
	}
	o := fs.Operator{Certificate: fs.CallerOf(ctx).Owner.Name}
	if p, ok := peer.FromContext(ctx); ok && p.Addr != nil {
		o.Peer = p.Addr.String()
	}
	if len(names) > 0 {
		o.User = names[0][:min(len(names[0]), fs.ActorNameMax)]
	}
	return fs.WithOperator(ctx, o)
}
