package tables

import (
	"errors"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
	"dfs/test/sim/internal/workout"
)

// policyScan does the work of the leader's scanner. Other steps come between its reads and its commands.
type policyScan struct {
	all      *state.PolicyScan // nil: no scan of all files runs
	isUrgent bool
	results  []*command.SetBlobPolicies // not applied yet
	revision *state.TreeScan            // from which the results are; may be nil
}

func (b *blobs) setPolicy() {
	d := workout.Pick(b.Run, b.dirs...)
	if !d.policy.IsZero() && b.OneIn(3) {
		b.demand(&command.SetPolicy{Path: d.path, Remove: true})
		d.policy = fs.Policy{}
		return
	}
	p := fs.Policy{Replicas: 1 + b.IntN(fs.PolicyReplicasMax), Placement: workout.Pick(b.Run, "", "", "z0", "z1"),
		Code: workout.Pick(b.Run, "", "", "2+1", fs.PolicyOff), Compress: workout.Pick(b.Run, "", fs.PolicyOn, fs.PolicyOff)}
	if b.level >= state.LevelClasses && b.OneIn(2) {
		p.Class, p.OldClass = workout.Pick(b.Run, "", fs.ClassSSD, fs.PolicyAny), workout.Pick(b.Run, "", fs.ClassHDD, fs.PolicyAny)
		p.OldAfter = time.Duration(b.IntN(3)) * time.Minute
	}
	if b.apply(&command.SetPolicy{Path: d.path, Policy: p}).Err != fs.CodeBusy { // the last one is still being removed
		d.policy = p
	}
}

// age lets a second pass for each log entry, and makes some of the blobs old that are due.
func (b *blobs) age() {
	if now := fs.Time(b.index) * fs.Time(time.Second); b.level >= state.LevelClasses {
		b.demand(&command.MarkAge{Time: now})
		b.demand(&command.AgeBlobs{Blobs: must.Get(b.view().DueBlobs(now, 1+b.IntN(4)))})
	}
}

func neverStop() error { return nil }

func (b *blobs) advanceScan() {
	switch s, v := &b.scan, b.view(); {
	case len(s.results) > 0:
		b.applyResult()
	case must.Get(v.QuotaScanning()):
		b.demand(&command.QuotaScan{Inodes: 1 + b.IntN(20)})
	case s.all == nil:
		b.beginScan()
	case must.Get(s.all.IsStale(v)):
		if changes, err := s.all.ScanChanges(v, b.index, s.isUrgent, neverStop); errors.Is(err, state.ErrScanAll) {
			s.all = nil
		} else {
			s.results, s.revision = must.Get(changes, err).Commands, &changes
		}
	default:
		for left := 1 + b.IntN(6); left > 0 && len(s.results) == 0; left-- {
			if cmd := must.Get(s.all.Next(v, 1+b.IntN(16))); cmd != nil {
				s.results = append(s.results, cmd)
			}
		}
	}
}

func (b *blobs) beginScan() {
	isRaised, isLowered, err := b.view().PolicyScanDue()
	if !must.Get(isLowered, err) {
		return
	}
	if trees, err := b.view().ScanTreePolicies(b.index, nil, neverStop); errors.Is(err, state.ErrScanAll) || b.OneIn(3) {
		b.scan = policyScan{all: state.NewPolicyScan(b.index, 4+b.IntN(40)), isUrgent: isRaised}
	} else {
		b.scan.results = must.Get(trees, err).Commands
	}
}

func (b *blobs) applyResult() {
	s, cmd := &b.scan, b.scan.results[0]
	s.results = s.results[1:]
	switch isRefused := b.apply(cmd).Err != fs.CodeOK; {
	case isRefused && s.all != nil && s.revision == nil:
		s.all.Repeat()
	case isRefused:
		s.results, s.revision = nil, nil
	case s.revision != nil && len(s.results) == 0:
		s.all.Revise(*s.revision)
		s.revision = nil
	case cmd.Done:
		s.all = nil
	}
}
