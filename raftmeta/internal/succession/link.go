package succession

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"dfs/fs/retry"
)

const (
	// roundLength is the time between two checks of the leader's link, and the time-out of one.
	roundLength = 5 * time.Second
	// roundsMax failed rounds end at most StallMax after the fault began.
	roundsMax = int(StallMax/roundLength) - 1
)

// AwaitBadLink returns nil when the leader's link has kept it from working for about StallMax. Such a
// leader may have no entries that wait, because the requests of mounts do not reach it either. It
// returns an error when ctx ends.
func (t Term) AwaitBadLink(ctx context.Context) error {
	failed := 0
	for began := time.Now(); ; {
		if err := retry.Sleep(ctx, roundLength-time.Since(began)); err != nil {
			return err
		}
		began = time.Now()
		followers, majority := t.followers()
		// Raft keeps such a leader while its connections for entries work. But the leader serves no reads,
		// so giving way cannot do harm. With TLS, new connections need large packets.
		lacksHeartbeats := len(replying(followers))+1 < majority
		if !lacksHeartbeats && !t.lacksLargePackets(followers, majority) {
			failed = 0
			continue
		}
		failed++
		if failed >= roundsMax && (lacksHeartbeats || t.areReady(ctx, followers, majority)) {
			return nil
		}
	}
}

// lacksLargePackets reports whether large packets reach no majority. It does not try them unless
// another leader could be better, because each failure costs a connection. If this node was elected
// although it is reluctant, the others are no better: all links may be bad.
func (t Term) lacksLargePackets(followers []follower, majority int) bool {
	return len(t.able(followers)) >= majority && !t.Adapter.IsReluctant() &&
		t.countSoundLinks(replying(followers))+1 < majority
}

// countSoundLinks returns the number of followers with which the leader can exchange large packets.
func (t Term) countSoundLinks(followers []follower) int {
	var sound atomic.Int32
	var calls sync.WaitGroup
	for _, f := range followers {
		calls.Go(func() {
			if t.Adapter.PassesLargePackets(t.Number, f.Server) {
				sound.Add(1)
			}
		})
	}
	calls.Wait()
	return int(sound.Load())
}
