package work

import (
	"context"
	"errors"
	"fmt"
	"time"

	"dfs/blob"
	"dfs/blob/replica/internal/nodeset"
	"dfs/blob/replica/internal/pace"
	"dfs/blob/replica/internal/task"
	"dfs/fs"
	"dfs/raftmeta/state"
)

// Repack implements replica.Keeper.Repack.
func Repack(ctx context.Context, env *task.Env, list []state.MappedExtent) (used uint64, err error) {
	if err := env.Pacer.AwaitResume(ctx); err != nil {
		return 0, err
	}
	term, leads := env.Meta.Leader()
	if !leads {
		return 0, fs.ErrNotLeader
	}
	t := &blob.Task{Term: term}
	for _, e := range list {
		if env.Unreadable.Has(e.Blob) {
			continue
		}
		part := blob.FilePart{Ino: e.Ino, Extent: e.Extent}
		if !e.Inline() {
			part.Stored, part.Stripe = e.Stored.Info(), e.Stored.Stripe
		}
		t.Repack = append(t.Repack, part)
	}
	if len(t.Repack) == 0 {
		return 0, nil
	}
	result, err := Send(ctx, env, largestHolder(env, list), t)
	if err != nil {
		return 0, err
	}
	if result.RepackError != "" {
		err = errors.New(result.RepackError)
		diagnose(ctx, env, list)
	}
	return result.Repacked, err
}

// diagnose finds the unreadable blobs of a list, so that later rounds leave them out.
func diagnose(ctx context.Context, env *task.Env, list []state.MappedExtent) {
	seen := map[fs.BlobID]bool{}
	for _, e := range list {
		if !e.Inline() && !seen[e.Blob] {
			seen[e.Blob] = true
			env.Diagnose(ctx, e.Blob)
		}
	}
}

// largestHolder returns a working node that has most of the bytes, or this node if none has any.
func largestHolder(env *task.Env, list []state.MappedExtent) fs.NodeID {
	held := map[fs.NodeID]uint64{}
	for _, e := range list {
		if !e.Inline() {
			for _, id := range e.Stored.Replicas {
				held[id] += e.Len
			}
		}
	}
	best, most := env.Node, uint64(0)
	for _, n := range nodeset.Sorted(env.Pool.ReadOrder, env.Pool.Members()) {
		if held[n.ID] > most && n.State == fs.NodeAlive && env.Pool.CheckHealth(n) {
			best, most = n.ID, held[n.ID]
		}
	}
	return best
}

func repack(ctx context.Context, env *task.Env, parts []blob.FilePart) (*blob.TaskResult, error) {
	if env.Repack == nil {
		return nil, fmt.Errorf("compact file data: %w", fs.ErrNotSupported)
	}
	list, bytes := make([]state.MappedExtent, len(parts)), 0
	for i, p := range parts {
		list[i] = state.MappedExtent{Ino: p.Ino, Extent: p.Extent}
		has := uint64(len(p.Data))
		if !p.Inline() {
			list[i].Stored, has = &state.BlobRecord{BlobInfo: p.Stored, Stripe: p.Stripe}, uint64(p.Stored.Length)
		}
		if p.Len == 0 || p.Len > has || p.BlobOff > has-p.Len {
			return nil, fmt.Errorf("part %d is empty, or not within its data: %w", i, fs.ErrInvalid)
		}
		bytes += int(p.Len)
	}
	if err := matchCodes(ctx, env, list); err != nil {
		return nil, err
	}
	began := time.Now()
	used, err := env.Repack(ctx, list)
	_ = pace.Rest(ctx, time.Since(began), env.Pacer.Sent(min(bytes, fs.BlobMax))) // the work is done, even if ctx has ended
	return &blob.TaskResult{Repacked: used, RepackError: errorText(err)}, nil
}

// matchCodes asks for so many replicas of coded data that they survive as many losses as its stripe.
func matchCodes(ctx context.Context, env *task.Env, list []state.MappedExtent) error {
	replicas := map[fs.BlobID]int{} // by stripe
	for _, e := range list {
		if e.Inline() || !e.Stored.InStripe() {
			continue
		}
		if replicas[e.Stored.Stripe] == 0 {
			b, _, err := env.Catalog.Blob(ctx, e.Blob)
			if err != nil {
				return err
			}
			if b != nil && b.Stripe != nil {
				replicas[e.Stored.Stripe] = len(b.Stripe.Blobs) - b.Stripe.Data + 1
			}
		}
		e.Stored.Policy.Replicas = replicas[e.Stored.Stripe]
	}
	return nil
}
