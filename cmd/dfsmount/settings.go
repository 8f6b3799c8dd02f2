package main

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"dfs/cmd/internal/config"
	"dfs/cmd/internal/localfs"
	"dfs/cmd/internal/memlimit"
	"dfs/cmd/internal/supervisor"
)

// A worker gets its options as supervisor.Settings. They hold what the user has set, from whatever
// source, so a restart does not depend on files, and a new version can change the defaults. The
// keys are the names of flags, and the following ones. They must keep their meaning in all versions.
const (
	keyDir    = "DIRECTORY"
	keyNodes  = "NODES"
	keyOption = "-o " // followed by the name of a group in optionGroups; the value is an option
)

// optionGroups maps each kernel option to a name that it shares with its opposites.
var optionGroups = map[string]string{
	"ro": "ro", "rw": "ro", "allow_other": "allow_other",
	"default_permissions": "default_permissions", "no_default_permissions": "default_permissions",
	"suid": "suid", "nosuid": "suid", "dev": "dev", "nodev": "dev", "exec": "exec", "noexec": "exec",
	"atime": "atime", "relatime": "atime", "noatime": "atime", "diratime": "diratime", "nodiratime": "diratime",
}

var (
	// commandFlags concern only the command that has got them.
	commandFlags = []string{"config", "options", "foreground", "replace"}
	// pathFlags may have relative paths as their values.
	pathFlags = []string{"log-file", "pid-file", "tls-dir", "tls-ca", "tls-cert", "tls-key"}
)

// settings returns what the supervisor passes to each worker: the flags that are set, the -o options
// that are meant for the kernel, and the addresses of the nodes.
func (m *mounter) settings(flags *pflag.FlagSet, options []string) (s supervisor.Settings, err error) {
	s = supervisor.Settings{}
	if m.source != "" {
		s[keyNodes] = m.source
	}
	for _, item := range options {
		name, _, _ := strings.Cut(strings.TrimSpace(item), "=")
		if group, ok := optionGroups[name]; ok && (name != "rw" || !m.fuse.readOnly) {
			s[keyOption+group] = name
		}
	}
	flags.Visit(func(f *pflag.Flag) {
		if err == nil && !f.Hidden && !slices.Contains(commandFlags, f.Name) {
			s[f.Name], err = exactValue(f)
		}
	})
	return s, err
}

// exactValue returns a text for the value of a flag that means the same in another directory.
func exactValue(f *pflag.Flag) (string, error) {
	value := f.Value.String()
	if size, ok := f.Value.(*config.Bytes); ok { // String rounds
		return strconv.FormatUint(uint64(*size), 10), nil
	}
	if file, ok := strings.CutPrefix(value, "@"); ok && f.Name == "join-token" {
		file, err := localfs.Abs(file)
		return "@" + file, err
	}
	if value != "" && slices.Contains(pathFlags, f.Name) {
		return localfs.Abs(value)
	}
	return value, nil
}

// applySettings configures a worker. It does not validate the result.
func (m *mounter) applySettings(s supervisor.Settings) (err error) {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	m.Register(flags)
	m.Dir = s[keyDir]
	m.setSource(s[keyNodes])
	var options []string
	for _, key := range slices.Sorted(maps.Keys(s)) {
		switch {
		case key == keyDir || key == keyNodes:
		case strings.HasPrefix(key, keyOption):
			options = append(options, s[key])
		default:
			if err := flags.Set(key, s[key]); err != nil {
				return fmt.Errorf("%w: the mount has the option --%s: %v", config.ErrUsage, key, err)
			}
		}
	}
	m.fuse, err = parseOptions(options, flags, false)
	config.FitMountMemory(&m.Mount, flags, memlimit.Bytes())
	return err
}
