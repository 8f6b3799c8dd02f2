// Package trash is the leader's work on deleted files. A Keeper purges the trash. A Gate checks that
// a user may remove a whole tree, and a Pruner then takes the tree apart.
//
// All progress is in the replicated state, so the next leader continues. See ../../DESIGN.md, "The
// trash" and "Removing trees".
package trash

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// Local calls fn with the state as the leader has applied it, and with its Raft index.
type Local func(fn func(v state.View, index uint64) error) error

const (
	tick = state.TrashTick * time.Second
	// batch is how many names one command purges or prunes.
	batch = 1024
	// NamesMax bounds the names in the trash, unless the cluster has more inodes than that.
	NamesMax = 4 << 20
)

// BatchOps returns how many names a command should have, because other sessions wait behind it; 0: any
// number. It may be nil.
type BatchOps func() int

func (b BatchOps) names() int {
	if b == nil {
		return batch
	}
	return cmp.Or(b(), batch)
}

// Keeper purges names that have expired, that somebody wants gone, or whose space is needed. Only one
// goroutine may use it.
type Keeper struct {
	Local  Local
	Change func(context.Context, command.Command) error
	// Shortage returns what must give way, beyond the space that is being freed already.
	Shortage func() (Shortage, error)
	// Spent is told when no name with a cookie below end can free file data. It may be nil.
	Spent    func(end fs.Cookie)
	BatchOps BatchOps // does not apply to early purges, for which writers may wait
	Logger   *slog.Logger
	Start    bool   // start the trash if the cluster has none
	NamesMax uint64 // see the constant

	ticked time.Time // up to when the clock of the trash has counted; monotonic

	short Shortage // of this step
	// budget is how many bytes may still be purged for lack of space, and budgetAt when it was set. A
	// purge frees nothing if a snapshot or another file has the blobs, so the shortage is no bound.
	budget   uint64
	budgetAt time.Time

	owners   owners
	shares   shares
	emptying command.Emptying
	scanned  state.TrashedName // the names up to this one are not covered by emptying, or purged

	purged   map[string]int // names since the last report, by reason
	reported time.Time
}

// round is the next command, and what it is for.
type round struct {
	command.TendTrash
	reason string
	bytes  uint64 // that it frees for a shortage
}

// Step proposes the next command, and reports whether there was any work.
func (k *Keeper) Step(ctx context.Context) (did bool, err error) {
	defer k.report()
	var t *state.Trash
	if err = k.Local(func(v state.View, _ uint64) (err error) {
		t, err = v.Trash()
		return err
	}); err != nil {
		return false, err
	}
	k.short = Shortage{}
	if t != nil && t.Names > 0 { // an idle cluster should cost nothing
		if k.short, err = k.Shortage(); err != nil { // not within Local, because it reads the state itself
			return false, err
		}
	}
	var r *round
	if err = k.Local(func(v state.View, _ uint64) (err error) {
		r, err = k.plan(v)
		return err
	}); err != nil || r == nil {
		return false, err
	}
	if r.reason == "" { // it has only read
		return true, nil
	}
	if err := k.Change(ctx, &r.TendTrash); err != nil {
		return true, err
	}
	if r.Clock != 0 {
		k.ticked = k.ticked.Add(tick)
	}
	return true, k.Local(func(v state.View, _ uint64) error { return k.count(v, r) })
}

func (k *Keeper) plan(v state.View) (*round, error) {
	t, err := v.Trash()
	if err != nil {
		return nil, err
	}
	// The clock makes up for no pause of the leader, such as a suspended machine.
	if t == nil || t.Names == 0 || time.Since(k.ticked) > 2*tick {
		k.ticked = time.Now()
	}
	if t == nil {
		if level, err := v.Level(); err != nil || !k.Start || level < state.LevelTrash {
			return nil, err
		}
		return &round{reason: "start"}, nil
	}
	if time.Since(k.ticked) >= tick {
		return &round{TendTrash: command.TendTrash{Clock: t.Clock + state.TrashTick}, reason: "tick"}, nil
	}
	if t.Names > 0 {
		if r, err := k.planPurge(v, t); r != nil || err != nil {
			return r, err
		}
	}
	return k.planEmptying(v)
}

