package s3server

import (
	"context"
	"net/netip"
	"strings"

	"github.com/gofiber/fiber/v3"
)

// In virtual-host style, the bucket is in the name of the host: BUCKET.DOMAIN. The library moves it
// into the path, after screen has run.

// host is what the Host header of a request says about its bucket.
type host struct {
	bucket string // "": path style
	// guess is the first label of a name that is not under the server's domain. The client may mean it
	// as a bucket.
	guess string
}

func hostOf(c fiber.Ctx, domain string) (host, error) {
	name := string(c.Request().Host()) // in lower case
	if bucket, rest, found := strings.Cut(name, "."+domain); found && bucket != "" {
		if rest = strings.TrimPrefix(rest, "."); rest != "" && rest[0] != ':' { // the library would see a bucket
			return host{}, invalidRequest("The name of the host has the server's --domain in its middle. Use another name")
		}
		return host{bucket: bucket}, nil
	}
	name, _, _ = strings.Cut(name, ":")
	first, _, several := strings.Cut(name, ".")
	if _, err := netip.ParseAddr(name); err == nil || !several || strings.TrimSuffix(name, ".") == domain {
		return host{}, nil
	}
	listsObjects := c.Query("list-type") != "" || c.Query("encoding-type") != ""
	if c.Path() == "/" && listsObjects { // the client would take the list of buckets for an empty bucket
		return host{}, invalidRequest("The request names no bucket. Start the server with --domain, or use path style")
	}
	return host{guess: first}, nil
}

// checkStyle refuses to create a bucket if the request looks like an upload in virtual-host style
// under another domain. Only the server's domain can tell the two apart. A bucket that exists may be
// created again: some clients do that before each upload.
func (f *files) checkStyle(ctx context.Context, bucket string) error {
	guess := extrasOf(ctx).host.guess
	if guess == "" {
		return nil
	}
	if _, _, err := f.bucket(ctx, guess); err != nil {
		return nil
	}
	if _, _, err := f.bucket(ctx, bucket); err == nil {
		return nil
	}
	return invalidRequest("The name of the host begins with the bucket " + guess +
		". Start the server with --domain and its own name, or use path style with another name")
}
