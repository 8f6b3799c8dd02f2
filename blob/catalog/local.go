package catalog

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"dfs/fs"
	"dfs/raftmeta/state"
)

// Source is a node's own replica of the metadata.
type Source interface {
	// View runs fn on a read view of the metadata. The node may be behind, so the view may be old.
	View(fn func(v state.View, at Position) error) error
	// AppliedNotify returns a channel that is closed when the node has applied more of the log.
	AppliedNotify() (uint64, <-chan struct{})
	// Committed asks the leader; see Catalog.
	Committed(ctx context.Context) (uint64, error)
}

// WaitMax is how long a node waits until it has applied the state that a caller has seen. If the node
// is further behind, the caller asks another one.
const WaitMax = 2 * time.Second

// Local is the Catalog of a node that has the metadata.
type Local struct {
	Source Source
	Seen   *Seen
	Wait   time.Duration // usually WaitMax
}

var _ Catalog = (*Local)(nil)

// view runs fn on a read view that is not older than what the node has seen, nor than the entry at
// index.
func (l *Local) view(ctx context.Context, index uint64, fn func(v state.View, at Position) error) error {
	seen := l.Seen.Position()
	timeout := time.NewTimer(l.Wait)
	defer timeout.Stop()
	for {
		_, advanced := l.Source.AppliedNotify()
		ready := false
		err := l.Source.View(func(v state.View, at Position) error {
			if ready = !at.Before(seen) && at.Index >= index; !ready {
				return nil
			}
			l.Seen.raise(at)
			return fn(v, at)
		})
		if err != nil || ready {
			return err
		}
		select {
		case <-advanced:
		case <-ctx.Done():
			return ctx.Err()
		case <-timeout.C:
			return fmt.Errorf("this node has not applied index %d yet: %w", max(index, seen.Index), fs.ErrUnavailable)
		}
	}
}

// Reach waits until the node's metadata contains the log entry at index.
func (l *Local) Reach(ctx context.Context, index uint64) error {
	return l.view(ctx, index, func(state.View, Position) error { return nil })
}

// Judge implements Catalog.
func (l *Local) Judge(ctx context.Context, c *Copies) (*Judgment, error) {
	j := &Judgment{}
	err := l.view(ctx, 0, func(v state.View, at Position) error {
		j.At, j.Verdicts = at, make([]Verdict, len(c.List))
		m := moment{View: v, at: at, complete: c.Committed != 0 && at.Index >= c.Committed}
		compressed, err := v.CompressChanged()
		if err == nil && c.RecompressedAfter != nil {
			j.Recompressed, j.RecompressedUntil, err = recompressedOn(v, c.Node, *c.RecompressedAfter)
		}
		if err != nil {
			return err
		}
		for i := range c.List {
			verdict, e := &j.Verdicts[i], &c.List[i]
			if verdict.Action, err = actionFor(c.Node, &m, e); err != nil {
				return err
			}
			if verdict.Action == Commit || verdict.Action == Keep && !e.Staged {
				if compressed == 0 {
					continue // no policy says anything about it
				}
				r, _, err := v.BlobRecord(e.ID)
				if err != nil {
					return err
				}
				if verdict.Compress, verdict.Class = r.Policy.Compress, r.Class(); verdict.Class != "" {
					verdict.Blob = r.BlobInfo
				}
			}
			if verdict.Action != Drop && verdict.Action != Surplus {
				continue
			}
			info, known, err := v.Blob(e.ID)
			if err != nil {
				return err
			}
			if verdict.Registered = known; verdict.Action == Surplus {
				verdict.Blob = info
			}
		}
		return nil
	})
	return j, err
}

// recompressedOn is state.View.Recompressed for the blobs of one node.
func recompressedOn(v state.View, node fs.NodeID, after uint64) (blobs []fs.BlobID, until uint64, err error) {
	all, until, err := v.Recompressed(after)
	for i := 0; i < len(all) && err == nil; i++ {
		var info fs.BlobInfo
		info, _, err = v.Blob(all[i])
		if slices.Contains(info.Replicas, node) {
			blobs = append(blobs, all[i])
		}
	}
	return blobs, until, err
}