// planPurge takes the names that have expired, or else those that must give way.
func (k *Keeper) planPurge(v state.View, t *state.Trash) (*round, error) {
	first, err := v.TrashedNames(state.TrashedName{}, 1)
	if err != nil || len(first) == 0 {
		return nil, err
	}
	stats, err := v.Stats()
	if err != nil {
		return nil, err
	}
	short := k.short
	if short.Witness != nil && t.Bytes > 0 {
		if goesOn, err := short.Witness.search(v, t, short.WitnessLack); goesOn || err != nil {
			return &round{}, err
		}
		if !short.Witness.isEnough() {
			short.Bytes = 0
		}
	}
	if short.Bytes > 0 && time.Since(k.budgetAt) >= short.Pause {
		k.budget, k.budgetAt = short.Bytes, time.Now()
	}
	short.Bytes = min(short.Bytes, k.budget)
	switch most := max(k.NamesMax, stats.Inodes); {
	case first[0].Due <= t.Clock:
		return k.planExpired(v, t)
	case t.Names > most:
		return k.planEarly(v, t, "the trash has too many files", byNames,
			func(r *round) bool { return t.Names-uint64(len(r.Purge)) > most })
	case short.Metadata:
		return k.planEarly(v, t, short.Reason, byNames, func(*round) bool { return true })
	case short.Bytes > 0 && t.Bytes > 0 && short.Witness != nil:
		r, err := k.planEarly(v, t, short.Reason, onWitness, func(r *round) bool { return r.bytes < short.Bytes })
		if err == nil {
			short.Witness.note(r)
		}
		return r, err
	case short.Bytes > 0 && t.Bytes > 0:
		r, err := k.planEarly(v, t, short.Reason, byBytes, func(r *round) bool { return r.bytes < short.Bytes })
		if r == nil && err == nil && k.Spent != nil {
			k.Spent(t.NextCookie)
		}
		return r, err
	}
	if time.Now().After(k.shares.until) {
		k.shares = shares{}
	}
	return nil, nil
}

func (k *Keeper) planExpired(v state.View, t *state.Trash) (*round, error) {
	r := &round{reason: "their time is over"}
	names, err := v.TrashedNames(state.TrashedName{}, k.BatchOps.names())
	for n := 0; n < len(names) && names[n].Due <= t.Clock; n++ {
		r.Purge = append(r.Purge, names[n].TrashedName)
	}
	return r, err
}

// planEarly chooses files to purge before they expire, until needsMore returns false. Each file
// comes from the user who has the largest share of the trash. It returns nil if no purge would help.
func (k *Keeper) planEarly(v state.View, t *state.Trash, reason string, by measure,
	needsMore func(*round) bool) (*round, error) {
	r := &round{TendTrash: command.TendTrash{Early: true, Reason: reason, Time: fs.TimeOf(time.Now())}}
	list, err := state.TrashShares(v)
	if err != nil {
		return nil, err
	}
	inShares, mayHelp := uint64(0), false
	for _, s := range list {
		inShares += s.Names
	}
	if inShares == t.Names {
		mayHelp, err = k.owners.choose(v, list, by, r, needsMore)
	} else {
		mayHelp, err = k.shares.choose(v, by, r, needsMore)
	}
	if err != nil || !mayHelp {
		return nil, err
	}
	if len(r.Purge) > 0 {
		r.reason = reason
	}
	return r, nil
}

// planEmptying reads the next names for a request to empty the trash.
func (k *Keeper) planEmptying(v state.View) (*round, error) {
	e, err := v.NextEmptying()
	if err != nil || e == (command.Emptying{}) {
		return nil, err
	}
	if e != k.emptying {
		k.emptying, k.scanned = e, state.TrashedName{}
	}
	names, err := v.TrashedNames(k.scanned, k.BatchOps.names())
	if err != nil {
		return nil, err
	}
	r := &round{reason: "the trash was emptied"}
	if r.Purge, err = v.ToEmpty(e, names); err != nil {
		return nil, err
	}
	switch {
	case len(names) == 0:
		r.Emptied, k.scanned = e, state.TrashedName{} // below feature level 16, the next request may equal this one
	case len(r.Purge) == 0: // a large file may need several commands, so it goes on only now
		k.scanned, r.reason = names[len(names)-1], ""
	}
	return r, nil
}

// count notes what a command has purged. It may have stopped at a large file.
func (k *Keeper) count(v state.View, r *round) error {
	if len(r.Purge) == 0 {
		return nil
	}
	if k.purged == nil {
		k.purged = map[string]int{}
	}
	done := len(r.Purge)
	for _, name := range r.Purge {
		left, err := v.KeptBytes(name)
		if err != nil {
			return err
		}
		if left > 0 {
			done, r.bytes = done-1, r.bytes-min(left, r.bytes)
			k.shares = shares{} // they lack this name
		}
	}
	k.purged[r.reason] += done
	k.budget -= min(k.budget, r.bytes)
	return nil
}

// report logs what was purged and why, at most once a tick.
func (k *Keeper) report() {
	if len(k.purged) == 0 || time.Since(k.reported) < tick {
		return
	}
	for reason, names := range k.purged {
		k.Logger.Info("purged deleted files from the trash", "files", names, "reason", reason)
	}
	k.purged, k.reported = nil, time.Now()
}

// Shortage says that the trash must give way. It is zero if there is enough space.
type Shortage struct {
	Reason   string
	Metadata bool          // space for metadata is short
	Bytes    uint64        // of file data that should go, not multiplied by replicas
	Pause    time.Duration // before more goes, if that was not enough
	// Witness is nil, unless only a witness lacks the space. Bytes go only if that frees WitnessLack there.
	Witness     *WitnessRelief
	WitnessLack uint64
}
