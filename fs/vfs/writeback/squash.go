package writeback

import (
	"context"
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/fs/lazycontext"
	"dfs/raftmeta/state"
)

// The cluster refuses what the Squash of the mount's certificate does not permit. The mount applies the
// same rules before it accepts a change, so that the system call fails, and not a later flush. For the
// journal, cache.Apply does that. The checks here are for changes that wait in an Inode, for opens, and
// for requests of root: the cluster cannot tell them from those of other users.

const fromRootKey lazycontext.Key = "request of root"

// FromRoot marks a request as one of root.
func FromRoot(ctx context.Context) context.Context { return context.WithValue(ctx, fromRootKey, true) }

// SquashOf returns the users that a request may act as.
func (w *Writer) SquashOf(ctx context.Context) fs.Squash {
	s := w.client.Squash()
	s.All = s.All || s.On() && ctx.Value(fromRootKey) != nil
	return s
}

// Permit returns the refusal for an operation that the request may not make.
func (w *Writer) Permit(ctx context.Context, op fs.Op) error {
	if s := w.SquashOf(ctx); s.On() {
		return w.rules(ctx, s).Permit(op)
	}
	return nil
}

// PermitSetattr is Permit, and allocates nothing for a mount without a Squash.
func (w *Writer) PermitSetattr(ctx context.Context, s fs.Setattr) error {
	if !w.client.Squash().On() {
		return nil
	}
	return w.Permit(ctx, new(s))
}

// permitRoot is Permit if the request has fewer permissions than its session.
func (w *Writer) permitRoot(ctx context.Context, ops []fs.Op) error {
	if w.SquashOf(ctx) == w.client.Squash() {
		return nil
	}
	for _, op := range ops {
		if err := w.Permit(ctx, op); err != nil {
			return err
		}
	}
	return nil
}

// PermitWrite returns ErrAccess if the cluster would refuse data for a file that is open: its permissions
// have changed since. The user of the request does not matter, because another one may have opened the file.
func (w *Writer) PermitWrite(ctx context.Context, ino fs.Ino) error {
	if s := w.client.Squash(); s.On() {
		return w.rules(ctx, s).Permit(&fs.Write{Ino: ino})
	}
	return nil
}

// PermitSearch returns ErrAccess if the one user of a request may not look up names in a directory. For
// several users, the leader does not tell the mount any name that none of them may see.
func (w *Writer) PermitSearch(ctx context.Context, dir fs.Ino) error {
	if !w.SquashOf(ctx).All {
		return nil
	}
	return w.PermitOpen(ctx, dir, state.PermExecute)
}

// PermitOpen returns ErrAccess unless the request has the permissions in want for an inode.
func (w *Writer) PermitOpen(ctx context.Context, ino fs.Ino, want uint32) error {
	s := w.SquashOf(ctx)
	if !s.On() {
		return nil
	}
	rules := w.rules(ctx, s)
	a, err := rules.Files.Attr(ino)
	if err != nil || a == nil {
		return err
	}
	permitted, err := rules.MayOpen(a, want)
	if err == nil && !permitted {
		err = fmt.Errorf("the certificate has %s: %w", w.client.Squash(), fs.ErrAccess)
	}
	return err
}

func (w *Writer) rules(ctx context.Context, s fs.Squash) state.Squashed {
	return state.Squashed{Squash: s, Files: shownFiles{ctx, w}}
}

// shownFiles is state.Files for the files as this mount shows them, during one request.
type shownFiles struct {
	ctx context.Context
	w   *Writer
}

func (f shownFiles) Attr(ino fs.Ino) (*fs.Attr, error) {
	defer f.w.Use(ino).Release() // keeps the result of a flush that overtakes the reply
	a, err := f.w.client.Getattr(f.ctx, ino)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return new(f.w.Observe(a)), nil
}

func (f shownFiles) AccessACL(ino fs.Ino) ([]byte, error) {
	acl, err := f.w.client.Getxattr(f.ctx, ino, fs.XattrACLAccess)
	if errors.Is(err, fs.ErrNoXattr) {
		return nil, nil
	}
	return acl, err
}

func (f shownFiles) Child(dir fs.Ino, name string) (fs.Ino, error) {
	a, _, err := f.w.client.Lookup(f.ctx, dir, name)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	return a.Ino, err
}
