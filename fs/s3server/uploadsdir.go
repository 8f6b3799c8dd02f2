package s3server

import (
	"bytes"
	"errors"
	iofs "io/fs"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/vfs"
)

// The uploadsDir of a bucket belongs to the bucket's owner, and other users cannot write to it. For
// a user who may write a key, the server creates the directory of an upload there with its own
// authority, and removes it in the end. Everything inside an upload is done with the user's
// permissions.

const (
	uploadsMode    = 0o755
	oldUploadsMode = 0o777 | fs.ModeSticky // what earlier versions gave the directory

	// uploadsMark is the metadataXattr of an uploadsDir. The server uses its authority only where it
	// finds this: a user may be able to rename a directory without the permission to write to it.
	uploadsMark = `{"Uploads":true}`

	// uploadLife is how long an upload is kept after its last part, unless it is completed.
	uploadLife = 7 * 24 * time.Hour
)

// uploads is the uploadsDir of a bucket.
type uploads struct {
	t      *tree
	dir    fs.Attr
	keeper *access.Tree // begins at dir, and has the server's authority if that has the uploadsMark
}

// asServer returns the tree below a directory with all permissions. The user owns what is created.
func (t *tree) asServer(dir fs.Ino) *access.Tree {
	below := t.Below(dir)
	below.User.Root = true
	return below
}

func pathTo(name string) access.Path { return access.Path{Names: []string{name}} }

// uploadsOf returns the uploadsDir of a bucket. ErrNotExist: it has none.
func (t *tree) uploadsOf(bucket *fs.Attr) (*uploads, error) {
	x, err := t.Below(bucket.Ino).Resolve(t.life, pathTo(uploadsDir), false)
	if err != nil {
		return nil, err
	}
	if !x.Attr.IsDir() { // including Ino 0
		return nil, fs.ErrNotExist
	}
	mark, err := t.Files().Getxattr(t.life, x.Attr.Ino, metadataXattr)
	if err != nil && !errors.Is(err, fs.ErrNoXattr) {
		return nil, err
	}
	u := &uploads{t: t, dir: x.Attr, keeper: t.Below(x.Attr.Ino)}
	if bytes.Equal(mark, []byte(uploadsMark)) {
		u.keeper = t.asServer(x.Attr.Ino)
	}
	return u, nil
}

func uploadsXattrs(fs.Time) []vfs.Xattr {
	return []vfs.Xattr{
		{Name: fs.XattrACLAccess, Remove: true}, {Name: fs.XattrACLDefault, Remove: true},
		{Name: fs.XattrTrash, Value: []byte(fs.TrashOff)}, {Name: metadataXattr, Value: []byte(uploadsMark)},
	}
}

// prepareUploads returns the uploadsDir of a bucket, which it creates if that is missing. The caller
// has checked that the user may write a key in the bucket.
func (f *files) prepareUploads(t *tree, bucket *fs.Attr) (*uploads, error) {
	f.making.Lock()
	defer f.making.Unlock()
	_, err := t.asServer(bucket.Ino).MkdirWith(t.life, pathTo(uploadsDir), nil, uploadsMode, vfs.Metadata{
		Xattrs: uploadsXattrs,
		Attr:   fs.Setattr{Set: fs.SetMode | fs.SetUID | fs.SetGID, Mode: uploadsMode, UID: bucket.UID, GID: bucket.GID},
	})
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	u, err := t.uploadsOf(bucket)
	if err != nil || u.dir.Mode&^fs.ModeSetgid != oldUploadsMode {
		return u, err
	}
	// The mode comes last, so that an interrupted change is repeated.
	for _, x := range uploadsXattrs(0) {
		if x.Remove {
			err = t.FS.Removexattr(t.life, u.dir.Ino, x.Name)
		} else {
			err = t.FS.Setxattr(t.life, u.dir.Ino, x.Name, x.Value, 0)
		}
		if err != nil && !errors.Is(err, fs.ErrNoXattr) {
			return nil, err
		}
	}
	if _, err := t.FS.Setattr(t.life, u.dir.Ino, fs.Setattr{Set: fs.SetMode, Mode: uploadsMode}); err != nil {
		return nil, err
	}
	return t.uploadsOf(bucket)
}

func isUploadID(name string) bool {
	parsed, err := uuid.Parse(name)
	return err == nil && parsed.String() == name
}

// youngMax is after how many entries that are younger than uploadLife the search for old ones ends.
// They are listed in the order of their creation, but the clocks of servers may differ.
const youngMax = 32

