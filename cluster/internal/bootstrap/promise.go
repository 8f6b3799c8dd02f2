package bootstrap

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"dfs/cluster/internal/gossip"
	"dfs/fs"
)

type Verdict int

// The verdicts. A candidate that agrees returns no error and therefore has none.
const (
	VerdictLater   Verdict = iota + 1 // cannot agree now; ask again later
	VerdictBound                      // has already promised another proposal, which is final
	VerdictMember                     // belongs to a cluster, or has met one
	VerdictInvalid                    // will never agree to this proposal
)

type RefusalError struct {
	Verdict Verdict
	Reason  string
	Held    *Proposal // the proposal that it has promised, with VerdictBound
	Cluster string    // the id of its cluster, with VerdictMember
}

func (e *RefusalError) Error() string { return e.Reason }

// Unwrap returns fs.ErrWrongCluster, fs.ErrInvalid or, for all other verdicts, fs.ErrConflict.
func (e *RefusalError) Unwrap() error {
	switch e.Verdict {
	case VerdictMember:
		return fs.ErrWrongCluster
	case VerdictInvalid:
		return fs.ErrInvalid
	}
	return fs.ErrConflict
}

func Refuse(v Verdict, format string, args ...any) *RefusalError {
	return &RefusalError{Verdict: v, Reason: fmt.Sprintf(format, args...)}
}

// View is what a candidate knows about the other nodes. [gossip.Ring] implements it.
type View interface {
	Details() []gossip.Member
	Changed() <-chan struct{}
	SeenCluster() string
}

// agreementTime is how long a candidate that has agreed to one proposal rejects others. The
// agreement is not binding. It only makes it unlikely that two proposals each collect some promises
// and neither collects all. Proposals with the same founders do not conflict, because they come
// from the same proposer.
const agreementTime = 10 * time.Second

// promiser replies to proposals and stores the one that this node has promised.
type promiser struct {
	self   Founder
	expect int
	view   View
	file   promiseFile

	formerMember func() bool // Config.FormerMember; nil means never

	mu       sync.Mutex
	promised *Proposal // as written to disk; never replaced once set
	// writing the promise failed: it may or may not be on disk, so nothing else may be promised
	diskErr error
	// agreed is the proposal that this node has agreed to without promising it, until agreedUntil.
	agreed      *Proposal
	agreedUntil time.Time
	decided     chan struct{} // closed when promised or diskErr is set
}

func openPromiser(self Founder, expect int, view View, file promiseFile) (*promiser, error) {
	held, err := file.load()
	if err != nil {
		return nil, err
	}
	p := &promiser{self: self, expect: expect, view: view, file: file, promised: held, decided: make(chan struct{})}
	if held != nil {
		close(p.decided)
	}
	return p, nil
}

// promise replies to a proposal. If bind is set, the promise is final, and it is on disk when promise
// returns nil. Otherwise promise only tells whether this node would agree now. It may be repeated.
// The error is a *RefusalError, or that of the disk.
func (p *promiser) promise(_ context.Context, prop *Proposal, bind bool) error {
	if err := prop.validate(); err != nil {
		return Refuse(VerdictInvalid, "%v", err)
	}
	if !slices.Contains(prop.Founders, p.self) {
		return p.refuseNonFounder(prop)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.diskErr != nil {
		return fmt.Errorf("node %s cannot promise: %w", p.self.ID, p.diskErr)
	}
	if seen := p.view.SeenCluster(); seen != "" {
		r := Refuse(VerdictMember, "node %s belongs to cluster %s, or is about to join it", p.self.ID, seen)
		r.Cluster = seen
		return r
	}
	switch {
	case p.promised == nil:
	case p.promised.Equal(prop):
		return nil
	default:
		r := Refuse(VerdictBound, "node %s has promised to found %s", p.self.ID, p.promised)
		r.Held = p.promised
		return r
	}
	if p.formerMember != nil && p.formerMember() {
		return Refuse(VerdictLater, "%s", formerMemberReason(p.self.ID))
	}
	if len(prop.Founders) != p.expect {
		return Refuse(VerdictInvalid, "node %s was started with --bootstrap-expect %d, the proposal is for %d",
			p.self.ID, p.expect, len(prop.Founders))
	}
	if bind {
		return p.save(prop)
	}
	return p.agreeTentatively(prop)
}

func formerMemberReason(id fs.NodeID) string {
	return fmt.Sprintf("node %s has lost its data, and the cluster that it belonged to is still running: "+
		"it must join that cluster and not found another", id)
}

// refuseNonFounder rejects a proposal that does not contain this node with its present address and
// metadata directory.
func (p *promiser) refuseNonFounder(prop *Proposal) *RefusalError {
	for _, f := range prop.Founders {
		switch {
		case f.ID != p.self.ID || f.Addr != p.self.Addr:
		case f.Directory == "":
			return Refuse(VerdictInvalid, "node %s runs an older version than node %s, which cannot found a cluster "+
				"with it: upgrade it first", prop.Proposer(), f.ID)
		default:
			return Refuse(VerdictInvalid, "node %s has lost the data directory with which it was to found %s", f.ID, prop)
		}
	}
	return Refuse(VerdictInvalid, "node %s at %s is not among the founders of %s", p.self.ID, p.self.Addr, prop)
}

// save writes the promise to disk. It does not compare the proposal with the candidates that this
// node sees: the proposer has already promised it, and a rejection could block the proposer for
// ever. The caller holds mu.
func (p *promiser) save(prop *Proposal) error {
	keep := &Proposal{Cluster: prop.Cluster, Founders: slices.Clone(prop.Founders)}
	if err := p.file.save(keep); err != nil {
		p.diskErr = fmt.Errorf("promise of node %s may or may not be on disk: %w", p.self.ID, err)
		close(p.decided)
		return p.diskErr
	}
	p.promised = keep
	close(p.decided)
	return nil
}

// agreeTentatively checks whether prop has the founders that this node would choose. The caller
// holds mu.
func (p *promiser) agreeTentatively(prop *Proposal) error {
	now := time.Now()
	if p.agreed != nil && now.Before(p.agreedUntil) && !slices.Equal(p.agreed.Founders, prop.Founders) {
		return Refuse(VerdictLater, "node %s is being asked about %s", p.self.ID, p.agreed)
	}
	lowest, problem := selectFounders(p.view.Details(), p.expect)
	if problem != "" {
		return Refuse(VerdictLater, "node %s: %s", p.self.ID, problem)
	}
	if !slices.Equal(lowest, prop.Founders) {
		return Refuse(VerdictLater, "node %s sees other candidates (%s) than those of %s", p.self.ID, ids(lowest), prop)
	}
	p.agreed, p.agreedUntil = prop, now.Add(agreementTime)
	return nil
}

// withdrawAgreement ends the agreement to a proposal that not all founders have accepted.
func (p *promiser) withdrawAgreement(prop *Proposal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.agreed == prop {
		p.agreed = nil
	}
}

func (p *promiser) state() (held *Proposal, broken error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.promised, p.diskErr
}
