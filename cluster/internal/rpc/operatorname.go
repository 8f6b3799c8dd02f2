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

	"dfs/fs"
)

// userHeader carries fs.Operator.User, for the audit log.
const userHeader = "dfs-user-bin"

func needsAdmin(method string) bool {
	service, name, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/")
	return slices.Equal(methodRoles[service][name], forAdmins)
}

// ownUser returns who has started this process.
var ownUser = sync.OnceValue(func() string {
	name := strconv.Itoa(os.Getuid())
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	return cmp.Or(os.Getenv("SUDO_USER"), name)
})

// withUserHeader names the user in a call that only operators may make.
func withUserHeader(ctx context.Context, method string) context.Context {
	if !needsAdmin(method) {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, userHeader, cmp.Or(fs.OperatorOf(ctx).User, ownUser()))
}

// withOperator attaches the origin of such a call to its context, which has the caller already.
func withOperator(ctx context.Context, method string) context.Context {
	if !needsAdmin(method) {
		return ctx
	}
	o := fs.Operator{Certificate: fs.CallerOf(ctx).Owner.Name}
	if p, ok := peer.FromContext(ctx); ok && p.Addr != nil {
		o.Peer = p.Addr.String()
	}
	if names := metadata.ValueFromIncomingContext(ctx, userHeader); len(names) > 0 {
		o.User = names[0][:min(len(names[0]), fs.ActorNameMax)]
	}
	return fs.WithOperator(ctx, o)
}
