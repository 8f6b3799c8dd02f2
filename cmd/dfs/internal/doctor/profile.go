package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/internal/localfs"
	"dfs/cmd/internal/printable"
	"dfs/cmd/internal/profiles"
)

const profileLong = `Writes a profile of a node, mount or gateway of this machine to a new file, or with "-" to standard
output. The process keeps running. PROCESS is a name or a process id from the list that this command
prints without arguments. The name of a mount is its directory.

    cpu         where the process spends processor time during --duration
    heap        where it has allocated memory
    mutex       which locks it waits for during --duration, and during earlier mutex profiles
    goroutine   the stacks of all goroutines, as text

Read the first three with "go tool pprof FILE".

Only root and the user of a process get its profiles. For a container, run this command inside it.
--addr has no effect.`

// listTimeout bounds the wait for processes that are stopped.
const listTimeout = 3 * time.Second

func profileCommand(a *admin.Options) *cobra.Command {
	var r profiles.Request
	cmd := &cobra.Command{
		Use:   "profile [PROCESS FILE]",
		Short: "Get a profile of a running node, mount or gateway",
		Long:  profileLong,
		Example: `  dfs debug profile
  dfs debug profile node cpu.pprof --duration 30s
  dfs debug profile /mnt/x - --kind goroutine`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 0 && len(args) != 2 {
				return admin.UsageError("want a process and a file, or no arguments to list the processes")
			}
			if len(args) == 2 && args[1] == "-" && r.Kind != profiles.Goroutine && printable.IsTerminal(cmd.OutOrStdout()) {
				return admin.UsageError("this profile is binary; give a file, or --kind goroutine")
			}
			if len(args) == 2 && output.WantsJSON(cmd) {
				return admin.UsageError("--json is for the list of processes; a profile has its own format")
			}
			if err := r.Validate(); err != nil {
				return admin.UsageError("%v", err)
			}
			listing, cancel := context.WithTimeout(cmd.Context(), listTimeout)
			defer cancel()
			all, err := profiles.List(listing)
			if err != nil {
				return err
			}
			if len(args) == 0 {
				return output.Show(cmd, all, func(w io.Writer) error { return writeProcesses(w, all) })
			}
			p, err := findProcess(all, args[0])
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), r.Duration+a.Timeout)
			defer cancel()
			return writeNew(args[1], cmd.OutOrStdout(), func(w io.Writer) error {
				profile, err := p.Profile(ctx, r)
				if err == nil {
					_, err = w.Write(profile)
				}
				return err
			})
		},
	}
	cmd.Flags().StringVar((*string)(&r.Kind), "kind", string(profiles.CPU), "cpu, heap, mutex or goroutine")
	cmd.Flags().DurationVar(&r.Duration, "duration", 10*time.Second, "how long to record a cpu or mutex profile")
	return output.PrintsJSON[[]profiles.Process](cmd)
}

func writeProcesses(w io.Writer, all []profiles.Process) error {
	t := output.NewTable(w, "PID\tUID\tNAME")
	for _, p := range all {
		output.Printf(t, "%d\t%d\t%s\n", p.PID, p.UID, printable.Name(cmp.Or(p.Name, "(does not reply)")))
	}
	return t.Flush()
}

// findProcess does not access a directory that arg names, because its mount may hang.
func findProcess(all []profiles.Process, arg string) (none profiles.Process, err error) {
	dir, _ := localfs.Abs(arg) // without a working directory, only names and ids match
	found := slices.DeleteFunc(slices.Clone(all), func(p profiles.Process) bool {
		return p.Name != arg && p.Name != dir && strconv.Itoa(p.PID) != arg
	})
	switch len(found) {
	case 0:
		var list strings.Builder
		err := writeProcesses(&list, all)
		return none, errors.Join(fmt.Errorf("no process %q offers profiles to this user; choose from these:\n%s",
			arg, strings.TrimSpace(list.String())), err)
	case 1:
		return found[0], nil
	}
	return none, fmt.Errorf(`%d processes have the name %q; give an id that "dfs debug profile" lists`, len(found), arg)
}
