// Package trash has the commands that show the trash and bring deleted files back.
package trash

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/output"
	"dfs/cmd/dfs/internal/paths"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/printable"
	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/fusefs"
	"dfs/fs/retry"
)

const trashLong = `Deleted files are kept for a day, unless their space is needed. "dfs undelete" brings them back, for
their owners and for users who may write them. They count against no quota.

These commands work through a mount on this machine, with your permissions. Root sets and empties the
trash for everybody's files, and other users for their own.`

// trashPoll is how often a command asks whether the leader has finished its work on the trash.
const trashPoll = 100 * time.Millisecond

// Command returns the command "dfs trash".
func Command(a *admin.Options) *cobra.Command {
	// inMount passes the first argument on as a path in a mount.
	inMount := func(run func(cmd *cobra.Command, dir string, more []string) error) func(*cobra.Command, []string) error {
		return func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				args = []string{"."}
			}
			dir, err := paths.MountedPath(cmd.Context(), a, args[0])
			if err != nil {
				return err
			}
			return run(cmd, dir, args[1:])
		}
	}
	return admin.ParentCommand(
		&cobra.Command{Use: "trash", Short: "List deleted files, and say how long they are kept", Long: trashLong},
		output.PrintsJSON[trashListing](&cobra.Command{Use: "ls [DIR]",
			Short: "List what was deleted from a directory, and by whom",
			Args:  cli.Args(cobra.MaximumNArgs(1)), RunE: inMount(listTrash)}),
		output.PrintsJSON[trashTime](&cobra.Command{Use: "set DIR {TIME | off | inherit}",
			Short:   "Say how long files that are deleted below a directory are kept",
			Example: "  dfs trash set /mnt/dfs/home 7d\n  dfs trash set /mnt/dfs/scratch off",
			Args:    cli.Args(cobra.ExactArgs(2)), RunE: inMount(setTrash)}),
		&cobra.Command{Use: "empty DIR", Short: "Delete for good your files that were deleted below a directory; as root, all",
			Args: cli.Args(cobra.ExactArgs(1)), RunE: inMount(emptyTrash)})
}

// trashOf returns a path to the trash of a directory.
func trashOf(dir string) (string, error) {
	name, err := fusefs.PastName(dir)
	return dir + "/" + name + "/" + fs.TrashName, err
}

// readTrashState reads the state of a directory in the trash.
func readTrashState(dir string) (s fs.TrashState, err error) {
	value := make([]byte, 1024)
	n, err := unix.Getxattr(dir, fs.XattrTrashState, value)
	if err != nil {
		return s, err
	}
	return s, json.Unmarshal(value[:n], &s)
}

// trashStateOf is readTrashState for a directory that exists.
func trashStateOf(dir string) (fs.TrashState, error) {
	trash, err := trashOf(dir)
	if err != nil {
		return fs.TrashState{}, err
	}
	s, err := readTrashState(trash)
	if errors.Is(err, iofs.ErrNotExist) {
		return s, errors.New("the cluster has no trash until all its nodes run this version of dfs; see dfs status")
	}
	if err != nil {
		err = fmt.Errorf("read the trash of %s: %w", dir, err)
	}
	return s, err
}

// trashListing is the output of "dfs trash ls".
type trashListing struct {
	KeepSeconds uint64         `json:"keep_seconds"`
	Files       []trashedEntry `json:"files"`
}

type trashedEntry struct {
	Name      string    `json:"name"`
	Directory bool      `json:"directory"`
	Bytes     int64     `json:"bytes"`
	Deleted   time.Time `json:"deleted"`
	// Who has deleted it, as far as that is known.
	UID     *uint32 `json:"uid,omitempty"`
	Account string  `json:"account,omitempty"`
	Host    string  `json:"host,omitempty"`
}

func (e *trashedEntry) deleter(users access.UserNames) string {
	switch {
	case e.Account != "":
		return "account " + e.Account
	case e.UID != nil:
		return users.Of(*e.UID) + "@" + e.Host
	case e.Host != "":
		return "?@" + e.Host
	}
	return "?"
}

