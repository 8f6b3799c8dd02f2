// Command dfs is the operator's command-line client for a dfs cluster.
package main

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/version"
)

func main() {
	cobra.EnableCommandSorting = false // the help lists the most important commands first
	root := command(os.Environ())
	if isMountCall(root, os.Args[1:]) {
		fmt.Fprintf(os.Stderr, "dfs: %v\n", execMount(os.Args[1:]))
		os.Exit(cli.ExitFailed)
	}
	os.Exit(cli.Main(root, os.Args[1:], os.Stdout, os.Stderr))
}

// admin runs one invocation. Its methods with names such as statusCommand return the subcommands.
type admin struct {
	config.Admin
	env []string
}

func command(env []string) *cobra.Command {
	a := &admin{env: env}
	root := &cobra.Command{
		Use:         "dfs",
		Short:       "Inspect and manage a dfs cluster",
		Long:        long,
		Version:     version.String(),
		Example:     examples,
		Args:        cli.Args(cobra.NoArgs),
		Annotations: map[string]string{cli.SeeAlso: "dfsnode(8), dfsmount(8), mount.dfs(8)"},
		RunE:        func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			if err := config.Load(cmd.Flags(), env); err != nil {
				return err
			}
			return a.Validate()
		},
	}
	a.Register(root.PersistentFlags())
	addGroup(root, "Check the cluster:", a.statusCommand(), a.doctorCommand(), a.topCommand(), a.mountCommand(),
		a.raftCommand(), a.txCommand(), a.debugCommand())
	addGroup(root, "Work with files:", a.lsCommand(), a.duCommand(), a.catCommand(), a.cpCommand(),
		a.cloneCommand(), a.mvCommand(), a.mkdirCommand(), a.warmCommand(), a.rmCommand(),
		a.explainCommand(),
		a.watchCommand(), a.lockCommand(), a.serveCommand(), a.syncCommand(), a.benchCommand())
	addGroup(root, "Protect the data:", a.snapshotCommand(), a.trashCommand(), a.undeleteCommand(), rescueCommand(),
		a.fsckCommand(),
		a.scrubCommand(), a.backupCommand(), a.restoreCommand(), a.recoverCommand())
	addGroup(root, "Manage nodes, quotas and policies:", a.nodeCommand(), a.quotaCommand(), a.policyCommand(), a.lbCommand())
	addGroup(root, "Give access to people and machines:", a.accountCommand(), a.caCommand(), a.joinTokenCommand())
	const other = "Other commands:"
	addGroup(root, other, versionCommand())
	root.SetHelpCommandGroupID(other)
	root.SetCompletionCommandGroupID(other)
	return root
}

// addGroup adds commands to root, under their own title in the help.
func addGroup(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, c := range commands {
		c.GroupID = title
	}
	root.AddCommand(commands...)
}

func versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version of this program",
		Args:  cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := fmt.Fprintln(cmd.OutOrStdout(), version.String())
			return err
		},
	}
}
