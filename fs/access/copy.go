package access

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/state"
)

// Append appends a range of another file to a new one, which has size bytes so far. Both share the
// data. The user must be allowed to read the other file. ErrConflict: it has changed meanwhile.
func (t *Tree) Append(ctx context.Context, h *vfs.Handle, size uint64, src fs.Ino, off, length uint64) error {
	a, err := t.Files().Getattr(ctx, src)
	if err != nil {
		return err
	}
	return t.AppendVersion(ctx, h, size, &a, off, length)
}

// AppendVersion is Append for the Version of a file that the caller has examined. ErrConflict: the
// file has another one by now, or is gone. Then h has size bytes again.
func (t *Tree) AppendVersion(ctx context.Context, h *vfs.Handle, size uint64, src *fs.Attr, off, length uint64) error {
	err := t.appendRange(ctx, h, size, src, off, length)
	if !errors.Is(err, fs.ErrConflict) && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if _, err := t.FS.Setattr(ctx, h.Ino(), fs.Setattr{Set: fs.SetSize, Size: size}); err != nil {
		return err
	}
	return errSourceChanged
}

var errSourceChanged = fmt.Errorf("the file has changed while it was copied: %w", fs.ErrConflict)

func (t *Tree) appendRange(ctx context.Context, h *vfs.Handle, size uint64, src *fs.Attr, off, length uint64) error {
	if err := OnlyRegular(src); err != nil {
		return err
	}
	if err := t.May(ctx, src, state.PermRead); err != nil {
		return err
	}
	from, err := t.FS.OpenReader(ctx, src.Ino)
	if err != nil {
		return err
	}
	defer from.Release()
	if from.Attr().Version != src.Version {
		return errSourceChanged
	}
	from.Until(off + length)
	for done := uint64(0); done < length; {
		n, err := from.CopyTo(ctx, h, fs.Clone{SrcOff: off + done, DstOff: size + done, Len: length - done})
		if err != nil {
			return err
		}
		if n == 0 {
			return errSourceChanged
		}
		done += n
	}
	return nil
}

// Copy copies a file, or a directory with what ListFiles shows of it. The copy takes the place of
// the destination in one transaction, when it is complete. As with cp(1), new files get the
// permissions of their originals, less the umask, and an existing file keeps its own. made is true
// if the destination did not exist. See ErrLeftover.
func (t *Tree) Copy(ctx context.Context, from, to Path, o Transfer) (made bool, err error) {
	for range changeTries {
		made, err = t.copyOnce(ctx, from, to, o)
		if !errors.Is(err, errSourceGone) {
			break
		}
	}
	return made, err
}

// errSourceGone says that the inode of a file is gone. Its name may have another one.
var errSourceGone = fmt.Errorf("the file was removed or replaced while it was copied: %w", fs.ErrConflict)

func (t *Tree) copyOnce(ctx context.Context, from, to Path, o Transfer) (made bool, err error) {
	src, err := t.Resolve(ctx, from, true)
	if err == nil {
		err = o.Source.check(&src.Attr)
	}
	if err == nil && !src.Exists() {
		err = fs.ErrNotExist
	}
	if err != nil {
		return false, err
	}
	dst, err := t.resolveDestination(ctx, to, nil)
	if err == nil {
		err = t.checkApart(ctx, &src, &dst)
	}
	if err != nil {
		return false, err
	}
	if !src.Attr.IsDir() && !dst.Attr.IsDir() {
		return t.copyFile(ctx, &src.Attr, to, &o)
	}
	if err := o.Destination.check(&dst.Attr); err != nil {
		return false, err
	}
	if err := t.MayAdd(ctx, &dst.Dir); err != nil {
		return false, err
	}
	if err := t.isNotFixed(ctx, dst.Dir.Ino); err != nil { // the copy could not be renamed or removed
		return false, err
	}
	staged := Path{Names: to.Names[:len(to.Names)-1]}.Join(".dfs-copy-" + rand.Text())
	copying := &Transfer{Source: o.Source, Shallow: o.Shallow, Xattrs: o.Xattrs}
	if err = t.copyAll(ctx, from, &src.Attr, staged, copying); err == nil {
		made, err = t.Move(ctx, staged, to, Transfer{Destination: o.Destination, ReplaceAll: true})
	}
	if err == nil || errors.Is(err, ErrLeftover) {
		return made, err
	}
	if failed := t.Delete(context.WithoutCancel(ctx), staged, nil); failed != nil && !errors.Is(failed, fs.ErrNotExist) {
		err = fmt.Errorf("%w; the incomplete copy %q may be left: %v", err, staged.Names[len(staged.Names)-1], failed)
	}
	return false, err
}

// copyAll copies a file or directory to a free path.
func (t *Tree) copyAll(ctx context.Context, from Path, src *fs.Attr, to Path, o *Transfer) error {
	if !src.IsDir() {
		_, err := t.copyFile(ctx, src, to, o)
		return err
	}
	xattrs, err := t.copiedXattrs(ctx, src, o.Xattrs)
	if err != nil {
		return err
	}
	m := vfs.Metadata{Xattrs: func(fs.Time) []vfs.Xattr { return xattrs }}
	// The user must be able to fill the directory.
	if _, err := t.MkdirWith(ctx, to, nil, src.Mode&fs.ModePerm|0o700, m); err != nil || o.Shallow {
		return err
	}
	return t.copyEntries(ctx, from, src, to, &Transfer{Xattrs: o.Xattrs})
}

// copyFile copies one Version of a regular file.
func (t *Tree) copyFile(ctx context.Context, src *fs.Attr, to Path, o *Transfer) (made bool, err error) {
	dir, err := t.CheckPut(ctx, to, o.Destination)
	if err != nil {
		return false, err
	}
	put := Put{If: o.Destination}
	h, err := t.NewUpload(ctx, dir, src.Mode&fs.ModePerm, to, &put)
	if err != nil {
		return false, err
	}
	defer h.Release()
	for range changeTries {
		xattrs, err := t.fillCopy(ctx, h, src.Ino, o)
		if errors.Is(err, errSourceChanged) {
			continue
		}
		if err != nil {
			return false, err
		}
		put.Xattrs = func(_, _ fs.Time) []vfs.Xattr { return xattrs }
		done, err := t.PublishWith(ctx, h, to, put)
		return done.Made, err
	}
	return false, errChanging
}

// fillCopy gives an empty file the present content of another, and returns the copiedXattrs of
// that.
func (t *Tree) fillCopy(ctx context.Context, h *vfs.Handle, ino fs.Ino, o *Transfer) ([]vfs.Xattr, error) {
	src, err := t.Files().Getattr(ctx, ino)
	if err == nil {
		err = o.Source.check(&src)
	}
	var xattrs []vfs.Xattr
	if err == nil {
		xattrs, err = t.copiedXattrs(ctx, &src, o.Xattrs)
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = errSourceGone
	}
	if err != nil {
		return nil, err
	}
	return xattrs, t.AppendVersion(ctx, h, 0, &src, 0, src.Size)
}

// copiedXattrs returns the changes after which a copy has some extended attributes of its original.
func (t *Tree) copiedXattrs(ctx context.Context, src *fs.Attr, names []string) (changes []vfs.Xattr, err error) {
	for _, name := range names {
		value, err := t.Xattr(ctx, src, name)
		if err != nil {
			return nil, err
		}
		changes = append(changes, vfs.Xattr{Name: name, Value: value})
		if value == nil { // after it was set, it can be removed whether or not the destination had it
			changes = append(changes, vfs.Xattr{Name: name, Remove: true})
		}
	}
	return changes, nil
}
