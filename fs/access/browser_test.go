package access

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"dfs/test/must"
)

func TestNameInThePublicDNS_NeedsAnAccountOnEveryAddress(t *testing.T) {
	own := must.Get(os.Hostname())
	for host, want := range map[string]struct{ onLoopback, elsewhere bool }{
		"localhost:7480": {true, true}, "10.0.0.1:7480": {true, true}, "[fd00::1]": {true, true},
		"a:7480": {false, true}, "a.LOCAL": {false, true}, "a.lab.internal": {false, true}, own: {own == "localhost", true},
		"page.example:7480": {}, own + ".page.example": {}, "a.local.page.example": {}, "page.example.": {},
	} {
		for ip, want := range map[string]bool{"127.0.0.1": want.onLoopback, "10.0.0.1": want.elsewhere} {
			ctx := context.WithValue(t.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.ParseIP(ip)})
			r := httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil)
			r.Host = host
			if _, err := new(Login).Account(r); (err == nil) != want {
				t.Errorf("the host %s at %s: %v", host, ip, err)
			}
		}
	}
}
