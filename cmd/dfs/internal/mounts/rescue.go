package mounts

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/dfs/internal/paths"
	"dfs/cmd/dfs/internal/rescue"
	"dfs/cmd/internal/config"
	"dfs/fs/retry"
)

const rescueLong = `List or put back the unsynced files that mounts have saved on this machine.

The next mount of the same filesystem delivers saved work by itself, and removes the copies. Use
these commands for the files that it cannot deliver, and for those that dfs 0.5.0 or older has saved.

DIRECTORY is a --rescue-dir, one rescue in it, or the directory of one user in that. The default is
where dfsmount saves files. Only root sees the files that root's mounts have saved. It handles the
files of each user with that user's permissions.

  new       the file never reached the cluster
  newer     nobody has changed the cluster's file since
  conflict  somebody has
  same      the cluster has the saved content

The files of one directory belong together, like a database and its journal. "apply" gives them
their names only if all are whole, and nobody has changed anything in that directory since.
Otherwise it puts each beside its name, as NAME.rescued-TIME.

The commands remove nothing, and mounts leave a rescue alone once "apply" has put all of it back.
Remove a rescue when you no longer need it.`

// lockPoll is how often the command tries to lock saved files that are in use.
const lockPoll = 100 * time.Millisecond

// rescueRun is one run of "dfs rescue ls" or "dfs rescue apply".
type rescueRun struct {
	cmd     *cobra.Command
	mount   string
	applies bool
	inPlace string // a directory of the mount
	isChild bool   // root has opened and locked the one DIRECTORY; see asOwner
}

// RescueCommand returns the command "dfs rescue".
func RescueCommand() *cobra.Command {
	return admin.ParentCommand(&cobra.Command{Use: "rescue", Short: "Put back the unsynced files that a mount has saved",
		Long: rescueLong, Example: "  dfs rescue ls\n  dfs rescue apply"},
		rescueSubcommand("ls", "Show how the saved files differ from the cluster"),
		rescueSubcommand("apply", "Put the saved files back"))
}

func rescueSubcommand(name, short string) *cobra.Command {
	r := &rescueRun{applies: name == "apply"}
	r.cmd = &cobra.Command{Use: name + " [DIRECTORY...]", Short: short, Long: rescueLong, Example: "  dfs rescue " + name,
		RunE: func(_ *cobra.Command, args []string) error { return r.run(args) }}
	r.cmd.Flags().StringVar(&r.mount, "mount", "", "where the filesystem is mounted now (default: where it was)")
	r.cmd.Flags().BoolVar(&r.isChild, "child", false, "")
	r.cmd.Flags().Lookup("child").Hidden = true
	if r.applies {
		r.cmd.Flags().StringVar(&r.inPlace, "in-place", "",
			"apply only the files of this directory of the mount, and overwrite what others have changed")
	}
	return output.PrintsJSONLines[savedDir](r.cmd, "directory")
}

func (r *rescueRun) run(args []string) (failed error) {
	if r.isChild && len(args) == 1 {
		return r.handle(args[0], rescue.InheritedDir())
	}
	var dirs []string
	for _, arg := range args {
		if _, err := os.ReadDir(arg); err != nil {
			return err
		}
	}
	if len(args) == 0 {
		args = slices.Compact(append([]string{config.RootRescueDir}, config.DefaultRescueDirs()...))
	}
	for _, arg := range args {
		dirs = append(dirs, savedDirs(arg, 2)...)
	}
	if len(dirs) == 0 {
		failed = output.Printf(output.Prose(r.cmd), "no files are saved for you in %s\n", strings.Join(args, ", "))
		if failed == nil && os.Geteuid() != 0 {
			failed = output.Printf(output.Prose(r.cmd), "only root sees the files that root's mounts have saved\n")
		}
		return failed
	}
	if r.inPlace != "" && len(dirs) > 1 {
		return fmt.Errorf("--in-place needs one DIRECTORY; choose from %s", strings.Join(dirs, ", "))
	}
	// The newest copy of a file gets its name. Within a rescue root stays first, because it can give
	// lost directories their owners.
	rescueOf := func(dir string) string { return filepath.Base(filepath.Dir(filepath.Clean(dir))) }
	slices.SortStableFunc(dirs, func(a, b string) int { return strings.Compare(rescueOf(b), rescueOf(a)) })
	for _, dir := range dirs {
		if err := r.asOwner(dir); err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", dir, err))
		}
	}
	return failed
}

