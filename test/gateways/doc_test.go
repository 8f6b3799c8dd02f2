// Package gateways tests docs/samba-and-nfs.md: Debian's Samba and NFS-Ganesha export a mount on each of
// two gateways, with the configuration files of that page, and real clients use them.
//
// Every host is a network namespace. Each daemon also has its own mount and PID namespaces, so it
// finds its files at the usual paths, and changes nothing on this machine.
//
// Caveat: most tests use libnfs, which has no caches and does not recover its state. Only those in
// kernel_test.go show what the client of a kernel makes of the servers' answers.
package gateways

import (
	"os"
	"testing"

	"dfs/test/harness"
	"dfs/test/tier"
)

func TestMain(m *testing.M) {
	tier.Install.Package()
	os.Exit(harness.Main(m))
}
