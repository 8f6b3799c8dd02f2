package main

import (
	"encoding/csv"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/printable"
	"dfs/cmd/internal/version"
)

// mountHelperNames are the program names under which mount(8) runs dfsmount as the helper for a
// filesystem type.
var mountHelperNames = []string{"mount.dfs", "mount.fuse.dfs"}

// Exit codes of mount(8) that differ from those of package cli.
const (
	exitUsage       = 1
	exitSystem      = 2
	exitInterrupted = 8
	exitMount       = 32
)

type mountHelper struct {
	mounter *mounter // made by run

	options                       []string
	fake, sloppy, verbose, noMtab bool
	fsType                        string
	err                           error // returned by run
}

func isMountHelper(argv0 string) bool { return slices.Contains(mountHelperNames, filepath.Base(argv0)) }

func (h *mountHelper) command(env []string) *cobra.Command {
	cmd := &cobra.Command{
		Use:                   "mount.dfs NODES DIRECTORY [-fnsv] [-o OPTIONS]",
		Short:                 "Mount a dfs filesystem for mount(8) and /etc/fstab",
		Long:                  mountHelperLong,
		Example:               mountHelperExamples,
		Version:               version.String(),
		DisableFlagsInUseLine: true,
		Args:                  cli.Args(twoArgs),
		Annotations: map[string]string{cli.Section: "8",
			cli.SeeAlso: "dfsmount(8), mount(8), fstab(5), systemd.mount(5), dfs(1)"},
		RunE: func(cmd *cobra.Command, args []string) error {
			h.err = h.run(cmd, env, args)
			return h.err
		},
	}
	f := cmd.Flags()
	f.StringArrayVarP(&h.options, "options", "o", nil, "mount options, comma-separated")
	f.BoolVarP(&h.fake, "fake", "f", false, "only check the options and the mount point; do not mount")
	f.BoolVarP(&h.sloppy, "sloppy", "s", false, "ignore unknown mount options")
	f.BoolVarP(&h.verbose, "verbose", "v", false, "print what was mounted")
	f.BoolVarP(&h.noMtab, "no-mtab", "n", false, "accepted and ignored: there is no /etc/mtab to write")
	f.StringVarP(&h.fsType, "types", "t", "", "accepted and ignored: the filesystem type from mount(8)")
	return cmd
}

func twoArgs(_ *cobra.Command, args []string) error {
	if len(args) != 2 {
		return errors.New("want two arguments, NODES and DIRECTORY")
	}
	return nil
}

func (h *mountHelper) run(cmd *cobra.Command, env []string, args []string) error {
	h.options = append(withheldOptions(callingMount(), args[0], args[1]), h.options...) // the last one counts
	translated, err := h.translate(args)
	if err != nil {
		return err
	}
	h.mounter = &mounter{args: translated, env: env, fake: h.fake}
	mount := newCommand(h.mounter)
	mount.SetArgs(translated)
	mount.SetOut(cmd.OutOrStdout())
	mount.SetErr(cmd.ErrOrStderr())
	mount.SilenceErrors, mount.SilenceUsage = true, true
	if err := mount.ExecuteContext(cmd.Context()); err != nil || h.fake || !h.verbose {
		return err
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "mount.dfs: %s mounted on %s\n", args[0], printable.Name(h.mounter.Dir))
	return err
}

func (h *mountHelper) translate(args []string) ([]string, error) {
	var all []string
	if h.sloppy {
		all = append(all, "--sloppy")
	}
	for _, o := range h.options {
		line := &strings.Builder{}
		w := csv.NewWriter(line) // pflag reads --options as CSV, where quotation marks must be escaped
		if err := w.Write(strings.Split(o, ",")); err != nil {
			return nil, err
		}
		w.Flush()
		all = append(all, "--options="+strings.TrimSuffix(line.String(), "\n"))
	}
	return append(append(all, "--"), args...), nil
}

func (h *mountHelper) exitCode(code int) int {
	switch {
	case code == cli.ExitOK:
		return 0
	case code == cli.ExitUsage:
		return exitUsage
	case errors.Is(h.err, errInterrupted):
		return exitInterrupted
	case errors.Is(h.err, errNoProcess):
		return exitSystem
	}
	return exitMount
}
