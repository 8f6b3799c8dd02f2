package fusefs

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/procfs"
	"dfs/fs/fusefs/internal/protocol"
	"dfs/fs/vfs"

	"golang.org/x/sys/unix"
)

// "dfs rm -r" has the cluster remove a whole tree. It announces that with removeTreeIoctl on the
// directory, and then calls rmdir(2). So the kernel checks what only it knows, such as read-only bind
// mounts, and updates its caches. The leader checks the permissions in the tree.

// removeTreeIoctl is _IO('d', 16).
const removeTreeIoctl = 'd'<<8 | 16

// announcedFor is how long an announcement waits for its rmdir.
const announcedFor = 10 * time.Second

// RemoveTree removes a directory on a mount with everything in it; see fs.RemoveTree. After an error
// the caller can remove the files one by one. ENOTEMPTY: the mount or the cluster cannot remove trees.
func RemoveTree(dir string) error {
	opened, err := os.OpenFile(filepath.Clean(dir), os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	runtime.LockOSThread() // the mount knows the caller by its thread
	defer runtime.UnlockOSThread()
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, opened.Fd(), removeTreeIoctl, 0)
	if err := opened.Close(); err != nil {
		return err
	}
	if errno != 0 && errno != unix.ENOTTY {
		return errno
	}
	return unix.Rmdir(dir)
}

// announcements has the directories that threads are about to remove with everything in them.
type announcements struct {
	mu       sync.Mutex
	byThread map[remover]announcement
}

// remover is a thread. Those in other PID namespaces may all have the number 0.
type remover struct{ tid, uid uint32 }

type announcement struct {
	dir  fs.Ino
	ends time.Time
}

func (a *announcements) add(r *protocol.Request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(a.byThread, func(_ remover, old announcement) bool { return now.After(old.ends) })
	if a.byThread == nil {
		a.byThread = map[remover]announcement{}
	}
	a.byThread[remover{r.Pid, r.In.Uid}] = announcement{r.Ino(), now.Add(announcedFor)}
}

// take returns the directory that the caller has announced, or 0.
func (a *announcements) take(r *protocol.Request) fs.Ino {
	a.mu.Lock()
	defer a.mu.Unlock()
	who := remover{r.Pid, r.In.Uid}
	found := a.byThread[who]
	if delete(a.byThread, who); time.Now().After(found.ends) {
		return 0
	}
	return found.dir
}

// rmdir removes an empty directory, or one that the caller has announced.
func (f *handler) rmdir(r *protocol.Request, g vfs.Guards) error {
	name, isAnnounced := r.Name, f.announced.take(r) == g[0].Ino
	err := f.FS.RmdirIf(r, g, r.Ino(), name)
	if !isAnnounced || !errors.Is(err, fs.ErrNotEmpty) {
		return err
	}
	uid, gid := protocol.IDs(r.In)
	if f.FS.Squash().On() || r.In.Uid == protocol.NoID && procfs.MayHaveMappedIDs(r.Pid) { // the user is not known here
		return err
	}
	if procfs.MayHaveMountsBelow(r.Pid, name) { // the leader would remove what these hide or protect
		return err
	}
	groups, root := procfs.Privileges(r.Pid, uid, gid)
	by := fs.Remover{Root: !f.ACL || root, UID: uid, Groups: groups}
	if failed := f.FS.RemoveTree(r, g, r.Ino(), name, by); !errors.Is(failed, fs.ErrNotSupported) {
		return failed
	}
	return err
}
