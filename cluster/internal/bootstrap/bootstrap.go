// Package bootstrap makes machines that are started in any order found exactly one cluster. The candidate with the
// lowest id proposes the founders, each founder writes its one promise to disk, and then the proposer creates the
// cluster. The package does no networking: package cluster carries its calls. See cluster/DESIGN.md.
package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"

	"dfs/cluster/internal/endpoint"
	"dfs/cluster/internal/gossip"
	"dfs/fs"
)

const (
	// how long the N lowest candidates must stay the same before one proposes
	stableTime = time.Second
	// pollInterval is the longest wait before the candidates are looked at again.
	pollInterval    = 250 * time.Millisecond
	askTimeout      = 3 * time.Second // for one founder's reply
	collectDelayMax = 2 * time.Second // between two rounds of collecting promises
	// statusLogInterval is how often an unchanged status is logged again.
	statusLogInterval = 30 * time.Second
)

type Config struct {
	Node fs.NodeID
	Addr string // host:port of RPC and Raft, as this node gossips it
	// Directory is the random identity of this node's metadata directory, as this node gossips it.
	Directory string
	Expect    int    // number of founders, 1 … ExpectMax
	Dir       string // the node's data directory; it must exist
	View      View   // the candidates; usually the node's Ring, opened with the same Expect

	// FormerMember reports whether an existing cluster has tried to reach this node under the
	// identity of a metadata directory that the node has since lost. Such a node must not found
	// another cluster: it waits until it hears of the existing one by gossip. Nil means never.
	FormerMember func() bool

	// Promise asks another founder to accept a proposal; see cluster.PromiseOver. Bootstrap never calls
	// it for its own node.
	Promise func(ctx context.Context, f Founder, p *Proposal, bind bool) error
	// FormCluster creates the cluster durably: its id, and Raft's first configuration with the
	// founders of p. Only the proposer calls it. After a crash it is called again with the same
	// proposal, so it must be idempotent.
	FormCluster func(ctx context.Context, p *Proposal) error

	Faults fs.Faults    // steps "promise.*", "found.before" and "found.after"
	Log    *slog.Logger // nil: none
}

func (c *Config) founder() Founder { return Founder{c.Node, c.Addr, c.Directory} }

// Bootstrap runs on a node that belongs to no cluster. It either founds a cluster together with the
// other candidates or finds an existing cluster to join. DESIGN.md describes the protocol.
type Bootstrap struct {
	cfg      Config
	log      *slog.Logger
	promiser *promiser

	mu     sync.Mutex
	status string
}

type Outcome struct {
	Cluster string
	Founded bool // this node founded the cluster; otherwise it has to join it
}

// New loads the promise that this node made before a restart, if there is one.
func New(cfg Config) (*Bootstrap, error) {
	if cfg.Expect < 1 || cfg.Expect > gossip.ExpectMax {
		return nil, fmt.Errorf("bootstrap-expect %d is not between 1 and %d: %w", cfg.Expect, gossip.ExpectMax, fs.ErrInvalid)
	}
	if cfg.FormerMember == nil {
		cfg.FormerMember = func() bool { return false }
	}
	p, err := openPromiser(cfg.founder(), cfg.Expect, cfg.View, promiseFile{cfg.Dir, cfg.Faults})
	if err != nil {
		return nil, fmt.Errorf("bootstrap: %w", err)
	}
	p.formerMember = cfg.FormerMember
	return &Bootstrap{cfg: cfg, log: endpoint.Logger(cfg.Log), promiser: p, status: "starting"}, nil
}

// Promise replies to another founder's proposal; cluster.RegisterService exposes it to the other nodes. It
// works before, during and after Run.
func (b *Bootstrap) Promise(ctx context.Context, p *Proposal, bind bool) error {
	return b.promiser.promise(ctx, p, bind)
}

// Status describes in one sentence what the bootstrap is waiting for.
func (b *Bootstrap) Status() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.status
}

// IsFounderOf reports whether this node has promised to found a cluster.
func (b *Bootstrap) IsFounderOf(cluster string) bool {
	held, broken := b.promiser.state()
	return broken == nil && held != nil && held.Cluster == cluster
}

