package torture

import (
	"slices"
	"syscall"
)

// This file says which calls may fail after the worker process of a mount has died.

// wasInFlight reports whether r can have had a change or an fsync in flight when the mount's worker
// died. That is true of at most one call of each process.
func (round *Round) wasInFlight(r *Record) bool {
	hasFailed := round.has(func(o *Record) bool { return o.Worker == r.Worker && o.Return < r.Call && !o.outcomeKnown() })
	mayChange := r.changes() || r.Kind == Sync || r.Kind == SyncDir
	return mayChange && r.Errno == syscall.EIO && r.Call < round.Fault.To && !hasFailed
}

// The rest is about a worker without a redo log, whose unsynced work is lost.

// mayTellJob reports whether r can be the one call that tells a worker of a lost change. That is
// its first change after the crash, because it then begins a new job.
func (round *Round) mayTellJob(r *Record) bool {
	f := round.Fault
	isTold := round.has(func(o *Record) bool {
		changesName := o.changes() && !o.onContent()
		// An open may change nothing, and its close may report the loss of a file.
		isAnswered := o.Errno == 0 && o.Kind != Open || o.Errno == syscall.EIO && !round.closeMayReportLoss(o)
		return o.Worker == r.Worker && o.Call > f.To && o.Return < r.Call && changesName && isAnswered
	})
	return r.changes() && !r.onContent() && r.Call < f.Reopened && !isTold && round.has(f.mayUndo)
}

// closeMayReportLoss reports whether r has closed a descriptor for writing, of a file that may have
// had an unsynced change when the mount's worker died.
func (round *Round) closeMayReportLoss(r *Record) bool {
	switch {
	case r.Kind == Append && r.Path != "": // no worker syncs a tree
		return round.has(func(o *Record) bool { return o.Path == r.Path && round.Fault.mayUndo(o) })
	case r.Kind == Open && r.Ino != 0:
		return round.hadUnsyncedName(r.Ino)
	}
	return false
}

// hadUnsyncedName reports whether the crash may have undone a change of the names of a file.
func (round *Round) hadUnsyncedName(ino uint64) bool {
	return round.has(func(o *Record) bool {
		if o.Path != "" || !round.Fault.mayUndo(o) {
			return false
		}
		switch o.Kind {
		case Create, Open, Link:
			return (o.Ino == ino || !o.outcomeKnown()) && !round.syncedBeforeCrash(o)
		case Unlink, Rename, NoReplace, Exchange: // these do not learn the inode number
			return !round.createdAfter(ino, o) && !round.syncedBeforeCrash(o)
		}
		return false
	})
}

// mayUndo reports whether r is a change that the worker which died may have made.
func (f Fault) mayUndo(r *Record) bool {
	return r.Mount == f.Ends && r.Call < f.To && r.changes() && (r.Errno == 0 || !r.outcomeKnown())
}

func (round *Round) createdAfter(ino uint64, r *Record) bool {
	return round.has(func(o *Record) bool { return o.Kind == Create && o.Ino == ino && o.Call > r.Return })
}

// syncedBeforeCrash reports whether the mount of a change of names has synced its directory in time.
func (round *Round) syncedBeforeCrash(change *Record) bool {
	dir := change.Name.Dir
	if change.Kind == Link {
		dir = change.To.Dir
	}
	return round.has(func(o *Record) bool {
		return o.Kind == SyncDir && o.Errno == 0 && o.Mount == change.Mount && o.Name.Dir == dir &&
			o.Call > change.Return && o.Return < round.Fault.From
	})
}

// has reports whether a record matches. Of an operation on a tree, only the steps count.
func (round *Round) has(match func(*Record) bool) bool {
	for i := range round.Records {
		r := &round.Records[i]
		if !r.onTree() && match(r) || slices.ContainsFunc(r.Steps, func(step Record) bool { return match(&step) }) {
			return true
		}
	}
	return false
}
