package reconcile

import (
	"context"
	"time"

	"dfs/blob/replica/internal/damage"
	"dfs/fs/retry"
)

const (
	watchPause = time.Second
	saveRest   = 20 // the pause after a save of the damage list, in multiples of its duration
)

// WatchSources has the copies in the damage list tried again when a source may have returned.
func (in *Inspector) WatchSources(ctx context.Context) {
	for last := in.Unreadable.Refresh(); retry.Sleep(ctx, watchPause) == nil; {
		now := in.Unreadable.Refresh()
		if now != last && in.Damage.Len() > 0 {
			in.wake()
		}
		last = now
	}
}

// removeUnneeded removes copies from the damage list that the metadata at an index does not list here.
// Old metadata proves nothing: it may not have these blobs yet.
func (in *Inspector) removeUnneeded(ctx context.Context, ids *damage.Set, index uint64) {
	for id := range ids.All() {
		if committed := in.settler.learnCommitted(ctx); committed == 0 || index < committed {
			in.again.Store(true)
			return
		}
		in.Damage.Remove(id)
	}
}

// SaveDamage keeps the file of the damage list up to date until ctx ends, and then saves it once more.
func (in *Inspector) SaveDamage(ctx context.Context) {
	var failed error // of the last attempt
	for pause, ended := watchPause, false; !ended; {
		ended = retry.Sleep(ctx, pause) != nil
		began := time.Now()
		err := in.Damage.Save()
		if err != nil && failed == nil {
			in.Log.Warn("the list of damaged copies cannot be saved now; after a restart a scrub finds them again", "err", err)
		}
		pause, failed = max(watchPause, saveRest*time.Since(began)), err
	}
}
