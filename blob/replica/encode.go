package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/blob/stripe"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

const (
	// encodeMin is the length from which on a blob is coded. Coding smaller ones saves little
	// space, and each stripe costs a record.
	encodeMin = 1 << 20
	// encodeWaiting is how many blobs may wait for others to form a stripe.
	encodeWaiting = 1024
	encodePage    = 1024 // blobs or stripes read at a time
	encodePages   = 16   // pages read in one round
	// encodePauseMax is the longest pause between two passes through the blob table.
	encodePauseMax = 10 * time.Minute
	// tendPauseMax is the longest pause between two passes through the stripes. It is shorter,
	// because the space of deleted files waits for it.
	tendPauseMax = 30 * time.Second
)

// encoder is what a leader remembers about coding. It is reset in each term.
type encoder struct {
	ages
	rate    *rate.Limiter
	term    uint64
	after   fs.BlobID          // the blobs up to here were looked at in this pass
	waiting []state.BlobRecord // found in this pass, and not coded yet
	next    time.Time          // when the next pass may begin
	pass    catalog.Pass       // through the blob table
	aged    catalog.Position   // blobs from later log entries were too young for that pass
	stripes fs.BlobID          // the stripes up to here were looked at
	tend    time.Time          // when the next pass through the stripes may begin
	tended  catalog.Pass
}

// encode runs one round: it makes stripes of blobs that want a code, and dissolves stripes that are
// mostly unused.
func (k *Keeper) encode(ctx context.Context) roundResult {
	term, leads := k.cfg.Meta.Leader()
	if !leads {
		return idle
	}
	e := &k.encoder
	if e.term != term {
		*e = encoder{term: term, rate: e.rate}
	}
	tended, err := k.tendStripes(ctx, term)
	if err != nil && ctx.Err() == nil {
		k.log.Warn("could not dissolve stripes of which little is used; the next round tries again", "err", err)
	}
	did, err := k.encodeRound(ctx, term)
	if err != nil && ctx.Err() == nil {
		k.log.Warn("could not code blobs; the next round tries again", "err", err)
		return blocked
	}
	return max(did, tended)
}

// encodePause returns how long to wait between two passes through the blob table.
func (k *Keeper) encodePause() time.Duration {
	return min(max(k.cfg.CodeAfter/6, k.cfg.LeadEvery), encodePauseMax)
}

// encodeRound makes one stripe after the other, until none is left to make or the time repairRound
// is over.
func (k *Keeper) encodeRound(ctx context.Context, term uint64) (did roundResult, err error) {
	e := &k.encoder
	began := time.Now()
	for time.Since(began) < repairRound {
		more, err := k.findBlobs()
		if err != nil {
			return did, err
		}
		p := k.planStripe(!more)
		if p == nil {
			if len(e.waiting) >= encodeWaiting {
				e.waiting, e.pass.Unfinished = nil, true // the next pass finds them again, perhaps on other nodes
			}
			return did, nil
		}
		e.waiting = slices.DeleteFunc(e.waiting, func(r state.BlobRecord) bool {
			return slices.ContainsFunc(p.data, func(d placed) bool { return d.ID == r.ID })
		})
		if err := k.makeStripe(ctx, term, p); err != nil {
			e.pass.Unfinished = true
			return did, err
		}
		did = progressed
	}
	return did, nil
}

// beginPass reports whether the blob table is to be examined again, because it has changed, or because
// blobs are old enough now.
func (e *encoder) beginPass(at catalog.Position, age time.Duration) bool {
	aged, old := catalog.Position{Index: e.oldest(age), Term: at.Term}, e.pass
	old.At = e.aged
	if !e.pass.IsDue(at) && !old.IsDue(aged) {
		return false
	}
	e.pass, e.aged = catalog.BeginPass(at), aged
	e.waiting = nil // what was left over may have changed
	return true
}

