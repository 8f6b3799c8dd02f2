package node

import (
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"dfs/cluster"
	"dfs/cmd/dfsmount/mount"
	"dfs/fs"
	"dfs/raftmeta/metarpc"
	"dfs/test/must"
)

func TestDiskUsage_FlushesMountsAndKeepsToTheCertificate(t *testing.T) {
	t.Parallel()
	w := newBoundWorld(t)
	ctx, dir := t.Context(), w.issue("writer", fs.Scope{})
	w.write(w.mount(dir, mount.Config{}).FS, w.in, "unflushed", pattern(1000, 3))
	whole, _ := w.rpc(dir)
	u, err := whole.DiskUsage(ctx, fs.DiskUsageRequest{Depth: 1, Limit: 1, Flush: true})
	if err != nil || len(u.Top.Entries) != 1 || u.Top.Entries[0].Name != "in" || u.Top.Entries[0].ApparentBytes != 105_096 ||
		u.Top.More != 1 || u.Top.Rest.Bytes != 100_352 {
		t.Fatalf("%+v, %v", u, err)
	}
	bound, _ := w.rpc(w.issue("bob", fs.Scope{Subtree: "/in"}))
	if u, err := bound.DiskUsage(ctx, fs.DiskUsageRequest{}); err != nil || u.Top.Files != 2 {
		t.Errorf("the subtree: %+v, %v", u, err)
	}
	for _, r := range []fs.DiskUsageRequest{{Path: "/secret"}, {Dir: w.outside}, {Flush: true}} {
		if _, err := bound.DiskUsage(ctx, r); !errors.Is(err, fs.ErrAccess) {
			t.Errorf("%+v: %v", r, err)
		}
	}
}

func TestDiskUsage_PassesOverANodeOfAnOlderVersion(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server, older := grpc.NewServer(), listener.Addr().String()
	go server.Serve(listener) // until Stop
	defer server.Stop()
	conn, err := grpc.NewClient(older, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	dialer := cluster.NewDialer(cluster.DialerConfig{})
	defer dialer.Close()
	count := func(peers ...string) error {
		c, err := metarpc.NewClient(metarpc.Config{Peers: peers, Dial: func(addr string) (grpc.ClientConnInterface, error) {
			if addr == older {
				return conn, nil
			}
			return dialer.DialGRPC(addr)
		}})
		if err != nil {
			return err
		}
		defer c.Close()
		_, err = c.DiskUsage(t.Context(), fs.DiskUsageRequest{})
		return err
	}
	if err := count(older); !errors.Is(err, fs.ErrNotSupported) || !strings.Contains(err.Error(), older+" runs an older") {
		t.Errorf("with only the older node: %v", err)
	}
	n := startNode(t, "n1", "", func(*Node) {})
	must.Eventually(t, time.Minute, func() error { return count(older, n.Addr()) }) // the newer node replies
}
