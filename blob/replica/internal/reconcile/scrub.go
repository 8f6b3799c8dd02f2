package reconcile

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"dfs/blob/catalog"
	"dfs/blob/replica/internal/task"
	"dfs/fs"
	"dfs/fs/broadcast"
	"dfs/fs/durable"
	"dfs/fs/retry"
)

const (
	scrubPause = time.Minute      // how often Run checks whether a scrub is due; also the pause after an error
	scrubSave  = 30 * time.Second // how often the position is saved
	// scrubBytesMin is the minimum rate in bytes per second, so that small stores finish within a
	// day.
	scrubBytesMin = 1 << 20
	// hurryBytesMin is the same for a scrub that an operator has asked for.
	hurryBytesMin = 64 << 20
	// readerBytes is the rate that one reader is expected to reach, even on a busy hard disk.
	readerBytes = 16 << 20
	readersMax  = 64
)

// Scrubber reads and verifies all bytes in the local store.
type Scrubber struct {
	*task.Env
	Rate *rate.Limiter // bytes per second

	inspector *Inspector
	requested chan struct{}
	progress  atomic.Pointer[Scrub] // a copy
}

func NewScrubber(in *Inspector) *Scrubber {
	return &Scrubber{Env: in.Env, Rate: rate.NewLimiter(hurryBytesMin, fs.BlobMax), inspector: in,
		requested: make(chan struct{}, 1)}
}

// Scrub is the progress of one scrub. It is saved as JSON in KeeperConfig.ScrubFile, so that a node
// that restarts often still finishes.
type Scrub struct {
	Began time.Time
	After fs.BlobID // the copies up to here were checked
	Done  bool
	At    catalog.Position // of the metadata that gave the last page
	// Examined counts the copies that were checked so far, out of Total in the store.
	Examined, Total uint64
	saved           time.Time
}

// Request makes Run begin a new scrub at once, at full speed. It never blocks.
func (sc *Scrubber) Request() { broadcast.Notify(sc.requested) }

// Progress returns when the last scrub began, and the share of the blobs that it has reached.
func (sc *Scrubber) Progress() (began time.Time, done float64) {
	s := sc.progress.Load()
	switch {
	case s == nil:
		return time.Time{}, 0
	case s.Done:
		return s.Began, 1
	}
	return s.Began, min(float64(s.Examined)/float64(max(s.Total, 1)), 0.99) // the store may lack copies
}

// Run checks all copies every ScrubEvery. A request interrupts the present scrub, whose page may take
// an hour.
func (sc *Scrubber) Run(ctx context.Context) {
	for s, hurry := sc.loadScrub(), false; ; s, hurry = sc.begin(), true {
		scrubbing, interrupt := context.WithCancel(ctx)
		var running sync.WaitGroup
		running.Go(func() { sc.scrubFrom(scrubbing, s, hurry) })
		select {
		case <-ctx.Done():
		case <-sc.requested:
		}
		interrupt()
		running.Wait()
		if ctx.Err() != nil {
			return
		}
	}
}

// begin returns a new scrub. Each scrub asks once more for the blobs that were unreadable.
func (sc *Scrubber) begin() Scrub {
	sc.Unreadable.Reset()
	return Scrub{Began: time.Now()}
}

// scrubFrom finishes a scrub, and runs the following ones, until ctx ends.
func (sc *Scrubber) scrubFrom(ctx context.Context, s Scrub, hurry bool) {
	for ctx.Err() == nil {
		sc.progress.Store(new(s))
		switch {
		case !s.Done:
			sc.continueScrub(ctx, &s, hurry)
		case time.Since(s.Began).Abs() >= sc.ScrubEvery: // the clock may have been ahead when it began
			s, hurry = sc.begin(), false
		default:
			_ = retry.Sleep(ctx, scrubPause) // the loop checks ctx
		}
	}
}

