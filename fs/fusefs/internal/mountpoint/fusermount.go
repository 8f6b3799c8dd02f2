package mountpoint

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"dfs/fs"

	"golang.org/x/sys/unix"
)

// fusermount uses the set-uid program fusermount3. It opens /dev/fuse, mounts, and sends the
// descriptor over a socket; see fusermount3(1).
type fusermount struct{}

func (fusermount) mount(dir string, o *Options) (int, error) {
	bin, err := findFusermount()
	if err != nil {
		return -1, err
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, fmt.Errorf("socket to %s: %w", bin, err)
	}
	ours, theirs := os.NewFile(uintptr(pair[0]), "fusermount"), os.NewFile(uintptr(pair[1]), "fusermount")
	defer ours.Close() // both only transfer one descriptor: nothing can be lost
	defer theirs.Close()

	cmd := exec.Command(bin, "-o", strings.Join(o.fusermountOptions(), ","), "--", dir)
	cmd.ExtraFiles = []*os.File{theirs} // becomes descriptor 3
	cmd.Env = append(os.Environ(), "_FUSE_COMMFD=3")
	if err := run(cmd); err != nil {
		return -1, fmt.Errorf("mount on %s: %w", dir, fusermountError(err))
	}
	return receive(ours)
}

func (fusermount) unmount(dir string, lazy bool) error {
	bin, err := findFusermount()
	if err != nil {
		return err
	}
	args := []string{"-u", "--", dir}
	if lazy {
		args = []string{"-u", "-z", "--", dir}
	}
	if err := run(exec.Command(bin, args...)); err != nil {
		return fmt.Errorf("unmount %s: %w", dir, fusermountError(err))
	}
	return nil
}

func findFusermount() (string, error) {
	for _, name := range []string{"fusermount3", "fusermount", "/bin/fusermount3", "/bin/fusermount"} {
		if bin, err := exec.LookPath(name); err == nil {
			return bin, nil
		}
	}
	return "", fmt.Errorf("only root can mount without fusermount3, which is not installed (package fuse3): %w",
		fs.ErrNotSupported)
}

// run runs cmd. The error contains what it wrote to stderr.
func run(cmd *exec.Cmd) error {
	var complaint bytes.Buffer
	cmd.Stderr = &complaint
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w", strings.TrimSpace(complaint.String()), err)
	}
	return nil
}

// fusermountError finds the sentinel for an error of fusermount3. It has to search the text,
// because the exit code is always the same.
func fusermountError(err error) error {
	text := err.Error()
	for _, known := range []struct {
		text  string
		means error
	}{
		{"user_allow_other", fmt.Errorf("put user_allow_other into /etc/fuse.conf: %w", fs.ErrPermission)},
		{"not permitted", fs.ErrPermission},
		{"ermission denied", fs.ErrPermission},
		{"no write access", fs.ErrPermission},
		{"busy", fs.ErrBusy},
		{"device not found", fs.ErrNotSupported},
	} {
		if strings.Contains(text, known.text) {
			return fmt.Errorf("%w: %w", err, known.means)
		}
	}
	return err
}

func receive(from *os.File) (int, error) {
	buf, oob := make([]byte, 1), make([]byte, unix.CmsgSpace(4))
	_, n, _, _, err := unix.Recvmsg(int(from.Fd()), buf, oob, unix.MSG_CMSG_CLOEXEC)
	if err != nil {
		return -1, fmt.Errorf("receive the descriptor from fusermount: %w", err)
	}
	var fds []int
	msgs, err := unix.ParseSocketControlMessage(oob[:n])
	if err == nil && len(msgs) == 1 {
		fds, err = unix.ParseUnixRights(&msgs[0])
	}
	if err != nil || len(fds) != 1 {
		return -1, errors.Join(fmt.Errorf("fusermount sent no descriptor: %w", fs.ErrInternal), err)
	}
	return fds[0], nil
}

// fusermountOptions returns the options for fusermount3, with commas escaped as "\,".
func (o *Options) fusermountOptions() []string {
	list := append(o.kernelOptions(), "fsname="+o.FsName, "subtype="+o.Subtype)
	for _, f := range []struct {
		on   bool
		word string
	}{{o.ReadOnly, "ro"}, {o.Suid, "suid"}, {o.Dev, "dev"}, {o.NoExec, "noexec"},
		{o.NoAtime, "noatime"}, {o.NoDirAtime, "nodiratime"}} {
		if f.on {
			list = append(list, f.word)
		}
	}
	for i := range list {
		list[i] = strings.NewReplacer(`\`, `\\`, `,`, `\,`).Replace(list[i])
	}
	return list
}
