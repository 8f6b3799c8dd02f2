// Package forecast is the leader's daily record of the cluster's space.
package forecast

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"dfs/cmd/internal/growth"
	"dfs/cmd/internal/manage"
	"dfs/fs"
	"dfs/fs/retry"
)

const (
	stepEvery = 10 * time.Second
	// settledAfter is how long a new leader waits for reports of all disks before it records a day.
	settledAfter = 10 * time.Minute
)

// Keeper records the figures. Any goroutine may call FullInDays.
type Keeper struct {
	fullInDays atomic.Uint32
}

// Node is what a Keeper needs of its node.
type Node interface {
	fs.Documents
	Leader() (term uint64, leads bool)
	Statfs(context.Context, fs.Ino) (fs.Statfs, error)
}

// FullInDays returns fs.SpaceStatus.FullInDays.
func (k *Keeper) FullInDays() uint32 { return k.fullInDays.Load() }

// Run returns when ctx ends.
func (k *Keeper) Run(ctx context.Context, n Node, log *slog.Logger) {
	var t term
	retry.Every(ctx, stepEvery, func() {
		number, leads := n.Leader()
		if number != t.number {
			t = term{number: number, began: time.Now()}
		}
		if !leads {
			k.fullInDays.Store(0)
			return
		}
		history, err := t.step(ctx, n)
		if history != nil {
			k.fullInDays.Store(history.FullInDays())
		}
		if err != nil && !errors.Is(err, fs.ErrNotSupported) {
			log.Debug("cannot record the figures of the day", "err", err)
		}
	})
}

type term struct {
	number   uint64
	began    time.Time
	stored   growth.History
	isLoaded bool
}

// step returns the history with the present figures, and stores these once a day.
func (t *term) step(ctx context.Context, n Node) (_ growth.History, err error) {
	if !t.isLoaded {
		if t.stored, err = manage.Decode[growth.History](n.Document(ctx, fs.DocumentSpace)); err != nil {
			return nil, err
		}
		t.isLoaded = true
	}
	date := growth.DateOf(time.Now())
	isDue := time.Since(t.began) >= settledAfter && (len(t.stored) == 0 || !t.stored[len(t.stored)-1].Date.Equal(date))
	if !isDue && len(t.stored) == 0 {
		return nil, nil
	}
	s, err := n.Statfs(ctx, fs.RootIno)
	if err != nil || s.TotalBytes == 0 {
		return nil, err
	}
	today := growth.Day{Date: date, UsedBytes: s.TotalBytes - s.FreeBytes, TotalBytes: s.TotalBytes, Inodes: s.Inodes}
	if isDue {
		t.isLoaded = false
		err = manage.Update(ctx, n, fs.DocumentSpace, func(h *growth.History) error { *h = h.With(today); return nil })
	}
	return t.stored.With(today), err
}
