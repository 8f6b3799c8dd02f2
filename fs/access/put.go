package access

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
	"dfs/fs/vfs"
	"dfs/raftmeta/state"
)

// FileMode is the permissions of new files, before the umask.
const FileMode = 0o666

// ErrNotFile says that something has no content because it is neither a file nor a directory.
var ErrNotFile = errors.New("this is not a regular file, so it has no content")

// OnlyRegular returns an error for everything that is not a regular file: ErrIsDir, ErrNotFile.
func OnlyRegular(a *fs.Attr) error {
	if a.IsDir() {
		return fs.ErrIsDir
	}
	if a.Type != fs.TypeRegular {
		return ErrNotFile
	}
	return nil
}

// Put says how a new file is published.
type Put struct {
	If Condition
	// Base is how many names at the beginning of the path must exist. Missing directories behind
	// them are created together with the file. 0: all directories must exist.
	Base int
	// Length is what the client has announced, bytes, for NewUpload. 0 or less: unknown.
	Length int64
	// Mtime is the file's modification time; zero: the present. As on a mount, only the owner of an
	// existing file may choose it.
	Mtime time.Time
	// Xattrs returns extended attributes in the namespace "user." that change together with the
	// content. It gets the times that the file will have. It may be nil.
	Xattrs func(mtime, ctime fs.Time) []vfs.Xattr

	ownerIfNew fs.Setattr // undoes chargeReplaced
}

// Published is the result of PublishWith.
type Published struct {
	Attr fs.Attr
	Made bool      // the file is new
	Dirs []fs.Attr // the directories that were created for it, the outermost first
}

// destination is where a file would be published now.
type destination struct {
	Target          // if directories are missing, Dir is the last one that exists
	dirs   []string // the missing ones
}

// destination resolves the path, and checks permissions and preconditions for the file that is
// there now.
func (t *Tree) destination(ctx context.Context, p Path, o *Put) (d destination, err error) {
	for range changeTries {
		if d, err = t.resolveNew(ctx, p, o.Base); err != nil {
			return d, err
		}
		if !d.Exists() {
			err = t.MayAdd(ctx, &d.Dir)
		} else if err = OnlyRegular(&d.Attr); err == nil {
			err = t.May(ctx, &d.Attr, state.PermWrite)
		}
		if err == nil {
			err = o.If.check(&d.Attr)
			if !d.Exists() {
				return d, err
			}
		}
		if !errors.Is(err, fs.ErrNotExist) { // else it was removed or replaced after the lookup
			return d, err
		}
	}
	return d, errChanging
}

// resolveNew is Resolve for a path in which directories may be missing; see Put.Base.
func (t *Tree) resolveNew(ctx context.Context, p Path, base int) (destination, error) {
	for range changeTries {
		x, err := t.Resolve(ctx, p, true)
		n := len(p.Names)
		for base > 0 && n > base+1 && errors.Is(err, fs.ErrNotExist) {
			n--
			x, err = t.Resolve(ctx, Path{Names: p.Names[:n]}, false)
		}
		switch {
		case err != nil || n == len(p.Names):
			return destination{Target: x}, err
		case x.Exists(): // somebody has just created it, or a symlink is broken
			continue
		case slices.Contains(p.Names[n:], fs.SnapshotDir): // which the new directories will have
			return destination{}, fmt.Errorf("snapshots cannot be changed: %w", fs.ErrReadOnly)
		}
		d := destination{Target: x}
		for _, name := range p.Names[n:] {
			d.dirs, d.Name = append(d.dirs, d.Name), strings.Clone(name) // see walk.run
		}
		return d, nil
	}
	return destination{}, fs.ErrNotExist
}

// CheckPut returns the error that Publish would return now, and the directory of the file. With it,
// an upload can be refused before it begins.
func (t *Tree) CheckPut(ctx context.Context, p Path, pre Condition) (dir fs.Ino, err error) {
	return t.CheckPutWith(ctx, p, Put{If: pre})
}

// CheckPutWith is CheckPut for PublishWith. If directories are missing, it returns the last one
// that exists. They will pass on what that one passes on.
func (t *Tree) CheckPutWith(ctx context.Context, p Path, o Put) (dir fs.Ino, err error) {
	d, err := t.destination(ctx, p, &o)
	return d.Dir.Ino, err
}

// NewFile creates a file without a name, for Publish. It gets its group and its ACL as any new
// file in dir does. dir must be what CheckPut has returned. The caller releases the handle. If that
// happens before Publish, nothing is left of the file.
func (t *Tree) NewFile(ctx context.Context, dir fs.Ino) (*vfs.Handle, error) {
	return t.NewFileWith(ctx, dir, FileMode)
}

// NewFileWith is NewFile with other permissions. The umask or a default ACL restricts them.
func (t *Tree) NewFileWith(ctx context.Context, dir fs.Ino, mode uint32) (*vfs.Handle, error) {
	_, h, err := t.FS.Tmpfile(ctx, t.Maker(), dir, mode, syscall.O_RDWR)
	return h, err
}

