package forecast

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
)

// growing is a cluster that gains a hundredth of its space each day, and a new leader every three days.
type growing struct {
	began    time.Time
	document fs.Document
}

func (g *growing) Document(context.Context, fs.DocumentName) (fs.Document, error) {
	return g.document, nil
}

func (g *growing) PutDocument(_ context.Context, d fs.Document) error {
	g.document = fs.Document{Version: d.Version + 1, Content: d.Content}
	return nil
}

func (g *growing) Leader() (uint64, bool) { return 1 + uint64(time.Since(g.began).Hours()/72), true }

func (g *growing) Statfs(context.Context, fs.Ino) (fs.Statfs, error) {
	return fs.Statfs{TotalBytes: 2400, FreeBytes: 2400 - uint64(time.Since(g.began).Hours())}, nil
}

func TestKeeper_WritesOnceADayAndForecasts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, k := &growing{began: time.Now()}, &Keeper{}
		ctx, cancel := context.WithTimeout(t.Context(), (10*24+1)*time.Hour)
		defer cancel()
		k.Run(ctx, g, slog.New(slog.DiscardHandler))
		if days := k.FullInDays(); g.document.Version != 11 || days < 88 || days > 91 {
			t.Errorf("%d writes, and full in %d days", g.document.Version, days)
		}
	})
}
