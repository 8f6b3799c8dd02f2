package supervisor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"
)

// upgrade replaces the current worker. If it fails after the old worker has left, that worker stays
// the current one, so the caller restarts it.
func (s *supervisor) upgrade(ctx context.Context, r *request) (reply message) {
	old, next := s.current, launch{r.program, Settings{}}
	maps.Copy(next.settings, s.launch.settings)
	maps.Copy(next.settings, r.Settings)
	pause, err := s.handOver(ctx, next, r)
	if err != nil {
		descriptors{next.program}.close()
		s.Logger.Error("the upgrade has failed", "err", err)
		return withError(message{}, err)
	}
	descriptors{s.launch.program}.close()
	s.launch, s.failures = next, 0
	s.Logger.Info("upgraded", "from", old.version, "to", s.current.version, "pause", pause, "process", s.current.pid)
	return message{OldVersion: old.version, Version: s.current.version, Pause: pause}
}

// handOver makes a new worker the current one. It returns for how long the mount was paused.
func (s *supervisor) handOver(ctx context.Context, next launch, r *request) (time.Duration, error) {
	old := s.current
	candidate, err := s.spawn(next, r.Env, message{Upgrade: true, Previous: s.launch.settings})
	if err != nil {
		return 0, fmt.Errorf("%w; the old process goes on", err)
	}
	if err := awaitPrepared(ctx, candidate, old, r.Timeout); err != nil {
		candidate.end()
		return 0, err
	}
	began := time.Now()
	if err := old.leave(r.Timeout); err != nil {
		candidate.end()
		return 0, err
	}
	if err := candidate.takeOver(r.Timeout); err != nil {
		old.end() // it has left, and only exits
		return 0, fmt.Errorf("the new process has failed to take over: %w; the old version is started again", err)
	}
	s.current = candidate
	return candidate.servingFrom.Sub(began), nil
}

var (
	errEnding  = errors.New("the mount is being unmounted")
	errCrashed = errors.New("the old process has crashed during the upgrade, and is started again; try again")
)

func awaitPrepared(ctx context.Context, candidate, old *child, timeout time.Duration) error {
	select {
	case <-candidate.prepared:
		if ctx.Err() != nil {
			return errEnding
		}
		return nil
	case <-candidate.gone:
		err := candidate.failure()
		if candidate.result == nil {
			err = fmt.Errorf("%w (see the log of the mount; a dfsmount without the option --replace cannot take over)", err)
		}
		return fmt.Errorf("the new process cannot take over: %w; the old process goes on", err)
	case <-time.After(timeout):
		return fmt.Errorf("the new process was not ready within %s; the old process goes on", timeout)
	case <-old.gone:
		return old.interruption()
	case <-old.ending:
		return errEnding
	case <-ctx.Done():
		return errEnding
	}
}

// leave asks the worker to stop serving within timeout, and waits until it has done so. A worker
// that answers too late and leaves is restarted, as after a failed take-over.
func (c *child) leave(timeout time.Duration) error {
	select {
	case <-c.refused: // a late answer to an earlier request
	default:
	}
	c.tell(message{Kind: kindLeave, Timeout: timeout})
	select {
	case <-c.left:
		return nil
	case err := <-c.refused:
		return fmt.Errorf("the old process cannot hand over, and goes on: %w", err)
	case <-c.gone:
		if c.left.happened() {
			return nil
		}
		return c.interruption()
	case <-c.ending:
		return errEnding
	case <-time.After(2 * timeout):
		return fmt.Errorf("the old process %d does not answer; if it hangs, kill it, and the mount restarts", c.pid)
	}
}

// interruption returns the error of an upgrade during which the old worker has ended.
func (c *child) interruption() error {
	if c.ending.happened() {
		return errEnding
	}
	return errCrashed
}