// NewUpload is NewFileWith for content that will be published under p. If it will replace that of a
// file, it gets the file's owner and group, so that their quotas limit it as it arrives. The caller
// must pass o to PublishWith, which undoes that if the file is gone by then. NewUpload reserves
// o.Length in the quotas, less the content that is replaced.
func (t *Tree) NewUpload(ctx context.Context, dir fs.Ino, mode uint32, p Path, o *Put) (*vfs.Handle, error) {
	d, err := t.destination(ctx, p, o)
	if err != nil {
		return nil, err
	}
	h, err := t.FS.TmpfileFor(ctx, t.Maker(), dir, mode, d.Attr.Ino)
	if err != nil {
		return nil, err
	}
	if d.Exists() {
		err = t.chargeReplaced(ctx, h, &d.Attr, o)
	}
	if err == nil {
		err = h.Announce(ctx, vfs.Upload{Length: o.Length, Replaces: d.Attr})
	}
	if err != nil {
		h.Release()
		return nil, err
	}
	return h, nil
}

// AnnouncePart reserves the length of an empty file, which is one of several parts of the next content
// of p; see fs.Announce.
func (t *Tree) AnnouncePart(ctx context.Context, h *vfs.Handle, p Path, o Put) error {
	d, err := t.destination(ctx, p, &o)
	if err != nil {
		return err
	}
	return h.Announce(ctx, vfs.Upload{Length: o.Length, Replaces: d.Attr, Part: true})
}

func (t *Tree) chargeReplaced(ctx context.Context, h *vfs.Handle, old *fs.Attr, o *Put) error {
	own, err := t.FS.Getattr(ctx, h.Ino())
	if err != nil || own.UID == old.UID && own.GID == old.GID {
		return err
	}
	_, err = t.FS.Setattr(ctx, h.Ino(), chownLike(old))
	if errors.Is(err, fs.ErrPermission) { // a squashed certificate cannot give files away, so the user pays
		return nil
	}
	o.ownerIfNew = chownLike(&own)
	return err
}

func chownLike(a *fs.Attr) fs.Setattr {
	return fs.Setattr{Set: fs.SetUID | fs.SetGID, UID: a.UID, GID: a.GID}
}

// bufferSize is how much of a body is written at a time, bytes. Writing each packet as it arrives
// would create a file of very many small extents.
const bufferSize = 256 << 10

// ErrBody says that the content of a file could not be received completely.
var ErrBody = errors.New("the body is incomplete")

// Receive writes everything that from returns to a new file, and returns its size. Errors of from
// wrap ErrBody.
func Receive(ctx context.Context, h *vfs.Handle, from io.Reader) (size uint64, err error) {
	buf := make([]byte, bufferSize)
	for {
		n, ended := fill(from, buf)
		for p := buf[:n]; len(p) > 0; {
			k, err := h.Write(ctx, p, size)
			if err != nil {
				return size, err
			}
			p, size = p[k:], size+uint64(k)
		}
		if ended == io.EOF {
			return size, nil
		}
		if ended != nil {
			return size, fmt.Errorf("%w: %w", ErrBody, ended)
		}
	}
}

// fill reads until p is full, or until an error. Unlike io.ReadFull it returns io.EOF only for a
// complete body.
func fill(from io.Reader, p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		var k int
		k, err = from.Read(p[n:])
		n += k
	}
	return n, err
}

// Publish makes the content of h, which NewFile returned, visible under a path. It creates the file
// or replaces the existing one, in one transaction. made is true if the file is new.
// Under a tight quota the content moves, so h must not be read afterwards.
func (t *Tree) Publish(ctx context.Context, h *vfs.Handle, p Path, pre Condition) (a fs.Attr, made bool, err error) {
	done, err := t.PublishWith(ctx, h, p, Put{If: pre})
	return done.Attr, done.Made, err
}

// PublishWith is Publish with metadata and missing directories, which are part of the transaction.
func (t *Tree) PublishWith(ctx context.Context, h *vfs.Handle, p Path, o Put) (Published, error) {
	return publishing(ctx, func() (done Published, err error) {
		d, err := t.destination(ctx, p, &o)
		if err != nil {
			return done, err
		}
		m := t.metadata(&d.Attr, &o)
		if done.Made = !d.Exists(); done.Made {
			done.Attr, done.Dirs, err = h.LinkWith(ctx, t.newName(&d), m)
		} else {
			done.Attr, err = h.MoveOver(ctx, d.entry(), ".dfs-upload-"+rand.Text(), m)
		}
		return done, overtaken(err)
	})
}

// CreateSmall is NewFile and Publish in one transaction instead of three, for a new file that fits into
// the metadata. If made is false and there is no error, the caller must take the longer way.
func (t *Tree) CreateSmall(ctx context.Context, p Path, content []byte, mode uint32,
	pre Condition) (a fs.Attr, made bool, err error) {
	d, err := t.destination(ctx, p, &Put{If: pre})
	if err != nil || d.Exists() {
		return fs.Attr{}, false, err
	}
	a, err = t.FS.CreateSmall(ctx, t.newName(&d), mode, content)
	if errors.Is(err, fs.ErrTooLarge) || errors.Is(overtaken(err), errTryAgain) {
		return fs.Attr{}, false, nil
	}
	return a, err == nil, err
}

