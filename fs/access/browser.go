package access

import (
	"net"
	"net/http"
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

// HasLocalHost protects the loopback address against DNS rebinding. A web page can make its own
// host name resolve to 127.0.0.1, and the browser then takes this server for the origin of the
// page. So requests to loopback must be for "localhost" or an IP address.
func HasLocalHost(r *http.Request) bool {
	local, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	if !ok || !local.IP.IsLoopback() {
		return true
	}
	host, _, err := net.SplitHostPort(r.Host)
	if err != nil {
		host = strings.Trim(r.Host, "[]")
	}
	return host == "localhost" || net.ParseIP(host) != nil
}
