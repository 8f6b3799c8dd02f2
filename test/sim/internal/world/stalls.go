package world

import (
	"path"
	"runtime"
	"slices"
	"strings"
	"time"

	"dfs/fs/broadcast"
	"dfs/test/sim/internal/cluster"
	"dfs/test/sim/internal/plan"
	"dfs/test/sim/internal/seeded"
)

// staller delays goroutines of the product before they lock a mutex, as a busy machine does. That
// opens the windows between two critical sections, in which no message travels.
type staller struct {
	env      *cluster.Env
	plan     *plan.Plan
	record   *plan.Plan // gets the stalls that happen
	on       bool
	exempt   uint64           // a goroutine that never stalls
	visits   []int            // by site.index
	window   broadcast.Change // a goroutine stalls, or the reply to a commit is in flight
	locks    int
	lockedAt time.Duration // when locks was last a multiple of locksMax
}

// site is a place in the product that locks a mutex.
type site struct {
	index    int
	function string
	route    string // see routes
}

var stalling = []string{"dfs/fs/vfs", "dfs/raftmeta/", "dfs/blob/replica", "dfs/blob/disks"}

// sites has nil for places outside of the stalling packages. It outlives a run, to save time.
var sites = map[uintptr]*site{}

// routes names the ways that a change can take, each by a function that locks a mutex.
var routes = map[string]string{
	"writeback.(*Writer).tryApply":                  "route journal",
	"writeback.(*write).addDirty":                   "route dirty data",
	"writeback.(*Inode).deferSetattr":               "route pending attributes",
	"cache.(*Cache).BeginDecision":                  "route decided by the leader",
	"oplock.(*Lock).Interruptible":                  "route direct write",
	"writeback.(*Inode).WriteStores":                "route mapped stores",
	"writeback.(*journalFlushes).uncommittedInodes": "route reservations returned",
	"writeback.(*Inode).packIntoOpenFlush":          "route data with its new name",
	"writeback.(*committer).dropOps":                "route dropped operations",
	"writeback.(*droppedFiles).add":                 "route dropped temporary data",
	"client.(*unresolvedTxs).add":                   "route in-doubt transaction",
}

// recentSites spares most locks the lookup in sites.
var recentSites [1021]struct {
	pc   uintptr
	site *site
}

func siteAt(pc uintptr) *site {
	r := &recentSites[pc%uintptr(len(recentSites))]
	if r.pc != pc {
		r.pc, r.site = pc, findSite(pc)
	}
	return r.site
}

func findSite(pc uintptr) *site {
	s, known := sites[pc]
	if !known {
		name := runtime.FuncForPC(pc - 1).Name()
		if slices.ContainsFunc(stalling, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
			function, _, _ := strings.Cut(path.Base(name), ".func") // a planted fault renumbers closures
			s = &site{len(sites), function, routes[path.Base(name)]}
		}
		sites[pc] = s
	}
	return s
}

const longStallMax = time.Second

// beforeLock makes a stall less likely with each visit of a site, so that rare paths get their share.
func (s *staller) beforeLock(pc uintptr) {
	at := siteAt(pc)
	if at == nil || s.exempt == seeded.Goroutine() {
		return
	}
	s.watchSpinning()
	if at.route != "" {
		s.env.Reached[at.route]++
	}
	if !s.on {
		return
	}
	for len(s.visits) <= at.index {
		s.visits = append(s.visits, 0)
	}
	s.visits[at.index]++
	d := s.env.Dice(at.function)
	id := plan.Stall(d.Uint32())
	if int(id)%(4+min(s.visits[at.index], 300)) == 0 && s.plan.Has(stalls) || slices.Contains(s.plan.Stalls, id) {
		s.record.Stalls = append(s.record.Stalls, id)
		delay := cluster.Between(d, 20*time.Microsecond, 20*time.Millisecond)
		if s.plan.Has(longStalls) && d.IntN(2) == 0 {
			delay = cluster.Between(d, 50*time.Millisecond, longStallMax)
			s.env.NoteDelay(nil, delay)
		}
		s.env.Notef("", "    %s stalls for %v", at.function, delay)
		if d.IntN(4) == 0 {
			s.window.Announce()
		}
		time.Sleep(delay)
	}
}

// pause sleeps before a step. A stall or a commit may end the pause early, so that calls meet unfinished
// work. A timed plan replays a recorded run. Its callers also wake up early, to keep the recorded
// order of goroutines, and then sleep until the recorded time of the step.
func (s *staller) pause(step plan.Step) {
	left, afterWindow := step.Pause, time.Duration(1+step.Caller)*time.Microsecond
	if s.plan.Has(plan.Timed) {
		left -= s.env.Elapsed()
	}
	if left <= 0 {
		return
	}
	select {
	case <-time.After(left):
	case <-s.window.Next():
		if s.plan.Has(plan.Timed) {
			afterWindow = step.Pause - s.env.Elapsed()
		}
		time.Sleep(afterWindow)
	}
}

// locksMax is more locks than a run takes at one instant of fake time.
const locksMax = 200_000

// watchSpinning panics in a goroutine that loops without waiting. Fake time would stand still for ever.
func (s *staller) watchSpinning() {
	if s.locks++; s.locks%locksMax == 0 {
		if s.lockedAt == s.env.Elapsed() {
			panic("a goroutine loops without waiting")
		}
		s.lockedAt = s.env.Elapsed()
	}
}
