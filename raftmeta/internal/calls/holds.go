package calls

import (
	"context"
	"fmt"

	"dfs/raftmeta/command"
)

// SetSnapshotHold puts a hold on a snapshot, or releases it; see command.SetSnapshotHold.
func (a *Admin) SetSnapshotHold(ctx context.Context, name string, held bool) error {
	if _, err := a.node.Change(ctx, &command.SetSnapshotHold{Name: name, Held: held}); err != nil {
		return fmt.Errorf("snapshot %q: %w", name, err)
	}
	return nil
}

// AnchorSnapshot commits a command.AnchorSnapshot.
func (a *Admin) AnchorSnapshot(ctx context.Context, name, base string) error {
	if _, err := a.node.Change(ctx, &command.AnchorSnapshot{Name: name, Base: base}); err != nil {
		return fmt.Errorf("snapshot %q: %w", name, err)
	}
	return nil
}
