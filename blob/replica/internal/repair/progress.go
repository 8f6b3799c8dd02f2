package repair

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"dfs/fs"
)

const (
	rateWindow = 30 * time.Second
	// idleMax is the longest break after which further work still counts as the same.
	idleMax = 2 * retryBlobAfter
)

// tally adds up needs. Blobs change while a pass runs, so a sum can be off until the next pass.
type tally struct {
	atRiskBytes      [4]int64
	copyBytes        int64 // without balancing
	noSpaceBytes     int64 // see fs.Relocation
	ready            int64 // blobs whose step is possible, without balancing
	stuck, postponed int64 // blobs
	damaged          int64 // blobs, without balancing
	unmovable        int64 // those of them on draining nodes
	stranded         int64 // stuck blobs on draining nodes
}

// add counts a need, or takes it back if sign is -1.
func (t *tally) add(n *need, sign int64) {
	bytes := sign * int64(n.blob.Length)
	if n.atRisk {
		t.atRiskBytes[min(n.copiesLeft, len(t.atRiskBytes)-1)] += bytes
	}
	if n.copyTo != nil && !n.balances && !n.damaged {
		t.copyBytes += bytes * int64(max(n.blob.Wanted-n.good, 1))
	}
	switch {
	case n.stuck:
		t.stuck += sign
		t.noSpaceBytes += bytes * int64(n.noSpace)
		if n.draining {
			t.stranded += sign
		}
	case n.damaged && n.balances: // other blobs move instead
	case n.damaged:
		t.damaged += sign
		if n.draining {
			t.unmovable += sign
		}
	case n.postponed:
		t.postponed += sign
	case n.canGo() && !n.balances:
		t.ready += sign
	}
}

// progress counts the work that is done.
type progress struct {
	steps   int    // in this term
	failure string // the last one
	counted bool   // see fs.Relocation

	began, active       time.Time
	copied, copiedBytes uint64
	samples             []copiedAt // of the last rateWindow, at most one a second
}

type copiedAt struct {
	bytes uint64
	at    time.Time
}

func (p *progress) restart() {
	p.began, p.copied, p.copiedBytes, p.samples = time.Now(), 0, 0, nil
}

func (p *progress) count(bytes uint32) {
	p.copied++
	p.copiedBytes += uint64(bytes)
}

// sample notes that work is going on, and returns its rate in bytes per second.
func (p *progress) sample() uint64 {
	now := time.Now()
	if now.Sub(p.active) > idleMax {
		p.restart()
	}
	p.active = now
	p.samples = slices.DeleteFunc(p.samples, func(s copiedAt) bool { return now.Sub(s.at) > rateWindow })
	if n := len(p.samples); n == 0 || now.Sub(p.samples[n-1].at) >= time.Second {
		p.samples = append(p.samples, copiedAt{p.copiedBytes, now})
	}
	return uint64(float64(p.copiedBytes-p.samples[0].bytes) / max(now.Sub(p.samples[0].at).Seconds(), 1))
}

// publish updates what Relocation returns.
func (r *Repairer) publish() {
	s := &fs.Relocation{LeftBytes: uint64(r.nodes.deficit()), Done: 1}
	postponed, damaged, counting := int64(0), int64(0), false
	for _, p := range r.passes {
		t := p.shown()
		counting = counting || p.first != nil && !p.list.isSurvey()
		for i, bytes := range t.atRiskBytes {
			s.AtRiskBytes[i] += uint64(max(bytes, 0))
		}
		s.LeftBytes += uint64(max(t.copyBytes, 0))
		s.Stuck += uint64(max(t.stuck, 0))
		s.NoSpaceBytes += uint64(max(t.noSpaceBytes, 0))
		postponed += max(t.postponed, 0)
		damaged += max(t.damaged, 0)
		s.Stranded += uint64(max(t.stranded, 0))
		s.Unmovable += uint64(max(t.unmovable, 0))
		s.Running = s.Running || p.hasWork() || t.ready > 0 && !r.paused
	}
	r.progress.counted = r.progress.counted || !counting
	s.Counted = r.progress.counted
	s.Running = s.Running || !s.Counted
	if s.Running {
		s.BytesPerSecond = r.progress.sample()
	}
	s.Began, s.Copied, s.CopiedBytes = fs.TimeOf(r.progress.began), r.progress.copied, r.progress.copiedBytes
	if s.LeftBytes > 0 {
		s.Done = float64(s.CopiedBytes) / float64(s.CopiedBytes+s.LeftBytes)
	}
	s.Obstacles = strings.ToValidUTF8(strings.Join(r.obstacles(s, postponed, damaged), "\n"), "?") // errors have paths
	r.shown.Store(s)
}

func (r *Repairer) obstacles(s *fs.Relocation, postponed, damaged int64) (lines []string) {
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	blobs := func(n int) string { return english.Plural(n, "blob", "") }
	if r.paused {
		add(`the repair is paused; "dfs repair set --pause 0" continues it`)
	}
	if s.AtRiskBytes[0] > 0 {
		add(`some data has no copy on a working node; start the nodes that are down; "dfs fsck" names the files`)
	}
	if damaged > 0 {
		add(`no working node has an intact copy of %s; "dfs fsck" names the files`, blobs(int(damaged)))
	}
	if s.Stuck > 0 {
		add("no other node can take a copy of %s; add or start a node, or free space", blobs(int(s.Stuck)))
	}
	for _, id := range r.nodes.down() {
		switch n := r.nodes[id]; {
		case !n.keeps || s.AtRiskBytes == [4]uint64{}:
		case n.maintained:
			add("node %s is down for maintenance; its data is copied if it has not returned when that ends", id)
		case r.nodes.serving() < cmp.Or(r.survey.root.Replicas, r.Pool.Replicas):
			add("node %s is down, and too few servers work to replace its copies; start it, or add a server", id)
		default:
			add("node %s is down; its data is copied in %s unless it returns, or at once after \"dfs node drain %[1]s\"",
				id, max(r.ReplaceAfter-time.Since(n.downSince), 0).Round(time.Second))
		}
	}
	if postponed > 0 {
		add("the repair of %s has failed, and is tried again; the last was %s", blobs(int(postponed)), r.progress.failure)
	}
	return lines
}
