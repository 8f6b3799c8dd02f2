// Package complete tells the shell which values the arguments and flags of dfs take.
//
// The names of nodes, snapshots and the like come from the cluster that the command line, the
// environment or --config names. If it does not answer at once, the shell gets no names, and no
// error.
package complete

import (
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster/pki"
	"dfs/cluster/placement"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/internal/dirbench"
	"dfs/cmd/internal/printable"
	"dfs/cmd/internal/profiles"
	"dfs/fs"
)

// waitMax bounds how long the Tab key waits for the cluster.
const waitMax = 2 * time.Second

// operands has the values of each argument of some commands. A nil entry stands for a file. The
// last entry repeats if the Use of the command ends with "...".
var operands = map[string][]source{
	"account add":       {none},
	"account reset":     {accounts},
	"account rm":        {accounts},
	"backup unwatch":    {backupPlaces},
	"join-token revoke": {tokens},
	"limit rm":          {limitedMounts},
	"limit set":         {mounts},
	"mount end":         {mounts},
	"node disk drain":   {nodes, disks},
	"node disk ls":      {nodes},
	"node disk open":    {nodes, disks},
	"node disk undrain": {nodes, disks},
	"node drain":        {nodes},
	"node maintenance":  {nodes},
	"node ok-to-stop":   {nodes},
	"node remove":       {nodes},
	"node replace":      {nodes},
	"node undrain":      {nodes},
	"snapshot create":   {none},
	"snapshot diff":     {snapshots, snapshots},
	"snapshot hold":     {snapshots},
	"snapshot release":  {snapshots},
	"snapshot rm":       {snapshots},
	"trash set":         {nil, fixed(fs.TrashOff, "inherit")},
}

// flags has the values of some flags, by command and flag.
var flags = map[[2]string]source{
	{"bench", "only"}:           fixed(dirbench.Groups...),
	{"ca issue", "role"}:        fixed(pki.RoleNode, pki.RoleMount, pki.RoleAdmin, pki.RoleAccount),
	{"debug profile", "kind"}:   fixed(profiles.CPU, profiles.Heap, profiles.Mutex, profiles.Goroutine),
	{"du", "sort"}:              fixed(fs.OrderSize, fs.OrderApparent, fs.OrderFiles, fs.OrderSnapshots, fs.OrderTrash),
	{"join-token", "role"}:      fixed(pki.RoleNode, pki.RoleMount, pki.RoleAdmin),
	{"lb simulate", "policy"}:   fixed(placement.Names()...),
	{"limit rm", "account"}:     accounts,
	{"limit set", "account"}:    accounts,
	{"node ok-to-stop", "zone"}: zones,
	{"policy set", "class"}:     classes,
	{"policy set", "compress"}:  fixed(fs.PolicyOn, fs.PolicyOff),
	{"policy set", "old-class"}: classes,
	{"policy set", "placement"}: zones,
	{"top", "by"}:               fixed("machine", "user", "program", "account"),
}

// Register adds the completions to the commands of dfs. It panics if one of them is missing.
func Register(root *cobra.Command, a *admin.Options) {
	for command, sources := range operands {
		find(root, command).ValidArgsFunction = completeOperands(a, sources)
	}
	for key, values := range flags {
		err := find(root, key[0]).RegisterFlagCompletionFunc(key[1],
			func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
				return offer(values(&request{a, cmd, args}), typed, nil)
			})
		if err != nil {
			panic(err)
		}
	}
}

func find(root *cobra.Command, command string) *cobra.Command {
	cmd, rest, err := root.Find(strings.Fields(command))
	if err != nil || len(rest) > 0 {
		panic("there is no command " + command)
	}
	return cmd
}

func completeOperands(a *admin.Options, sources []source) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		n, repeats := len(args), strings.HasSuffix(cmd.Use, "...")
		var given []string
		if repeats {
			n, given = min(n, len(sources)-1), args
		}
		switch {
		case n >= len(sources):
			return nil, cobra.ShellCompDirectiveNoFileComp
		case sources[n] == nil:
			return nil, cobra.ShellCompDirectiveDefault
		}
		return offer(sources[n](&request{a, cmd, args}), typed, given)
	}
}

// offer returns the values that begin as typed, and were not given yet. Users choose some of the
// names, so it leaves out those that could control the terminal, or that the shell's script would
// take for a directive.
func offer(values []string, typed string, given []string) (offered []string, _ cobra.ShellCompDirective) {
	for _, v := range slices.Compact(slices.Sorted(slices.Values(values))) {
		if v != "" && v[0] != ':' && strings.HasPrefix(v, typed) && printable.Line(v) == v && !slices.Contains(given, v) {
			offered = append(offered, v)
		}
	}
	return offered, cobra.ShellCompDirectiveNoFileComp
}