// readDeleters reads who has deleted the entries of a directory in the trash.
func readDeleters(dir string) (map[string]fs.Deleter, error) {
	value := make([]byte, fs.XattrMax)
	found, err := fs.ReadDeleters(0, math.MaxInt64, func(name string) ([]byte, error) {
		n, err := unix.Getxattr(dir, name, value)
		return value[:max(n, 0)], err
	})
	if err != nil && !errors.Is(err, unix.ENODATA) { // an older leader knows none
		return nil, fmt.Errorf("read who has deleted the files in %s: %w", dir, err)
	}
	return found, nil
}

func listTrash(cmd *cobra.Command, dir string, _ []string) error {
	s, err := trashStateOf(dir)
	if errors.Is(err, iofs.ErrNotExist) {
		return fmt.Errorf("%w; to find a deleted file, give the directory in which it was", err)
	}
	if err != nil {
		return err
	}
	trash, err := trashOf(dir)
	if err != nil {
		return err
	}
	entries, err := os.ReadDir(trash)
	if errors.Is(err, iofs.ErrPermission) {
		return fmt.Errorf("only users who may write to %s can list its trash: %w", dir, iofs.ErrPermission)
	}
	if err != nil {
		return err
	}
	deleters, err := readDeleters(trash)
	if err != nil {
		return err
	}
	l := trashListing{KeepSeconds: s.KeepSeconds, Files: []trashedEntry{}}
	for _, e := range entries {
		var stat unix.Stat_t
		if err := unix.Lstat(filepath.Join(trash, e.Name()), &stat); errors.Is(err, iofs.ErrNotExist) {
			continue // it has just expired
		} else if err != nil {
			return fmt.Errorf("stat %q in the trash: %w", e.Name(), err)
		}
		by := deleters[e.Name()]
		file := trashedEntry{e.Name(), e.IsDir(), stat.Size, time.Unix(stat.Ctim.Unix()), nil, by.Account, by.Host}
		if by.Known {
			file.UID = &by.UID
		}
		l.Files = append(l.Files, file)
	}
	slices.SortStableFunc(l.Files, func(a, b trashedEntry) int { return a.Deleted.Compare(b.Deleted) })
	return output.Show(cmd, l, l.write)
}

func (l *trashListing) write(w io.Writer) error {
	if len(l.Files) == 0 {
		return output.Printf(w, "The trash has nothing from this directory. %s\n", describeKeeping(l.KeepSeconds))
	}
	t, users := output.NewTable(w, "DELETED\tSIZE\tNAME\tBY"), access.UserNames{}
	for _, e := range l.Files {
		size, name := humanize.IBytes(uint64(e.Bytes)), printable.Name(e.Name)
		if e.Directory {
			size, name = "-", name+"/"
		}
		output.Printf(t, "%s\t%s\t%s\t%s\n", e.Deleted.Format(time.DateTime), size, name, e.deleter(users))
	}
	return cmp.Or(t.Flush(), output.Printf(w, "\n%s\n", describeKeeping(l.KeepSeconds)))
}

func describeKeeping(seconds uint64) string {
	const day = 24 * 60 * 60
	keep := (time.Duration(seconds) * time.Second).String()
	switch {
	case seconds == 0:
		return "Files that are deleted here are not kept."
	case seconds%day == 0:
		keep = fmt.Sprintf("%dd", seconds/day)
	}
	return "Files that are deleted here are kept for " + keep + "."
}

// trashSetting returns the value of fs.XattrTrash for what a user has typed; "" to remove it.
func trashSetting(word string) (string, error) {
	if word == "inherit" {
		return "", nil
	}
	if on, err := config.ParseBool(word); err == nil && word != "1" { // that may be meant as a time
		if on {
			return fs.TrashTimeDefault.String(), nil
		}
		return fs.TrashOff, nil
	}
	keep, err := config.ParseDuration(word)
	if err != nil || keep < fs.TrashTimeMin || keep > fs.TrashTimeMax {
		return "", admin.UsageError("%q: want a time from 1m to 90d, off, or inherit", word)
	}
	return keep.String(), nil
}

// trashTime is the output of "dfs trash set".
type trashTime struct {
	KeepSeconds uint64 `json:"keep_seconds"`
}

