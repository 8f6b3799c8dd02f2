// Package trash is the leader's work on deleted files. A Keeper purges the trash. A Gate checks that
// a user may remove a whole tree, and a Pruner then takes the tree apart.
//
// All progress is in the replicated state, so the next leader continues. See ../../DESIGN.md, "The
// trash" and "Removing trees".
package trash

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/space"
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
	// reportLag is how long it may take until the nodes report space that was freed.
	reportLag = 30 * time.Second
)

// Keeper purges names that have expired, that somebody wants gone, or whose space is needed. Only one
// goroutine may use it.
type Keeper struct {
	Local  Local
	Change func(context.Context, command.Command) error
	// Members returns the nodes, and those that have less than MetadataLow for metadata.
	Members  func() (nodes []fs.NodeInfo, lowOnMetadata []fs.NodeID)
	Logger   *slog.Logger
	Start    bool   // start the trash if the cluster has none
	NamesMax uint64 // see the constant

	ticked time.Time // up to when the clock of the trash has counted; monotonic

	nodes         []fs.NodeInfo
	lowOnMetadata []fs.NodeID

	shares   shares
	emptying command.Emptying
	scanned  state.TrashedName // the names up to this one are not covered by emptying, or purged

	// The bytes that were purged for lack of space and that the nodes may not have freed yet, the index
	// after which these became garbage, and when the leader last saw some of that garbage.
	freeing      uint64
	freeingIndex uint64
	freeingSeen  time.Time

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
	if k.nodes, k.lowOnMetadata = nil, nil; t != nil && t.Names > 0 { // an idle cluster should cost nothing
		k.nodes, k.lowOnMetadata = k.Members() // not within Local, because it may read the state itself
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
	return true, k.Local(func(v state.View, index uint64) error { return k.count(v, index, r) })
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
	short, err := k.shortage(v)
	if err != nil {
		return nil, err
	}
	switch most := max(k.NamesMax, stats.Inodes); {
	case first[0].Due <= t.Clock:
		return planExpired(v, t)
	case t.Names > most:
		return k.planEarly(v, "the trash has too many files", byNames,
			func(r *round) bool { return t.Names-uint64(len(r.Purge)) > most })
	case short.Metadata:
		return k.planEarly(v, short.Reason, byNames, func(*round) bool { return true })
	case short.Bytes > k.freeing && t.Bytes > 0:
		return k.planEarly(v, short.Reason, byBytes, func(r *round) bool { return k.freeing+r.bytes < short.Bytes })
	}
	if time.Now().After(k.shares.until) {
		k.shares = shares{}
	}
	return nil, nil
}

func planExpired(v state.View, t *state.Trash) (*round, error) {
	r := &round{reason: "their time is over"}
	names, err := v.TrashedNames(state.TrashedName{}, batch)
	for n := 0; n < len(names) && names[n].Due <= t.Clock; n++ {
		r.Purge = append(r.Purge, names[n].TrashedName)
	}
	return r, err
}

// planEarly chooses files to purge before they expire, until needsMore returns false. Each file
// comes from the user who has the largest share of the trash.
func (k *Keeper) planEarly(v state.View, reason string, compare func(a, b *share) int, needsMore func(*round) bool) (*round,
	error) {
	r := &round{TendTrash: command.TendTrash{Early: true}}
	if complete, err := k.shares.update(v); !complete {
		return r, err
	}
	for len(r.Purge) < batch && needsMore(r) {
		name, ok := k.shares.take(compare)
		if !ok {
			break
		}
		bytes, err := v.KeptBytes(name)
		if err != nil {
			return nil, err
		}
		r.Purge, r.bytes, r.reason = append(r.Purge, name), r.bytes+bytes, reason
	}
	return r, nil
}

// shortage also forgets the bytes of earlier purges when the nodes have had the time to free them.
func (k *Keeper) shortage(v state.View) (shortage, error) {
	if k.freeing > 0 {
		garbage, err := v.HasGarbageUpTo(k.freeingIndex)
		switch {
		case err != nil:
			return shortage{}, err
		case garbage:
			k.freeingSeen = time.Now()
		case time.Since(k.freeingSeen) > reportLag:
			k.freeing = 0
		}
	}
	config, _, err := v.Config()
	return findShortage(k.nodes, k.lowOnMetadata, &config), err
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
	names, err := v.TrashedNames(k.scanned, batch)
	if err != nil {
		return nil, err
	}
	r := &round{reason: "the trash was emptied"}
	if r.Purge, err = v.ToEmpty(e, names); err != nil {
		return nil, err
	}
	switch {
	case len(names) == 0:
		r.Emptied = e
	case len(r.Purge) == 0: // a large file may need several commands, so it goes on only now
		k.scanned, r.reason = names[len(names)-1], ""
	}
	return r, nil
}

// count notes what a command has purged. It may have stopped at a large file.
func (k *Keeper) count(v state.View, index uint64, r *round) error {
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
	if r.bytes > 0 {
		k.freeing, k.freeingIndex, k.freeingSeen = k.freeing+r.bytes, index, time.Now()
	}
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

// shortage says that the trash must give way. It is zero if there is enough space.
type shortage struct {
	Reason   string
	Metadata bool   // space for metadata is short
	Bytes    uint64 // of file data that should go, not multiplied by replicas
}

// MetadataLow is the space for log entries below which the trash gives way, in bytes. A member refuses
// new files only when it has a third of that.
const MetadataLow = 3 * space.Accepted

// findShortage needs a node that reports little space. The trash stays if the other nodes can take all
// replicas. Nodes that are down count among these, so that a restart purges nothing, unless writes
// would fail without the full ones.
func findShortage(nodes []fs.NodeInfo, lowOnMetadata []fs.NodeID, config *state.Config) (s shortage) {
	others, writable := 0, 0
	for _, n := range nodes {
		alive, wanted := n.State == fs.NodeAlive, wantedFree(n.Load.DiskTotalBytes)
		switch {
		case alive && slices.Contains(lowOnMetadata, n.ID):
			return shortage{Reason: "node " + string(n.ID) + " has little space for metadata", Metadata: true}
		case n.Draining:
		case alive && n.Load.DiskFreeBytes < wanted:
			s.Reason, s.Bytes = "the disks are filling up", s.Bytes+wanted-n.Load.DiskFreeBytes
		case alive && !n.Load.ReadOnly:
			others, writable = others+1, writable+1
		default:
			others++
		}
	}
	if s.Bytes == 0 || others >= config.Replicas && writable >= config.MinReplicas {
		return shortage{}
	}
	s.Bytes = max(s.Bytes/uint64(max(config.Replicas, 1)), fs.BlobMax)
	return s
}

// wantedFree is the space that the trash leaves free on a node: a tenth, which is twice what automatic
// snapshots leave. Small nodes need more, because writers go on until the garbage is deleted.
func wantedFree(total uint64) uint64 { return max(total/10, min(total/4, 8<<30)) }
