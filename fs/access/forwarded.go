package access

import (
	"net/http"
	"slices"
	"strings"
)

// IsForwarded reports whether a request has a header that proxies add. The user and the certificate
// of its connection are then those of the proxy, and say nothing about the sender.
func IsForwarded(r *http.Request) bool {
	for name := range r.Header {
		if IsProxyHeader(name) {
			return true
		}
	}
	return false
}

// IsProxyHeader takes a name in the form of http.CanonicalHeaderKey.
func IsProxyHeader(name string) bool {
	return strings.HasPrefix(name, "X-Forwarded-") || slices.Contains([]string{"Forwarded", "Via", "X-Real-Ip"}, name)
}
