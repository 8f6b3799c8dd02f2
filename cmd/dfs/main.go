// Command dfs is the operator's command-line client for a dfs cluster. Each group of its commands
// has a package below internal.
package main

import (
	"cmp"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/complete"
	"dfs/cmd/dfs/internal/console"
	"dfs/cmd/dfs/internal/doctor"
	"dfs/cmd/dfs/internal/files"
	"dfs/cmd/dfs/internal/gateways"
	"dfs/cmd/dfs/internal/health"
	"dfs/cmd/dfs/internal/identity"
	"dfs/cmd/dfs/internal/importing"
	"dfs/cmd/dfs/internal/inspect"
	"dfs/cmd/dfs/internal/limits"
	"dfs/cmd/dfs/internal/mounts"
	"dfs/cmd/dfs/internal/nodes"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/dfs/internal/protect"
	"dfs/cmd/dfs/internal/receivers"
	"dfs/cmd/dfs/internal/setup"
	"dfs/cmd/dfs/internal/trash"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/version"
)

func main() {
	cobra.EnableCommandSorting = false // the help lists the most important commands first
	root := command(os.Environ())
	if mounts.IsMountCall(root, os.Args[1:]) {
		fmt.Fprintf(os.Stderr, "dfs: %v\n", mounts.ExecMount(os.Args[1:]))
		os.Exit(cli.ExitFailed)
	}
	os.Exit(cli.Main(root, os.Args[1:], os.Stdout, os.Stderr))
}

func command(env []string) *cobra.Command {
	root := &cobra.Command{
		Use:         "dfs",
		Short:       "Inspect and manage a dfs cluster",
		Long:        long,
		Version:     version.String(),
		Example:     examples,
		Args:        rootArgs,
		Annotations: map[string]string{cli.SeeAlso: "dfsnode(8), dfsmount(8), mount.dfs(8)"},
		RunE:        func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	a := admin.NewOptions(root, env)
	addGroup(root, "Set up a machine:", setup.InitCommand(a), setup.JoinCommand(a))
	addGroup(root, "Check the cluster:",
		inspect.StatusCommand(a), doctor.Command(a), console.Command(a), health.EventsCommand(a), health.AcceptCommand(a),
		receivers.Command(a), health.GrowthCommand(a),
		inspect.TopCommand(a), mounts.Command(a),
		mounts.TraceCommand(a), inspect.RaftCommand(a), inspect.TxCommand(a), doctor.DebugCommand(a))
	addGroup(root, "Work with files:", append(files.Commands(a), importing.Command(a),
		inspect.ExplainCommand(a), inspect.WatchCommand(a), inspect.LockCommand(a), gateways.Command(a),
		mounts.SyncCommand(a), mounts.BenchCommand(a))...)
	addGroup(root, "Protect the data:",
		protect.SnapshotCommand(a), trash.Command(a), trash.UndeleteCommand(a), mounts.RescueCommand(),
		protect.FsckCommand(a), protect.ScrubCommand(a), protect.BackupCommand(a), protect.RestoreCommand(a),
		protect.MirrorCommand(a), protect.RecoverCommand(a))
	addGroup(root, "Manage nodes, quotas and policies:",
		nodes.Command(a), nodes.RepairCommand(a), limits.QuotaCommand(a), mounts.LimitCommand(a),
		limits.PolicyCommand(a), nodes.LBCommand(a))
	addGroup(root, "Give access to people and machines:",
		identity.AccountCommand(a), identity.CACommand(a), identity.JoinTokenCommand(a), identity.MachineCommand(a))
	const other = "Other commands:"
	addGroup(root, other, versionCommand())
	root.SetHelpCommandGroupID(other)
	root.SetCompletionCommandGroupID(other)
	complete.Register(root, a)
	return root
}

// rootArgs refuses unknown commands. For "umount", the most similar name would be the wrong advice.
func rootArgs(root *cobra.Command, args []string) error {
	if len(args) > 0 && (args[0] == "umount" || args[0] == "unmount") {
		return admin.UsageError("the system's own command unmounts the filesystem; run: umount %s",
			cmp.Or(strings.Join(args[1:], " "), "DIRECTORY"))
	}
	return cli.NoArgs(root, args)
}

// addGroup adds commands to root, under their own title in the help.
func addGroup(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, c := range commands {
		c.GroupID = title
	}
	root.AddCommand(commands...)
}

type programVersion struct{ Version string }

func versionCommand() *cobra.Command {
	return output.PrintsJSON[programVersion](&cobra.Command{
		Use:   "version",
		Short: "Print the version of this program",
		Args:  cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return output.Showf(cmd, programVersion{version.String()}, "%s\n", version.String())
		},
	})
}
