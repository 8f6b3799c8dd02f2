package restore

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"

	"dfs/cmd/dfs/internal/bulk"
	"dfs/fs"
	"dfs/fs/vfs"
)

// The work directory and its entries.
const (
	workPrefix = bulk.WorkPrefix + "restore-"
	poolName   = "data" // the first entry, so that rm -r removes it first, and no attempt continues with the rest
	lostName   = "lost" // the ids of the blobs that the backup lacks
	treeName   = "tree"

	// Each change of the layout of the pools, or of the sequence of steps, needs a new format.
	formatOnePool  = 1 // directories below the root get their policies at the end, if they have any
	formatPolicies = 2
)

// origin names a backup.
type origin struct{ Cluster, Backup string }

// checkpoint says how far a restore is. It is stored as JSON.
type checkpoint struct {
	Format    int
	Origin    origin
	PoolBytes uint64 // so much of the pools is durable
	Steps     uint64 // so many steps of the builder are committed
}

// workDir is the private directory of a restore.
type workDir struct {
	checkpoint
	target *Target
	// guard is the directory's Version after our last commit. Of two processes that continue the same
	// restore, only one can commit.
	guard  vfs.Guard
	pools  []workPool
	tree   fs.Ino
	lost   lostBlobs
	marked bool // the root has the mark for "dfs status"
}

// workPool is the file of a pool. All but the first have a directory of their own, for their policy.
type workPool struct{ dir, file fs.Ino }

func poolDirName(n int) string { return fmt.Sprint("policy-", n) }

// findWork returns the work directory in t.parent, or nil.
func (t *Target) findWork(ctx context.Context) (*workDir, error) {
	a, err := t.fs.Lookup(ctx, t.parent, t.workName())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	w := &workDir{target: t, pools: make([]workPool, 1), guard: vfs.Guard{Ino: a.Ino, Version: a.Version}}
	if err = fs.ErrPermission; a.UID == 0 { // a user could have made it
		err = w.load(ctx)
	}
	if err != nil {
		return nil, cannotContinue(t.WorkPath(), err)
	}
	return w, nil
}

func (w *workDir) entries() []bulk.WorkEntry {
	return []bulk.WorkEntry{
		{Name: poolName, Type: fs.TypeRegular, Ino: &w.pools[0].file},
		{Name: lostName, Type: fs.TypeRegular, Ino: &w.lost.file},
		{Name: treeName, Type: fs.TypeDir, Ino: &w.tree},
	}
}

func (w *workDir) load(ctx context.Context) error {
	f := w.target.fs
	text, err := f.Getxattr(ctx, w.guard.Ino, bulk.CheckpointXattr)
	if err = cmp.Or(err, json.Unmarshal(text, &w.checkpoint)); err != nil {
		return err
	}
	if w.Format != formatOnePool && w.Format != formatPolicies {
		return fmt.Errorf("another version of dfs has begun it: %w", fs.ErrNotSupported)
	}
	if err := bulk.FindEntries(ctx, f, w.guard.Ino, w.entries()); err != nil {
		return err
	}
	return w.lost.load(ctx, f)
}

// begin returns the work directory. It makes one unless an earlier attempt has.
func (t *Target) begin(ctx context.Context, o origin, p *plan) (*workDir, error) {
	flags, err := t.fs.Flags(ctx, t.fs.Root())
	if err != nil {
		return nil, err
	}
	format := formatOnePool
	if len(p.policies) > 0 {
		format = formatPolicies
	}
	w, ops := t.work, []fs.Op(nil)
	if w == nil {
		w = &workDir{target: t, pools: make([]workPool, 1), checkpoint: checkpoint{Format: format, Origin: o}}
		name := fs.Name{Dir: t.parent, Name: t.workName()}
		if w.guard.Ino, ops, err = bulk.CreateWorkDir(ctx, t.fs, name, w.entries(), now()); err != nil {
			return nil, err
		}
	}
	if w.Origin != o || w.Format != format {
		return nil, cannotContinue(t.WorkPath(), errOtherBackup)
	}
	for len(w.pools) < len(p.pools) {
		more, err := w.addPool(ctx)
		if err != nil {
			return nil, cannotContinue(t.WorkPath(), fmt.Errorf("open %s: %w", poolDirName(len(w.pools)), err))
		}
		ops = append(ops, more...)
	}
	if w.marked = flags&(fs.Immutable|fs.AppendOnly) == 0; w.marked { // these flags forbid the mark
		ops = append(ops, &fs.Setxattr{Ino: t.fs.Root(), Name: fs.XattrRestorePrefix + t.id(), Time: now(),
			Value: binary.BigEndian.AppendUint64(nil, uint64(w.guard.Ino))})
	}
	return w, w.commit(ctx, ops...)
}

// addPool finds the next pool of an earlier attempt, or returns the operations that create it.
func (w *workDir) addPool(ctx context.Context) (ops []fs.Op, err error) {
	var p workPool
	f, name := w.target.fs, poolDirName(len(w.pools))
	file := []bulk.WorkEntry{{Name: poolName, Type: fs.TypeRegular, Ino: &p.file}}
	if w.target.work == nil {
		p.dir, ops, err = bulk.CreateWorkDir(ctx, f, fs.Name{Dir: w.guard.Ino, Name: name}, file, now())
	} else if err = bulk.FindEntries(ctx, f, w.guard.Ino, []bulk.WorkEntry{{Name: name, Ino: &p.dir}}); err == nil {
		err = bulk.FindEntries(ctx, f, p.dir, file)
	}
	if err == nil {
		w.pools = append(w.pools, p)
	}
	return ops, err
}

// commit makes operations durable together with the checkpoint. After an error the attempt must end.
func (w *workDir) commit(ctx context.Context, ops ...fs.Op) error {
	text, err := json.Marshal(w.checkpoint)
	if err != nil {
		return err
	}
	return w.transact(ctx, append(ops, &fs.Setxattr{Ino: w.guard.Ino, Name: bulk.CheckpointXattr, Value: text, Time: now()}))
}

func (w *workDir) transact(ctx context.Context, ops []fs.Op) error {
	err := bulk.Commit(ctx, w.target.fs, &w.guard, ops)
	if errors.Is(err, fs.ErrConflict) {
		return fmt.Errorf("another process has taken over this restore, or has changed its directory: %w", err)
	}
	return err
}

// empty ends the restore. The operations in then are a part of the same transaction.
func (w *workDir) empty(ctx context.Context, then []fs.Op) error {
	t, at := w.target, now()
	ops := bulk.RemoveEntries(w.guard.Ino, w.entries(), at)
	for n := 1; n < len(w.pools); n++ {
		ops = append(ops, &fs.Unlink{Parent: w.pools[n].dir, Name: poolName, Time: at},
			&fs.Rmdir{Parent: w.guard.Ino, Name: poolDirName(n), Time: at})
	}
	if w.marked {
		ops = append(ops, &fs.Removexattr{Ino: t.fs.Root(), Name: fs.XattrRestorePrefix + t.id(), Time: at})
	}
	return w.transact(ctx, append(ops, then...))
}
