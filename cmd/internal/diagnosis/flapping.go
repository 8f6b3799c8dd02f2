package diagnosis

import (
	"fmt"
	"time"

	"dfs/fs"
)

const (
	// failuresMin is how many outages or starts within fs.FailuresWindow make a node flap.
	failuresMin = 4
	// calmMin is how long a node must have worked until it no longer flaps, at least.
	calmMin = 90 * time.Second
)

// flapping returns a finding if a node keeps failing. That is over when it has worked for twice as long
// as it did between its failures.
func flapping(s *fs.Status, node fs.NodeID) []Finding {
	for _, name := range []string{fs.NameNodeStarted, fs.NameNodeDown} {
		count, first, last := 0, s.Time, fs.Time(0)
		for _, e := range s.Standing {
			at := max(e.Time, e.Until)
			isFailure := e.Name == name && e.Subject == string(node) && e.Kind != fs.HistoryAccepted
			if isFailure && time.Duration(s.Time-at) < fs.FailuresWindow {
				count, first, last = count+1, min(first, at), max(last, at)
			}
		}
		if count < failuresMin || time.Duration(s.Time-last) > max(calmMin, 2*time.Duration(last-first)/time.Duration(count-1)) {
			continue
		}
		what := "was down"
		if name == fs.NameNodeStarted {
			what = "has started"
		}
		return []Finding{NewFinding("node-flaps", string(node),
			fmt.Sprintf("NODE %s KEEPS FAILING: it %s %d times within an hour", node, what, count),
			`see "dfs events" and the node's log, and check its memory, power and network`)}
	}
	return nil
}
