package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"dfs/blob/catalog"
	"dfs/blob/stripe"
	"dfs/fs"
	"dfs/raftmeta/command"
	diskspace "dfs/raftmeta/space"
	"dfs/raftmeta/state"
)

const (
	// WaitingMax is how many blobs may wait for others to form a stripe.
	WaitingMax  = 1024
	encodePage  = 1024 // blobs or stripes read at a time
	encodePages = 16   // pages read in one round
	// stripeTasks is how many of KeeperConfig.RepairParallel the making of a stripe counts for, because
	// it involves several nodes. So by default there is one stripe at a time for each member.
	stripeTasks = 8
	// encodeRoundMax is how long a round makes stripes before it looks for some to dissolve.
	encodeRoundMax = 10 * time.Second
	// encodePauseMax is the longest pause between two searches for blobs to code.
	encodePauseMax = 10 * time.Minute
	// dissolvePauseMax is the longest pause between two passes through the stripes. It is shorter,
	// because the space in partly used stripes is freed only by such a pass.
	dissolvePauseMax = 30 * time.Second
)

// Encoder makes stripes of blobs that should be erasure-coded, and dissolves stripes.
type Encoder struct {
	*Copier
	rate     *rate.Limiter
	parities catalog.Labels
	repacked chan uncoded // from Repack

	zoneWarnings, weakWarnings rate.Sometimes
	encoderTerm
}

type encoderTerm struct {
	ages
	marked   uint64 // the newest entry that is CodeAfter old by the marks, which outlast elections
	term     uint64
	restores restores

	BlobPass     catalog.Pass       // through the blobs that are due; before LevelClasses, through all
	After        fs.BlobID          // BlobPass has examined the blobs up to here
	lastDue      state.BlobRecord   // the same position in the index of uncoded blobs
	Waiting      []state.BlobRecord // found by BlobPass, and not coded yet
	nextBlobPass time.Time          // no BlobPass begins earlier
	aged         catalog.Position   // blobs from later log entries were too young for BlobPass

	StripePass     catalog.Pass  // through the stripes
	afterStripe    fs.BlobID     // StripePass has examined the stripes up to here
	nextStripePass time.Time     // no StripePass begins earlier
	codedFor       time.Duration // in the last round; StripePass makes up for that time

	members  []fs.NodeInfo // in this round
	short    bool          // of space, in this round
	outages  outages
	inputs   string // summarizes these three for StripePass
	underway underway
	uncoded  map[fs.BlobID]uncoded
}

func NewEncoder(c *Copier) *Encoder {
	e := &Encoder{Copier: c, rate: rate.NewLimiter(rate.Limit(c.CodeBytesPerSecond), fs.BlobMax),
		repacked: make(chan uncoded, recodeMax)}
	e.zoneWarnings.Interval, e.weakWarnings.Interval = time.Hour, time.Hour
	e.begin(0)
	return e
}

func (e *Encoder) begin(term uint64) {
	e.encoderTerm = encoderTerm{term: term, underway: underway{copies: map[fs.BlobID]uint64{}}, uncoded: map[fs.BlobID]uncoded{}}
}

// Round makes stripes of blobs that want a code, and dissolves stripes that waste space, or
// are weaker than replicas.
func (e *Encoder) Round(ctx context.Context) Result {
	term, leads := e.Meta.Leader()
	if !leads || e.Pacer.IsPaused() {
		return Idle
	}
	if e.term != term {
		e.begin(term)
	}
	dissolved, err := e.dissolveRounds(ctx, term)
	if err != nil && ctx.Err() == nil {
		e.Log.Warn("could not dissolve stripes; the next round tries again", "err", err)
	}
	began := time.Now()
	did, err := e.encodeRound(ctx, term)
	e.codedFor = min(time.Since(began), encodeRoundMax)
	if err != nil && ctx.Err() == nil {
		e.Log.Warn("could not code blobs; the next round tries again", "err", err)
		return Blocked
	}
	return max(did, dissolved)
}

func (e *Encoder) dissolveRounds(ctx context.Context, term uint64) (Result, error) {
	if err := e.Meta.View(e.readMembers); err != nil {
		return Idle, fmt.Errorf("read the members: %w", err)
	}
	ended, failed := e.endUnderway(ctx, term)
	did, err := e.dissolveRound(ctx, term)
	for ; e.codedFor >= time.Second && err == nil; e.codedFor -= time.Second {
		_, err = e.dissolveRound(ctx, term)
	}
	return max(ended, did), errors.Join(failed, err)
}

