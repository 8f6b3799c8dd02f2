package rescue

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"dfs/fs/access"
	"dfs/fs/vfs"
)

// ErrInUse means that another process has locked the directory of a user.
var ErrInUse = errors.New("a mount or another command is using these files")

// UserDir is the open directory with the saved files of one user. It is locked until this process
// and the children that have inherited it have all closed it.
type UserDir struct{ *os.File }

// Lock opens and locks the directory of a user. It does not wait, but returns ErrInUse. The error
// is os.ErrNotExist if a mount has just removed the directory.
func Lock(dir string) (UserDir, error) {
	f, err := os.OpenFile(dir, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return UserDir{}, err
	}
	var st unix.Stat_t
	if err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); errors.Is(err, unix.EWOULDBLOCK) {
		err = ErrInUse
	} else if err == nil && unix.Fstat(int(f.Fd()), &st) == nil && st.Nlink == 0 {
		err = os.ErrNotExist
	}
	if err != nil {
		return UserDir{}, errors.Join(err, f.Close())
	}
	return UserDir{f}, nil
}

// InheritedDir returns the directory that the parent has passed as its first extra file, as RunAs
// does.
func InheritedDir() UserDir { return UserDir{os.NewFile(3, "the directory with the saved files")} }

// Owner returns the user whose permissions apply to the files.
func (d UserDir) Owner() (uid uint32, err error) {
	var st unix.Stat_t
	err = unix.Fstat(int(d.Fd()), &st)
	return st.Uid, err
}

// IsApplied reports whether "dfs rescue apply" has put all files back.
func (d UserDir) IsApplied() bool {
	return !errors.Is(unix.Fstatat(int(d.Fd()), vfs.AppliedName, &unix.Stat_t{}, unix.AT_SYMLINK_NOFOLLOW), unix.ENOENT)
}

// MarkApplied makes IsApplied true.
func (d UserDir) MarkApplied() error {
	return os.WriteFile(ProcPath(d.File)+"/"+vfs.AppliedName, nil, 0o600)
}

// RunAs runs a command with the permissions of a user, who may have changed the directory. It adds
// CAP_CHOWN, because the user may not be in the group of a file. That capability also keeps the user
// from tracing the command. The command inherits the directory before its other extra files, and is
// killed if this process dies.
func (d UserDir) RunAs(uid uint32, cmd *exec.Cmd) error {
	cmd.ExtraFiles = slices.Insert(cmd.ExtraFiles, 0, d.File)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: credentialOf(uid), AmbientCaps: []uintptr{unix.CAP_CHOWN},
		Setsid: true, Pdeathsig: syscall.SIGKILL}
	runtime.LockOSThread() // Pdeathsig is about the thread
	defer runtime.UnlockOSThread()
	return cmd.Run()
}

// credentialOf gives a user whom this machine does not know the group "nogroup".
func credentialOf(uid uint32) *syscall.Credential {
	c := &syscall.Credential{Uid: uid, Gid: 65534}
	if u, err := access.NamedUser(fmt.Sprint(uid)); err == nil {
		c.Gid, c.Groups = u.GID, u.Groups
	}
	return c
}
