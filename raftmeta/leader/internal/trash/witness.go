package trash

import (
	"sync"
	"time"

	"dfs/fs"
	"dfs/raftmeta/state"
)

const (
	// freeingMax is how long it may take until a witness reports the space of purged files.
	freeingMax = time.Minute
	// A search is repeated after ten times as long as it took, and at least searchPauseMin. If the trash is
	// unchanged, that waits for searchPauseMax: a snapshot may have gone.
	searchPauseMin, searchPauseMax = 10 * time.Second, 10 * time.Minute
)

// WitnessRelief finds out whether the trash can make room on a full witness, and tells writers. The last
// verdict holds during the next search. Any goroutine may use it.
type WitnessRelief struct {
	mu       sync.Mutex
	verdict  verdict
	purgedAt time.Time

	at           state.TrashCursor
	found        uint64    // bytes, before at
	began, ended time.Time // the last search
	searched     content
}

// content summarizes the trash. It changes with each deletion, and again when a deleted file is closed,
// because the trash counts a file's data only from then on.
type content struct {
	nextCookie fs.Cookie
	bytes      uint64
}

type verdict uint8

const (
	unsearched verdict = iota
	enough
	tooLittle
)

// search reads a part of the trash, and reports whether there is more to read.
func (w *WitnessRelief) search(v state.View, t *state.Trash, lack uint64) (goesOn bool, _ error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.at == (state.TrashCursor{}) {
		pause := max(10*w.ended.Sub(w.began), searchPauseMin)
		if w.verdict == tooLittle && w.searched == (content{t.NextCookie, t.Bytes}) {
			pause = max(pause, searchPauseMax)
		}
		if w.verdict != unsearched && time.Since(w.ended) < pause {
			return false, nil
		}
		w.found, w.began, w.searched = 0, time.Now(), content{t.NextCookie, t.Bytes}
	}
	bytes, atEnd, err := state.FreeableOnWitness(v, &w.at)
	switch w.found += bytes; {
	case err != nil:
		return false, err
	case w.found >= lack:
		w.verdict = enough
	case atEnd:
		w.verdict = tooLittle
	default:
		return true, nil
	}
	w.at, w.ended = state.TrashCursor{}, time.Now()
	return false, nil
}

// Forget is called while the witness has room, or is not needed.
func (w *WitnessRelief) Forget() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.verdict, w.at = unsearched, state.TrashCursor{}
}

func (w *WitnessRelief) isEnough() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.verdict == enough
}

// note records which files the keeper will purge. r is nil if no purge would free space.
func (w *WitnessRelief) note(r *round) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if r == nil {
		w.verdict = tooLittle
	} else if len(r.Purge) > 0 {
		w.purgedAt = time.Now()
	}
}

// MayHelp reports whether writers should wait for a recent or a possible purge of the trash.
func (w *WitnessRelief) MayHelp(t *state.Trash) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Since(w.purgedAt) < freeingMax || t != nil && t.Bytes > 0 && w.verdict != tooLittle
}
