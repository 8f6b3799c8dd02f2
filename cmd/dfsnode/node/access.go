package node

import (
	"context"
	"fmt"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/cluster/pki"
	"dfs/fs"
)

// errRevokedUnknown is the error for callers with a certificate as long as the node does not know which
// certificates are revoked.
var errRevokedUnknown = fmt.Errorf("this node has just been started, and does not know yet which certificates "+
	"are revoked: %w", fs.ErrUnavailable)

// authorizeStage checks that the caller may stage a blob. With TLS, the session must belong to the
// caller and must not be read-only, and the blob's id must belong to the session. Reserved sessions
// are for the nodes themselves. Without TLS everybody may stage blobs.
func (cs *certificates) authorizeStage(ctx context.Context, tx blob.Tx, id fs.BlobID) error {
	caller, reserved := fs.CallerOf(ctx).Owner, catalog.IsReserved(tx.ID.Session)
	switch {
	case caller == fs.Owner{}:
		return nil
	case reserved && caller.Role != string(pki.RoleNode):
		return fmt.Errorf("stage: session %d is reserved for nodes: %w", tx.ID.Session, fs.ErrPermission)
	case !reserved && id.Session != tx.ID.Session:
		return fmt.Errorf("stage: blob %s does not belong to session %d: %w", id, tx.ID.Session, fs.ErrPermission)
	case !cs.knowsRevoked.Load():
		return errRevokedUnknown
	case reserved:
		return nil
	}
	if err := cs.n.catalog.MayStage(ctx, caller, tx); err != nil {
		return fmt.Errorf("stage: %w", err)
	}
	return nil
}

// authorizeGet checks that the caller may read a range of a blob. A certificate that is restricted
// to a subtree or to users may only read data of a file that it may read; ref names that file. For
// these callers it returns what the metadata knows about the blob. Others may read everything.
func (cs *certificates) authorizeGet(ctx context.Context, ref *blob.FileRef, id fs.BlobID,
	off, length uint32) (*fs.BlobInfo, error) {
	caller := fs.CallerOf(ctx).Owner
	switch {
	case caller == fs.Owner{}:
		return nil, nil
	case !cs.knowsRevoked.Load():
		return nil, errRevokedUnknown
	case !caller.Scope.HidesFiles():
		return nil, nil
	case ref == nil:
		return nil, fmt.Errorf("a certificate that does not allow all files must name the file that it reads: %w", fs.ErrAccess)
	}
	g, err := cs.n.catalog.MayGet(ctx, &catalog.Read{Caller: caller, File: *ref, Blob: id, Off: off, N: length})
	if err != nil {
		return nil, err
	}
	return new(g.Blob), nil
}
