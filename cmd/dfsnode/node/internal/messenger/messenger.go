// Package messenger tells people of findings, by e-mail and webhooks. See DESIGN.md.
package messenger

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"dfs/cmd/internal/alerts"
	"dfs/cmd/internal/diagnosis"
	"dfs/cmd/internal/diagnosis/kind"
	"dfs/cmd/internal/manage"
	"dfs/fs"
	"dfs/fs/retry"
)

const (
	stepEvery = time.Second
	// saveTimeout bounds the wait for the cluster. A message goes out even if its ledger cannot be stored.
	saveTimeout = 5 * time.Second
	saveAgain   = 10 * time.Second
)

// Judgement is one result of the monitor.
type Judgement struct {
	At       time.Time
	Cluster  string
	Findings []diagnosis.Finding
	Standing fs.Standing
	// MayLast reports whether a finding may still hold, although Findings lacks it.
	MayLast func(name, subject string) bool
}

// Duty is what a node has to tell at one moment.
type Duty struct {
	Term uint64 // in which it leads; 0: it does not
	// TellsOutage says that it sees no quorum, and has the lowest name among the nodes that it reaches.
	TellsOutage bool
	HasQuorum   bool
	Judgement   *Judgement // nil if there is no recent one
}

// Config connects a Messenger to its node.
type Config struct {
	Node  fs.NodeID
	Duty  func() Duty
	Local func(fs.DocumentName) (fs.Document, error) // reads this node's copy
	Store fs.Documents                               // works only at the leader
	Send  func(context.Context, *alerts.Receiver, *Message) error
	Log   *slog.Logger
}

// Messenger sends the messages of one node. Any goroutine may call Failing.
type Messenger struct {
	failing atomic.Pointer[[]fs.FailingReceiver]
}

// Failing returns fs.Status.FailingReceivers.
func (m *Messenger) Failing() []fs.FailingReceiver {
	if list := m.failing.Load(); list != nil {
		return *list
	}
	return nil
}

// Run returns when ctx and all attempts to send have ended.
func (m *Messenger) Run(ctx context.Context, cfg Config) {
	r := &run{Config: cfg}
	r.outage = r.newOutbox(alerts.Ledger{})
	defer r.sending.Wait()
	retry.Every(ctx, stepEvery, func() {
		if err := r.step(ctx); err != nil {
			cfg.Log.Debug("cannot read the receivers of alerts", "err", err)
		}
		m.failing.Store(new(r.failing()))
	})
}

// run is the state of Run's goroutine.
type run struct {
	Config
	sending sync.WaitGroup

	term     uint64
	leader   *outbox // nil unless this node leads, and there are receivers
	nextSave time.Time
	outage   *outbox // only in memory, and only for the lost quorum
}

func (r *run) step(ctx context.Context) error {
	duty := r.Duty()
	if duty.Term != r.term {
		r.term, r.leader, r.nextSave = duty.Term, nil, time.Time{}
	}
	if duty.Term == 0 && !duty.TellsOutage && len(r.outage.Alerts) == 0 {
		r.outage.sightings = nil
		return nil
	}
	receivers, err := manage.Decode[alerts.Receivers](r.Local(fs.DocumentReceivers))
	if err != nil {
		return err
	}
	r.tellOutage(ctx, duty, receivers)
	if duty.Term == 0 {
		return nil
	}
	if r.leader == nil && len(receivers) > 0 {
		ledger, err := manage.Decode[alerts.Ledger](r.Local(fs.DocumentMessages))
		if err != nil {
			return err
		}
		r.leader = r.newOutbox(ledger)
	}
	if r.leader != nil {
		r.lead(ctx, duty, receivers)
	}
	return nil
}

func (r *run) lead(ctx context.Context, duty Duty, receivers alerts.Receivers) {
	o, j := r.leader, duty.Judgement
	o.collect(receivers)
	isSound := j != nil && !slices.ContainsFunc(j.Findings, isOutage) // otherwise another node may lead by now
	if isSound {
		o.observe(j)
	}
	if o.isDirty && !time.Now().Before(r.nextSave) {
		r.save(ctx)
	}
	if isSound {
		o.dispatch(ctx, receivers, j)
	}
}

func (r *run) save(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, saveTimeout)
	defer cancel()
	err := manage.Update(ctx, r.Store, fs.DocumentMessages, func(l *alerts.Ledger) error {
		*l = r.leader.Ledger
		return nil
	})
	r.leader.isDirty = err != nil
	if err != nil {
		r.nextSave = time.Now().Add(saveAgain)
		r.Log.Debug("cannot store which alerts were sent", "err", err)
	}
}

func isOutage(f diagnosis.Finding) bool { return f.Is(kind.NoQuorum) }

// tellOutage reports a lost quorum. The node that has done so also reports its end.
func (r *run) tellOutage(ctx context.Context, duty Duty, receivers alerts.Receivers) {
	o := r.outage
	j := &Judgement{At: time.Now(), Cluster: o.cluster, MayLast: func(_, _ string) bool { return !duty.HasQuorum }}
	if duty.TellsOutage && duty.Judgement != nil {
		j.Cluster = duty.Judgement.Cluster
		j.Findings = slices.DeleteFunc(slices.Clone(duty.Judgement.Findings),
			func(f diagnosis.Finding) bool { return !isOutage(f) })
	}
	receivers = slices.DeleteFunc(slices.Clone(receivers), func(to alerts.Receiver) bool { return to.Format == alerts.Heartbeat })
	for i := range receivers {
		receivers[i].Test = "" // the leader sends those
	}
	o.collect(receivers)
	o.observe(j)
	o.dispatch(ctx, receivers, j)
}

func (r *run) failing() (list []fs.FailingReceiver) {
	if r.leader == nil {
		return nil
	}
	for name, d := range r.leader.Deliveries {
		if d.Error != "" {
			list = append(list, fs.FailingReceiver{Name: name, Error: d.Error})
		}
	}
	slices.SortFunc(list, func(a, b fs.FailingReceiver) int { return strings.Compare(a.Name, b.Name) })
	return list
}
