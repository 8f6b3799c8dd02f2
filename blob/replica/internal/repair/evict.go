package repair

import (
	"fmt"
	"slices"
	"time"

	"dfs/blob/catalog"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// headStart is how long the data of files waits for a search of a large trash that finds nothing.
const headStart = time.Minute

// eviction searches the trash for data that can leave a tight class, before any file's data has to.
type eviction struct {
	at state.TrashCursor
	// After a whole search, the next one waits ten times as long as it took. If its input is unchanged, it
	// waits for earlyWaitMax: a slower class may have got space.
	searched           searchInput
	began, ended, next time.Time
}

// lateSpace counts the deleted data that began to leave a class in the last headStart. Its space may not
// be free yet, even if the class has had room meanwhile: nodes and filesystems need time for that.
type lateSpace struct {
	since time.Time
	bytes departures
}

func (l *lateSpace) add(d departures) {
	if time.Since(l.since) >= headStart {
		l.since, l.bytes = time.Now(), departures{}
	}
	l.bytes.addAll(d)
}

// covers reports whether the data of files should wait for that space.
func (l *lateSpace) covers(all shortages) bool {
	return time.Since(l.since) < headStart && len(all.without(l.bytes)) == 0
}

// searchInput summarizes what the result of a search depends on.
type searchInput struct {
	nextCookie fs.Cookie // changes with each deletion
	bytes      uint64    // changes when a deleted file is closed; only then its data counts
	tight      string    // the nodes and classes
}

// plan gives deleted blobs a slower class. It returns nil if it has found none, and then isDone says whether
// it has searched the whole trash. A file that is brought back gives its blobs its own policy again.
func (e *eviction) plan(v state.View, at catalog.Position, short shortages, leaving departures) (
	_ *command.SetBlobPolicies, bytes uint64, isDone bool, _ error) {
	t, err := v.Trash()
	if t == nil || t.Bytes == 0 {
		return nil, 0, true, err
	}
	input := searchInput{nextCookie: t.NextCookie, bytes: t.Bytes}
	for _, s := range short {
		input.tight += fmt.Sprintln(s.node.ID, s.class)
	}
	if rests, isCurrent := e.rests(input); rests {
		return nil, 0, isCurrent, nil
	}
	cmd := &command.SetBlobPolicies{Began: at.Index}
	for page := 0; page < agePages && len(cmd.Blobs) == 0 && !isDone; page++ {
		if e.at == (state.TrashCursor{}) {
			e.began, e.ended, e.searched = time.Now(), time.Time{}, input
		}
		from := e.at
		var blobs []state.BlobRecord
		if blobs, isDone, err = state.DeletedBlobs(v, &e.at); err != nil {
			return nil, 0, false, err
		}
		for _, b := range blobs {
			if to := short.slowerClass(&b); to != "" && len(cmd.Blobs) < agePage && short.relieve(&b, to) {
				leaving.add(&b)
				b.Policy.Class, b.Policy.OldClass = to, ""
				cmd.Blobs, bytes = append(cmd.Blobs, command.BlobPolicy{Blob: b.ID, Policy: b.Policy}), bytes+uint64(b.Length)
			}
		}
		if len(cmd.Blobs) > 0 { // this part may have more
			e.at = from
			return cmd, bytes, false, nil
		}
	}
	if isDone {
		e.ended, e.next = time.Now(), time.Now().Add(min(10*time.Since(e.began), earlyWaitMax))
	}
	return nil, 0, isDone, nil
}

// rests reports whether no search is due, and whether the result of the last one still holds.
func (e *eviction) rests(input searchInput) (rests, isCurrent bool) {
	isCurrent = input == e.searched && time.Since(e.ended) < earlyWaitMax
	return isCurrent || time.Now().Before(e.next), isCurrent
}

// slowerClass returns where a deleted blob can go: to the class of its policy for old data, or else to the
// spinning disks of a node that is short of space. It returns "" if there is no such class.
func (list shortages) slowerClass(b *state.BlobRecord) string {
	if old := b.Policy.ClassOf(true); old != b.Class() {
		return old
	}
	if b.Class() != fs.ClassHDD && slices.ContainsFunc(list, func(s shortage) bool {
		_, has := s.node.Load.Classes.Of(fs.ClassHDD)
		return has && slices.Contains(b.Replicas, s.node.ID)
	}) {
		return fs.ClassHDD
	}
	return ""
}
