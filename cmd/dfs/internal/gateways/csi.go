package gateways

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/spf13/cobra"

	"dfs/cluster"
	"dfs/cluster/pki"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/mounts"
	"dfs/cmd/dfs/internal/paths"
	"dfs/cmd/dfsmount/mount"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/profiles"
	"dfs/cmd/internal/repeatlog"
	"dfs/cmd/internal/supervisor"
	"dfs/cmd/internal/version"
	"dfs/fs/csi"
	"dfs/raftmeta/metarpc"
)

const csiLong = `Serves volumes to Kubernetes, as a driver for the Container Storage Interface (CSI). The folder
fs/csi/kubernetes of the sources has the manifests that start it, and docs/kubernetes.md the steps.

A volume is a directory in --directory, with a quota of the requested size. Pods on all machines can
use it at the same time (ReadWriteMany). Growing a volume, snapshots and clones work while it is in
use, and clones share the data of large files with their origin.

Without --node, the command makes and removes volumes and snapshots. It must run once for a
Kubernetes cluster, and needs two certificates in --tls-dir, with the roles mount and admin.

With --node, it mounts the volumes on this machine, as root, with the program dfsmount. The mounts
outlive the container of the command if they are in a cgroup of their own (--cgroup), and if the
container uses the process ids and the network of the machine. When the command starts, it upgrades
the mounts that are there to its own version, while the pods keep running.

EXISTING DIRECTORIES
A PersistentVolume with the volumeHandle /PATH mounts that directory of the cluster.`

type csiOptions struct {
	socket, directory, node, cgroup, logDir string
	options                                 []string
}

func serveCSICommand(a *admin.Options) *cobra.Command {
	o := &csiOptions{}
	cmd := &cobra.Command{
		Use:   "csi",
		Short: "Make and mount volumes for Kubernetes",
		Long:  csiLong,
		Example: `  dfs serve csi --addr a,b,c --tls-dir /etc/dfs/tls
  dfs serve csi --addr a,b,c --tls-dir /etc/dfs/tls --node $(hostname)`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			directory, err := paths.LiteralPath(cmd.Context(), a, o.directory)
			if err == nil && (directory == "" || directory == "/") {
				err = errors.New("the volumes cannot be in the root directory")
			}
			if err != nil {
				return admin.UsageError("--directory: %v", err)
			}
			o.directory = directory
			log := slog.New(repeatlog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil)))
			defer profiles.Serve(cmd.Name(), log)()
			if o.node != "" {
				return serveCSINode(cmd.Context(), a, o, log)
			}
			return serveCSIController(a, cmd, o, log)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&o.socket, "socket", "/csi/csi.sock", "Unix socket to listen on")
	flags.StringVar(&o.directory, "directory", "/volumes",
		"directory for the volumes, given as a path from the root of the filesystem")
	flags.StringVar(&o.node, "node", "", "mount volumes on this machine, which has this name in Kubernetes")
	flags.StringArrayVarP(&o.options, "options", "o", nil,
		"with --node: an option for all mounts, such as cache-dir=/var/cache/dfs; see dfsmount(8)")
	flags.StringVar(&o.cgroup, "cgroup", "", "with --node: directory of a cgroup (version 2) for the mounts")
	flags.StringVar(&o.logDir, "log-dir", "/var/log/dfs", "with --node: directory for the log files of the mounts")
	return cmd
}

func serveCSI(ctx context.Context, a *admin.Options, o *csiOptions, cfg csi.Config) error {
	cfg.Version = version.String()
	ln, err := cluster.ListenSocket(ctx, o.socket)
	if err != nil {
		return fmt.Errorf("%w (choose another with --socket)", err)
	}
	cfg.Logger.Info("serving", "socket", o.socket)
	return csi.Serve(ctx, ln, cfg)
}

func serveCSINode(ctx context.Context, a *admin.Options, o *csiOptions, log *slog.Logger) error {
	program, err := mounts.Program()
	if err != nil {
		return err
	}
	command := []string{program, a.Addr}
	for _, flag := range []struct{ name, value string }{{"tls-dir", a.TLS.Dir}, {"tls-ca", a.TLS.CA},
		{"tls-cert", a.TLS.Cert}, {"tls-key", a.TLS.Key}} {
		if flag.value != "" {
			command = append(command, "--"+flag.name, flag.value)
		}
	}
	if a.Insecure {
		command = append(command, "--insecure")
	}
	for _, option := range o.options {
		command = append(command, "-o", option)
	}
	upgrade := func(ctx context.Context, dir string) error {
		_, err := mounts.UpgradeAt(ctx, dir, supervisor.Request{Program: program})
		return err
	}
	return serveCSI(ctx, a, o, csi.Config{Logger: log, Node: &csi.NodeConfig{
		ID: o.node, Directory: o.directory, Mount: command, LogDir: o.logDir, Cgroup: o.cgroup, Upgrade: upgrade}})
}

func serveCSIController(a *admin.Options, cmd *cobra.Command, o *csiOptions, log *slog.Logger) error {
	return a.WithClient(cmd.Context(), func(m *metarpc.Client, _ *pki.Credentials) error {
		return a.WithMount(cmd.Context(), "dfs serve csi", mount.Deps{}, cmd.ErrOrStderr(),
			func(c *mount.Client, _ *slog.Logger) error {
				return serveCSI(cmd.Context(), a, o, csi.Config{Logger: log, Controller: &csi.ControllerConfig{
					Files: c.FS, Quotas: m, Snapshots: m, Directory: o.directory}})
			})
	})
}
