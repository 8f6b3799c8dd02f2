package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/config"
	"dfs/cmd/internal/logfile"
	"dfs/cmd/internal/pidfile"
	"dfs/cmd/internal/supervisor"
	"dfs/fs/fusefs"
)

// self is this program, even if its file has been replaced.
const self = "/proc/self/exe"

// supervise runs workers until the mount has ended.
func (m *mounter) supervise(ctx context.Context, log *slog.Logger) error {
	settings := maps.Clone(m.given)
	settings[keyDir] = m.Dir
	err := supervisor.Run(ctx, supervisor.Config{
		Program: self, Name: "dfsmount", Dir: m.Dir, Settings: settings,
		Env: successorEnv(m.env), FirstEnv: failpoints(m.env), Mounted: m.announce, Logger: log,
		NewLog: logfile.ReopenAtHangup(log), Orphan: m.orphan,
	})
	return errors.Join(err, pidfile.Remove(m.PIDFile)) // last, because scripts wait until it has disappeared
}

// adoptCommand supervises the worker that has started this process.
func adoptCommand(env []string) *cobra.Command {
	return &cobra.Command{Use: "dfsmount", DisableFlagParsing: true, RunE: func(cmd *cobra.Command, _ []string) error {
		orphan, err := supervisor.FindOrphan()
		if err != nil {
			return err
		}
		m := &mounter{env: env, given: orphan.Settings, orphan: orphan}
		if err := m.applySettings(m.given); err != nil {
			return err
		}
		return m.supervise(cmd.Context(), m.Log.New(cmd.ErrOrStderr()))
	}}
}

// serveAlone serves the mount in this process.
func (m *mounter) serveAlone(ctx context.Context, log *slog.Logger) error {
	logfile.ReopenAtHangup(log)
	return errors.Join(m.serve(ctx, log), pidfile.Remove(m.PIDFile))
}

// announce tells scripts, and the command that waits for it, that the mount can be used.
func (m *mounter) announce() error {
	if err := pidfile.Write(m.PIDFile); err != nil {
		return err
	}
	m.ready.report(nil)
	return nil
}

var errNothingToReplace = errors.New("the directory has no live mount")

// replace asks the supervisor of the mount to run this program, with the options that are given.
func (m *mounter) replace(ctx context.Context) error {
	mounted, err := supervisor.MountAt(m.Dir)
	if err != nil {
		return errNothingToReplace // mounting explains what is wrong with the directory
	}
	switch {
	case !m.Supervise:
		err = fmt.Errorf("%w: --supervise=false: only a supervisor can replace the process of a mount", config.ErrUsage)
	case m.Foreground:
		err = fmt.Errorf("%w: --foreground: the mount stays with the supervisor that has mounted it; "+
			"leave out this option", config.ErrUsage)
	default:
		_, err = supervisor.Upgrade(ctx, mounted, supervisor.Request{Program: self, Settings: m.given, Env: failpoints(m.env),
			Timeout: max(supervisor.DefaultTimeout, m.ConnectTimeout+connectSlack)})
		if err == nil {
			return nil
		}
	}
	if !m.Supervise || m.Foreground || errors.Is(err, supervisor.ErrUnsupervised) {
		if found, _, _ := fusefs.MountedAt(m.Dir); found.Dead { // after an error it is not known to be dead
			return errNothingToReplace
		}
	}
	return fmt.Errorf("replace the mount on %s: %w", m.Dir, err)
}