// Run blocks until there is a cluster to join or this node has founded one. It fails when ctx ends,
// when the promise cannot be written, or when FormCluster fails. After such a failure the node must
// stop; it may be restarted.
func (b *Bootstrap) Run(ctx context.Context) (Outcome, error) {
	r := run{Bootstrap: b}
	for {
		if err := ctx.Err(); err != nil {
			return Outcome{}, fmt.Errorf("no cluster has formed yet (%s): %w", b.Status(), err)
		}
		changed := b.cfg.View.Changed()
		held, broken := b.promiser.state()
		if broken != nil {
			return Outcome{}, broken
		}
		if seen := b.cfg.View.SeenCluster(); seen != "" {
			return b.joined(seen, held), nil
		}
		var wait time.Duration
		var err error
		switch {
		case held == nil:
			wait, err = r.propose(ctx)
		case held.Proposer() == b.cfg.Node:
			var out Outcome
			out, wait, err = r.collect(ctx, held)
			if out.Cluster != "" {
				return out, err
			}
		default:
			wait = r.awaitFounding(held)
		}
		if err != nil {
			return Outcome{}, err
		}
		r.pause(ctx, wait, changed)
	}
}

func (b *Bootstrap) joined(seen string, held *Proposal) Outcome {
	if held != nil && held.Cluster != seen {
		b.log.Warn("joining a cluster other than the one this node had promised to found",
			"cluster", seen, "promised", held.String())
	}
	b.log.Info("a cluster exists; joining it", "cluster", seen)
	return Outcome{Cluster: seen}
}

// run holds the state of one call of Run. A restart loses it.
type run struct {
	*Bootstrap
	lowest []Founder // the candidates seen last
	// the last one sent to the founders; reused while the founders stay the same
	proposal      *Proposal
	lowestSince   time.Time // when lowest last changed
	rounds        int       // how many times promises were collected
	lastLogged    string    // last status that was logged
	lastLoggedAt  time.Time
	awaitingSince time.Time // when this node began to wait for the proposer
}

// setStatus sets the status. It logs a new status at once and an unchanged one every
// statusLogInterval.
func (r *run) setStatus(level slog.Level, status string) {
	r.mu.Lock()
	r.status = status
	r.mu.Unlock()
	if status != r.lastLogged || time.Since(r.lastLoggedAt) >= statusLogInterval {
		r.lastLogged, r.lastLoggedAt = status, time.Now()
		r.log.Log(context.Background(), level, "bootstrap: "+status)
	}
}

// pause waits for d, for a change among the members, or for this node's first promise.
func (r *run) pause(ctx context.Context, d time.Duration, changed <-chan struct{}) {
	bound := r.promiser.decided
	if held, _ := r.promiser.state(); held != nil {
		bound = nil
	}
	select {
	case <-ctx.Done():
	case <-changed:
	case <-bound:
	case <-time.After(d):
	}
}

// propose handles a node that has promised nothing yet: it waits for enough candidates. If this
// node has the lowest id among them, it then asks the others.
func (r *run) propose(ctx context.Context) (time.Duration, error) {
	expect := r.cfg.Expect
	lowest, problem := selectFounders(r.cfg.View.Details(), expect)
	if !slices.Equal(lowest, r.lowest) {
		r.lowest, r.lowestSince = lowest, time.Now()
	}
	switch {
	case r.cfg.FormerMember():
		r.setStatus(slog.LevelWarn, formerMemberReason(r.cfg.Node)+"; waiting to hear of it by gossip (see --join)")
		return pollInterval, nil
	case problem != "":
		r.setStatus(slog.LevelWarn, problem)
		return pollInterval, nil
	case len(lowest) < expect:
		r.setStatus(slog.LevelInfo,
			fmt.Sprintf("waiting for candidates, %d of %d are here (%s)", len(lowest), expect, ids(lowest)))
		return pollInterval, nil
	case lowest[0] != r.cfg.founder():
		r.setStatus(slog.LevelInfo, fmt.Sprintf("waiting for node %s at %s to found the cluster", lowest[0].ID, lowest[0].Addr))
		return pollInterval, nil
	}
	if left := stableTime - time.Since(r.lowestSince); left > 0 {
		return min(left, pollInterval), nil
	}
	return r.ask(ctx, lowest)
}

