package s3server

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"

	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3err"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/internal/load"
	"dfs/fs/vfs"
)

// files is the library's backend. Methods of the interface that it does not have return
// "NotImplemented". The strings that a method gets point into buffers that the library uses again
// after it has returned, so it must copy those that it keeps. Package access copies names.
type files struct {
	backend.BackendUnsupported
	// life is the context of all calls to the cluster. The library's own context belongs to a
	// connection, and must not be used after a method has returned.
	life     context.Context
	fs       *vfs.FS
	accounts *access.Accounts
	log      *slog.Logger
	// making is held while an uploadsDir is created. If two requests create one at the same time,
	// the second is told that it exists. Until the first has its reply, too, this session would
	// still say that it does not.
	making      sync.Mutex
	completions completions
}

func (*files) String() string { return "dfs" }

// accountOf returns the account that sent a request, which the library has verified.
func accountOf(ctx context.Context) auth.Account {
	who, _ := ctx.Value("account").(auth.Account) // if it is missing, no account has this name
	return who
}

// tree is the files of one account, seen as objects with S3 metadata.
type tree struct {
	*access.Tree
	life context.Context // see files.life
	log  *slog.Logger
	load *load.Request
}

// tree returns the files of the account that sent a request.
func (f *files) tree(ctx context.Context) (*tree, error) {
	who := accountOf(ctx)
	a, err := f.accounts.Find(f.life, who.Access)
	if errors.Is(err, fs.ErrPermission) { // the reply has no room for the reason
		f.log.Warn("an S3 request was refused", "err", err)
	}
	if err != nil {
		return nil, f.failed(err)
	}
	if a == nil || string(a.Secret) != who.Secret { // it was reset since the library asked for the secret
		return nil, s3err.GetAPIError(s3err.ErrAccessDenied)
	}
	x := extrasOf(ctx)
	if x.load == nil { // the library makes several calls for one request
		if x.load, err = f.fs.Gate().Begin(f.life, a.Consumer()); err != nil {
			return nil, f.failed(err)
		}
	}
	if !x.confirmed {
		if err := access.ConfirmSession(f.life, f.fs); err != nil {
			return nil, f.failed(err)
		}
		x.confirmed = true
	}
	t, err := a.Tree(f.life, f.fs)
	return &tree{t, a.Acting(f.life), f.log, x.load}, f.failed(err)
}

// uploadsDir is the directory in each bucket that has the parts of unfinished uploads. It is hidden
// from S3.
const uploadsDir = ".s3-uploads"

// keyMax is the length of a key in S3, bytes.
const keyMax = 1024

// object returns the files of the account, and the path of a key in an existing bucket.
func (f *files) object(ctx context.Context, bucket, key string) (*tree, access.Path, error) {
	t, _, err := f.bucket(ctx, bucket)
	if err != nil {
		return nil, access.Path{}, err
	}
	p, err := pathOf(bucket, key)
	return t, p, err
}

// pathOf returns the path of an object. A key that ends in a slash is a directory.
func pathOf(bucket, key string) (access.Path, error) {
	if len(key) > keyMax {
		return access.Path{}, s3err.GetKeyTooLongErr(int64(len(key)), keyMax)
	}
	trimmed := strings.TrimSuffix(key, "/")
	p := access.Path{Names: append([]string{bucket}, strings.Split(trimmed, "/")...), Dir: trimmed != key}
	for _, name := range p.Names {
		if name == "" || name == "." || name == ".." || strings.Contains(name, "\x00") {
			return access.Path{}, s3err.GetAPIError(s3err.ErrInvalidRequest) // no file can have this name
		}
	}
	if p.Names[1] == uploadsDir {
		return access.Path{}, s3err.GetAPIError(s3err.ErrAccessDenied)
	}
	return p, nil
}

// codes are the replies for the errors of package fs. If an error wraps several, the first row
// counts.
var codes = []struct {
	err  error
	code s3err.ErrorCode
}{
	{access.ErrBody, s3err.ErrIncompleteBody},
	{fs.ErrFenced, s3err.ErrSlowDown}, // 503: the client tries again
	{fs.ErrStale, s3err.ErrSlowDown},
	{fs.ErrAborted, s3err.ErrSlowDown},
	{fs.ErrTimeout, s3err.ErrSlowDown},
	{fs.ErrNotLeader, s3err.ErrSlowDown},
	{fs.ErrUnavailable, s3err.ErrSlowDown},
	{fs.ErrBusy, s3err.ErrSlowDown},
	{fs.ErrConflict, s3err.ErrSlowDown},
	{fs.ErrNoSpace, s3err.ErrNoSpaceLeftOnDevice},
	{fs.ErrQuota, s3err.ErrQuotaExceeded},
	{fs.ErrNotExist, s3err.ErrNoSuchKey},
	{fs.ErrNotDir, s3err.ErrObjectParentIsFile},
	{fs.ErrIsDir, s3err.ErrExistingObjectIsDirectory},
	{fs.ErrNotEmpty, s3err.ErrDirectoryNotEmpty},
	{fs.ErrNameTooLong, s3err.ErrKeyTooLong},
	{fs.ErrAccess, s3err.ErrAccessDenied},
	{fs.ErrPermission, s3err.ErrAccessDenied},
	{fs.ErrReadOnly, s3err.ErrAccessDenied},
	{access.ErrReserved, s3err.ErrAccessDenied},
	{access.ErrNotFile, s3err.ErrNoSuchKey},
	{access.ErrSymlinks, s3err.ErrNoSuchKey},
	{fs.ErrFileTooBig, s3err.ErrEntityTooLarge},
	{fs.ErrTooManyExtents, s3err.ErrEntityTooLarge},
	{fs.ErrXattrTooBig, s3err.ErrMetadataTooLarge},
	{fs.ErrInvalid, s3err.ErrInvalidRequest},
}

// failed returns the reply for an error.
func (f *files) failed(err error) error {
	if err == nil {
		return nil
	}
	if reply, ok := errors.AsType[s3err.S3Error](err); ok {
		return reply
	}
	for _, row := range codes {
		if errors.Is(err, row.err) {
			if row.code == s3err.ErrSlowDown {
				f.log.Warn("an S3 request failed; the client may try again", "err", err)
			}
			return s3err.GetAPIError(row.code)
		}
	}
	f.log.Error("an S3 request failed", "err", err)
	return s3err.GetAPIError(s3err.ErrInternalError)
}
