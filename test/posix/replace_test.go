package posix

import (
	"encoding/json"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/fs/fusefs"
	"dfs/fs/vfs"
	"dfs/test/must"
)

func TestReplace_NeedsBothFilesOpenForWritingAndTheRightVersion(t *testing.T) {
	r := start(t, 2, options{})
	a, b := r.opts.Dirs[0], r.opts.Dirs[1]
	must.Succeed(t, os.WriteFile(a+"/source", []byte("new"), 0o644))
	must.Succeed(t, os.WriteFile(a+"/target", []byte("older"), 0o644))
	source, target := openFile(t, a+"/source", os.O_RDWR), openFile(t, a+"/target", os.O_RDWR)
	var id vfs.Identity
	value := make([]byte, 512)
	must.Succeed(t, json.Unmarshal(value[:must.Get(unix.Getxattr(a+"/target", vfs.XattrIdentity, value))], &id))

	want(t, "a target for reading", fusefs.Replace(source, openFile(t, a+"/target", os.O_RDONLY), id.Version), unix.EACCES)
	want(t, "a source for writing", fusefs.Replace(openFile(t, a+"/source", os.O_WRONLY), target, id.Version), unix.EACCES)
	want(t, "a directory", fusefs.Replace(openFile(t, a, os.O_RDONLY), target, id.Version), unix.EACCES)
	want(t, "another mount", fusefs.Replace(openFile(t, b+"/source", os.O_RDWR), target, id.Version), unix.EXDEV)
	want(t, "another version", fusefs.Replace(source, target, id.Version+1), unix.EBUSY)
	wantContent(t, a+"/target", []byte("older"))
	must.Succeed(t, fusefs.Replace(source, target, id.Version))
	wantContent(t, a+"/target", []byte("new"))
	wantContent(t, b+"/target", []byte("new"))
}
