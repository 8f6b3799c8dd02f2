package leader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// SetPolicy implements fs.Quotas.
func (l *Leader) SetPolicy(ctx context.Context, path string, p fs.Policy) error {
	if err := p.Validate(); err != nil {
		return err
	}
	return aboutPolicy("set", path, l.changeTree(ctx, path,
		func(path string) command.Command { return &command.SetPolicy{Path: path, Policy: p} }))
}

// RemovePolicy implements fs.Quotas.
func (l *Leader) RemovePolicy(ctx context.Context, path string) error {
	return aboutPolicy("remove", path, l.changeTree(ctx, path,
		func(path string) command.Command { return &command.SetPolicy{Path: path, Remove: true} }))
}

const (
	policyScanStep = 4096 // records that a policy scan looks at in one step
	// policyScanRest is the pause before a scan of all files that is not urgent: some blobs only have
	// more replicas than necessary. After a long scan it is policyScanRestFactor times its duration.
	policyScanRest       = 10 * time.Minute
	policyScanRestFactor = 10
	// heldFilesMax bounds policyScanner.heldFiles.
	heldFilesMax = 1 << 20
)

// policyScanner gives the policies of directories to the blobs that are older, and to those that
// have more than their files want; see state.PolicyScan.
type policyScanner struct {
	l            *Leader
	scan         *state.PolicyScan // of all files; nil: none is in progress
	began, ended time.Time         // of the last such scan
	restMin      time.Duration     // after it
	isUrgent     bool              // when it began, blobs had less than their files want
	isWaiting    bool              // it is stale, and the last step could not revise it

	// Some blobs may need more for the sake of snapshots. Then the removal of one of these makes
	// another scan due: of all files, or of heldFiles.
	holdingAll, holdingFiles []fs.Snapshot
	heldFiles                []fs.Ino
}

// run makes policy scans whenever they are due. They take at most a quarter of the time of
// one processor.
func (s *policyScanner) run() {
	l := s.l
	for l.ctx.Err() == nil {
		began := time.Now()
		err := s.step()
		if err != nil && l.ctx.Err() == nil {
			l.logger.Warn("cannot apply the policies of directories to older files; trying again", "err", err)
		}
		pause := max(3*time.Since(began), time.Millisecond) // steps do nothing while a snapshot is being removed
		if s.scan == nil || s.isWaiting {
			pause = max(pause, l.cfg.Steps)
		}
		_ = retry.Sleep(l.ctx, pause)
	}
}

// step takes the next step of the scan, or begins one if that is due.
func (s *policyScanner) step() (err error) {
	if s.scan == nil {
		err = s.apply(s.begin)
	} else if err = s.revise(); err == nil {
		err = s.advance()
	}
	s.isWaiting = errors.Is(err, fs.ErrStale) // a policy was changed meanwhile; the next step sees to that
	if err == nil || s.isWaiting {
		return nil
	}
	if s.scan != nil {
		s.endAll()
	}
	if errors.Is(err, state.ErrScanAll) {
		return nil
	}
	return err
}

// apply proposes the commands that find returns.
func (s *policyScanner) apply(find func(*readView) ([]*command.SetBlobPolicies, error)) error {
	var results []*command.SetBlobPolicies
	err := s.l.local(func(now *readView) (err error) {
		results, err = find(now)
		return err
	})
	for n := 0; n < len(results) && err == nil; n++ {
		if err = s.l.cfg.Faults.At("policyscan.propose"); err == nil {
			_, err = s.l.change(s.l.ctx, results[n])
		}
	}
	return err
}

