package delivery

import (
	"bytes"
	"cmp"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"

	"dfs/cmd/internal/config"
	"dfs/cmd/internal/rescue"
	"dfs/fs"
)

// A helper is this program under another name, with the mount point as its argument. It inherits the
// locked directory of a user, and one more directory:
//
//	mount             starts helperName, which gets the rescue
//	helperName        opens the mount. It delivers the files itself, unless they are another user's
//	userHelperName    does that as their owner, and gets the root of the mount
//
// Each is killed when its parent dies.
const (
	helperName     = "dfsmount-deliver"
	userHelperName = "dfsmount-deliver-as-user"
	secondDirFD    = 4
)

// problemBytesMax bounds the text of a helper's error, which may have a line for each file.
const problemBytesMax = 4 << 10

// attempt is the work of one helper.
type attempt struct {
	mountPoint string
	rescue     *rescue.Rescue
	dir        rescue.UserDir
	superseded []fs.Ino // goes to the standard input
}

// message is what a helper writes to its standard output.
type message struct {
	Report  rescue.Report
	Problem string // only in the last message
}

func helperCommand(ctx context.Context, name, mountPoint string, dirs ...*os.File) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "/proc/self/exe")
	cmd.Args, cmd.Dir, cmd.ExtraFiles, cmd.Stderr = []string{name, mountPoint}, "/", dirs, os.Stderr
	return cmd
}

// runHelper returns when the helper has ended. It kills the helper when ctx ends.
func runHelper(ctx context.Context, a attempt, report func(rescue.Report)) error {
	cmd := helperCommand(ctx, helperName, a.mountPoint, a.dir.File, a.rescue.File)
	var input bytes.Buffer
	if err := gob.NewEncoder(&input).Encode(a.superseded); err != nil {
		return err
	}
	cmd.Stdin = &input
	return collect(cmd, report, func() error {
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
		runtime.LockOSThread() // Pdeathsig is about the thread
		defer runtime.UnlockOSThread()
		return cmd.Run()
	})
}

// collect calls run, which runs cmd, and passes the messages of the command on.
func collect(cmd *exec.Cmd, report func(rescue.Report), run func() error) (problem error) {
	from, to := io.Pipe()
	cmd.Stdout = to
	ended := make(chan error, 1)
	go func() {
		ended <- run()
		_ = to.Close() // it never fails
	}()
	for messages := gob.NewDecoder(from); ; {
		var m message
		if messages.Decode(&m) != nil { // the exit code says whether that is a failure
			break
		}
		if m.Problem != "" {
			problem = errors.New(m.Problem)
		} else {
			report(m.Report)
		}
	}
	_ = from.Close() // it never fails
	return cmp.Or(problem, <-ended)
}

// IsHelper reports whether a process with these arguments must call RunHelper.
func IsHelper(args []string) bool {
	return len(args) == 2 && (args[0] == helperName || args[0] == userHelperName)
}

// RunHelper is the main function of a helper. It returns the exit code.
func RunHelper(args, env []string) int {
	out := gob.NewEncoder(os.Stdout)
	h := &helper{dir: rescue.InheritedDir(), env: env, report: func(r rescue.Report) {
		if out.Encode(message{Report: r}) != nil {
			os.Exit(1) // the copy stays until a mount can log its delivery
		}
	}}
	syscall.CloseOnExec(int(h.dir.Fd()))
	syscall.CloseOnExec(secondDirFD)
	second := os.NewFile(secondDirFD, "the inherited directory")
	var err error
	if args[0] == helperName {
		err = h.deliverAsOwner(second, args[1])
	} else {
		err = h.deliverAsUser(second, args[1])
	}
	runtime.KeepAlive(second)
	if err != nil {
		text := err.Error()
		_ = out.Encode(message{Problem: text[:min(len(text), problemBytesMax)]}) // the exit code says it, too
		return 1
	}
	return 0
}

type helper struct {
	dir    rescue.UserDir
	env    []string
	report func(rescue.Report)
}

func (h *helper) deliverAsOwner(rescueDir *os.File, mountPoint string) error {
	root, err := openMount(mountPoint)
	if err != nil {
		return err
	}
	defer root.Close()
	uid, err := h.dir.Owner()
	if err != nil {
		return err
	}
	if int(uid) == os.Geteuid() {
		return h.deliver(root)
	}
	notes, unprepared := rescue.CreateDirsFor(uid, rescue.ProcPath(rescueDir), rescue.ProcPath(root), "")
	for _, note := range notes {
		h.report(rescue.Report{Note: note})
	}
	info, err := rescueDir.Stat()
	if err != nil {
		return err
	}
	if info.Mode()&0o011 == 0 { // the user cannot have changed the files; see deliverAsUser
		mountPoint = ""
	}
	cmd := helperCommand(context.Background(), userHelperName, mountPoint, root)
	cmd.Env, cmd.Stdin = []string{}, os.Stdin
	if err := collect(cmd, h.report, func() error { return h.dir.RunAs(uid, cmd) }); err != nil {
		return errors.Join(fmt.Errorf("as user %d: %w", uid, err), unprepared)
	}
	return nil
}

// deliverAsUser has got the mount past the local directories above it, as a container gets its
// volume. A user who may have changed the saved files must also be able to reach mountPoint.
func (h *helper) deliverAsUser(root *os.File, mountPoint string) error {
	if err := unix.Access(cmp.Or(mountPoint, rescue.ProcPath(root)), unix.X_OK); err != nil {
		return fmt.Errorf("enter the mount, which needs -o allow_other: %w", err)
	}
	return h.deliver(root)
}

func (h *helper) deliver(root *os.File) error {
	faults, err := config.Failpoints(h.env)
	if err != nil {
		return err
	}
	var superseded []fs.Ino
	if err := gob.NewDecoder(os.Stdin).Decode(&superseded); err != nil {
		return err
	}
	set, err := rescue.Open(rescue.ProcPath(h.dir.File), rescue.ProcPath(root))
	if err != nil {
		return err
	}
	defer set.Close() // all files are synced
	return set.Deliver(context.Background(), superseded, faults, h.report)
}

// openMount opens the root of a mount. If possible, it opens a private copy of the mount
// (open_tree(2)), because umount(8) fails while files of the mount itself are open. Only root can
// make such a copy.
func openMount(mountPoint string) (*os.File, error) {
	if fd, err := unix.OpenTree(unix.AT_FDCWD, mountPoint, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC); err == nil {
		return os.NewFile(uintptr(fd), mountPoint), nil
	}
	return os.OpenFile(mountPoint, unix.O_PATH|unix.O_DIRECTORY, 0)
}