// findBlobs looks for blobs that want a code, in the next pages of the blob table. It returns false
// when it has reached the end, or when enough are waiting.
func (k *Keeper) findBlobs() (more bool, err error) {
	e := &k.encoder
	for range encodePages {
		if time.Now().Before(e.next) {
			return false, nil
		}
		if len(e.waiting) >= encodeWaiting {
			return false, nil
		}
		var page []state.BlobRecord
		err := k.cfg.Meta.View(func(v state.View, at catalog.Position) error {
			e.add(at.Index, k.cfg.CodeAfter)
			level, err := v.Level()
			if err != nil || level < state.LevelStripes { // a member does not know what a stripe is
				return err
			}
			wanted := k.cfg.Code != nil
			if !wanted {
				wanted, err = v.HasPolicies()
			}
			if err == nil && wanted && (!e.after.IsZero() || e.beginPass(at, k.cfg.CodeAfter)) {
				page, err = v.Blobs(e.after, encodePage)
			}
			return err
		})
		if err != nil {
			return false, fmt.Errorf("read the blob table: %w", err)
		}
		if e.after.IsZero() {
			e.pass.Unfinished = false // from now on, errors do not end the pass
		}
		e.pass.Records += uint64(len(page))
		for i := range page {
			if k.wantsCode(&page[i]) {
				e.waiting = append(e.waiting, page[i])
			}
		}
		if len(page) < encodePage {
			e.after, e.next = fs.BlobID{}, time.Now().Add(k.encodePause())
			return false, nil
		}
		e.after = page[len(page)-1].ID
	}
	return true, nil
}

// wantsCode reports whether a blob is to be coded: it is large, old, replicated as it should be,
// and at least three quarters of it are in use.
func (k *Keeper) wantsCode(r *state.BlobRecord) bool {
	return !r.InStripe() && r.Length >= k.encodeMin && r.LiveBytes >= uint64(r.Length)/4*3 && len(r.Replicas) >= r.Wanted &&
		k.encoder.isOlder(r.Index, k.cfg.CodeAfter) && !k.codeOf(r).IsZero()
}

// codeOf returns the erasure code that a blob should have, or the zero Code if it should stay
// replicated. If the blob's policy has a say in this, the code must survive the loss of as many nodes
// as the replicas do.
func (k *Keeper) codeOf(r *state.BlobRecord) (code stripe.Code) {
	switch {
	case r.Policy.Code != "":
		code, _ = stripe.Parse(r.Policy.Code) // the state machine has checked it
	case k.cfg.Code != nil && r.Policy.Replicas != 1: // a single replica takes less space than a stripe
		code = k.cfg.Code(r)
	}
	if decidesCode(r.Policy) && code.Parity < cmp.Or(r.Policy.Replicas, k.cfg.Set.cfg.Replicas)-1 {
		return stripe.Code{}
	}
	return code
}

// decidesCode reports whether the erasure code of a blob depends on its policy.
func decidesCode(p fs.Policy) bool { return p.Code != "" || p.Replicas > 0 }

// makeStripe reads the data blobs, stages parity blobs, and proposes the stripe.
//
// Each data blob is read from the disk of the node that keeps it. So it is certain that this copy
// exists and is intact when the others are given up.
func (k *Keeper) makeStripe(ctx context.Context, term uint64, p *stripePlan) error {
	m := &command.MakeStripe{}
	var at catalog.Position
	if err := k.cfg.Meta.View(func(_ state.View, now catalog.Position) error { at = now; return nil }); err != nil {
		return err
	}
	var data [][]byte
	var staged []abandoned // unless the stripe is made
	stage := func(node fs.NodeInfo, label blob.Tx, b *blob.Blob) error {
		staged = append(staged, abandoned{node.ID, blob.Staged{ID: b.ID, Tx: label.ID}})
		return k.stageOn(ctx, term, node, label, b)
	}
	giveUp := func(err error) error {
		for _, a := range staged {
			k.repairer.addAbandoned(a)
		}
		return err
	}
	for i := range p.data {
		d := &p.data[i]
		if err := k.encoder.rate.WaitN(ctx, int(d.Length)); err != nil {
			return giveUp(err)
		}
		b, err := k.readForStripe(ctx, d)
		if err != nil {
			return giveUp(fmt.Errorf("read blob %s on node %s: %w", d.ID, d.node.ID, err))
		}
		change := command.SetReplicas{Blob: d.ID, Remove: slices.DeleteFunc(slices.Clone(d.Replicas), func(id fs.NodeID) bool { return id == d.node.ID })}
		if err := k.checkLive(ctx, d.ID, change.Remove); err != nil {
			return giveUp(err)
		}
		if !slices.Contains(d.Replicas, d.node.ID) {
			change.Add = []fs.NodeID{d.node.ID}
			if err := stage(d.node, k.repairs.Next(blob.RepairSession, at, term), b); err != nil {
				return giveUp(fmt.Errorf("copy blob %s to node %s: %w", d.ID, d.node.ID, err))
			}
		}
		m.Data, m.Sums, data = append(m.Data, change), append(m.Sums, encodeSums(b.Sums)), append(data, b.Data)
	}
	parity, err := p.code.Encode(data)
	if err != nil {
		return giveUp(err)
	}
	for i, node := range p.parity {
		label := k.parities.Next(fs.ParitySession, at, term)
		b := blob.New(fs.BlobID{Session: fs.ParitySession, Counter: label.ID.Seq}, parity[i])
		if err := stage(node, label, b); err != nil {
			return giveUp(fmt.Errorf("stage a parity blob on node %s: %w", node.ID, err))
		}
		m.Parity = append(m.Parity, b.Info([]fs.NodeID{node.ID}))
	}
	err = k.propose(ctx, term, m)
	if errors.Is(err, errRefused) {
		return giveUp(err)
	}
	if err != nil {
		return err // the stripe may still be made
	}
	k.counts.coded.Add(uint64(len(m.Data)))
	k.log.Debug("coded blobs", "stripe", m.Parity[0].ID.String(), "code", p.code.String(), "first", m.Data[0].Blob.String())
	return nil
}