// savedDirs finds the directories of users, at most depth levels below dir. It leaves out those
// that are not readable.
func savedDirs(dir string, depth int) (found []string) {
	if paths.Exists(filepath.Join(dir, "README.txt")) {
		return []string{dir}
	}
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrPermission) && depth > 0 {
		return savedDirs(filepath.Join(dir, strconv.Itoa(os.Geteuid())), 0)
	}
	for _, e := range entries {
		if e.IsDir() && depth > 0 {
			found = append(found, savedDirs(filepath.Join(dir, e.Name()), depth-1)...)
		}
	}
	return found
}

// asOwner handles the directory of a user with the permissions of that user.
func (r *rescueRun) asOwner(dir string) error {
	locked, err := r.lock(dir)
	if errors.Is(err, os.ErrNotExist) {
		return output.Printf(output.Prose(r.cmd), "%s is gone; a mount removes the files that it has delivered\n", dir)
	}
	if err != nil {
		return err
	}
	defer locked.Close()
	uid, err := locked.Owner()
	if err != nil {
		return err
	}
	if int(uid) == os.Geteuid() {
		return r.handle(dir, locked)
	}
	unprepared := r.createDirsFor(uid, dir, locked) // it matters only if the user fails, too
	cmd := exec.CommandContext(r.cmd.Context(), "/proc/self/exe", "rescue", r.cmd.Name(), "--child", "--mount="+r.mount)
	if r.inPlace != "" {
		cmd.Args = append(cmd.Args, "--in-place="+r.inPlace)
	}
	if output.WantsJSON(r.cmd) {
		cmd.Args = append(cmd.Args, "--json")
	}
	cmd.Args = append(cmd.Args, "--", dir)
	cmd.Env, cmd.Stdout, cmd.Stderr = []string{}, r.cmd.OutOrStdout(), r.cmd.ErrOrStderr()
	if err := locked.RunAs(uid, cmd); err != nil {
		return errors.Join(fmt.Errorf("as user %d: %w", uid, err), unprepared)
	}
	return nil
}

// lock waits until no mount and no other command uses the directory of a user.
func (r *rescueRun) lock(dir string) (rescue.UserDir, error) {
	locked, err := rescue.Lock(dir)
	if errors.Is(err, rescue.ErrInUse) {
		_ = output.Printf(r.cmd.ErrOrStderr(), "waiting for %s: %v\n", dir, err) // only a hint
	}
	for errors.Is(err, rescue.ErrInUse) && retry.Sleep(r.cmd.Context(), lockPoll) == nil {
		locked, err = rescue.Lock(dir)
	}
	return locked, err
}

// createDirsFor creates the lost directories that only root can create for the files in dir.
func (r *rescueRun) createDirsFor(uid uint32, dir string, locked rescue.UserDir) error {
	if !r.applies || os.Geteuid() != 0 || r.inPlace == "" && locked.IsApplied() {
		return nil
	}
	notes, err := rescue.CreateDirsFor(uid, filepath.Join(dir, ".."), r.mount, r.inPlace)
	for _, note := range notes {
		err = errors.Join(err, output.Printf(output.Prose(r.cmd), "%s\n", note))
	}
	return err
}

