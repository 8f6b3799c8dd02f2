package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"

	"dfs/blob/catalog"
	"dfs/cluster"
	"dfs/cluster/pki"
	"dfs/cluster/rpcerr"
	"dfs/fs"
)

// allowed repeats the access rules by hand, so that nobody changes them by accident.
var allowed = map[pki.Role]string{
	pki.RoleNode: `
		/dfs.meta.v1.History/Note /dfs.meta.v1.History/Read
		/dfs.meta.v1.Backups/Note /dfs.meta.v1.Machines/List /dfs.meta.v1.Machines/Report /dfs.meta.v1.Cluster/RevokedCertificates
		/dfs.cluster.v1.Cluster/Hello /dfs.cluster.v1.Cluster/Promise
		/dfs.cluster.v1.Certificates/Renew /dfs.meta.v1.DiskUsage/Count /dfs.meta.v1.Mirrors/Delta /dfs.meta.v1.Pieces/Send
		/dfs.meta.v1.Cluster/DumpMetadata /dfs.meta.v1.Cluster/AccountSecrets
		/dfs.meta.v1.Cluster/Join /dfs.meta.v1.Cluster/GiveUpReplicas /dfs.meta.v1.Cluster/Status /dfs.meta.v1.Cluster/RedeemToken /dfs.meta.v1.Mounts/Flush
		/dfs.meta.v1.Cluster/Removal /dfs.meta.v1.Cluster/Transactions /dfs.meta.v1.Cluster/Transaction /dfs.meta.v1.Cluster/Raft
		/dfs.meta.v1.Cluster/Explain /dfs.meta.v1.Cluster/Locks /dfs.meta.v1.Cluster/Quotas /dfs.meta.v1.Cluster/Snapshots
		/grpc.health.v1.Health/Check /grpc.health.v1.Health/List /grpc.health.v1.Health/Watch
		/dfs.meta.v1.Meta/Commit /dfs.meta.v1.Meta/Abort /dfs.meta.v1.Meta/Lookup /dfs.meta.v1.Meta/Getattr
		/dfs.meta.v1.Meta/Readdir /dfs.meta.v1.Meta/Readlink /dfs.meta.v1.Meta/Layout /dfs.meta.v1.Meta/Getxattr
		/dfs.meta.v1.Meta/Listxattr /dfs.meta.v1.Meta/Statfs /dfs.meta.v1.Meta/OpenSession /dfs.meta.v1.Meta/CloseSession
		/dfs.meta.v1.Meta/Attach /dfs.meta.v1.Meta/Pin /dfs.meta.v1.Meta/AllocInos /dfs.meta.v1.Meta/Lock /dfs.meta.v1.Meta/Room
		/dfs.meta.v1.Writers/Check
		/dfs.blob.v1.Blobs/Stage /dfs.blob.v1.Blobs/Get /dfs.blob.v1.Blobs/Usage
		/dfs.blob.v1.Chain/Announce /dfs.blob.v1.Chain/Stage /dfs.blob.v1.Chain/Fetch /dfs.blob.v1.Work/Do
		/dfs.blob.v1.Blobs/Commit /dfs.blob.v1.Blobs/Drop /dfs.blob.v1.Blobs/Delete /dfs.blob.v1.Blobs/Compress /dfs.blob.v1.Blobs/List
		/dfs.blob.v1.Catalog/Judge /dfs.blob.v1.Catalog/Expected /dfs.blob.v1.Catalog/Blob /dfs.blob.v1.Catalog/Committed
		/dfs.blob.v1.Catalog/MayStage /dfs.blob.v1.Catalog/MayGet /dfs.blob.v1.Catalog/Overview /dfs.meta.v1.Anchors/Set`,
	pki.RoleMount: `
		/dfs.meta.v1.Backups/Note /dfs.meta.v1.Machines/List /dfs.meta.v1.Cluster/RevokedCertificates
		/dfs.cluster.v1.Certificates/Renew /dfs.meta.v1.DiskUsage/Count /dfs.meta.v1.Mirrors/Delta /dfs.meta.v1.Pieces/Send
		/dfs.meta.v1.Cluster/Status /dfs.meta.v1.Cluster/Watch /dfs.meta.v1.Cluster/DumpMetadata /dfs.meta.v1.Cluster/AccountSecrets
		/grpc.health.v1.Health/Check /grpc.health.v1.Health/List /grpc.health.v1.Health/Watch
		/dfs.meta.v1.Meta/Commit /dfs.meta.v1.Meta/Abort /dfs.meta.v1.Meta/Lookup /dfs.meta.v1.Meta/Getattr
		/dfs.meta.v1.Meta/Readdir /dfs.meta.v1.Meta/Readlink /dfs.meta.v1.Meta/Layout /dfs.meta.v1.Meta/Getxattr
		/dfs.meta.v1.Meta/Listxattr /dfs.meta.v1.Meta/Statfs /dfs.meta.v1.Meta/OpenSession /dfs.meta.v1.Meta/CloseSession
		/dfs.meta.v1.Meta/Attach /dfs.meta.v1.Meta/Pin /dfs.meta.v1.Meta/AllocInos /dfs.meta.v1.Meta/Lock /dfs.meta.v1.Meta/Room
		/dfs.meta.v1.Writers/Check
		/dfs.blob.v1.Blobs/Stage /dfs.blob.v1.Blobs/Get /dfs.blob.v1.Blobs/Usage
		/dfs.blob.v1.Chain/Announce /dfs.blob.v1.Chain/Stage`,
	pki.RoleAdmin: `
		/dfs.meta.v1.History/Note /dfs.meta.v1.History/Read
		/dfs.cluster.v1.Certificates/Renew /dfs.meta.v1.DiskUsage/Count
		/dfs.meta.v1.Cluster/PutToken /dfs.meta.v1.Cluster/Tokens /dfs.meta.v1.Cluster/RevokeToken
		/dfs.meta.v1.Cluster/PutAccount /dfs.meta.v1.Cluster/ResetAccount /dfs.meta.v1.Cluster/RemoveAccount /dfs.meta.v1.Cluster/Accounts
		/dfs.meta.v1.Cluster/RevokeCertificate /dfs.meta.v1.Cluster/RestoreCertificate /dfs.meta.v1.Cluster/RevokedCertificates
		/dfs.meta.v1.Cluster/Status /dfs.meta.v1.Cluster/Transactions /dfs.meta.v1.Cluster/Transaction
		/dfs.meta.v1.Cluster/Removal /dfs.meta.v1.Cluster/RemoveNode /dfs.meta.v1.Cluster/DrainNode /dfs.meta.v1.Cluster/Scrub /dfs.meta.v1.Cluster/ChangeDisk /dfs.meta.v1.Cluster/Recover
		/dfs.meta.v1.Cluster/SetQuota /dfs.meta.v1.Cluster/RemoveQuota /dfs.meta.v1.Cluster/Quotas /dfs.meta.v1.Cluster/SetPolicy
		/dfs.meta.v1.Cluster/CreateSnapshot /dfs.meta.v1.Cluster/RemoveSnapshot /dfs.meta.v1.Cluster/Snapshots
		/dfs.meta.v1.Cluster/ScheduleSnapshots /dfs.meta.v1.Cluster/SnapshotDiff /dfs.meta.v1.Holds/Set /dfs.meta.v1.Documents/Get /dfs.meta.v1.Documents/Put
		/dfs.meta.v1.Cluster/Raft /dfs.meta.v1.Cluster/Explain /dfs.meta.v1.Cluster/Locks /dfs.meta.v1.Meta/Getattr
		/dfs.meta.v1.Meta/Lookup /dfs.meta.v1.Meta/Readdir
		/dfs.meta.v1.Cluster/Watch /dfs.meta.v1.Cluster/Blobs /dfs.meta.v1.Cluster/CheckMetadata
		/dfs.meta.v1.Cluster/GiveUpReplicas /dfs.blob.v1.Blobs/List /dfs.meta.v1.Repair/Set
		/dfs.meta.v1.Mirrors/Get /dfs.meta.v1.Mirrors/Set /dfs.meta.v1.Backups/Unwatch
		/dfs.meta.v1.Machines/List /dfs.meta.v1.Machines/Add /dfs.meta.v1.Machines/SetGateway
		/dfs.meta.v1.Restraints/SetRateLimit /dfs.meta.v1.Restraints/EndSession
		/grpc.health.v1.Health/Check /grpc.health.v1.Health/List /grpc.health.v1.Health/Watch`,
}

