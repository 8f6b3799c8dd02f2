// Command dfsmount mounts the filesystem of a dfs cluster.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"dfs/cluster"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/localfs"
	"dfs/cmd/internal/memlimit"
	"dfs/cmd/internal/supervisor"
	"dfs/cmd/internal/version"
)

func main() {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // a mount outlives the reader of its log
	if filepath.Base(os.Args[0]) == callHelperName {
		os.Exit(runCallHelper())
	}
	if isUmountHelper(os.Args[0]) {
		if cli.Main(umountHelperCommand(), os.Args[1:], os.Stdout, os.Stderr) != cli.ExitOK {
			os.Exit(exitMount)
		}
		return
	}
	if len(os.Args) > 1 && os.Args[1] == supervisor.WorkerFlag {
		supervisor.OutliveSupervisor()
		cli.TuneRuntime()
		os.Exit(runWorker(os.Environ()))
	}
	cli.TuneRuntime()
	if len(os.Args) > 1 && os.Args[1] == supervisor.AdoptFlag {
		os.Exit(cli.Main(adoptCommand(os.Environ()), []string{}, os.Stdout, os.Stderr))
	}
	if isMountHelper(os.Args[0]) {
		h := &mountHelper{}
		os.Exit(h.exitCode(cli.Main(h.command(os.Environ()), os.Args[1:], os.Stdout, os.Stderr)))
	}
	os.Exit(cli.Main(command(os.Args[1:], os.Environ()), os.Args[1:], os.Stdout, os.Stderr))
}

type mounter struct {
	config.Mount
	source string // the argument NODES as it was typed; it may end with :/SUBTREE
	fuse   fuseOptions
	ready  ready
	sloppy bool // ignore unknown mount options
	fake   bool // check everything, but do not mount
	args   []string
	env    []string

	given  supervisor.Settings // the options that the user has set
	worker *supervisor.Worker  // nil unless this process is the worker of a supervisor
	orphan *supervisor.Orphan  // nil unless this process replaces a supervisor
}

func command(args, env []string) *cobra.Command { return newCommand(&mounter{args: args, env: env}) }

func newCommand(m *mounter) *cobra.Command {
	cmd := &cobra.Command{
		Use:         "dfsmount [NODES] DIRECTORY [flags]",
		Short:       "Mount the filesystem of a dfs cluster",
		Long:        long,
		Example:     examples,
		Version:     version.String(),
		Args:        cli.Args(oneOrTwo),
		Annotations: map[string]string{cli.Section: "8", cli.SeeAlso: "mount.dfs(8), dfsnode(8), dfs(1), umount(8)"},
		RunE:        m.run,
	}
	m.Register(cmd.Flags())
	cmd.Flags().IntVar(&m.ready.fd, readyFlag, 0, "")
	// mount(8) passes these flags to the helper of a filesystem type. Only --sloppy has an effect.
	cmd.Flags().BoolP("no-mtab", "n", false, "")
	cmd.Flags().BoolVarP(&m.sloppy, "sloppy", "s", false, "")
	cmd.Flags().Bool("verbose", false, "")
	cmd.Flags().StringP("type", "t", "", "")
	for _, hidden := range []string{readyFlag, "no-mtab", "sloppy", "verbose", "type"} {
		cmd.Flags().Lookup(hidden).Hidden = true
	}
	return cmd
}

// oneOrTwo checks the arguments [NODES] DIRECTORY.
func oneOrTwo(_ *cobra.Command, args []string) error {
	switch len(args) {
	case 0:
		return errors.New("no directory given to mount on")
	case 1, 2:
		return nil
	}
	return fmt.Errorf("want at most two arguments, NODES and DIRECTORY, not %d", len(args))
}

func (m *mounter) run(cmd *cobra.Command, args []string) error {
	if err := m.configure(cmd, args); err != nil {
		return err
	}
	if (m.Replace || m.fuse.remount) && !m.fake && m.ready.fd == 0 {
		if err := m.replace(cmd.Context()); m.fuse.remount || !errors.Is(err, errNothingToReplace) {
			return err
		}
	}
	if err := m.validate(); err != nil {
		return err
	}
	if m.ready.fd == 0 { // otherwise the parent has warned
		for _, warning := range m.WithoutEffect(cmd.Flags()) {
			cmd.PrintErrln("dfsmount: " + warning)
		}
	}
	if m.fake {
		return checkMountPoint(m.Dir)
	}
	if !m.Foreground && m.ready.fd == 0 {
		return m.background(cmd.Context())
	}
	serve := m.serveAlone
	if m.Supervise {
		serve = m.supervise
	}
	err := serve(cmd.Context(), m.Log.New(cmd.ErrOrStderr()))
	m.ready.report(err)
	return err
}

// configure reads the options from the command line, the environment and the file of --config.
func (m *mounter) configure(cmd *cobra.Command, args []string) (err error) {
	if m.Dir, err = localfs.Abs(args[len(args)-1]); err != nil {
		return fmt.Errorf("mount point: %w", err)
	}
	if len(args) == 2 {
		m.setSource(args[0])
	}
	if m.fuse, err = parseOptions(m.Options, cmd.Flags(), m.sloppy); err != nil {
		return err
	}
	options := m.Options
	if err := config.Load(cmd.Flags(), m.env); err != nil {
		return err
	}
	config.FitMountMemory(&m.Mount, cmd.Flags(), memlimit.Bytes())
	if err := m.chooseSubtree(cmd.Context(), cmd.Flags()); err != nil {
		return err
	}
	m.given, err = m.settings(cmd.Flags(), options)
	return err
}

func (m *mounter) validate() error {
	if _, err := cluster.ParseAddrs(m.Hosts, cluster.PortRPC); err != nil {
		return fmt.Errorf("%w: %v", config.ErrUsage, err)
	}
	if m.Inotify && (os.Geteuid() != 0 || m.ReadOnly || m.fuse.readOnly) {
		return fmt.Errorf("%w: --inotify: only for root, and not on a read-only mount", config.ErrUsage)
	}
	return m.Validate()
}

// connectSlack is added to the time for reaching the cluster. Other steps may take long, such as
// replacing a dead mount.
const connectSlack = 20 * time.Second

// background starts the process that serves the mount. It returns when the mount replies or has
// failed.
func (m *mounter) background(ctx context.Context) error {
	if err := checkMountPoint(m.Dir); err != nil { // before creating a log file
		return err
	}
	log, err := openLog(m.LogFile, m.Dir)
	if err != nil {
		return err
	}
	defer log.Close() // the second process has its own descriptor
	if err := startBackground(ctx, m.args, log, m.ConnectTimeout+connectSlack); err != nil {
		return err
	}
	if _, err := os.Stat(m.Dir); err != nil {
		return fmt.Errorf("mounted, but it does not answer: %w", err)
	}
	return nil
}