// readMembers makes another StripePass due if the nodes have changed, which needs no log entry.
func (e *Encoder) readMembers(v state.View, _ catalog.Position) error {
	standing, err := v.Standing()
	if err != nil {
		return err
	}
	e.members = e.Pool.Members()
	e.short, e.outages = e.isShort(e.members), e.outages.updated(e.members, standing)
	inputs := []string{fmt.Sprint(e.short)}
	for _, n := range e.members {
		takes := e.short && diskspace.Cluster{Nodes: []fs.NodeInfo{n}}.CanCode(1, 0)
		inputs = append(inputs, fmt.Sprintln(n.ID, n.Zone, n.Draining, e.isOutForLong(n.ID), takes))
	}
	slices.Sort(inputs)
	if key := strings.Join(inputs, ""); key != e.inputs {
		e.inputs, e.StripePass.Unfinished = key, true
	}
	return nil
}

// encodePause returns how long to wait between two searches for blobs to code.
func (e *Encoder) encodePause() time.Duration {
	return min(max(e.CodeAfter/6, e.LeadEvery), encodePauseMax)
}

// encodeRound makes stripes until none can be planned, for up to encodeRoundMax.
func (e *Encoder) encodeRound(ctx context.Context, term uint64) (did Result, err error) {
	if time.Since(e.restores.looked) >= findRestoresEvery {
		if err := e.Meta.View(e.findRestores); err != nil {
			return did, fmt.Errorf("read the sessions: %w", err)
		}
	}
	if err := e.buildIndex(ctx, term); err != nil {
		return did, fmt.Errorf("index the uncoded blobs: %w", err)
	}
	began := time.Now()
	for time.Since(began) < encodeRoundMax {
		more, err := e.findBlobs()
		if err = cmp.Or(err, e.offerUncoded()); err != nil {
			return did, err
		}
		plans := e.takePlans(!more)
		if len(plans) == 0 {
			if len(e.Waiting) >= WaitingMax {
				e.Waiting, e.BlobPass.Unfinished = nil, true // the next pass finds them again, perhaps on other nodes
			}
			return did, nil
		}
		var stripes errgroup.Group
		for _, p := range plans {
			stripes.Go(func() error { return e.makeStripe(ctx, term, p) })
		}
		if err := stripes.Wait(); err != nil {
			e.BlobPass.Unfinished = true
			return did, err
		}
		did = Progressed
	}
	return did, nil
}

// takePlans plans the stripes that are made at the same time, and removes their blobs from Waiting.
func (e *Encoder) takePlans(last bool) (plans []*stripePlan) {
	for range max(1, len(e.Pool.Members())*e.RepairParallel/stripeTasks) {
		p := e.planStripe(last)
		if p == nil {
			break
		}
		e.Waiting = slices.DeleteFunc(e.Waiting, func(r state.BlobRecord) bool {
			return slices.ContainsFunc(p.data, func(d placed) bool { return d.ID == r.ID })
		})
		plans = append(plans, p)
	}
	return plans
}

// beginPass begins a BlobPass and returns true if the table has changed enough, or more blobs have
// become old enough.
func (e *Encoder) beginPass(at catalog.Position, age time.Duration) bool {
	aged, old := catalog.Position{Index: max(e.oldest(age), e.marked), Term: at.Term}, e.BlobPass
	old.At = e.aged
	if !e.BlobPass.IsDue(at) && !old.IsDue(aged) {
		return false
	}
	e.BlobPass, e.aged = catalog.BeginPass(at), aged
	e.Waiting = nil // these records may be stale
	return true
}

// findBlobs adds the blobs in the next pages of BlobPass that should be coded to Waiting. It
// returns false at the end of the pass, or if Waiting is full.
func (e *Encoder) findBlobs() (more bool, err error) {
	for range encodePages {
		if time.Now().Before(e.nextBlobPass) || len(e.Waiting) >= WaitingMax {
			return false, nil
		}
		var page []state.BlobRecord
		var level uint64
		err := e.Meta.View(func(v state.View, at catalog.Position) (err error) {
			e.add(at.Index, e.CodeAfter)
			level, err = v.Level()
			if err != nil || level < state.LevelStripes { // some member does not support stripes
				return err
			}
			marks, err := v.Ages()
			if err != nil {
				return err
			}
			e.marked = marks.Older(e.CodeAfter, fs.TimeOf(time.Now()))
			wanted, err := e.mayCode(v)
			if err == nil && wanted && (!e.After.IsZero() || e.beginPass(at, e.CodeAfter)) {
				page, err = e.nextPage(v, level)
			}
			return err
		})
		if err != nil {
			return false, fmt.Errorf("read the blob table: %w", err)
		}
		if e.After.IsZero() {
			e.BlobPass.Unfinished = false // the pass has begun, and resumes after an error
		}
		e.BlobPass.Records += uint64(len(page))
		waited := len(e.Waiting)
		for i := range page {
			if e.wantsCode(&page[i]) {
				e.Waiting = append(e.Waiting, page[i])
			}
		}
		// The blobs of one writer should share stripes, because they are often deleted together.
		slices.SortStableFunc(e.Waiting[waited:], func(a, b state.BlobRecord) int {
			return cmp.Compare(a.ID.Session, b.ID.Session)
		})
		if len(page) < encodePage {
			e.After, e.lastDue, e.nextBlobPass = fs.BlobID{}, state.BlobRecord{}, time.Now().Add(e.encodePause())
			return false, nil
		}
		if e.After = page[len(page)-1].ID; level >= state.LevelClasses {
			e.lastDue = page[len(page)-1]
		}
	}
	return true, nil
}