// removeOld removes the uploads that nobody has continued for uploadLife.
func (u *uploads) removeOld(bucket string) error {
	young := 0
	err := u.keeper.Each(u.t.life, &u.dir, func(e fs.Dirent) error {
		if young == youngMax {
			return iofs.SkipAll
		}
		if time.Since(e.Attr.Btime.Std()) <= uploadLife {
			young++
		}
		if _, id, isIndex := parseIndexName(e.Name); isIndex {
			return u.expireIndexEntry(&e, id)
		}
		if time.Since(e.Attr.Mtime.Std()) <= uploadLife {
			return nil
		}
		if err := u.remove(e.Name, &e.Attr); err != nil {
			u.t.log.Warn("cannot remove an old multipart upload", "bucket", bucket, "upload", e.Name, "err", err)
		} else {
			u.t.log.Info("removed a multipart upload that nobody has continued for a week", "bucket", bucket, "upload", e.Name)
		}
		return nil
	})
	if errors.Is(err, iofs.SkipAll) {
		return nil
	}
	return err
}

// remove ends an upload at once, and then removes its files. If that fails, the error is
// access.ErrLeftover. It does not descend: a user can move a directory into an upload without
// the permission to remove its entries.
func (u *uploads) remove(name string, dir *fs.Attr) error {
	if _, _, isIndex := parseIndexName(name); isIndex {
		u.removeIndexEntry(name)
		return nil
	}
	ctx, inside := u.t.life, u.keeper.Below(dir.Ino)
	text, err := u.t.FS.Getxattr(ctx, dir.Ino, metadataXattr)
	if errors.Is(err, fs.ErrNoXattr) || !isUploadID(name) || !dir.IsDir() || dir.Mode&fs.ModeSticky != 0 {
		return u.t.Below(u.dir.Ino).RemoveAll(ctx, pathTo(name), nil) // no upload, so only with the user's permissions
	}
	if err == nil { // without a key, it is no upload any more
		err = inside.UpdateXattr(ctx, dir.Ino, metadataXattr, nil, func([]byte) ([]byte, error) { return []byte("{}"), nil })
	}
	if err != nil {
		return err
	}
	u.removeIndexEntry(indexName(storedKey(text), name))
	for try := 1; ; try++ { // a part may arrive meanwhile
		if err = u.removeFiles(inside, dir); err == nil {
			err = u.keeper.Remove(ctx, pathTo(name), nil)
		}
		if err == nil || errors.Is(err, fs.ErrNotExist) { // another request may have been faster
			return nil
		}
		if !errors.Is(err, fs.ErrNotEmpty) || try == tries {
			return errors.Join(access.ErrLeftover, err)
		}
	}
}

// removals is how many files of an upload are removed at the same time.
const removals = 16

func (u *uploads) removeFiles(inside *access.Tree, dir *fs.Attr) error {
	var g errgroup.Group
	g.SetLimit(removals)
	err := inside.Each(u.t.life, dir, func(e fs.Dirent) error {
		g.Go(func() error {
			if err := inside.Remove(u.t.life, pathTo(e.Name), nil); !errors.Is(err, fs.ErrNotExist) {
				return err
			}
			return nil
		})
		return nil
	})
	return errors.Join(err, g.Wait())
}

// removeUploads removes the uploadsDir of a bucket that is about to be deleted. Only the bucket's
// owner may end the uploads of others.
func (t *tree) removeUploads(bucket *fs.Attr) error {
	if err := t.MayAdd(t.life, bucket); err != nil {
		return err
	}
	u, err := t.uploadsOf(bucket)
	if err != nil {
		return err
	}
	all, err := u.keeper.List(t.life, &u.dir)
	if err != nil {
		return err
	}
	for _, e := range all {
		if _, _, isIndex := parseIndexName(e.Name); !isIndex && !t.owns(bucket) && !t.owns(&e.Attr) {
			return fs.ErrAccess
		}
	}
	for _, e := range all {
		// What is left is removed with the user's permissions.
		if err := u.remove(e.Name, &e.Attr); err != nil && !errors.Is(err, access.ErrLeftover) {
			return err
		}
	}
	return t.Below(bucket.Ino).RemoveAll(t.life, pathTo(uploadsDir), nil)
}

func (t *tree) owns(a *fs.Attr) bool { return t.User.Root || t.User.UID == a.UID }