// PublishFrom is PublishWith for a file of the user that has a name, in the directory dir. The file
// loses that name, and its content moves, so a quota never counts it twice. If the path has a file
// already, an empty one may stay in dir. ErrConflict: from has another Version.
func (t *Tree) PublishFrom(ctx context.Context, dir *fs.Attr, from fs.Dirent, p Path, o Put) (Published, error) {
	if !t.owns(&from.Attr) {
		return Published{}, fmt.Errorf("user %d does not own the file: %w", t.User.UID, fs.ErrPermission)
	}
	if err := t.MayAdd(ctx, dir); err != nil {
		return Published{}, err
	}
	src := vfs.Entry{Parent: dir.Ino, Name: from.Name, Attr: from.Attr}
	return publishing(ctx, func() (done Published, err error) {
		now, err := t.FS.Getattr(ctx, src.Attr.Ino)
		if errors.Is(err, fs.ErrNotExist) || err == nil && now.Version != src.Attr.Version {
			err = errSourceChanged
		}
		if err != nil {
			return done, err
		}
		d, err := t.destination(ctx, p, &o)
		if err != nil {
			return done, err
		}
		m := t.metadata(&d.Attr, &o)
		if done.Made = !d.Exists(); done.Made {
			done.Attr, done.Dirs, err = t.FS.RenameWith(ctx, src, t.newName(&d), m)
		} else {
			done.Attr, err = t.FS.MoveOverFrom(ctx, d.entry(), src, asideName(), m)
		}
		return done, overtaken(err)
	})
}

func (x *Target) entry() vfs.Entry {
	return vfs.Entry{Parent: x.Dir.Ino, Name: x.Name, Attr: x.Attr}
}

func (t *Tree) newName(d *destination) vfs.NewName {
	return vfs.NewName{Parent: d.Dir.Ino, Dirs: d.dirs, DirMode: DirMode, Maker: t.Maker(), Name: d.Name}
}

// overtaken returns errTryAgain if a transaction was refused because somebody else has changed the
// file, taken its name, or removed its directory.
func overtaken(err error) error {
	if errors.Is(err, fs.ErrStale) { // the new content is gone with its session, so no attempt can succeed
		return err
	}
	if errors.Is(err, fs.ErrConflict) || errors.Is(err, fs.ErrExist) || errors.Is(err, fs.ErrNotExist) {
		return errTryAgain
	}
	return err
}

// publishing repeats try while it returns errTryAgain. It pauses in between: if the other change is
// one of this session, the cache shows it only when its reply has arrived.
func publishing(ctx context.Context, try func() (Published, error)) (Published, error) {
	pause := retry.Backoff{Min: 100 * time.Microsecond, Max: 50 * time.Millisecond}
	for range changeTries {
		if done, err := try(); !errors.Is(err, errTryAgain) {
			return done, err
		}
		if err := pause.Sleep(ctx); err != nil {
			return Published{}, err
		}
	}
	return Published{}, fmt.Errorf("the file keeps changing: %w", fs.ErrBusy)
}

// metadata returns what is set together with the content of the file old, which may not exist.
func (t *Tree) metadata(old *fs.Attr, o *Put) (m vfs.Metadata) {
	if old.Ino == 0 {
		m.Attr = o.ownerIfNew
	}
	mtime := fs.TimeOf(time.Now())
	if !o.Mtime.IsZero() && (old.Ino == 0 || t.owns(old)) {
		mtime = fs.TimeOf(o.Mtime)
	} else if o.Xattrs == nil {
		return m
	}
	m.Attr.Set |= fs.SetMtime
	m.Attr.Mtime = mtime
	if o.Xattrs != nil {
		m.Xattrs = func(now fs.Time) []vfs.Xattr { return o.Xattrs(mtime, now) }
	}
	return m
}

func (t *Tree) owns(a *fs.Attr) bool { return t.User.Root || t.User.UID == a.UID }

// SetMtime changes the modification time of a file. ErrPermission: the user does not own it, or it is
// immutable or append-only.
func (t *Tree) SetMtime(ctx context.Context, a *fs.Attr, mtime time.Time) (fs.Attr, error) {
	if t.ReadOnly || IsPast(a.Ino) {
		return fs.Attr{}, fs.ErrReadOnly
	}
	if !t.owns(a) {
		return fs.Attr{}, fmt.Errorf("user %d does not own the file: %w", t.User.UID, fs.ErrPermission)
	}
	if err := t.isNotFixed(ctx, a.Ino); err != nil {
		return fs.Attr{}, err
	}
	return t.FS.Setattr(ctx, a.Ino, fs.Setattr{Set: fs.SetMtime, Mtime: fs.TimeOf(mtime)})
}