// revise makes a tree scan if policies have changed during the scan of all files. It returns ErrStale
// if that must wait for the quota scan.
func (s *policyScanner) revise() error {
	var changes state.TreeScan
	err := s.apply(func(now *readView) (_ []*command.SetBlobPolicies, err error) {
		if stale, err := s.scan.IsStale(now.View); err != nil || !stale {
			return nil, err
		}
		busy, err1 := now.QuotaScanning()
		snapshots, err2 := now.Snapshots(false)
		if err := cmp.Or(err1, err2); err != nil || busy {
			return nil, cmp.Or[error](err, fs.ErrStale)
		}
		changes, err = s.scan.ScanChanges(now.View, now.index, s.isUrgent, s.l.ctx.Err)
		s.hold(changes.Held, snapshots)
		return changes.Commands, err
	})
	if err == nil && changes.Commands != nil {
		s.scan.Revise(changes)
	}
	return err
}

// advance takes a step of the scan of all files.
func (s *policyScanner) advance() error {
	var result *command.SetBlobPolicies
	err := s.apply(func(now *readView) (_ []*command.SetBlobPolicies, err error) {
		result, err = s.scan.Next(now.View, policyScanStep)
		if result == nil {
			return nil, err
		}
		return []*command.SetBlobPolicies{result}, err
	})
	switch {
	case result == nil:
	case err != nil:
		s.scan.Repeat()
	case result.Done:
		if !s.scan.HeldBySnapshots() {
			s.holdingAll = nil
		}
		s.endAll()
	}
	return err
}

// begin makes a whole tree scan, or begins a scan of all files, if one of them is due.
func (s *policyScanner) begin(now *readView) ([]*command.SetBlobPolicies, error) {
	raised, lowered, err := now.PolicyScanDue()
	if err != nil || !lowered && len(s.holdingAll)+len(s.heldFiles) == 0 {
		return nil, err
	}
	busy, err1 := now.QuotaScanning()
	listed, anywhere, err2 := now.PoliciesLowered()
	snapshots, err3 := now.Snapshots(false)
	if err := cmp.Or(err1, err2, err3); err != nil || busy {
		return nil, err
	}
	isRested := time.Since(s.ended) >= max(s.restMin, policyScanRestFactor*s.ended.Sub(s.began))
	var released []fs.Ino
	switch {
	case raised:
		s.restMin = 0 // an operator may be waiting for what the tree scan leaves
	case isRested && (anywhere || isAnyRemoved(s.holdingAll, snapshots)):
		s.beginAll(now.index, snapshots, raised)
		return nil, nil
	case len(s.heldFiles) > 0 && isAnyRemoved(s.holdingFiles, snapshots):
		released, s.heldFiles = s.heldFiles, nil
	case !listed:
		return nil, nil
	}
	scan, err := now.ScanTreePolicies(now.index, released, s.l.ctx.Err)
	if errors.Is(err, state.ErrScanAll) {
		s.beginAll(now.index, snapshots, raised)
		return nil, nil
	}
	s.hold(scan.Held, snapshots)
	return scan.Commands, err
}

func (s *policyScanner) beginAll(index uint64, snapshots []fs.Snapshot, isUrgent bool) {
	s.scan, s.began, s.holdingAll, s.isUrgent = state.NewPolicyScan(index, 0), time.Now(), snapshots, isUrgent
}

func (s *policyScanner) endAll() { s.scan, s.ended, s.restMin = nil, time.Now(), policyScanRest }

// hold notes files whose blobs need more for the sake of some of the snapshots.
func (s *policyScanner) hold(files []fs.Ino, snapshots []fs.Snapshot) {
	if len(s.heldFiles) == 0 || !isAnyRemoved(s.holdingFiles, snapshots) {
		s.holdingFiles = snapshots
	}
	s.heldFiles = append(s.heldFiles, files...)
	if len(s.heldFiles) > heldFilesMax {
		s.heldFiles, s.holdingAll = nil, s.holdingFiles
	}
}

// isAnyRemoved compares two lists of snapshots. New snapshots come last, so the old ones all exist if the
// later list begins with them.
func isAnyRemoved(before, now []fs.Snapshot) bool {
	return len(now) < len(before) || !slices.Equal(now[:len(before)], before)
}

func aboutPolicy(what, path string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s the policy of /%s: %w", what, strings.TrimPrefix(path, "/"), err)
}
