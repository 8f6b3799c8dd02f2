package setup

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"dfs/cmd/internal/config"
	"dfs/fs/durable"
	"dfs/fs/textfile"
)

// settings maps the options of a YAML file to their values. A list is one string with commas.
// An empty value counts as not set.
type settings map[string]string

// checkHas returns an error if the node's file contradicts the flags. isFinal says that it gets no further
// options.
func (s settings) checkHas(wanted settings, isFinal bool) error {
	for _, key := range slices.Sorted(maps.Keys(wanted)) {
		if value := wanted[key]; value != "" && value != s[key] && (isFinal || s[key] != "") {
			return fmt.Errorf("%s has %s: %q, and not %q; to change a node that is set up, edit that file and restart the node",
				nodeFile, key, s[key], value)
		}
	}
	return nil
}

// checkNodeOptions returns the error that the node would have at its start.
func checkNodeOptions(s settings) error {
	var node config.Node
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	node.Register(flags)
	node.Join = "any"
	for key, value := range s {
		if value != "" {
			if err := flags.Set(key, value); err != nil {
				return err
			}
		}
	}
	return node.Validate()
}

// addSettings appends the options that a file lacks.
func addSettings(path string, wanted settings) error {
	has, err := config.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	wanted = maps.Clone(wanted)
	maps.DeleteFunc(wanted, func(key, value string) bool { return value == "" || has[key] != "" })
	if len(wanted) == 0 {
		return nil
	}
	text, err := yaml.Marshal(wanted)
	if err != nil {
		return err
	}
	return appendLines(path, string(text))
}

// appendLines replaces a text file with a longer one that has the same owner and mode, or makes the file.
func appendLines(path, lines string) error {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	old, err := textfile.Read(path)
	if errors.Is(err, os.ErrNotExist) {
		return errors.Join(durable.WriteFile(path, []byte(lines), 0o644), os.Chmod(path, 0o644))
	}
	info, statErr := os.Stat(path)
	if err := cmp.Or(err, statErr); err != nil {
		return err
	}
	if len(old) > 0 && old[len(old)-1] != '\n' {
		old = append(old, '\n')
	}
	draft, err := durable.WriteTemp(path, append(old, lines...), info.Mode().Perm())
	if err != nil {
		return err
	}
	owner := info.Sys().(*syscall.Stat_t)
	if err := errors.Join(os.Chown(draft, int(owner.Uid), int(owner.Gid)), os.Chmod(draft, info.Mode().Perm())); err != nil {
		return errors.Join(err, os.Remove(draft))
	}
	return durable.Rename(draft, path)
}