// tlsNode opens a node on loopback, with TLS or without, and returns it with the authority's
// directory.
func tlsNode(t *testing.T, secure bool) (*Node, string) {
	t.Helper()
	ca := filepath.Join(t.TempDir(), "ca")
	cfg := Config{
		Name: "n1", Dir: filepath.Join(t.TempDir(), "data"), Listen: "127.0.0.1:0", Gossip: "127.0.0.1:0",
		HTTP: "off", Metrics: "off",
		Voters: 3, Replicas: 3, Placement: "weighted", GarbageGrace: time.Second,
		ReplaceAfter: time.Minute, SweepInterval: time.Second,
		SessionTimeout: time.Minute, // the tests open sessions that send no keepalives
	}
	cfg.Log.Level, cfg.Log.Format = "info", "text"
	if err := errors.Join(pki.InitCA(ca), pki.Issue(ca, filepath.Join(ca, "n1"), pki.Request{Role: pki.RoleNode,
		Name: "n1"})); err != nil {
		t.Fatal(err)
	}
	if secure {
		cfg.TLS.Dir = filepath.Join(ca, "n1")
	}
	if err := cfg.Validate(); err != nil {
		t.Fatal(err)
	}
	n, err := Open(t.Context(), cfg, Deps{Version: "test", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
	return n, ca
}

// client returns a connection to n with a certificate for a role, or without one ("").
func client(t *testing.T, n *Node, ca string, role pki.Role) *grpc.ClientConn {
	t.Helper()
	cfg := cluster.DialerConfig{}
	if role != "" {
		dir := filepath.Join(t.TempDir(), "x")
		if err := pki.Issue(ca, dir, pki.Request{Role: role, Name: "x"}); err != nil {
			t.Fatal(err)
		}
		files, err := pki.FilesIn(dir, role)
		if err != nil {
			t.Fatal(err)
		}
		if cfg.TLS, err = pki.Open(files, role, nil); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cfg.TLS.Close() }) // it never fails
	}
	d := cluster.NewDialer(cfg)
	t.Cleanup(func() {
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	})
	conn, err := d.DialGRPC(n.Addr())
	if err != nil {
		t.Fatal(err)
	}
	return conn
}

