// Package cluster lets dfs processes find each other and talk.
//
//   - [Transport] is a node's listening port together with its [Dialer]. Raft, gRPC and enrolment
//     share the port; each connection starts with a short preamble that names its protocol. A mount
//     has only a Dialer.
//   - [Server] is the gRPC server. It checks what a caller's certificate allows, and limits the
//     memory that each caller can use.
//   - [Ring] gossips which nodes are alive and how loaded they are.
//   - [Bootstrap] makes machines that are started in any order found exactly one cluster.
//
// The code is in the packages below internal, which also document the methods of these types.
//
// Caveat: gossip only informs. Raft decides who is a member. DESIGN.md explains the protocols and
// their invariants.
package cluster

import (
	"context"

	"dfs/cluster/internal/bootstrap"
	"dfs/cluster/internal/gossip"
	"dfs/cluster/internal/rpc"
	"dfs/cluster/pki"
)

// Connections and calls; see package [rpc].
type (
	Config                 = rpc.Config
	Transport              = rpc.Transport
	DialerConfig           = rpc.DialerConfig
	Dialer                 = rpc.Dialer
	ServerConfig           = rpc.ServerConfig
	Server                 = rpc.Server
	Protocol               = rpc.Protocol
	StreamLayer[A ~string] = rpc.StreamLayer[A]
	EnrolRequest           = rpc.EnrolRequest
	Enroller               = rpc.Enroller
)

// Gossip; see package [gossip].
type (
	RingConfig = gossip.RingConfig
	Ring       = gossip.Ring
	Member     = gossip.Member
	Rejection  = gossip.Rejection
)

// Founding a cluster; see package [bootstrap].
type (
	BootstrapConfig = bootstrap.Config
	Bootstrap       = bootstrap.Bootstrap
	View            = bootstrap.View
	Outcome         = bootstrap.Outcome
	Proposal        = bootstrap.Proposal
	Founder         = bootstrap.Founder
	RefusalError    = bootstrap.RefusalError
	Verdict         = bootstrap.Verdict
)

// Constants of these packages.
const (
	ProtocolRaft   = rpc.ProtocolRaft
	ProtocolGRPC   = rpc.ProtocolGRPC
	ProtocolEnrol  = rpc.ProtocolEnrol
	ProtocolCalls  = rpc.ProtocolCalls
	MessageMax     = rpc.MessageMax
	ExpectMax      = gossip.ExpectMax
	VerdictLater   = bootstrap.VerdictLater
	VerdictBound   = bootstrap.VerdictBound
	VerdictMember  = bootstrap.VerdictMember
	VerdictInvalid = bootstrap.VerdictInvalid
)

// Listen opens a node's port; see [rpc.Listen].
func Listen(ctx context.Context, cfg Config) (*Transport, error) { return rpc.Listen(ctx, cfg) }

// ForOperator returns a context whose calls a node makes for an operator; see [rpc.ForOperator].
func ForOperator(ctx context.Context, name string) context.Context { return rpc.ForOperator(ctx, name) }

// AsOperator attributes calls to this process's user in the audit log; see [rpc.AsOperator].
func AsOperator(ctx context.Context) context.Context { return rpc.AsOperator(ctx) }

// RaftLayer returns the Raft side of a Transport; see [rpc.RaftLayer].
func RaftLayer[A ~string](t *Transport) StreamLayer[A] { return rpc.RaftLayer[A](t) }

// NewDialer returns a Dialer. The caller has to close it.
func NewDialer(cfg DialerConfig) *Dialer { return rpc.NewDialer(cfg) }

// NewServer returns a Server. The caller has to stop it.
func NewServer(cfg ServerConfig) *Server { return rpc.NewServer(cfg) }

// OpenRing starts gossip; see [gossip.OpenRing].
func OpenRing(ctx context.Context, cfg RingConfig) (*Ring, error) { return gossip.OpenRing(ctx, cfg) }

// NewBootstrap loads the promise that this node made before a restart, if there is one.
func NewBootstrap(cfg BootstrapConfig) (*Bootstrap, error) { return bootstrap.New(cfg) }

// Enrol asks the node at addr for a certificate for this machine; see [rpc.Enrol].
func Enrol(ctx context.Context, addr string, token pki.Token, r EnrolRequest) (*pki.Grant, error) {
	return rpc.Enrol(ctx, addr, token, r)
}

// RenewAt returns a [pki.Sign] that asks the nodes at addrs; see [rpc.RenewAt].
func RenewAt(d *Dialer, addrs func() []string) pki.Sign { return rpc.RenewAt(d, addrs) }

// SignBy returns a [pki.Sign] that prefers this machine's own issuer; see [rpc.SignBy].
func SignBy(issuer func() (*pki.Issuer, error), otherwise pki.Sign) pki.Sign {
	return rpc.SignBy(issuer, otherwise)
}
