package inspect

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"strings"

	"dfs/fs"
	"dfs/raftmeta/changes"
	"dfs/raftmeta/internal/machine"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage"
)

// Watch implements fs.Watcher. It reports the changes that this node applies.
func (in *Inspector) Watch(ctx context.Context, r fs.WatchRequest) (fs.ChangeStream, error) {
	if len(r.Path) > fs.PathMax || strings.ContainsRune(r.Path, 0) {
		return nil, fmt.Errorf("watch a path of %d bytes: %w", len(r.Path), fs.ErrInvalid)
	}
	if err := cmp.Or(fs.RefuseSquashed(ctx, "watch"), in.needMetadata()); err != nil { // changes have all paths
		return nil, err
	}
	who := fs.CallerOf(ctx).Owner
	// After a start, Raft does not know what is committed until the leader says so. But only committed
	// entries are applied.
	committed := func() uint64 { return max(in.n.Raft().CommitIndex(), in.n.State.Applied()) }
	w, err := in.n.Changes.Watch(committed, r.After, who.Scope.Subtree, func() (ino fs.Ino, err error) {
		err = machine.Read(in.n.State, func(s *storage.ReadView) error {
			ino, err = watched(s.View, r, who.Scope)
			return err
		})
		return ino, err
	})
	if err != nil {
		return nil, fmt.Errorf("watch %s: %w", path.Clean("/"+r.Path), err)
	}
	return &watch{w, in.n.Ctx}, nil
}

// watched returns the inode that a request is about. A caller whose certificate is bound to a
// subtree may only watch inside it.
func watched(s state.View, r fs.WatchRequest, scope fs.Scope) (fs.Ino, error) {
	at := path.Clean("/" + r.Path)
	if r.Ino != 0 {
		attr, err := s.Getattr(r.Ino)
		if err != nil || scope.Subtree == "" {
			return attr.Ino, err
		}
		if at, err = s.Path(r.Ino); err != nil {
			return 0, err
		}
	}
	if scope.Subtree != "" && at != scope.Subtree && !strings.HasPrefix(at, scope.Subtree+"/") {
		return 0, fmt.Errorf("not in the certificate's subtree: %w", fs.ErrAccess)
	}
	e := &fs.Explanation{Path: at}
	err := resolve(s, e)
	return e.Attr.Ino, err
}

// watch is a changes.Watcher that ends when the node stops.
type watch struct {
	*changes.Watcher
	node context.Context // ends when the node stops
}

// Recv implements fs.ChangeStream.
func (w *watch) Recv(ctx context.Context) (fs.Changes, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(w.node, func() { cancel(fmt.Errorf("the node has stopped: %w", fs.ErrClosed)) })()
	return w.Watcher.Recv(ctx)
}