func setTrash(cmd *cobra.Command, dir string, args []string) error {
	value, err := trashSetting(args[0])
	if err != nil {
		return err
	}
	if _, err := trashStateOf(dir); err != nil {
		return err
	}
	if value != "" {
		err = unix.Setxattr(dir, fs.XattrTrash, []byte(value), 0)
	} else if err = unix.Removexattr(dir, fs.XattrTrash); errors.Is(err, unix.ENODATA) {
		err = nil
	}
	if errors.Is(err, unix.EPERM) {
		return fmt.Errorf("only root and the owner of %s can set its trash, and only root can change root's setting: %w",
			dir, err)
	}
	if err != nil {
		return fmt.Errorf("change the setting of %s: %w", dir, err)
	}
	s, err := trashStateOf(dir) // this makes the mount commit the change
	if err != nil {
		return err
	}
	if wanted, ok := fs.ParseTrashSetting([]byte(value)); ok && uint64(wanted.Keep.Seconds()) != s.KeepSeconds {
		return fmt.Errorf("the setting of %s counts only when all nodes run this version of dfs. %s", dir,
			describeKeeping(s.KeepSeconds))
	}
	return output.Showf(cmd, trashTime{s.KeepSeconds}, "%s\n", describeKeeping(s.KeepSeconds))
}

func emptyTrash(cmd *cobra.Command, dir string, _ []string) error {
	if _, err := trashStateOf(dir); err != nil {
		return err
	}
	if err := askToEmpty(dir); err != nil {
		return fmt.Errorf("empty the trash of %s: %w", dir, err)
	}
	p := output.NewProgress(cmd.ErrOrStderr(), "files in the whole trash", -1)
	p.Units = output.Count
	defer p.Clear()
	err := awaitEmptied(cmd.Context(), func() (fs.TrashState, error) { return trashStateOf(dir) }, p.Update)
	if err != nil && cmd.Context().Err() != nil {
		return fmt.Errorf("the cluster goes on emptying the trash of %s: %w", dir, err)
	}
	return err
}

// askToEmpty asks for the purge of all files if the caller is root, and otherwise of the caller's own.
func askToEmpty(dir string) error {
	if os.Geteuid() == 0 {
		err := unix.Setxattr(dir, fs.XattrEmptyTrash, []byte{1}, 0)
		if err == nil {
			err = unix.Removexattr(dir, fs.XattrEmptyTrash)
		}
		if errors.Is(err, unix.ENODATA) { // another command has removed it
			return nil
		}
		return err
	}
	err := fusefs.EmptyOwnTrash(dir)
	if errors.Is(err, unix.EBUSY) {
		return errors.New("the cluster is still emptying it for somebody else; try again in a moment")
	}
	return err
}

// awaitEmptied waits until the leader has emptied a trash. It reports the names that have left the
// trash of all directories, because nobody knows beforehand how many belong to this one.
func awaitEmptied(ctx context.Context, state func() (fs.TrashState, error), report func(done, total uint64)) error {
	var purged, left uint64
	for {
		s, err := state()
		if err != nil || !s.Emptying {
			return err
		}
		if s.NamesLeft > 0 { // an older leader does not count them
			purged, left = purged+left-min(left, s.NamesLeft), s.NamesLeft // new deletions raise the total
			report(purged, purged+left)
		}
		if err := retry.Sleep(ctx, trashPoll); err != nil {
			return err
		}
	}
}

// findInTrash returns the attributes of a path in the trash, and the state of a directory.
// It waits while "dfs rm -r" is still removing the tree.
func findInTrash(ctx context.Context, name string, errs io.Writer) (stat unix.Stat_t, s fs.TrashState, err error) {
	for waited := time.Duration(0); ; waited += trashPoll {
		if err = unix.Lstat(name, &stat); err == nil && stat.Mode&unix.S_IFMT == unix.S_IFDIR {
			s, err = readTrashState(name)
		}
		if !errors.Is(err, unix.EBUSY) {
			return stat, s, err
		}
		if waited == time.Second {
			_, _ = fmt.Fprintln(errs, "waiting until the cluster has moved all files to the trash") // only a hint
		}
		if err := retry.Sleep(ctx, trashPoll); err != nil {
			return stat, s, err
		}
	}
}
