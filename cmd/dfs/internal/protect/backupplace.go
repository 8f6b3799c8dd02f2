package protect

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"dfs/cmd/dfs/backup"
	"dfs/cmd/dfs/internal/admin"
	"dfs/cmd/dfs/internal/paths"
	"dfs/cmd/internal/cli"
	"dfs/fs"
	"dfs/fs/durable"
	"dfs/fs/vfs"
)

// foreignCommands are subcommands of other backup programs, and slips that isTypoOf does not find,
// by the command that does their work.
var foreignCommands = map[string][]string{
	"backup PLACE":        {"create", "init", "make", "now", "run", "start"},
	"backup ls PLACE":     {"ls", "list", "lss", "lsit", "info", "show", "stats", "status"},
	"backup verify PLACE": {"verify", "check"},
	"backup prune PLACE":  {"prune", "cleanup", "delete", "forget", "gc", "remove", "rm"},
	"backup key":          {"key", "keys"},
	"backup --help":       {"help", "cancel", "schedule", "stop", "version"},
	"restore PLACE":       {"restore", "extract"},
}

// backupArgs wants one place. With more arguments, the first is probably meant as a subcommand.
func backupArgs(cmd *cobra.Command, args []string) error {
	for command, words := range foreignCommands {
		if len(args) > 1 && slices.Contains(words, args[0]) {
			return admin.UsageError("unknown command %q for %q (did you mean \"dfs %s\"?)", args[0], cmd.CommandPath(), command)
		}
	}
	return cli.Args(cobra.ExactArgs(1))(cmd, args)
}

// checkPlaceArg refuses a place that does not exist, and looks like a subcommand.
func checkPlaceArg(cmd *cobra.Command, place string) error {
	word, meant := strings.ToLower(place), ""
	for _, sub := range cmd.Commands() {
		if isTypoOf(word, sub.Name()) {
			meant = "backup " + sub.Use
		}
	}
	for command, words := range foreignCommands {
		if slices.Contains(words, word) {
			meant = command
		}
	}
	if meant == "" || strings.Contains(place, "/") || paths.Exists(place) {
		return nil
	}
	return admin.UsageError("%q is no subcommand; try \"dfs %s\", or write ./%s for a new directory", place, meant, place)
}

// isTypoOf reports whether two words differ by one letter, or by a swap. Short names have too many
// such neighbours.
func isTypoOf(a, b string) bool {
	if len(b) < 5 {
		return false
	}
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	return max(len(a), len(b)) <= 1 || len(a) == 2 && b == a[1:]+a[:1]
}

// requireElsewhere refuses a new place in the cluster itself. A doubtful place that has backups
// already only gets a warning.
func requireElsewhere(ctx context.Context, r *backup.Repository, place string, cluster *vfs.FS, log *slog.Logger) error {
	if advice := backup.Misspelled(place); advice != "" {
		log.Warn("These backups are in a LOCAL DIRECTORY. If you have meant something else: "+advice, "directory", r.String())
	}
	if inside, err := isInCluster(ctx, r.String(), cluster); err != nil || !inside {
		return err
	}
	all, err := r.Backups(ctx)
	if err != nil {
		return err
	}
	if len(all) == 0 {
		return admin.UsageError("%s is in the cluster itself, and would be lost with it; "+
			"name a directory on another disk, or s3://BUCKET/PREFIX", r)
	}
	log.Warn("These backups are IN THE CLUSTER ITSELF, and would be lost with it. Move them elsewhere", "directory", r.String())
	return nil
}

// isInCluster tells a mount of this cluster from that of another one: it makes a directory there,
// and asks the cluster for its inode. That works with bind mounts and in containers, too.
func isInCluster(ctx context.Context, place string, cluster *vfs.FS) (bool, error) {
	if !filepath.IsAbs(place) { // a bucket
		return false, nil
	}
	for !paths.Exists(place) {
		place = filepath.Dir(place)
	}
	place, err := filepath.EvalSymlinks(place) // Locate does not follow links inside a mount
	if err != nil {
		return false, err
	}
	if mounted, _ := paths.Locate(place); mounted == nil { // backups also work without /proc
		return false, nil
	}
	probe, err := os.MkdirTemp(place, ".dfs-backup-")
	if err != nil {
		return false, err
	}
	defer os.Remove(probe) // an empty directory does no harm
	var made unix.Stat_t
	if err := errors.Join(durable.SyncFile(probe), unix.Stat(probe, &made)); err != nil {
		return false, err
	}
	found, err := cluster.Getattr(ctx, fs.Ino(made.Ino))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrStale) {
		return false, nil
	}
	return err == nil && found.Mtime == fs.Time(made.Mtim.Nano()), err
}