// raw is a codec that sends bytes unchanged.
type raw struct{}

func (raw) Name() string                       { return "proto" }
func (raw) Marshal(v any) ([]byte, error)      { return *v.(*[]byte), nil }
func (raw) Unmarshal(data []byte, v any) error { *v.(*[]byte) = slices.Clone(data); return nil }

// call calls any method, unary or streaming, with one message and returns its error. A stream that
// stays open ends with the deadline.
func call(t *testing.T, conn *grpc.ClientConn, method string, message []byte) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	s, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method, grpc.ForceCodec(raw{}))
	if err != nil {
		return err
	}
	_ = s.SendMsg(&message) // a refusal may be faster; RecvMsg returns it
	_ = s.CloseSend()       // likewise
	var reply []byte
	return s.RecvMsg(&reply)
}

// methods returns all methods that a node serves.
func methods(n *Node) []string {
	var all []string
	for service, info := range n.grpc.GetServiceInfo() {
		for _, m := range info.Methods {
			all = append(all, fmt.Sprintf("/%s/%s", service, m.Name))
		}
	}
	slices.Sort(all)
	return all
}

func refused(err error) bool {
	return status.Code(err) == codes.PermissionDenied && errors.Is(rpcerr.FromStatus(err), fs.ErrPermission)
}

