package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
)

const (
	locksDir = "locks"

	lockRenewEvery = 30 * time.Second
	lockRenewMax   = 20 * time.Second // for one attempt
	lockLostAfter  = 2 * time.Minute  // without a renewal, the owner stops
	lockDeadAfter  = 5 * time.Minute  // without a renewal, others ignore the lock

	clockSkewMax = 15 * time.Minute // between two clocks that count as equal, as in S3

	lockAttempts = 4

	// If a bucket refuses to delete a lock, an object with this suffix says that it is released.
	releasedSuffix = ".released"
)

// lockWithObject is the lock of a storage that has none itself. Each process puts an object of its
// own into locksDir, and then lists that directory. Of two processes at least one sees the other,
// and gives up. So the storage needs no conditional writes, only lists that are up to date.
//
// The owner writes its object again every 30 s. If it cannot, it stops long before others ignore
// its lock. Their ages are compared by the clock of the storage, so the machines' clocks do not
// matter.
func lockWithObject(ctx context.Context, o objects) (locked context.Context, unlock func() error, err error) {
	var name string
	release := func() error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lockRenewMax)
		defer cancel()
		if err := o.remove(ctx, name); !errors.Is(err, errRefused) {
			return err
		}
		return putText(ctx, o, name+releasedSuffix, "released\n")
	}
	// Two processes that begin at the same moment may both give up, so they try again.
	var began time.Time
	delay := retry.Backoff{Min: 200 * time.Millisecond, Max: 2 * time.Second}
	for attempt := 1; ; attempt++ {
		name, began = locksDir+"/"+thisProcess().String()+rand.Text(), time.Now()
		if err = writeLock(ctx, o, name); err == nil {
			err = findOtherLock(ctx, o, name)
		}
		if err == nil {
			break
		}
		_ = release() // the first error says more, and the lock will be ignored soon
		if !errors.Is(err, fs.ErrBusy) || attempt == lockAttempts {
			return nil, nil, err
		}
		if err := delay.Sleep(ctx); err != nil {
			return nil, nil, err
		}
	}
	locked, cancel := context.WithCancelCause(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		cancel(renewLock(locked, o, name, began))
	}()
	return locked, func() error {
		cancel(nil)
		<-done
		return release()
	}, nil
}

// writeLock writes a lock, and waits up to lockRenewMax for the reply even if ctx ends. A cancelled
// write could reach the storage after the lock was removed, and would then keep others out.
func writeLock(ctx context.Context, o objects, name string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lockRenewMax)
	defer cancel()
	return putText(ctx, o, name, "in use by dfs backup\n")
}

// findOtherLock returns ErrBusy if another process has a lock. It removes the locks of dead ones.
func findOtherLock(ctx context.Context, o objects, own string) error {
	locks, err := listByAge(ctx, o, locksDir)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(locks, func(l object) bool { return l.name == own })
	if i < 0 {
		return fmt.Errorf("%s does not list the lock %s, which was just written", o, own)
	}
	now := locks[i].modified
	locks = slices.Delete(locks, i, i+1)
	for _, l := range unreleased(locks) {
		age := now.Sub(l.modified)
		if age < -lockDeadAfter { // its owner may be alive, if the clock has only just been set back
			return fmt.Errorf("%s has a lock from the future, so a clock was wrong; if no other dfs backup runs, "+
				"delete %s there: %w", o, l.name, fs.ErrBusy)
		}
		if age < lockDeadAfter && !thisProcess().outlives(l.name, age, uptime()) {
			return fmt.Errorf("%s is used by another dfs backup; if that has died, "+
				"try again in %v, when %s has run out: %w", o, (lockDeadAfter - age).Round(time.Second), l.name, fs.ErrBusy)
		}
	}
	return unlessRefused(removeAll(ctx, o, locks))
}

// unreleased returns those objects of locksDir whose locks are not marked as released.
func unreleased(locks []object) []object {
	exists := map[string]bool{}
	for _, l := range locks {
		exists[l.name] = true
	}
	return slices.DeleteFunc(slices.Clone(locks), func(l object) bool {
		lock, _, _ := strings.Cut(l.name, ".")
		return exists[lock+releasedSuffix]
	})
}

// mayBeAlive judges the owner of a lock or pin by the storage's clock and by this machine's. It
// counts as dead only if both say so.
func mayBeAlive(o object) bool {
	ageMin := min(o.age, time.Since(o.modified)) - clockSkewMax
	return ageMin < lockDeadAfter && !thisProcess().outlives(o.name, ageMin, uptime())
}

// errStopped is why a lock was lost if no renewal has failed.
var errStopped = errors.New("the machine was suspended, or too busy")

// renewLock renews a lock until ctx ends. It returns an error when others may soon ignore the lock.
func renewLock(ctx context.Context, o objects, name string, renewed time.Time) error {
	failure := errStopped
	for retry.Sleep(ctx, time.Second) == nil {
		age := elapsed(renewed)
		if age >= lockLostAfter {
			return fmt.Errorf("stopped, because the lock of %s could not be renewed for %v: %w",
				o, age.Round(time.Second), failure)
		}
		if age < lockRenewEvery {
			continue
		}
		began := time.Now()
		err := writeLock(ctx, o, name)
		if errors.Is(err, errRefused) { // the bucket replaces no object
			err = writeLock(ctx, o, fmt.Sprint(name, ".", began.Unix()))
		}
		if err != nil {
			failure = err
			continue
		}
		renewed, failure = began, errStopped
	}
	return nil
}

// elapsed returns the time since t. It includes the time in which the machine was suspended, which
// the monotonic clock does not count.
func elapsed(t time.Time) time.Duration {
	return max(time.Since(t), time.Now().Round(0).Sub(t.Round(0)))
}

func putText(ctx context.Context, o objects, name, text string) error {
	return o.put(ctx, name, strings.NewReader(text))
}
