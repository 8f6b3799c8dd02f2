package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"dfs/cluster/pki"
	"dfs/cmd/dfsmount/mount"
	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/config"
	"dfs/cmd/internal/supervisor"
	"dfs/fs/fusefs"
	"dfs/fs/retry"
)

// runWorker is the main function of a worker; see package supervisor. It returns the exit code.
func runWorker(env []string) int {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM, os.Interrupt)
	signal.Ignore(syscall.SIGHUP) // the supervisor sends the new log
	worker, err := supervisor.Attach(stop)
	if err != nil {
		fmt.Fprintf(os.Stderr, "dfsmount: %v\n", err)
		return cli.ExitFailed
	}
	go leaveAtSignal(ctx, signals, worker)
	m := &mounter{env: env, worker: worker}
	if err = m.applySettings(worker.Settings); err == nil {
		err = m.validate()
	}
	if err == nil {
		err = m.serve(ctx, m.Log.New(os.Stderr))
	}
	if worker.Exit(err); err != nil {
		return cli.ExitFailed
	}
	return cli.ExitOK
}

// stopDelay is how long a worker waits after a signal for the supervisor's order to unmount. A terminal and
// systemd send the signal to both processes.
const stopDelay = 500 * time.Millisecond

// leaveAtSignal has the worker replaced if only that gets a signal.
func leaveAtSignal(ctx context.Context, signals <-chan os.Signal, worker *supervisor.Worker) {
	for range signals {
		for supervised := false; !supervised; supervised = worker.IsSupervised() {
			if retry.Sleep(ctx, stopDelay) != nil {
				return
			}
		}
		worker.AskToLeave(supervisor.DefaultTimeout)
	}
}

// isSuccessor reports whether this process continues a mount that another one has made.
func (m *mounter) isSuccessor() bool { return m.worker != nil && m.worker.Inherited != nil }

// takeOver continues the mount of a predecessor. It must not access the mount point, because nobody
// may be serving it. After an error the process must exit: it closes nothing, so that the next
// worker finds everything as it was.
func (m *mounter) takeOver(ctx context.Context, deps mount.Deps) (*mount.Client, *fusefs.Server, error) {
	predecessor, err := fusefs.Inherit(pki.InheritRenewals(m.worker.Inherited))
	if err != nil {
		return nil, nil, err
	}
	if m.worker.Upgrade {
		if err := m.checkChanges(ctx, predecessor, deps); err != nil {
			return nil, nil, err
		}
	}
	session := predecessor.Session()
	deps.Continues, deps.Nodes = &session, predecessor.Nodes()
	client, err := mount.Connect(ctx, m.Mount, deps)
	if err == nil && m.worker.Upgrade {
		err = client.MayContinue(ctx, session, predecessor.Scope())
	}
	if err != nil {
		return nil, nil, err
	}
	if err := deps.Faults.At("takeover.prepared"); err != nil {
		return nil, nil, err
	}
	if err := m.worker.Prepared(ctx); err != nil {
		return nil, nil, err
	}
	if err := deps.Faults.At("takeover.start"); err != nil {
		return nil, nil, err
	}
	state, err := predecessor.State()
	if err != nil {
		return nil, nil, err
	}
	if err := client.Start(ctx, state); err != nil {
		return nil, nil, err
	}
	if err := deps.Faults.At("takeover.mount.before"); err != nil {
		return nil, nil, err
	}
	cfg := m.serverConfig(client, deps)
	cfg.Predecessor = predecessor
	server, err := fusefs.Mount(cfg)
	if err != nil {
		return nil, nil, err
	}
	return client, server, deps.Faults.At("takeover.mount.after")
}

// bequest returns the files that the supervisor keeps for the next worker.
func bequest(server *fusefs.Server, log *slog.Logger) []*os.File {
	renewals, err := pki.UnsavedRenewals()
	if err != nil {
		log.Warn("the next process of this mount will know only the certificate in the files", "err", err)
		return server.Descriptors()
	}
	return append(slices.Clone(server.Descriptors()), renewals) // last, because older workers ignore further files
}

// checkChanges refuses new options that would fail, or have no effect, after the take-over.
func (m *mounter) checkChanges(ctx context.Context, predecessor *fusefs.Predecessor, deps mount.Deps) error {
	old := &mounter{}
	if err := old.applySettings(m.worker.Previous); err != nil {
		return err
	}
	for name, changes := range map[string]bool{
		"--log-file": m.LogFile != old.LogFile, "--pid-file": m.PIDFile != old.PIDFile,
		"--block-device": m.BlockDevice != old.BlockDevice,
		"noatime":        m.fuse.noAtime != old.fuse.noAtime, "nodiratime": m.fuse.noDirAtime != old.fuse.noDirAtime,
	} {
		if changes {
			return fmt.Errorf("%w: the option %s cannot change; unmount, and mount again", config.ErrUsage, name)
		}
	}
	if err := predecessor.Accepts(m.kernelConfig(deps)); err != nil {
		return err
	}
	return m.checkMetrics(ctx, old.Metrics)
}

// leave stops serving, so that a successor can take over. It reports whether it has done so.
func (m *mounter) leave(ctx context.Context, server *fusefs.Server, timeout time.Duration, log *slog.Logger) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := server.Leave(ctx); err != nil {
		log.Warn("cannot hand the mount over; this process goes on", "err", err)
		m.worker.Refuse(err)
		return false
	}
	log.Info("handing the mount over to a new process")
	return true
}

// describeCrashes returns a line for the status file, if workers of this mount have crashed.
func (m *mounter) describeCrashes() string {
	if m.worker == nil || m.worker.Crashes == 0 {
		return ""
	}
	return fmt.Sprintf("restarts after a crash: %d, the last at %s; see the log of the mount\n", m.worker.Crashes,
		m.worker.LastCrash.Format(time.RFC3339))
}
