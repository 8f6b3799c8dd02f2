package pace

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
)

const linkBytes = 100 << 20 // per second

// share runs four transfers for ten seconds over a link that serves pieces in order. If pause is not
// negative, a user sends pieces, too. It returns the shares of the link that both have got.
func share(t *testing.T, s fs.RepairSettings, pause time.Duration) (background, user float64) {
	const seconds = 10
	var pieces [2]int
	synctest.Test(t, func(t *testing.T) {
		p, link := New(0), make(chan struct{}, 1)
		p.Set(s)
		ctx, cancel := context.WithTimeout(t.Context(), seconds*time.Second)
		defer cancel()
		send := func(who int) time.Duration {
			began := time.Now()
			link <- struct{}{}
			time.Sleep(time.Second * PieceBytes / linkBytes)
			pieces[who]++
			<-link
			return time.Since(began)
		}
		var all sync.WaitGroup
		for range 4 {
			all.Go(func() {
				for Rest(ctx, send(0), p.Sent(PieceBytes)) == nil {
				}
			})
		}
		for ; pause >= 0 && ctx.Err() == nil; time.Sleep(pause) {
			p.CountUser(PieceBytes)
			send(1)
		}
		all.Wait()
	})
	const piece = float64(PieceBytes) / linkBytes / seconds
	return piece * float64(pieces[0]), piece * float64(pieces[1])
}

func TestBackground_UsesWhatUsersLeaveIdle(t *testing.T) {
	for name, c := range map[string]struct {
		pause            time.Duration
		background, user float64 // at least
	}{
		"no user":       {-1, 0.99, 0},
		"a light user":  {100 * time.Millisecond, 0.9, 0.02},
		"a greedy user": {0, 0.05, 0.8},
	} {
		if background, user := share(t, fs.RepairSettings{}, c.pause); background < c.background || user < c.user {
			t.Errorf("%s: the background gets %.2f of the link, and the user %.2f", name, background, user)
		}
	}
}

func TestBackground_KeepsItsLimit(t *testing.T) {
	if got, _ := share(t, fs.RepairSettings{BytesPerSecond: linkBytes / 10}, -1); got < 0.095 || got > 0.105 {
		t.Errorf("with a limit of a tenth, the background gets %.3f of the link", got)
	}
}