// reached reports whether a call has reached the service behind the access rules. The service may
// still return an error, which has details: the node does not lead yet. It does not implement all
// of the health service.
func reached(err error) bool {
	code := status.Code(err)
	return (code != codes.Unavailable || len(status.Convert(err).Details()) > 0) && (code != codes.Unimplemented ||
		strings.HasPrefix(status.Convert(err).Message(), "method "))
}

func TestEveryRPC_IsAllowedOnlyForItsRoles(t *testing.T) {
	n, ca := tlsNode(t, true)
	all := methods(n)
	if len(all) < 30 {
		t.Fatalf("only %d methods are served", len(all))
	}
	for role := range allowed {
		conn, may := client(t, n, ca, role), strings.Fields(allowed[role])
		for _, method := range all {
			err := call(t, conn, method, nil)
			if refused(err) == slices.Contains(may, method) || !reached(err) {
				t.Errorf("%s as %s: %v", method, role, err)
			}
		}
		for _, method := range may {
			if !slices.Contains(all, method) {
				t.Errorf("%s is not served", method)
			}
		}
	}
	// Accounts are for HTTP.
	if err := call(t, client(t, n, ca, pki.RoleAccount), "/dfs.meta.v1.Cluster/Status",
		nil); status.Code(err) != codes.Unavailable || !strings.Contains(err.Error(), "does not allow grpc") {
		t.Errorf("the certificate of an account opens a connection: %v", err)
	}
	// Without a certificate there is no connection.
	conn := client(t, n, ca, "")
	for _, method := range all {
		if err := call(t, conn, method, nil); status.Code(err) != codes.Unavailable ||
			!strings.Contains(err.Error(), "speaks TLS only") {
			t.Errorf("%s as nobody: %v", method, err)
		}
	}
}

// Every method needs a rule: one that is missing in cluster's table is refused for everybody.
func TestEveryRPC_HasAnAccessRule(t *testing.T) {
	n, _ := tlsNode(t, false)
	ruled := strings.Fields(allowed[pki.RoleNode] + allowed[pki.RoleMount] + allowed[pki.RoleAdmin])
	for _, method := range methods(n) {
		if !slices.Contains(ruled, method) {
			t.Errorf("nobody may call %s: add it to the table in cluster/internal/rpc/roles.go, and here", method)
		}
	}
}

func TestPlaintext_HasNoRoles(t *testing.T) {
	n, ca := tlsNode(t, false)
	conn := client(t, n, ca, "")
	for _, method := range methods(n) {
		if err := call(t, conn, method, nil); refused(err) || !reached(err) {
			t.Errorf("%s: %v", method, err)
		}
	}
}

// The keepers' sessions are never fenced and take precedence over all writers, so a mount must not
// use them.
func TestMount_CannotStageAsAKeeper(t *testing.T) {
	const keeper = ^fs.SessionID(0)
	if !catalog.IsReserved(keeper) {
		t.Fatal("that is no keeper's session")
	}
	n, ca := tlsNode(t, true)
	for _, c := range []struct {
		role    pki.Role
		session fs.SessionID
		refused bool
	}{{pki.RoleMount, keeper, true}, {pki.RoleMount, 7, false}, {pki.RoleNode, keeper, false}} {
		tx := protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.VarintType), uint64(c.session))
		request := protowire.AppendBytes(protowire.AppendTag(nil, 1, protowire.BytesType), tx)
		request = protowire.AppendBytes(protowire.AppendTag(request, 2, protowire.BytesType), tx) // the blob id
		if err := call(t, client(t, n, ca, c.role), "/dfs.blob.v1.Blobs/Stage", request); err == nil ||
			refused(err) != c.refused {
			t.Errorf("session %d as %s: %v", c.session, c.role, err)
		}
	}
}
