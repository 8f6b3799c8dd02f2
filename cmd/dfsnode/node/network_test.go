package node

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"dfs/cmd/dfsnode/node/internal/datadir"
	"dfs/cmd/internal/config"
	"dfs/test/must"
)

// namesAt returns a lookup by which all names have one address.
func namesAt(ip string) lookupFunc {
	return func(_ context.Context, host string) ([]netip.Addr, error) {
		if own, err := netip.ParseAddr(host); err == nil {
			return []netip.Addr{own}, nil
		}
		return []netip.Addr{netip.MustParseAddr(ip)}, nil
	}
}

func TestStart_WaitsForTheNameService(t *testing.T) {
	for name, c := range map[string]struct {
		err             *net.DNSError
		isMember, waits bool
	}{
		"no name server":             {&net.DNSError{IsTimeout: true}, false, true},
		"a member's name is gone":    {&net.DNSError{IsNotFound: true}, true, true},
		"a new node's name is wrong": {&net.DNSError{IsNotFound: true}, false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			o, back := &config.Node{Dir: t.TempDir(), Listen: "a.test"}, time.Now().Add(time.Hour)
			if c.isMember {
				must.Succeed(t, os.Mkdir(filepath.Join(o.Dir, datadir.Meta), 0o700))
			}
			_, err := awaitAddresses(t.Context(), o, func(ctx context.Context, host string) ([]netip.Addr, error) {
				if time.Now().Before(back) {
					return nil, c.err
				}
				return namesAt("10.0.0.1")(ctx, host)
			}, slog.New(slog.DiscardHandler))
			if (err == nil) != c.waits {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestAdvertisedNameOnLoopback_IsReplacedByTheListeningAddress(t *testing.T) {
	for _, c := range []struct{ listen, name, ip, rpc, gossip string }{
		{"10.0.0.1", "a", "127.0.1.1", "10.0.0.1:7400", "10.0.0.1:7401"},
		{"10.0.0.1", "a", "10.0.0.7", "a:7400", "a:7401"},
		{"127.0.1.1", "a", "127.0.1.1", "a:7400", "a:7401"},
		{"10.0.0.1", "localhost", "127.0.0.1", "localhost:7400", "localhost:7401"},
		{"0.0.0.0", "a", "127.0.1.1", "a:7400", "127.0.0.1:7401"}, // without --join, no other address is known
	} {
		o := &config.Node{Dir: t.TempDir(), Listen: c.listen, Advertise: c.name}
		a, err := awaitAddresses(t.Context(), o, namesAt(c.ip), slog.New(slog.DiscardHandler))
		if err != nil || a.advertise != c.rpc || a.advertiseGossip != c.gossip {
			t.Errorf("%+v: got %+v, %v", c, a, err)
		}
	}
}

func TestNameOfThisMachine_DoesNotHideDeadNameServers(t *testing.T) {
	lookup := func(_ context.Context, host string) ([]netip.Addr, error) {
		if ip, ok := map[string]string{"debian": "127.0.1.1", "own": "10.0.0.1", "other": "10.0.0.2"}[host]; ok {
			return []netip.Addr{netip.MustParseAddr(ip)}, nil
		}
		return nil, &net.DNSError{Name: host, IsNotFound: host == "former"}
	}
	for _, c := range []struct {
		uses, join string
		works      bool
	}{
		{"10.0.0.1", "debian:1 silent:1", false},
		{"10.0.0.1", "own:1 silent:1", false},
		{"10.0.0.1", "debian:1 former:1", false},
		{"10.0.0.1", "former:1", false},
		{"10.0.0.1", "debian:1 silent:1 former:1 other:1", true},
		{"10.0.0.1", "own:1 former:1", true},
		{"10.0.0.1", "debian:1", true},
		{"10.0.0.1", "", true},
		{"127.0.0.1", "debian:1 former:1", true},
		{"127.0.0.1", "debian:1 silent:1", false},
	} {
		err := checkJoinNames(t.Context(), strings.Fields(c.join), []netip.Addr{netip.MustParseAddr(c.uses)}, lookup)
		if (err == nil) != c.works {
			t.Errorf("a node at %s with --join %s: %v", c.uses, c.join, err)
		}
	}
}
