package inotify

import (
	"dfs/fs"
	"dfs/fs/fusefs/internal/procfs"
	"dfs/fs/internal/ledger"
)

// EarlierHelpers returns a function that recognizes the helpers of earlier processes of the mount, or nil
// if they have all ended. Their calls must be refused: this process would take them for real changes.
func EarlierHelpers(records ledger.Records[ledger.Helper]) func(thread uint32) bool {
	starts := map[uint32]uint64{}
	for _, h := range records.Inherited() {
		if procfs.StartOf(uint32(h.PID)) == h.Start {
			starts[uint32(h.PID)] = h.Start
		} else {
			records.Remove(h)
		}
	}
	if len(starts) == 0 {
		return nil
	}
	return func(thread uint32) bool {
		start, known := starts[thread]
		return known && procfs.StartOf(thread) == start
	}
}

// recordHelper is called before a helper makes its first call.
func (p *Replayer) recordHelper() {
	records := p.conn.FS.Ledger().Helpers
	p.record = records.Reserve()
	p.record.Start = procfs.StartOf(p.helper.Pid())
	records.Publish(p.record, uint64(p.helper.Pid()))
}

// positionShift is that of ledger.Counters.Replayed.
const positionShift = 20

// replayed returns the position up to which the changes were replayed; zero while no program watches.
func (p *Replayer) replayed() fs.Position {
	at := p.conn.FS.Ledger().Replayed.Load()
	return fs.Position{Index: at >> positionShift, N: uint32(at & (1<<positionShift - 1))}
}

func (p *Replayer) setReplayed(at fs.Position) {
	p.conn.FS.Ledger().Replayed.Store(at.Index<<positionShift | uint64(min(at.N, 1<<positionShift-1)))
}
