package httpserver

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"testing"

	"dfs/cluster/internal/clustertest"
	"dfs/fs"
)

func TestLocalUser_IsTheUserWhoSentTheRequest(t *testing.T) {
	ln, err := Listen(t.Context(), "127.0.0.1:0", false, nil, "--http", nil)
	if err != nil {
		t.Fatal(err)
	}
	srv := New(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if uid, local, err := LocalUser(r); err != nil || !local || int(uid) != os.Geteuid() {
			t.Errorf("from %s: user %d, local %v, %v", r.RemoteAddr, uid, local, err)
		}
	}), nil)
	served := make(chan error)
	go func() { served <- srv.Serve(ln) }()
	t.Cleanup(func() {
		if err := srv.Close(); err != nil {
			t.Error(err)
		}
		<-served
	})
	send := func(t *testing.T, from string) {
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
		transport := &http.Transport{DialContext: dialer.DialContext}
		defer transport.CloseIdleConnections()
		for range 2 { // over one connection
			resp, err := (&http.Client{Transport: transport}).Get(fmt.Sprintf("http://%s/", ln.Addr()))
			if err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()
		}
	}
	t.Run("from loopback", func(t *testing.T) { send(t, "127.0.0.1") })
	// Linux lets a socket connect to loopback even if it is bound to another address of the
	// machine.
	t.Run("from another address", func(t *testing.T) { send(t, clustertest.LocalAddress(t)) })
}

// A connection is remote only if it certainly comes from another machine.
func TestIsRemote(t *testing.T) {
	for _, c := range []struct {
		here, there string
		remote      bool
	}{
		{"10.0.0.1", "10.0.0.2", true}, {"10.0.0.1", "10.0.0.1", false}, {"127.0.0.1", "127.0.0.1", false},
		{"127.0.0.1", "::ffff:127.0.0.1", false}, {"::1", "::1", false},
		{"127.0.0.1", "10.0.0.1", false}, {"::1", "2001:db8::1", false},
		{"10.0.0.1", "127.0.0.1", false}, {"10.0.0.1", clustertest.LocalAddress(t), false},
	} {
		if remote := isRemote(netip.MustParseAddr(c.here), netip.MustParseAddr(c.there)); remote != c.remote {
			t.Errorf("from %s to %s: remote %v", c.there, c.here, remote)
		}
	}
}

func TestLocalUser_UnknownUserIsAnError(t *testing.T) {
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	if _, local, err := LocalUser(r); !local || !errors.Is(err, fs.ErrPermission) {
		t.Errorf("on an unknown connection: local %v, %v", local, err)
	}
}
