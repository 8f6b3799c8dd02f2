package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"dfs/fs"
	"dfs/raftmeta/internal/machine"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage"
)

// Blobs implements fs.Auditor.
func (in *Inspector) Blobs(ctx context.Context, after fs.BlobID, limit int) (list []fs.BlobOrigin, err error) {
	if limit < 1 || limit > fs.BlobsListedMax {
		return nil, fmt.Errorf("list %d blobs, want 1 … %d: %w", limit, fs.BlobsListedMax, fs.ErrInvalid)
	}
	err = in.n.Read(ctx, func(s *storage.ReadView) error {
		records, err := s.Blobs(after, limit)
		list = make([]fs.BlobOrigin, len(records))
		for i := range records {
			list[i] = originOf(&records[i])
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list blobs: %w", err)
	}
	return list, nil
}

func originOf(r *state.BlobRecord) fs.BlobOrigin {
	return fs.BlobOrigin{BlobInfo: r.BlobInfo, Wanted: r.Wanted, LiveBytes: r.LiveBytes, Class: r.Class(), Old: r.Old,
		Tx: fs.TxID{Session: r.ID.Session, Seq: r.Seq}, Index: r.Index, Stripe: r.Stripe}
}

// CheckMetadata implements fs.Auditor.
func (in *Inspector) CheckMetadata(ctx context.Context, lost []fs.BlobID,
	progress func(share float64)) (*fs.MetadataReport, error) {
	if err := in.needMetadata(); err != nil {
		return nil, err
	}
	report := &fs.MetadataReport{Node: in.n.ID}
	err := machine.Read(in.n.State, func(s *storage.ReadView) error {
		report.Index = s.Index
		r := cancelableReader{s.Reader(), ctx}
		err := state.CheckWithProgress(r, progress)
		switch {
		case errors.Is(err, state.ErrBroken):
			report.Faults = faultsIn(err)
		case err != nil:
			return err
		}
		if len(lost) == 0 {
			return nil
		}
		v := state.NewView(r)
		if report.Files, err = v.FilesUsing(lost, fs.LostFilesMax); err != nil {
			return err
		}
		report.SnapshotFiles, report.Snapshots, err = v.SnapshotsUsing(lost, fs.LostFilesMax)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("check the metadata of node %s: %w", in.n.ID, err)
	}
	return report, nil
}

// faultsIn splits the error of state.Check.
func faultsIn(err error) []string {
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return []string{err.Error()}
	}
	var faults []string
	for _, fault := range joined.Unwrap() {
		faults = append(faults, fault.Error())
	}
	return faults
}

// cancelableReader is a state.Reader whose scans end with ctx.
type cancelableReader struct {
	state.Reader
	ctx context.Context
}

// Scan implements state.Reader.
func (r cancelableReader) Scan(from, to []byte, fn func(key, value []byte) bool) error {
	err := r.Reader.Scan(from, to, func(key, value []byte) bool { return r.ctx.Err() == nil && fn(key, value) })
	return errors.Join(err, context.Cause(r.ctx))
}

// MayDump returns ErrAccess if the caller may see only some files, and so gets no dump.
func MayDump(ctx context.Context) error {
	if fs.CallerOf(ctx).Owner.Scope.Subtree != "" {
		return fmt.Errorf("dump the metadata: the certificate is restricted to a subtree: %w", fs.ErrAccess)
	}
	return fs.RefuseSquashed(ctx, "dump the metadata")
}

// DumpMetadata implements fs.Auditor, but it writes what this node has applied, which may be older
// than the call. The writer must return an error when ctx ends.
func (in *Inspector) DumpMetadata(ctx context.Context, to io.Writer) error {
	return in.readForBackup(ctx, func(snap *storage.ReadView) error {
		// The secrets of accounts do not belong into backups, and a read-only certificate, with which
		// one can make backups, must not learn them.
		return snap.DumpPart(to, state.WithoutAccounts)
	})
}

// EachBackupRecord is that method of state.View, with the caveats of DumpMetadata. It returns nil only if
// the state is complete.
func (in *Inspector) EachBackupRecord(ctx context.Context, snapshot string, fn func(key, value []byte) error) error {
	return in.readForBackup(ctx, func(snap *storage.ReadView) error {
		if err := snap.EachBackupRecord(snapshot, ctx.Err, fn); err != nil {
			return err
		}
		return snap.VerifyComplete(ctx)
	})
}

func (in *Inspector) readForBackup(ctx context.Context, read func(*storage.ReadView) error) error {
	if err := MayDump(ctx); err != nil {
		return err
	}
	if err := in.needMetadata(); err != nil {
		return err
	}
	snap, err := in.n.State.Read()
	if err == nil {
		defer snap.Close()
		if m, err := snap.Mirror(); err != nil || m.Applying {
			return cmp.Or(err, fmt.Errorf("the cluster is a mirror, and is applying a round: %w", fs.ErrUnavailable))
		}
		err = read(snap)
	}
	if err != nil {
		return fmt.Errorf("dump the metadata: %w", err)
	}
	return nil
}

// WriteDelta implements that method of fs.Mirrors, with the caveats of DumpMetadata.
func (in *Inspector) WriteDelta(ctx context.Context, r fs.DeltaRequest, to io.Writer) error {
	if err := cmp.Or(MayDump(ctx), in.needMetadata()); err != nil {
		return err
	}
	snap, err := in.n.State.Read()
	if err != nil {
		return err
	}
	defer snap.Close()
	return snap.WriteDelta(r, to)
}
