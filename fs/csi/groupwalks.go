package csi

import (
	"context"
	"fmt"
	"os"
	"sync"

	"dfs/fs"
)

// groupWalks runs giveToGroup beyond the call that has asked for it. Kubelet ends each call after two
// minutes, and a walk that started over each time would never get through a large volume.
//
// Calls for one volume must not overlap.
type groupWalks struct {
	mu       sync.Mutex
	byVolume map[string]*groupWalk // by the staging path; a walk stays until a call has its result
}

type groupWalk struct {
	gid    int
	cancel context.CancelFunc
	done   chan struct{}
	err    error // set before done is closed
}

// give returns when a volume belongs to a group, or ctx ends. It first waits for an earlier walk.
func (g *groupWalks) give(ctx context.Context, volume string, gid int) error {
	if info, err := os.Stat(volume); err != nil || isGiven(info, gid) {
		return err
	}
	for {
		w, isNew := g.join(volume, gid)
		select {
		case <-w.done:
		case <-ctx.Done():
			return fmt.Errorf("the files in %s are still being given to group %d: %w", volume, w.gid, fs.ErrBusy)
		}
		g.stop(volume)
		// The success of an earlier walk may be out of date. If it is not, the next one ends at once.
		if isNew || w.gid == gid && w.err != nil {
			return w.err
		}
	}
}

// join returns the walk of a volume, and starts one if there is none.
func (g *groupWalks) join(volume string, gid int) (w *groupWalk, isNew bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if w := g.byVolume[volume]; w != nil {
		return w, false
	}
	if g.byVolume == nil {
		g.byVolume = map[string]*groupWalk{}
	}
	ctx, cancel := context.WithCancel(context.Background())
	w = &groupWalk{gid: gid, cancel: cancel, done: make(chan struct{})}
	g.byVolume[volume] = w
	go func() {
		defer close(w.done)
		w.err = giveToGroup(ctx, volume, gid)
	}()
	return w, true
}

// stop cancels the walk of a volume, and waits until it has closed its directories.
func (g *groupWalks) stop(volume string) {
	g.mu.Lock()
	w := g.byVolume[volume]
	delete(g.byVolume, volume)
	g.mu.Unlock()
	if w != nil {
		w.cancel()
		<-w.done
	}
}

// close stops all walks. No other call may be running.
func (g *groupWalks) close() {
	for volume := range g.byVolume {
		g.stop(volume)
	}
}
