// Package load counts who uses a mount or a gateway, and slows them down as operators have asked.
//
// A front end first lets a call wait in the Throttle, and then counts it in the Meter. Keepalives take
// the Meter's report to the leader, and the leader's events bring the Throttle its limits.
//
// Caveat: both run on the client, so a modified client can lie about its load, and ignore limits.
package load

import (
	"maps"
	"slices"
	"sync"
	"time"

	"dfs/fs"
)

const (
	// window is the number of whole seconds over which a report is the mean.
	window = 5
	// countedMax bounds the consumers of one second. Later ones count as others.
	countedMax = 256
)

// others stands for the consumers that a Meter has no room for.
var others = fs.Consumer{UID: fs.UnknownUID, Program: "(others)"}

// Use is an amount of calls, and of bytes of file data.
type Use struct{ Calls, Read, Written uint64 }

// Meter has the load of the last seconds, by consumer. Its zero value is ready, and its memory is
// bounded. Any goroutine may call its methods.
type Meter struct {
	mu       sync.Mutex
	seconds  [window + 1]second
	reported int64       // the Unix time of the last report
	totals   fs.Activity // of the Requests
}

type second struct {
	at   int64 // Unix time
	uses map[fs.Consumer]*Use
}

// Count adds what a consumer has done at the time now.
func (m *Meter) Count(now time.Time, c fs.Consumer, u Use) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := &m.seconds[uint64(now.Unix())%(window+1)]
	if s.at != now.Unix() || s.uses == nil {
		*s = second{now.Unix(), map[fs.Consumer]*Use{}}
	}
	sum := s.uses[c]
	if sum == nil && len(s.uses) >= countedMax {
		c, sum = others, s.uses[others]
	}
	if sum == nil {
		sum = new(Use)
		s.uses[c] = sum
	}
	*sum = Use{sum.Calls + u.Calls, sum.Read + u.Read, sum.Written + u.Written}
}

// Report returns the busiest consumers. It returns nil if it has been called in the same second,
// because keepalives can be frequent.
func (m *Meter) Report(now time.Time) *fs.LoadReport {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.reported == now.Unix() {
		return nil
	}
	m.reported = now.Unix()
	loads := map[fs.Consumer]fs.ConsumerLoad{}
	add := func(c fs.Consumer, calls, read, written float64) {
		l := loads[c]
		loads[c] = fs.ConsumerLoad{Consumer: c, Calls: l.Calls + calls, Read: l.Read + read, Written: l.Written + written}
	}
	for _, s := range m.seconds {
		if age := now.Unix() - s.at; age >= 1 && age <= window {
			for c, u := range s.uses {
				add(c, float64(u.Calls)/window, float64(u.Read)/window, float64(u.Written)/window)
			}
		}
	}
	for i, l := range slices.SortedFunc(maps.Values(loads), fs.Heavier) {
		if i >= fs.ConsumersMax-1 && l.Consumer != others {
			delete(loads, l.Consumer)
			add(others, l.Calls, l.Read, l.Written)
		}
	}
	return &fs.LoadReport{Consumers: slices.SortedFunc(maps.Values(loads), fs.Heavier)}
}

// Activity returns the totals of all Requests so far.
func (m *Meter) Activity() fs.Activity {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.totals
}

func (m *Meter) changeTotals(change func(*fs.Activity)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change(&m.totals)
}
