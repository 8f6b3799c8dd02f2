package config

import (
	"fmt"
	"slices"
	"time"

	"github.com/spf13/pflag"
)

// A program does not refuse an option that has no effect, because the same file may be in use on
// several machines, or since the cluster was formed. It warns with the texts from this file.

// Formed holds the settings that a cluster got when it was formed.
type Formed struct {
	Replicas, MinReplicas int
	SessionTimeout        time.Duration
}

// NoteGiven records which options the user has set. Call it after Load.
func (n *Node) NoteGiven(flags *pflag.FlagSet) {
	n.given = nil
	flags.Visit(func(f *pflag.Flag) { n.given = append(n.given, f.Name) })
}

// WithoutEffect returns a warning for each option that the user has set and that a member of a
// cluster cannot follow.
func (n *Node) WithoutEffect(cluster Formed) (warnings []string) {
	warn := func(option string, ignored bool, format string, args ...any) {
		if ignored && slices.Contains(n.given, option) {
			warnings = append(warnings, "--"+option+" has no effect: "+fmt.Sprintf(format, args...))
		}
	}
	const onlyNew = `only a new cluster can have another value (see "dfs backup" and "dfs restore"), so remove the option`
	warn("replicas", n.Replicas != cluster.Replicas, `the cluster was formed with %d, not %d; `+
		`to change the number of copies, run "dfs policy set / --replicas %[2]d" and remove the option`,
		cluster.Replicas, n.Replicas)
	warn("min-replicas", n.MinReplicas != cluster.MinReplicas, "the cluster was formed with %d, not %d; "+onlyNew,
		cluster.MinReplicas, n.MinReplicas)
	warn("session-timeout", n.SessionTimeout.Truncate(time.Millisecond) != cluster.SessionTimeout,
		"the cluster was formed with %s, not %s; "+onlyNew, cluster.SessionTimeout, n.SessionTimeout)
	for _, option := range []string{"rest-max-bytes", "rest-uid", "rest-gid", "rest-token-file"} {
		warn(option, n.HTTP == "off", "it is for files over HTTP; give --http an address, or remove the option")
	}
	return warnings
}

// WithoutEffect returns a warning for each option in flags that another option disables.
func (m *Mount) WithoutEffect(flags *pflag.FlagSet) (warnings []string) {
	if flags.Changed("cache-size") && m.CacheDir == "" {
		warnings = append(warnings, "--cache-size has no effect without --cache-dir; for the cache in memory, use --cache-memory")
	}
	if m.LogFile != "" && m.Foreground {
		warnings = append(warnings, "--log-file has no effect with --foreground, which logs to standard error; redirect that")
	}
	return warnings
}
