package diagnosis

import (
	"fmt"
	"slices"
	"time"

	"dfs/cmd/internal/diagnosis/kind"
	"dfs/fs"
)

const (
	// failuresMin is how many outages or starts within fs.FailuresWindow make a node flap.
	failuresMin = 4
	// calmMin is how long a node must have worked until it no longer flaps, at least.
	calmMin = 90 * time.Second
	// passedFor is how long a finding outlasts its fault, so that the history records it.
	passedFor = 30 * time.Second
	// damagedFor is the same for a disk that has returned wrong bytes. That is enough for an alert.
	damagedFor = 24 * time.Hour
)

// flapping returns a finding if a node keeps failing. That is over when it has worked for twice as long
// as it did between its failures.
func flapping(s *fs.Status, node fs.NodeID) []Finding {
	for _, name := range []string{fs.NameNodeStarted, fs.NameNodeDown} {
		times := failureTimes(s, node, name)
		count := len(times)
		if count < failuresMin || time.Duration(s.Time-times[count-1]) > max(calmMin, 2*medianGap(times)) {
			continue
		}
		what := "was down"
		if name == fs.NameNodeStarted {
			what = "has started"
		}
		f := NewFinding(kind.NodeFlaps, string(node),
			fmt.Sprintf("NODE %s KEEPS FAILING: it %s %d times within an hour", node, what, count),
			`see "dfs events" and the node's log, and check its memory, power and network`)
		return []Finding{*f.sized(uint64(count))}
	}
	return nil
}

// failureTimes returns the recent starts of a node, or the ends of its outages, in order.
func failureTimes(s *fs.Status, node fs.NodeID, name string) (times []fs.Time) {
	for _, e := range s.Standing {
		at := max(e.Time, e.Until)
		isFailure := e.Name == name && e.Subject == string(node) && e.Kind != fs.HistoryAccepted
		if isFailure && time.Duration(s.Time-at) < fs.FailuresWindow {
			times = append(times, at)
		}
	}
	slices.Sort(times)
	return times
}

func medianGap(times []fs.Time) time.Duration {
	gaps := make([]time.Duration, len(times)-1)
	for i := range gaps {
		gaps[i] = time.Duration(times[i+1] - times[i])
	}
	slices.Sort(gaps)
	return gaps[(len(gaps)-1)/2]
}

// isUnreliable reports whether a working disk has just returned, or fails again and again.
// An older node does not say when its disk has returned.
func isUnreliable(d *fs.DiskStatus, now fs.Time) bool {
	calm := passedFor
	if d.Failures >= failuresMin && d.WorkedFor < damagedFor {
		calm = max(calm, 2*d.WorkedFor)
	}
	return d.Failures > 0 && (d.Opened == 0 || time.Duration(now-d.Opened) < calm)
}

// hasHealedLately is always true after a heal by an older node, which gives no times.
func hasHealedLately(u *fs.Upkeep, now fs.Time) bool {
	return u.Healed > 0 && (u.LastHealed == 0 || time.Duration(now-u.LastHealed) < passedFor ||
		u.LastDamaged != 0 && time.Duration(now-u.LastDamaged) < damagedFor)
}
