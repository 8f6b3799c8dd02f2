package treecopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"

	"dfs/fs"
	"dfs/fs/vfs"
)

// ErrForeign means that an Updater has left something in the target as it is, because somebody else
// has made or changed it.
var ErrForeign = errors.New("was made or changed by somebody else")

// ErrTooOpen means that an Updater has copied nothing into a directory of somebody else, because
// that directory admits users whom the source keeps out.
var ErrTooOpen = errors.New("the directory in the target is more open than its source")

// ErrForeignLink means that an Updater has not made a hard link, because somebody else has made or
// changed the file that the link would lead to.
var ErrForeignLink = errors.New("another name of the file was made or changed by somebody else")

// ForeignError is ErrForeign for something below an entry.
type ForeignError struct {
	Path string // from the copy of the entry
}

func (e *ForeignError) Error() string { return fmt.Sprintf("%q %v", e.Path, ErrForeign) }
func (e *ForeignError) Unwrap() error { return ErrForeign }

// IsStrange reports whether a directory has files, although no update with this Signature has
// ever filled it.
func (u *Updater) IsStrange(ctx context.Context, dir fs.Ino) (bool, error) {
	if _, isKnown, err := u.readReceipt(ctx, dir); isKnown || err != nil {
		return false, err
	}
	return hasFiles(ctx, u.To, dir)
}

// eachEntry calls visit for the entries of a directory in the target, until that fails.
func eachEntry(ctx context.Context, f *vfs.FS, dir fs.Ino, visit func(*fs.Dirent) error) error {
	for after := fs.Cookie(0); ; {
		l, err := f.List(ctx, dir, after, pageEntries)
		for i := 0; err == nil && i < len(l.Entries); i++ {
			after, err = l.Entries[i].Cookie, visit(&l.Entries[i])
		}
		if err != nil || len(l.Entries) < pageEntries {
			return err
		}
	}
}

// hasFiles reports whether a tree has anything but directories.
func hasFiles(ctx context.Context, f *vfs.FS, dir fs.Ino) (bool, error) {
	errFound := errors.New("found a file")
	var visit func(*fs.Dirent) error
	visit = func(e *fs.Dirent) error {
		if !e.Attr.IsDir() {
			return errFound
		}
		return eachEntry(ctx, f, e.Attr.Ino, visit)
	}
	if err := eachEntry(ctx, f, dir, visit); err != errFound {
		return false, err
	}
	return true, nil
}

// checkOwn returns ErrForeign unless the update may destroy an inode, with everything below it.
func (r *update) checkOwn(ctx context.Context, has *fs.Attr) error {
	if r.Force {
		return nil
	}
	if has.IsDir() {
		// The entries come first, so that the error names the file that has changed its directory.
		err := eachEntry(ctx, r.To, has.Ino, func(e *fs.Dirent) error {
			return below(e.Name, r.checkOwn(ctx, &e.Attr))
		})
		if err != nil {
			return err
		}
		if last, _, err := r.readReceipt(ctx, has.Ino); last.IsForeign || err != nil {
			return cmp.Or(err, ErrForeign)
		}
	}
	if !r.Signature.isOn(has) {
		return ErrForeign
	}
	return nil
}

// checkOwnName is checkOwn for the inode that has a name now.
func (r *update) checkOwnName(ctx context.Context, dir fs.Ino, name string) error {
	has, err := r.To.Lookup(ctx, dir, name)
	if err != nil {
		return err
	}
	return r.checkOwn(ctx, &has)
}

// checkLinkable returns ErrForeignLink unless the update may give an inode a further name. A link
// signs the ctime, so a later update would take the changes of others for its own.
func (r *update) checkLinkable(ctx context.Context, ino fs.Ino) error {
	if ino == 0 { // a new file in a dry run
		return nil
	}
	has, err := r.To.Getattr(ctx, ino)
	if err == nil && r.checkOwn(ctx, &has) != nil {
		return ErrForeignLink
	}
	return err
}

// below converts ErrForeign for an entry of a directory into that for the directory.
func below(name string, err error) error {
	if deeper, ok := errors.AsType[*ForeignError](err); ok {
		return &ForeignError{path.Join(name, deeper.Path)}
	}
	if errors.Is(err, ErrForeign) {
		return &ForeignError{name}
	}
	return err
}

// mayChange reports whether the update may set the attributes of the copy of an entry.
func (r *update) mayChange(e *Entry, has *fs.Attr) bool {
	if r.Force {
		return true
	}
	if !has.IsDir() {
		return r.Signature.isOn(has)
	}
	was := &e.open.entered // the work in a directory may take days
	return !e.open.receipt.IsForeign && has.Mode == was.Mode && has.UID == was.UID && has.GID == was.GID
}
