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
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/dfs/internal/paths"
	"dfs/cmd/dfs/internal/rescue"
	"dfs/cmd/internal/config"
	"dfs/fs/access"
)

const rescueLong = `List or put back the unsynced files that mounts have saved on this machine.

DIRECTORY is a --rescue-dir, one rescue in it, or the directory of one user in that. The default is
where dfsmount saves files. Root handles the files of each user with that user's permissions.

  new       the file never reached the cluster
  newer     nobody has changed the cluster's file since
  conflict  somebody has
  same      the cluster has the saved content

The files of one directory belong together, like a database and its journal. "apply" gives them
their names only if all are whole, and nobody has changed anything in that directory since.
Otherwise it puts each beside its name, as NAME.rescued-TIME.

The commands remove nothing. Remove a rescue when you no longer need it.`

// appliedName marks the directory of a user whose files are all back.
const appliedName = "APPLIED"

// rescueRun is one run of "dfs rescue ls" or "dfs rescue apply".
type rescueRun struct {
	cmd     *cobra.Command
	mount   string
	applies bool
	inPlace string // a directory of the mount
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
	if r.applies {
		r.cmd.Flags().StringVar(&r.inPlace, "in-place", "",
			"apply only the files of this directory of the mount, and overwrite what others have changed")
	}
	return output.PrintsJSONLines[savedDir](r.cmd, "directory")
}

func (r *rescueRun) run(args []string) (failed error) {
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
		return output.Printf(output.Prose(r.cmd), "no files are saved for you in %s\n", strings.Join(args, ", "))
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

// asOwner handles the directory of a user with the permissions of that user, who may have changed
// its index. It adds CAP_CHOWN, because the user may not be in the group of a file.
func (r *rescueRun) asOwner(dir string) error {
	var st syscall.Stat_t
	if err := syscall.Stat(dir, &st); err != nil {
		return err
	}
	if int(st.Uid) == os.Geteuid() {
		return r.handle(dir)
	}
	unprepared := r.createDirsFor(st.Uid, dir) // it matters only if the user fails, too
	cmd := exec.CommandContext(r.cmd.Context(), "/proc/self/exe", "rescue", r.cmd.Name(), "--mount="+r.mount)
	if r.inPlace != "" {
		cmd.Args = append(cmd.Args, "--in-place="+r.inPlace)
	}
	if output.WantsJSON(r.cmd) {
		cmd.Args = append(cmd.Args, "--json")
	}
	cmd.Args = append(cmd.Args, "--", dir)
	cmd.Env, cmd.Stdout, cmd.Stderr = []string{}, r.cmd.OutOrStdout(), r.cmd.ErrOrStderr()
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: credentialOf(st.Uid), Setsid: true, AmbientCaps: []uintptr{unix.CAP_CHOWN}}
	if err := cmd.Run(); err != nil {
		return errors.Join(fmt.Errorf("as user %d: %w", st.Uid, err), unprepared)
	}
	return nil
}

// createDirsFor creates the lost directories that only root can create for the files in dir.
func (r *rescueRun) createDirsFor(uid uint32, dir string) error {
	if !r.applies || os.Geteuid() != 0 || r.inPlace == "" && paths.Exists(filepath.Join(dir, appliedName)) {
		return nil
	}
	notes, err := rescue.CreateDirsFor(uid, filepath.Join(dir, ".."), r.mount, r.inPlace)
	for _, note := range notes {
		err = errors.Join(err, output.Printf(output.Prose(r.cmd), "%s\n", note))
	}
	return err
}

// credentialOf gives a user whom this machine does not know the group "nogroup".
func credentialOf(uid uint32) *syscall.Credential {
	c := &syscall.Credential{Uid: uid, Gid: 65534}
	if u, err := access.NamedUser(fmt.Sprint(uid)); err == nil {
		c.Gid, c.Groups = u.GID, u.Groups
	}
	return c
}

func (r *rescueRun) handle(dir string) (failed error) {
	applied := filepath.Join(dir, appliedName)
	if r.inPlace == "" && paths.Exists(applied) { // its files may have been removed on purpose since
		return output.Printf(output.Prose(r.cmd),
			"%s has been applied; remove it, or remove APPLIED there to apply it again\n", dir)
	}
	set, err := rescue.Open(dir, r.mount)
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
	return os.WriteFile(applied, nil, 0o600)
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
	if output.WantsJSON(r.cmd) {
		saved := savedDir{dir, set.Mount, p.Dir, p.InPlace(), p.Obstacle, nil, p.Notes}
		for _, f := range p.Files {
			saved.Files = append(saved.Files, savedFile{f.Path, f.Size, f.State, f.Detail})
		}
		return errors.Join(failed, output.WriteJSONLine(w, saved))
	}
	for _, f := range p.Files {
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