const (
	pageChunk    = 512  // records that are read at a time
	pageBlobs    = 512  // a page with so many blobs ends after the chunk
	pageExamined = 4096 // so does one for which so many records were examined
)

// Expected implements Catalog.
func (l *Local) Expected(ctx context.Context, node fs.NodeID, after fs.BlobID) (*Page, error) {
	p := &Page{Last: after}
	err := l.view(ctx, 0, func(v state.View, at Position) error {
		p.At = at
		stats, err := v.Stats()
		p.Total = stats.Blobs
		for err == nil && !p.End && len(p.Blobs) < pageBlobs && p.Examined < pageExamined {
			var list []state.BlobRecord
			list, err = v.BlobsOn(node, p.Last, pageChunk)
			for i := range list {
				if r := &list[i]; r.Needed() && slices.Contains(r.Replicas, node) {
					p.Blobs = append(p.Blobs, r.BlobInfo)
				}
				p.Last = list[i].ID
			}
			p.Examined, p.End = p.Examined+uint64(len(list)), len(list) < pageChunk
		}
		return err
	})
	return p, err
}

// Blob implements Catalog.
func (l *Local) Blob(ctx context.Context, id fs.BlobID) (b *Blob, at Position, err error) {
	err = l.view(ctx, 0, func(v state.View, p Position) error {
		at = p
		r, ok, err := v.BlobRecord(id)
		if err != nil || !ok || !r.Needed() {
			return err
		}
		if b = (&Blob{BlobInfo: r.Info()}); !r.InStripe() {
			return nil
		}
		b.Stripe, err = stripeOf(v, r.Stripe)
		return err
	})
	return b, at, err
}

func stripeOf(v state.View, id fs.BlobID) (*Stripe, error) {
	r, _, err := v.Stripe(id)
	if err != nil {
		return nil, err
	}
	s := &Stripe{Data: r.Data, Sums: r.Sums}
	for _, member := range r.Blobs {
		info, _, err := v.Blob(member)
		if err != nil {
			return nil, err
		}
		s.Blobs = append(s.Blobs, info)
	}
	return s, nil
}

// Committed implements Catalog.
func (l *Local) Committed(ctx context.Context) (uint64, error) { return l.Source.Committed(ctx) }

// Overview implements Catalog.
func (l *Local) Overview(ctx context.Context, node fs.NodeID) (*Overview, error) {
	o := &Overview{}
	err := l.view(ctx, 0, func(v state.View, at Position) error {
		o.At = at
		config, found, err := v.Config()
		if found {
			o.Config = &config
		}
		if err == nil {
			o.MinReplicas, err = v.MinReplicas()
		}
		if err == nil {
			o.Nodes, err = v.Nodes()
		}
		if err == nil {
			o.Removed, err = v.Removed(node)
		}
		if err == nil {
			o.Repair, err = v.RepairSettings()
		}
		if err == nil {
			o.CompressChanged, err = v.CompressChanged()
		}
		if err != nil {
			return err
		}
		return o.readAccess(v)
	})
	return o, err
}

// readAccess fills in what a node needs to judge certificates.
func (o *Overview) readAccess(v state.View) error {
	revoked, err := v.RevokedCertificates()
	if err != nil {
		return err
	}
	for _, r := range revoked {
		o.Revoked = append(o.Revoked, r.Name)
	}
	nodeOf := map[string]fs.NodeID{} // by the name of its certificate, which is usually its own
	if slices.Contains(o.Revoked, fs.IssuerName) {
		known, err := v.KnownCertificates()
		if err != nil {
			return err
		}
		for _, k := range known {
			o.Known = append(o.Known, k.ID)
			if k.Node != "" {
				nodeOf[k.Name] = k.Node
			}
		}
	}
	for _, name := range o.Revoked {
		removed, err := v.Removed(cmp.Or(nodeOf[name], fs.NodeID(name)))
		if err != nil {
			return err
		}
		if removed {
			o.Retired = append(o.Retired, name)
		}
	}
	return nil
}