// continueScrub adjusts the rate, scrubs one page and saves the position.
func (sc *Scrubber) continueScrub(ctx context.Context, s *Scrub, hurry bool) {
	if u, err := sc.Store.Usage(ctx); err == nil {
		sc.Rate.SetLimit(sc.speed(max(u.UsedBytes, u.Content), hurry))
		s.Total = u.Blobs
	}
	if err := sc.ScrubPage(ctx, s); err != nil && ctx.Err() == nil {
		sc.Log.Warn("the check of this node's blobs is interrupted; it continues soon", "err", err)
		_ = retry.Sleep(ctx, scrubPause) // the loop checks ctx
	}
	if s.Done {
		sc.Log.Info("all blobs of this node were checked", "took", time.Since(s.Began).Round(time.Second))
		sc.inspector.wake() // the scrub has not looked for copies that the metadata does not list
	}
	if s.Done || time.Since(s.saved) >= scrubSave {
		sc.saveScrub(s)
	}
}

// speed returns the rate for a store with so many bytes. Blobs are spread over the disks by a hash, so
// each disk gets a part of the rate in proportion to its data.
func (sc *Scrubber) speed(bytes uint64, hurry bool) rate.Limit {
	// Twice as fast as necessary, because the node may be switched off for half of the time.
	speed := max(2*float64(bytes)/sc.ScrubEvery.Seconds(), scrubBytesMin)
	if hurry {
		speed = max(2*speed, hurryBytesMin, float64(sc.ScrubBytesPerSecond))
	}
	if sc.ScrubBytesPerSecond > 0 {
		speed = min(speed, float64(sc.ScrubBytesPerSecond))
	}
	return rate.Limit(speed)
}

// scrubReaders returns how many copies are checked at once. One reader keeps only one disk busy.
func scrubReaders(speed *rate.Limiter) int {
	return int(min(1+speed.Limit()/readerBytes, readersMax))
}

// IsOverdue reports whether the present scrub should have ended by now.
func (sc *Scrubber) IsOverdue() bool {
	s := sc.progress.Load()
	return s != nil && !s.Done && time.Since(s.Began) > sc.ScrubEvery
}

// ScrubPage checks all bytes of the copies in the next page of the metadata's list of blobs, and
// replaces missing and damaged ones.
func (sc *Scrubber) ScrubPage(ctx context.Context, s *Scrub) error {
	page, err := sc.Catalog.Expected(ctx, sc.Node, s.After)
	if err != nil {
		return fmt.Errorf("read the list of blobs: %w", err)
	}
	// After a restart, the metadata may lack newer blobs until the log is replayed. The scrub pauses
	// only once for that, so that metadata which was set back for good cannot stop it.
	isOlder := page.At.Before(s.At)
	if s.At = page.At; isOlder {
		return fmt.Errorf("the metadata is older than before the restart of this node: %w", fs.ErrUnavailable)
	}
	if n := len(page.Blobs); n > 0 { // wait while a disk is being opened, instead of skipping its copies
		if _, err := sc.inspector.listRange(ctx, page.Blobs[0].ID, page.Blobs[n-1].ID); err != nil {
			return err
		}
	}
	var checks errgroup.Group
	checks.SetLimit(scrubReaders(sc.Rate))
	for _, info := range page.Blobs {
		checks.Go(func() error {
			if err := sc.Rate.WaitN(ctx, int(info.Length)); err != nil {
				return err
			}
			sc.inspector.verifyAndHeal(ctx, &info)
			return ctx.Err()
		})
	}
	if err := checks.Wait(); err != nil {
		return err
	}
	s.After, s.Done = page.Last, page.End
	s.Examined += uint64(len(page.Blobs))
	sc.progress.Store(new(*s))
	return nil
}

// loadScrub returns the position that the previous process saved.
func (sc *Scrubber) loadScrub() Scrub {
	s := Scrub{Began: time.Now()}
	if sc.ScrubFile == "" {
		return s
	}
	data, err := os.ReadFile(sc.ScrubFile)
	if err == nil {
		err = json.Unmarshal(data, &s)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		sc.Log.Warn("the check of all blobs begins anew, because its position cannot be read", "file", sc.ScrubFile, "err", err)
		return Scrub{Began: time.Now()}
	}
	return s
}

func (sc *Scrubber) saveScrub(s *Scrub) {
	s.saved = time.Now()
	if sc.ScrubFile == "" {
		return
	}
	data, err := json.Marshal(s)
	if err == nil {
		err = durable.WriteFile(sc.ScrubFile, data, 0o600)
	}
	if err != nil {
		sc.Log.Warn("the position of the check of all blobs cannot be saved; after a restart it is repeated in part", "err", err)
	}
}
