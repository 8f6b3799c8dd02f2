package testbed

import (
	"context"
	"os"
)

// Loopback is go-fuse's example that passes each call on to a directory of the local disk. It has no
// servers, and shows what FUSE itself costs.
type Loopback struct{}

// Available returns nil: the example is built from a module that dfs needs anyway.
func (Loopback) Available() error { return nil }

func (Loopback) ports() []int { return nil }

func (Loopback) serve(_ context.Context, c *Cluster) error {
	if _, err := output("go", "build", "-o", c.path("loopback"), "github.com/hanwen/go-fuse/v2/example/loopback"); err != nil {
		return err
	}
	return os.Mkdir(c.path("files"), 0o755)
}

func (Loopback) mountCommand(c *Cluster, dir string) []string {
	return []string{c.path("loopback"), "-q", dir, c.path("files")}
}

func (Loopback) configure(context.Context, *Cluster) error { return nil }