// readForStripe reads a data blob of a new stripe, from the node that keeps it if that has it
// already.
func (k *Keeper) readForStripe(ctx context.Context, d *placed) (*blob.Blob, error) {
	from := d.BlobInfo
	if slices.Contains(d.Replicas, d.node.ID) {
		from.Replicas = []fs.NodeID{d.node.ID}
	}
	var r *blob.Range
	err := k.step("encode.read", func() (err error) {
		ctx, cancel := context.WithTimeout(blob.WithOwnCopy(ctx), k.cfg.Set.cfg.GetTimeout)
		defer cancel()
		if len(from.Replicas) > 1 {
			r, err = k.cfg.Set.Get(ctx, &from, 0, from.Length)
			return err
		}
		r, err = k.cfg.Set.read(ctx, d.node, &from, 0, from.Length)
		return err
	})
	if err != nil {
		return nil, err
	}
	return &blob.Blob{ID: d.ID, Data: r.Data, Sums: r.Sums}, nil
}

// checkLive returns an error if the copy of one of the nodes is not live yet, because it has just
// been made by a repair. If it was given up now, the node would keep it until the next term; see
// DESIGN.md, "Settle".
func (k *Keeper) checkLive(ctx context.Context, id fs.BlobID, nodes []fs.NodeID) error {
	ctx, cancel := context.WithTimeout(ctx, k.cfg.Set.cfg.GetTimeout)
	defer cancel()
	for _, n := range k.cfg.Set.nodes() {
		if !slices.Contains(nodes, n.ID) {
			continue
		}
		store, err := k.open(n)
		if err != nil {
			return err
		}
		list, err := store.List(ctx, justBelow(id), 1)
		if err != nil {
			return fmt.Errorf("ask node %s for its copy of blob %s: %w", n.ID, id, err)
		}
		if len(list) > 0 && list[0].ID == id && list[0].Staged {
			return fmt.Errorf("blob %s is not live yet on node %s: %w", id, n.ID, fs.ErrBusy)
		}
	}
	return nil
}

// propose proposes a command about stripes. errRefused: it will never be applied.
func (k *Keeper) propose(ctx context.Context, term uint64, cmd command.Command) error {
	if err := k.checkTerm(term); err != nil {
		return fmt.Errorf("%w: %w", errRefused, err)
	}
	var answer state.Answer
	err := k.step("encode.propose", func() (err error) {
		answer, err = k.cfg.Meta.ProposeIn(ctx, term, cmd)
		return err
	})
	if err == nil && answer.Err != fs.CodeOK {
		err = fmt.Errorf("%w: %w", errRefused, fs.FromCode(answer.Err))
	}
	return err
}
