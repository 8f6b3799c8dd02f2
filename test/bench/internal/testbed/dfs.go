package testbed

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"dfs/fs"
)

// DFS is a build of dfs, with default options.
type DFS struct {
	Programs string // directory with dfsnode, dfsmount and dfs
	TLS      bool
}

// founders is how many nodes form the cluster. The others join it.
const founders = 3

// Available returns nil if the programs exist.
func (d DFS) Available() error {
	for _, name := range []string{"dfsnode", "dfsmount", "dfs"} {
		if _, err := exec.LookPath(d.program(name)); err != nil {
			return fmt.Errorf("%w; \"make build\" makes the programs", err)
		}
	}
	return nil
}

func (d DFS) program(name string) string { return filepath.Join(d.Programs, name) }

func (DFS) ports() []int { return []int{7400} }

func (DFS) seeds(c *Cluster) string { return strings.Join(c.net.addresses()[:founders], ",") }

// security returns the option for the holder of a certificate.
func (d DFS) security(c *Cluster, holder string) string {
	if !d.TLS {
		return "--insecure"
	}
	return "--tls-dir=" + filepath.Join(c.path("ca"), holder)
}

func (d DFS) serve(ctx context.Context, c *Cluster) error {
	if err := d.issueCertificates(c); err != nil {
		return err
	}
	for node, address := range c.net.addresses() {
		name := fmt.Sprint("n", node)
		argv := []string{d.program("dfsnode"), d.security(c, name), "--name", name, "--dir", c.path(name),
			"--listen", address + ":7400", "--http", "off", "--metrics", "off", "--join", d.seeds(c)}
		if node < founders {
			argv = append(argv, "--bootstrap-expect", fmt.Sprint(founders))
		}
		if _, err := c.startServer(node, name, argv...); err != nil {
			return err
		}
	}
	for node, p := range c.servers {
		if err := p.await(ctx, func() error { return d.seesAllNodes(c, node) }); err != nil {
			return err
		}
	}
	return nil
}

func (d DFS) issueCertificates(c *Cluster) error {
	if !d.TLS {
		return nil
	}
	commands := [][]string{{"init"}, {"issue", "--role", "mount"}}
	for node, address := range c.net.addresses() {
		commands = append(commands, []string{"issue", "--role", "node", "--name", fmt.Sprint("n", node), "--host", address})
	}
	for _, args := range commands {
		if _, err := output(slices.Concat([]string{d.program("dfs"), "ca"}, args, []string{"--dir", c.path("ca")})...); err != nil {
			return err
		}
	}
	return nil
}

// seesAllNodes returns nil if a node knows the leader, and knows that all nodes can store data.
func (d DFS) seesAllNodes(c *Cluster, node int) error {
	out, err := output(c.net.onNode(node, d.program("dfs"), "status", "--json", "--addr", c.net.address(node),
		d.security(c, fmt.Sprint("n", node)))...)
	if err != nil {
		return err
	}
	var status fs.Status
	if err := json.Unmarshal([]byte(out), &status); err != nil {
		return fmt.Errorf("dfs status --json: %w", err)
	}
	ready := 0
	for _, n := range status.Nodes {
		if n.Member && n.Storing && n.State == fs.NodeAlive {
			ready++
		}
	}
	if !status.Quorum || ready < c.shape.Nodes {
		return fmt.Errorf("%d of %d nodes are ready; quorum: %t", ready, c.shape.Nodes, status.Quorum)
	}
	return nil
}

func (d DFS) mountCommand(c *Cluster, dir string) []string {
	return []string{d.program("dfsmount"), "--foreground", d.security(c, "mount"), d.seeds(c), dir}
}

// configure gives the new filesystem, which belongs to root, to the user who runs the benchmark.
func (DFS) configure(ctx context.Context, c *Cluster) error {
	if os.Geteuid() == 0 {
		return nil
	}
	if err := c.remount(ctx, 0, "-o", "no_default_permissions"); err != nil {
		return err
	}
	if err := os.Chown(c.Mounts()[0], os.Geteuid(), os.Getegid()); err != nil {
		return err
	}
	return c.remount(ctx, 0)
}
