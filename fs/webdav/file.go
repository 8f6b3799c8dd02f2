package webdav

import (
	"cmp"
	"context"
	"io"
	"mime"
	"os"
	"path"
	"time"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/internal/load"
	"dfs/fs/vfs"
)

type info struct {
	name string
	attr *fs.Attr
}

func (i *info) Name() string       { return i.name }
func (i *info) Size() int64        { return int64(i.attr.Size) }
func (i *info) ModTime() time.Time { return i.attr.Mtime.Std() }
func (i *info) IsDir() bool        { return i.attr.IsDir() }
func (i *info) Sys() any           { return nil }
func (i *info) Mode() os.FileMode {
	mode := os.FileMode(i.attr.Mode) & os.ModePerm
	if i.IsDir() {
		mode |= os.ModeDir
	}
	return mode
}

// ETag implements webdav.ETager. REST has the same ETags.
func (i *info) ETag(context.Context) (string, error) { return access.ETag(i.attr), nil }

// ContentType implements webdav.ContentTyper. Without it, PROPFIND would read the beginning of each
// file.
func (i *info) ContentType(context.Context) (string, error) { return contentType(i.name), nil }

func contentType(name string) string {
	return cmp.Or(mime.TypeByExtension(path.Ext(name)), "application/octet-stream")
}

// download is a file or directory that is open for reading.
type download struct {
	ctx     context.Context // of the request, which is as long as the file is open
	request *request
	name    string
	attr    fs.Attr
	content *vfs.FileReader // nil: a directory, or a file of which only the attributes are needed
	off     int64
}

func (f *download) Stat() (os.FileInfo, error) { return &info{path.Base(f.name), &f.attr}, nil }

// Readdir is not called; see listing.go.
func (f *download) Readdir(int) ([]os.FileInfo, error) { return nil, fs.ErrNotSupported }

func (f *download) Read(p []byte) (int, error) {
	if f.content == nil {
		return 0, fs.ErrIsDir
	}
	n, err := f.content.Read(f.ctx, p, uint64(f.off))
	if err == nil {
		err = f.request.response.load.Pass(f.ctx, load.Use{Read: uint64(n)})
	}
	if f.off += int64(n); err == nil && n == 0 && len(p) > 0 {
		err = io.EOF
	}
	if err != nil && err != io.EOF {
		err = f.request.failed(f.name, err)
	}
	return n, err
}

func (f *download) Seek(offset int64, whence int) (int64, error) {
	switch whence {
	case io.SeekCurrent:
		offset += f.off
	case io.SeekEnd:
		offset += int64(f.attr.Size)
	}
	if offset < 0 {
		return f.off, fs.ErrInvalid
	}
	f.off = offset
	return offset, nil
}

func (f *download) Write([]byte) (int, error) { return 0, fs.ErrNotSupported }

func (f *download) Close() error {
	if f.content != nil {
		f.content.Release()
		f.content = nil
	}
	return nil
}
