package replica

import "time"

// deletionsLogEvery is the shortest time between two log lines about deletions of the same kind.
const deletionsLogEvery = time.Minute

// deletionsLogged is how far the log tells of the keeper's deletions. Only collect uses it.
type deletionsLogged struct {
	at                 time.Time
	collected, dropped uint64
}

// logDeletions logs what the keeper has deleted since the last time, and why. A line for each blob
// would flood the log.
func (k *Keeper) logDeletions() {
	last := &k.logged
	now := deletionsLogged{time.Now(), k.counts.collected.Load(), k.counts.dropped.Load()}
	if now.at.Sub(last.at) < deletionsLogEvery || now.collected == last.collected && now.dropped == last.dropped {
		return
	}
	if n := now.collected - last.collected; n > 0 {
		k.log.Info("deleted blobs that no file or snapshot uses any more", "count", n)
	}
	if n := now.dropped - last.dropped; n > 0 {
		k.log.Info("deleted copies that the metadata does not need on this node: surplus or moved replicas, garbage, or data of aborted writes", "count", n)
	}
	*last = now
}