// ask sends the proposal to all founders without binding them. If all agree, this node promises it.
func (r *run) ask(ctx context.Context, founders []Founder) (time.Duration, error) {
	if r.proposal == nil || !slices.Equal(r.proposal.Founders, founders) {
		// Mounts tell by the UUID's version that the cluster's file handles may depend on its id.
		r.proposal = &Proposal{Cluster: uuid.Must(uuid.NewV7()).String(), Founders: slices.Clone(founders)}
	}
	prop := r.proposal
	start := time.Now()
	if err := joinErrors(r.askAll(ctx, prop, false)); err != nil {
		r.promiser.withdrawAgreement(prop)
		r.setStatus(slog.LevelInfo, "not all candidates agree yet: "+err.Error())
		return pollInterval + rand.N(pollInterval), nil
	}
	if time.Since(start) > agreementTime/2 {
		return 0, nil // the replies are too old to rely on; ask again
	}
	err := r.promiser.promise(ctx, prop, true)
	if _, refused := errors.AsType[*RefusalError](err); refused {
		// this node has just learned of a cluster or promised another proposal
		return pollInterval, nil
	}
	return 0, err
}

// collect asks every founder for its binding promise, and founds the cluster once all have
// promised.
func (r *run) collect(ctx context.Context, held *Proposal) (Outcome, time.Duration, error) {
	r.rounds++
	replies := r.askAll(ctx, held, true)
	for _, err := range replies {
		if ref, ok := errors.AsType[*RefusalError](err); ok && ref.Verdict == VerdictMember && ref.Cluster == held.Cluster {
			// this node founded it before a restart, or was told so late
			return Outcome{Cluster: held.Cluster}, 0, nil
		}
	}
	if err := joinErrors(replies); err != nil {
		r.setStatus(slog.LevelWarn, r.stuckStatus(held, err))
		return Outcome{}, min(collectDelayMax, pollInterval*time.Duration(r.rounds)), nil
	}
	if seen := r.cfg.View.SeenCluster(); seen != "" {
		return Outcome{}, 0, nil // Run returns the cluster that was seen
	}
	if err := r.found(ctx, held); err != nil {
		return Outcome{}, 0, err
	}
	return Outcome{Cluster: held.Cluster, Founded: true}, 0, nil
}

func (r *run) found(ctx context.Context, held *Proposal) error {
	if err := r.cfg.Faults.At("found.before"); err != nil {
		return err
	}
	r.setStatus(slog.LevelInfo, "founding "+held.String())
	if err := r.cfg.FormCluster(ctx, held); err != nil {
		return fmt.Errorf("found %s: %w", held, err)
	}
	return r.cfg.Faults.At("found.after")
}

// awaitFounding waits, as a founder that is not the proposer, until the proposer has founded the
// cluster.
func (r *run) awaitFounding(held *Proposal) time.Duration {
	if r.awaitingSince.IsZero() {
		r.awaitingSince = time.Now()
	}
	status := fmt.Sprintf("waiting for node %s to found %s", held.Proposer(), held)
	if time.Since(r.awaitingSince) < statusLogInterval {
		r.setStatus(slog.LevelInfo, status)
	} else {
		r.setStatus(slog.LevelWarn, r.stuckStatus(held, fmt.Errorf("node %s has not founded the cluster yet", held.Proposer())))
	}
	return pollInterval
}

// stuckStatus tells the operator why founding does not progress and how to recover by hand.
func (r *run) stuckStatus(held *Proposal, why error) string {
	return fmt.Sprintf("this node has promised to found %s, which does not succeed: %v. It keeps trying. If a founder "+
		"is lost for good, make sure with `dfs status` that none of the others has formed a cluster, stop them, "+
		"delete %s in the data directory of each, and start them again", held, why, promiseName)
}

// askAll asks all founders in parallel and returns their replies in the order of p.Founders.
func (r *run) askAll(ctx context.Context, p *Proposal, bind bool) []error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	errs := make([]error, len(p.Founders))
	var wg sync.WaitGroup
	for i, f := range p.Founders {
		wg.Go(func() {
			if f.ID == r.cfg.Node {
				errs[i] = r.promiser.promise(ctx, p, bind)
			} else if err := r.cfg.Promise(ctx, f, p, bind); err != nil {
				errs[i] = fmt.Errorf("ask node %s: %w", f.ID, err)
			}
		})
	}
	wg.Wait()
	return errs
}

// joinErrors is errors.Join with the messages on one line.
func joinErrors(errs []error) error {
	var joined error
	for _, err := range errs {
		switch {
		case err == nil:
		case joined == nil:
			joined = err
		default:
			joined = fmt.Errorf("%w; %w", joined, err)
		}
	}
	return joined
}

func ids(founders []Founder) string {
	s := make([]string, len(founders))
	for i, f := range founders {
		s[i] = string(f.ID)
	}
	return strings.Join(s, ", ")
}
