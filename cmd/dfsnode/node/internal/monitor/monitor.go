// Package monitor checks the cluster's health in the background, for metrics, history and alerts.
//
// Each node has a Monitor. That of the leader examines the cluster, and notes which findings begin and end.
// Without a quorum, each node with metadata examines it for its own metrics. What a node has to tell waits
// in memory until a leader takes it, so a crash can lose the entries of its last second, or of an outage.
package monitor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"dfs/cmd/dfsnode/node/internal/messenger"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/diagnosis/kind"
	"dfs/fs"
	"dfs/fs/retry"
)

const (
	glanceEvery = time.Second
	// examineEvery holds while the Glance stays the same.
	examineEvery = 10 * time.Second
	// judgementAgeMax is the age after which a judgement says nothing.
	judgementAgeMax = 3 * examineEvery
	// outageMin is longer than an election.
	outageMin  = 10 * time.Second
	pendingMax = 1024
)

// Glance is what a node knows without asking.
type Glance struct {
	Term        uint64 // in which this node leads; 0: it does not
	LacksQuorum bool   // it has metadata, and hears from no leader
	IsLowest    bool   // no node with metadata that gossip hears has a lower name
	Members     string // changes with the state of a member
}

// Config connects a Monitor to its node.
type Config struct {
	Glance  func(context.Context) Glance
	Examine func(context.Context) (*diagnosis.Examination, error)
	// Note adds at most fs.HistoryBatchMax entries to the history.
	Note func(context.Context, []fs.HistoryEntry) error
	// Successor is that of raftmeta.Node.
	Successor func() fs.NodeID
	// HandOver tries to make another voter the leader.
	HandOver func(fs.NodeID)
	Log      *slog.Logger
}

// Monitor is described above. Any goroutine may call Add, Findings and Duty.
type Monitor struct {
	cfg Config
	// handOvers is limited, because the work of a leader may be what makes each node slow.
	handOvers *rate.Limiter

	mu       sync.Mutex
	pending  []fs.HistoryEntry
	findings []diagnosis.Finding
	judgedAt time.Time
	evidence *diagnosis.Examination // of the findings
	glance   Glance
}

// New returns a Monitor that waits for Run.
func New(cfg Config) *Monitor {
	return &Monitor{cfg: cfg, handOvers: rate.NewLimiter(rate.Every(10*time.Minute), 3)}
}

// Add has an entry noted in the history. It never blocks, and drops the entry if too many wait.
func (m *Monitor) Add(e fs.HistoryEntry) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.pending) < pendingMax {
		m.pending = append(m.pending, e)
	}
}

// Findings returns the last judgement, with the accepted findings. ok is false if this node has no
// recent one.
func (m *Monitor) Findings() (list []diagnosis.Finding, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.judgedAt.IsZero() || time.Since(m.judgedAt) > judgementAgeMax {
		return nil, false
	}
	return m.findings, true
}

// Duty implements messenger.Config.Duty.
func (m *Monitor) Duty() messenger.Duty {
	m.mu.Lock()
	defer m.mu.Unlock()
	g, x := m.glance, m.evidence
	d := messenger.Duty{Term: g.Term, TellsOutage: g.LacksQuorum && g.IsLowest, HasQuorum: !g.LacksQuorum}
	if x != nil && time.Since(m.judgedAt) <= judgementAgeMax &&
		(g.Term == 0 || x.Status.Term == g.Term && !x.Status.CatchingUp()) {
		d.Judgement = &messenger.Judgement{At: m.judgedAt, Cluster: x.Status.Cluster, Findings: m.findings,
			Standing: x.Status.Standing, MayLast: func(name, subject string) bool { return mayLast(x, key{name, subject}) }}
	}
	return d
}

func (m *Monitor) noteGlance(g Glance) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.glance = g
}

// Run returns when ctx ends.
func (m *Monitor) Run(ctx context.Context, self fs.NodeID, version string) {
	tell := func(at time.Time, name, format string, args ...any) {
		m.Add(fs.HistoryEntry{Time: fs.TimeOf(at), Kind: fs.HistoryChange, Name: name, Subject: string(self),
			Text: "node " + string(self) + " " + fmt.Sprintf(format, args...)})
	}
	tell(time.Now(), fs.NameNodeStarted, "has started, with version %s", version)
	var last Glance
	var examined, alone time.Time // alone: since when the node lacks a quorum
	var changes tracker
	for retry.Sleep(ctx, glanceEvery) == nil {
		g := m.cfg.Glance(ctx)
		if g.Term != 0 && g.Term != last.Term {
			changes = tracker{}
			tell(time.Now(), "leader", "leads, in term %d", g.Term)
		}
		if g.LacksQuorum && !last.LacksQuorum {
			alone = time.Now()
		} else if !g.LacksQuorum && last.LacksQuorum && time.Since(alone) > outageMin {
			tell(alone, kind.NoQuorum.Name, "saw no quorum for %v", time.Since(alone).Round(time.Second))
		}
		m.noteGlance(g)
		if g.Term == 0 && !g.LacksQuorum {
			m.publish(nil, nil, time.Time{})
		} else if g != last || time.Since(examined) >= examineEvery {
			examined = time.Now()
			m.judge(ctx, self, &changes)
		}
		last = g
		m.sendPending(ctx)
	}
}

func (m *Monitor) publish(x *diagnosis.Examination, list []diagnosis.Finding, at time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.evidence, m.findings, m.judgedAt = x, list, at
}

func (m *Monitor) judge(ctx context.Context, self fs.NodeID, changes *tracker) {
	x, err := m.cfg.Examine(ctx)
	if err != nil {
		m.cfg.Log.Debug("cannot examine the cluster", "err", err)
		return
	}
	list := x.Judge()
	m.publish(x, list, time.Now())
	if x.Status.Node == self && diagnosis.IsSlow(x.Status.Probes) && m.stepAside() {
		return
	}
	if s := x.Status; s.Node == self && s.Leader == self && s.Quorum && !s.CatchingUp() && diagnosis.HasHistory(s) {
		m.note(ctx, changes.next(x, list)) // after a failure, the next examination finds them again
	}
}

// stepAside tries to replace this slow node, which delays all calls if it leads.
func (m *Monitor) stepAside() bool {
	next := m.cfg.Successor()
	if next == "" || !m.handOvers.Allow() {
		return false
	}
	m.cfg.Log.Warn("the link or the disk of this node is slow: another node should lead", "successor", next)
	m.cfg.HandOver(next)
	return true
}

func (m *Monitor) sendPending(ctx context.Context) {
	m.mu.Lock()
	entries := m.pending
	m.mu.Unlock()
	done := m.note(ctx, entries)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.pending = m.pending[done:]
}

// note returns how many entries need no further attempt. A cluster at an old feature level has no history.
func (m *Monitor) note(ctx context.Context, entries []fs.HistoryEntry) (done int) {
	for done < len(entries) {
		batch := entries[done:min(done+fs.HistoryBatchMax, len(entries))]
		if err := m.cfg.Note(ctx, batch); err != nil {
			m.cfg.Log.Debug("cannot add to the history", "err", err)
			if !errors.Is(err, fs.ErrNotSupported) && !errors.Is(err, fs.ErrPermission) {
				break
			}
		}
		done += len(batch)
	}
	return done
}
