package s3server

import (
	"errors"
	"net/netip"
	"strings"

	"github.com/gofiber/fiber/v3"

	"dfs/fs"
	"dfs/fs/access"
)

// In virtual-host style, the bucket is in the name of the host: BUCKET.DOMAIN. The library moves it
// into the path, after screen has run.

// host is what the Host header of a request says about its bucket.
type host struct {
	bucket string // "": path style
	// guess is the first label of a name that is not under the server's domain. The client may mean it
	// as a bucket. It is empty if the path begins with the same name.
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
	if strings.HasPrefix(c.Path()+"/", "/"+first+"/") {
		return host{}, nil
	}
	return host{guess: first}, nil
}

// checkStyle refuses a request that may be in virtual-host style under another domain. In path style, it
// would read, replace or delete an object of another bucket, or get a listing without any key.
func (t *tree) checkStyle(h host) error {
	if !isBucket(h.guess) {
		return nil
	}
	x, err := t.Resolve(t.life, pathTo(h.guess), true)
	if access.LeadsNowhere(err) || errors.Is(err, fs.ErrAccess) {
		return nil
	}
	if err != nil || !x.Attr.IsDir() {
		return err
	}
	return invalidRequest("The name of the host begins with the bucket " + h.guess +
		". Start the server with --domain and its own name, or use path style with another name")
}