func (r *rescueRun) handle(dir string, locked rescue.UserDir) (failed error) {
	if r.inPlace == "" && locked.IsApplied() { // its files may have been removed on purpose since
		return output.Printf(output.Prose(r.cmd),
			"%s has been applied; remove it, or remove APPLIED there to apply it again\n", dir)
	}
	set, err := rescue.Open(rescue.ProcPath(locked.File), r.mount)
	if err != nil {
		return err
	}
	defer set.Close() // all files are synced
	plans := set.Plans()
	if r.inPlace != "" {
		plans = slices.DeleteFunc(plans, func(p *rescue.Plan) bool { return p.Dir != filepath.Join(".", r.inPlace) })
		if len(plans) == 0 {
			return fmt.Errorf("no file of the directory %q is saved; name it from the root of the mount", r.inPlace)
		}
	}
	w := output.Prose(r.cmd)
	failed = output.Printf(w, "%s, for %q:\n", dir, set.Mount)
	for i := 0; i < len(plans) && r.cmd.Context().Err() == nil; i++ {
		if err := r.handlePlan(dir, set, plans[i]); err != nil {
			failed = errors.Join(failed, fmt.Errorf("directory %q: %w", plans[i].Dir, err))
		}
	}
	if set.Others > 0 {
		err = output.Printf(w, "  README.txt there lists %d more lost names or files, which you must mend yourself\n", set.Others)
	}
	if err = errors.Join(failed, err, r.cmd.Context().Err()); err != nil || !r.applies || r.inPlace != "" {
		return err
	}
	return locked.MarkApplied()
}

// savedDir is a line of JSON: the saved files of one directory of a mount.
type savedDir struct {
	Rescue, Mount, Dir string
	InPlace            bool // the files get their old names
	Obstacle           string
	Files              []savedFile
	Notes              []string
}

type savedFile struct {
	Path   string
	Size   uint64
	State  rescue.State
	Detail string
}

// handlePlan lists or applies the files of one directory of the mount.
func (r *rescueRun) handlePlan(dir string, set *rescue.Set, p *rescue.Plan) (failed error) {
	if err := set.Examine(p); err != nil {
		return err
	}
	p.Forced = r.inPlace != ""
	if r.applies {
		progress := output.NewProgress(r.cmd.ErrOrStderr(), filepath.Join(set.Mount, p.Dir), p.Bytes())
		failed = set.Apply(r.cmd.Context(), p, progress.Add)
		progress.Clear()
	}
	w := r.cmd.OutOrStdout()
	saved := savedDir{dir, set.Mount, p.Dir, p.InPlace(), p.Obstacle, nil, p.Notes}
	for _, f := range p.Files {
		saved.Files = append(saved.Files, savedFile{f.Path, f.Size, f.State, f.Detail})
	}
	if output.WantsJSON(r.cmd) {
		return errors.Join(failed, output.WriteJSONLine(w, saved))
	}
	for _, f := range saved.Files {
		if err := output.Printf(w, "  %-8s  %q, %d bytes: %s\n", f.State, f.Path, f.Size, f.Detail); err != nil {
			return errors.Join(failed, err)
		}
	}
	for _, note := range p.Notes {
		failed = errors.Join(failed, output.Printf(w, "    %s\n", note))
	}
	if p.InPlace() {
		return failed
	}
	return errors.Join(failed, output.Printf(w, "    The files of %q go beside their names, because %s.\n"+
		"    To apply them all the same, stop the programs that use them, and run:\n"+
		"      dfs rescue apply --mount %s --in-place %s %s\n",
		p.Dir, p.Obstacle, shellWord(set.Mount), shellWord(p.Dir), shellWord(dir)))
}

// shellWord quotes a path for bash, without control characters that a terminal would obey.
func shellWord(path string) string {
	quoted := strconv.Quote(path)
	inner := strings.ReplaceAll(quoted[1:len(quoted)-1], "'", `\x27`)
	if inner == path {
		return "'" + path + "'"
	}
	return "$'" + inner + "'"
}