func (e *Encoder) nextPage(v state.View, level uint64) ([]state.BlobRecord, error) {
	if level < state.LevelClasses {
		return v.Blobs(e.After, encodePage)
	}
	aged := e.aged.Index
	if len(e.restores.seen) > 0 { // their blobs are due at any age
		aged = math.MaxUint64
	}
	return v.UncodedBlobs(aged, e.Code != nil, &e.lastDue, encodePage)
}

// mayCode reports whether any blob can want an erasure code.
func (e *Encoder) mayCode(v state.View) (bool, error) {
	if e.Code != nil {
		return true, nil
	}
	return v.HasPolicies()
}

// buildIndex has the next pages of the blob table added to the index of uncoded blobs, unless that is
// complete. A cluster does this once. Meanwhile, BlobPass finds the blobs that the index has so far.
func (e *Encoder) buildIndex(ctx context.Context, term uint64) error {
	cmd := &command.IndexUncoded{BytesMin: max(e.CodeBytesMin, 1), Blobs: encodePage}
	for range encodePages {
		isDue := false
		err := e.Meta.View(func(v state.View, _ catalog.Position) error {
			level, err1 := v.Level()
			wanted, err2 := e.mayCode(v)
			complete, err3 := v.HasUncodedIndex(cmd.BytesMin)
			isDue = level >= state.LevelClasses && wanted && !complete
			return cmp.Or(err1, err2, err3)
		})
		if err != nil || !isDue {
			return err
		}
		if err := propose(ctx, e.Env, "index.propose", term, cmd); err != nil {
			return err
		}
	}
	return nil
}

// wantsCode reports whether a blob is to be coded: it is large, old, replicated as it should be,
// and at least three quarters of it are in use.
func (e *Encoder) wantsCode(r *state.BlobRecord) bool {
	return !r.InStripe() && int(r.Length) >= e.CodeBytesMin && r.LiveBytes >= uint64(r.Length)/4*3 &&
		len(r.Replicas) >= r.Wanted && (e.isOld(r) || e.restores.has(r.ID.Session)) &&
		!e.codeOf(r).IsZero() && !e.Unreadable.Has(r.ID)
}

// isOld reports whether a blob has the age of its policy, or else CodeAfter.
func (e *Encoder) isOld(r *state.BlobRecord) bool {
	if r.Policy.OldAfter > 0 {
		return r.Old
	}
	return r.Index <= max(e.oldest(e.CodeAfter), e.marked)
}

// codeOf returns the erasure code that a blob should have, or the zero Code to keep it replicated.
// If the blob's policy sets a code or a number of replicas, the code must survive the loss of as
// many nodes as the replicas do.
func (e *Encoder) codeOf(r *state.BlobRecord) (code stripe.Code) {
	switch {
	case r.Policy.Code != "":
		code, _ = stripe.Parse(r.Policy.Code) // the state machine has checked it
	case e.Code != nil && r.Policy.Replicas != 1: // a single replica takes less space than a stripe
		code = e.Code(r)
	}
	if decidesCode(r.Policy) && e.isTooWeak(code, r) {
		return stripe.Code{}
	}
	return code
}

// isTooWeak reports whether an erasure code would protect a blob less than replication does. With n
// replicas, n-1 nodes may fail, so the code needs at least n-1 parity blobs.
func (e *Encoder) isTooWeak(code stripe.Code, r *state.BlobRecord) bool {
	return code.Parity < cmp.Or(r.Policy.Replicas, e.Pool.Replicas)-1
}

// decidesCode reports whether the erasure code of a blob depends on its policy.
func decidesCode(p fs.Policy) bool { return p.Code != "" || p.Replicas > 0 }
