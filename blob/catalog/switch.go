// The simulation is built without gRPC, which takes long to compile.

//go:build !seeded

package catalog

import (
	"context"

	"dfs/blob"
	"dfs/fs"
	"dfs/raftmeta/state"
)

// Switch is the Catalog of a node that may get metadata of its own while it runs, or lose it. It uses
// that if it is as new as what the node has seen before, and otherwise asks other nodes. Local and
// Remote must have the same Seen.
type Switch struct {
	Local    *Local
	Remote   *Client
	HasLocal func() bool // whether the node has metadata now, perhaps old
}

var _ Catalog = (*Switch)(nil)

// UsesLocal reports whether the next reply comes from the node's own metadata.
func (s *Switch) UsesLocal() bool {
	if !s.HasLocal() {
		return false
	}
	seen, current := s.Local.Seen.Position(), false
	err := s.Local.Source.View(func(_ state.View, at Position) error {
		current = !at.Before(seen)
		return nil
	})
	return err == nil && current
}

func (s *Switch) now() Catalog {
	if s.UsesLocal() {
		return s.Local
	}
	return s.Remote
}

// Judge implements Catalog.
func (s *Switch) Judge(ctx context.Context, c *Copies) (*Judgment, error) {
	return s.now().Judge(ctx, c)
}

// Expected implements Catalog.
func (s *Switch) Expected(ctx context.Context, node fs.NodeID, after fs.BlobID) (*Page, error) {
	return s.now().Expected(ctx, node, after)
}

// Blob implements Catalog.
func (s *Switch) Blob(ctx context.Context, id fs.BlobID) (*Blob, Position, error) {
	return s.now().Blob(ctx, id)
}

// Committed implements Catalog.
func (s *Switch) Committed(ctx context.Context) (uint64, error) { return s.now().Committed(ctx) }

// MayStage implements Catalog.
func (s *Switch) MayStage(ctx context.Context, caller fs.Owner, tx blob.Tx) error {
	return s.now().MayStage(ctx, caller, tx)
}

// MayGet implements Catalog.
func (s *Switch) MayGet(ctx context.Context, r *Read) (*Grant, error) { return s.now().MayGet(ctx, r) }

// Overview implements Catalog.
func (s *Switch) Overview(ctx context.Context, node fs.NodeID) (*Overview, error) {
	return s.now().Overview(ctx, node)
}
