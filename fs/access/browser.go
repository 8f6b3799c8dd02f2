package access

import (
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
)

// A browser sends requests for any web page that it shows, with the passwords that it knows, and from
// the machine of its user. The functions in this file tell whether a page of somebody else may be the
// reason for a request.

var origins = http.NewCrossOriginProtection()

// SameOrigin returns an error if a browser has sent the request for a page of another origin. That
// includes reads, which http.CrossOriginProtection would allow: a page could not read the reply,
// but could show it or measure its size.
func SameOrigin(r *http.Request) error {
	change := r.WithContext(r.Context())
	change.Method = http.MethodPost
	return origins.Check(change)
}

// HasLocalHost protects a port against DNS rebinding. A web page can make its own host name resolve
// to the address of this server, and the browser then takes the server for the origin of the page.
// So a request must be for an IP address or "localhost". Beyond loopback it may also be for this
// machine's host name, or for a name that nobody can own in the public DNS.
func HasLocalHost(r *http.Request) bool {
	local, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	if !ok {
		return true
	}
	host, _, err := net.SplitHostPort(r.Host)
	if err != nil {
		host = strings.Trim(r.Host, "[]")
	}
	return host == "localhost" || net.ParseIP(host) != nil || !local.IP.IsLoopback() && isPrivateName(host)
}

// privateDomains are reserved for local networks.
var privateDomains = []string{".local", ".internal", ".home.arpa"}

func isPrivateName(host string) bool {
	host = strings.ToLower(host)
	isBelow := func(domain string) bool { return strings.HasSuffix(host, domain) }
	if !strings.Contains(host, ".") || slices.ContainsFunc(privateDomains, isBelow) {
		return true
	}
	own, err := os.Hostname()
	return err == nil && strings.EqualFold(host, own)
}
