package profiles

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"runtime/pprof"
	"slices"
	"time"

	"dfs/fs/retry"
)

// Kind names a profile. Goroutine is text, and the others are in the format of pprof.
type Kind string

const (
	CPU       Kind = "cpu"
	Heap      Kind = "heap"
	Mutex     Kind = "mutex" // it includes earlier recordings, because Go cannot reset it
	Goroutine Kind = "goroutine"
)

// Request asks for a profile.
type Request struct {
	Kind     Kind
	Duration time.Duration // of the recording, for CPU and Mutex
}

// Validate returns an error that tells the user what to change.
func (r Request) Validate() error {
	if !slices.Contains([]Kind{CPU, Heap, Mutex, Goroutine}, r.Kind) {
		return fmt.Errorf("there is no profile %q; choose cpu, heap, mutex or goroutine", r.Kind)
	}
	if r.Duration <= 0 {
		return fmt.Errorf("cannot record for %v; give a duration such as 30s", r.Duration)
	}
	return nil
}

var errBusy = errors.New("the process is already recording such a profile; try again when that has ended")

func record(ctx context.Context, r Request, w io.Writer) error {
	switch r.Kind {
	case CPU:
		if pprof.StartCPUProfile(w) != nil {
			return errBusy
		}
		defer pprof.StopCPUProfile()
		return retry.Sleep(ctx, r.Duration)
	case Mutex:
		if runtime.SetMutexProfileFraction(1) != 0 {
			return errBusy
		}
		defer runtime.SetMutexProfileFraction(0)
		return errors.Join(retry.Sleep(ctx, r.Duration), pprof.Lookup("mutex").WriteTo(w, 0))
	case Heap:
		runtime.GC() // the profile shows the heap as of the last collection
		return pprof.WriteHeapProfile(w)
	case Goroutine:
		const withStacks = 2
		return pprof.Lookup("goroutine").WriteTo(w, withStacks)
	}
	return r.Validate()
}
