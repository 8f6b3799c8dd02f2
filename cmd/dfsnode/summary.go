package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// This file has the short help that -h prints. --help and the manual page have the long one.

const summaryHead = `dfsnode runs one node of a dfs cluster, which stores file data and metadata.

Usage:
  dfsnode [NODES] [flags]      NODES means the same as --join

Examples:
  # a cluster of one node on this machine; mount it with: dfsmount /mnt/x
  dfsnode

  # three machines form a cluster; the same command on each, in any order
  dfsnode --name "$(hostname -s)" --tls-dir /etc/dfs/tls --bootstrap-expect 3 --join a,b,c

  # a new machine joins with a token from "dfs join-token"
  dfsnode --name "$(hostname -s)" --join-token TOKEN a,b,c
`

const summaryFoot = `
Every option can also be set in the environment (DFS_TLS_DIR for --tls-dir), or in the file of
--config ("tls-dir: /etc/dfs/tls").

"dfsnode --help" and "man dfsnode" explain each option, and also disks, encryption and recovery.
The manual is in /usr/share/doc/dfs/docs (after "make install": below PREFIX/share/doc/dfs).
Read production.md there before the cluster goes into service.
`

// brief describes an option in one line. The summary adds its type and its default.
type brief struct{ option, text string }

var summaryGroups = []struct {
	title   string
	options []brief
}{
	{"This node", []brief{
		{"config", "YAML file of options"},
		{"name", "name that never changes (default: host name and a random part)"},
		{"zone", "failure domain, such as a rack"},
		{"memory", "memory that the node tries not to exceed"},
		{"witness", "vote, but store file data only while a server is away"},
		{"metadata", "whether this node holds the metadata"},
		{"no-read-lease", "as the leader, ask a majority before each read"},
		{"pid-file", "file for the process id"},
	}},
	{"Cluster", []brief{
		{"join", "nodes to join, comma-separated"},
		{"join-token", `token from "dfs join-token", or @FILE; gets a certificate`},
		{"enrol", "nodes that check the token (default: those of --join)"},
		{"voters", "most nodes that vote: 1, 3 or 5"},
		{"max-feature-level", "keep the way back to an older version open"},
		{"sole-voter", "after the loss of a majority: become the only voter, and exit"},
	}},
	{"Only when the cluster is formed", []brief{
		{"bootstrap-expect", "form it when this many new nodes see each other"},
		{"replicas", "copies of file data"},
		{"min-replicas", "copies that fsync waits for (default: a majority)"},
		{"session-timeout", "how long others wait for a silent mount"},
	}},
	{"Disks", []brief{
		{"dir", "data directory"},
		{"store", "directory for file data; give one for each disk"},
		{"disk-class", "CLASS of all disks, or PATH=CLASS (default: ssd or hdd)"},
		{"reserve", "space that file data never uses (default: 5% of a disk)"},
		{"max-bytes", "most space that file data may use on a disk"},
		{"compress", "compress new file data"},
		{"code", "erasure code for large old file data, such as 4+2"},
		{"code-after", "age at which file data is coded"},
	}},
	{"Network", []brief{
		{"listen", "address for RPC and Raft (default: port 7400)"},
		{"gossip", "address for gossip, TCP and UDP (default: port 7401)"},
		{"http", `address for files and the console, or "off" (default: port 7480)`},
		{"metrics", `address for Prometheus, or "off" (default 127.0.0.1:7490)`},
		{"advertise", "host at which other machines reach this node"},
	}},
	{"Security", []brief{
		{"tls-dir", `directory with the certificate from "dfs ca issue"`},
		{"tls-ca", "the authority's certificate, if not in --tls-dir"},
		{"tls-cert", "this node's certificate, if not in --tls-dir"},
		{"tls-key", "its key, if not in --tls-dir"},
		{"gossip-key", "the key for gossip, if not in --tls-dir"},
		{"insecure", "no TLS: everybody who reaches a port can do everything"},
		{"encryption-key", "file with the key that encrypts this node's disks"},
		{"encryption-key-command", "shell command that prints that key"},
	}},
	{"Files over HTTP", []brief{
		{"require-account", "even root needs an account"},
		{"rest-uid", "owner of the files that root creates"},
		{"rest-gid", "their group"},
		{"rest-max-bytes", "largest upload"},
	}},
	{"Background work", []brief{
		{"replace-after", "copy the data of a node that is down this long"},
		{"placement", "how to choose the nodes for such copies"},
		{"scrub-interval", "how often to check all file data"},
		{"compact-every", "how often to free overwritten data"},
		{"compact-rate", "most bytes that this reads in a second (default: 16MiB)"},
		{"garbage-grace", "how long the data of removed files stays"},
		{"sweep-interval", "how often to drop data of ended transactions"},
	}},
	{"Logs", []brief{
		{"log-level", "debug, info, warn or error"},
		{"log-format", "text, json or auto"},
		{"audit-log", `log who changes what: a file, "journal" or "off"`},
		{"trace-endpoint", "URL of an OpenTelemetry collector"},
		{"trace-sample", "share of requests to trace"},
	}},
	{"Help", []brief{
		{"help", "the long help; -h prints this summary"},
		{"version", "print the version"},
	}},
}

// useSummaryFor makes cmd print the summary as its help if args ask for help with -h. cobra does not
// tell -h from --help.
func useSummaryFor(cmd *cobra.Command, args []string) {
	if slices.Contains(args, "-h") {
		cmd.SetHelpFunc(func(cmd *cobra.Command, _ []string) { fmt.Fprint(cmd.OutOrStdout(), summary(cmd.Flags())) })
	}
}

func summary(flags *pflag.FlagSet) string {
	out := &strings.Builder{}
	out.WriteString(summaryHead)
	for _, group := range summaryGroups {
		fmt.Fprintf(out, "\n%s:\n", group.title)
		for _, b := range group.options {
			f := flags.Lookup(b.option)
			value, _ := pflag.UnquoteUsage(f)
			if !slices.Contains([]string{"", "0", "0s", "false", "[]", "off"}, f.DefValue) {
				b.text += " (default " + f.DefValue + ")"
			}
			fmt.Fprintf(out, "  %-31s %s\n", "--"+f.Name+" "+value, b.text)
		}
	}
	return out.String() + summaryFoot
}
