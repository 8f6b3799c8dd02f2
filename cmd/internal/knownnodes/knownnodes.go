// Package knownnodes keeps two files beside a machine's certificates. One has the addresses of the
// cluster's nodes, so the machine finds the cluster even if its configured nodes are down or were
// replaced. The other has the revoked names, so the machine refuses nodes that were removed.
package knownnodes

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"dfs/cluster"
	"dfs/fs/durable"
	"dfs/fs/textfile"
)

// File has one address in each line: the members of the cluster, and then those that the settings name.
const File = "nodes"

// Save replaces the file in dir, unless it is up to date.
func Save(dir string, members, named []string) error {
	all := union(slices.Sorted(slices.Values(members)), named)
	if slices.Equal(all, load(dir)) {
		return nil
	}
	if err := durable.WriteFile(filepath.Join(dir, File), []byte(strings.Join(all, "\n")+"\n"), 0o644); err != nil {
		return fmt.Errorf("save the addresses of the nodes: %w", err)
	}
	return nil
}

// With returns the known addresses and the named ones. If it knows none of the named ones, it returns only
// those: they may belong to another cluster with the same authority.
func With(dir string, named []string) []string {
	known := load(dir)
	if countIn(known, named) == 0 {
		return named
	}
	return union(known, named)
}

// load returns nil if the file is missing or damaged. The next Save mends that.
func load(dir string) []string {
	if dir == "" {
		return nil
	}
	text, err := textfile.Read(filepath.Join(dir, File))
	if err != nil {
		return nil
	}
	addrs, err := cluster.ParseAddrs(strings.Join(strings.Fields(string(text)), ","), cluster.PortRPC)
	if err != nil {
		return nil
	}
	return addrs
}

// countIn returns how many of some addresses are in a list.
func countIn(list, addrs []string) (n int) {
	for _, addr := range addrs {
		if slices.Contains(list, addr) {
			n++
		}
	}
	return n
}

func union(first, second []string) []string {
	for _, addr := range second {
		if !slices.Contains(first, addr) {
			first = append(first, addr)
		}
	}
	return first
}
