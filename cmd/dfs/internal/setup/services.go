package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"dfs/fs/access"
)

const (
	nodeService  = "dfsnode.service"
	renewalTimer = "dfs-refresh.timer"
	nodeUser     = "dfs"
	disksDropIn  = "/etc/systemd/system/" + nodeService + ".d/disks.conf"
)

// services starts programs through systemd, or collects the commands that the user must run instead.
type services struct {
	hasSystemd bool         // and the units of the package
	user       *access.User // of the node; nil: root
	left       []string
}

func findServices(ctx context.Context) (s services, _ error) {
	u, err := access.NamedUser(nodeUser)
	if _, isUnknown := errors.AsType[user.UnknownUserError](err); err != nil && !isUnknown {
		return s, err
	}
	if err == nil {
		s.user = &u
	}
	if exists("/run/systemd/system") && s.user != nil {
		unit, _ := exec.CommandContext(ctx, "systemctl", "cat", nodeService).Output() // empty without the unit
		s.hasSystemd = bytes.Contains(unit, []byte(" "+nodeFile))
	}
	return s, nil
}

func systemctl(ctx context.Context, args ...string) error {
	if out, err := exec.CommandContext(ctx, "systemctl", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("systemctl %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(out))
	}
	return nil
}

func (s *services) isNodeActive(ctx context.Context) bool {
	return s.hasSystemd && systemctl(ctx, "is-active", nodeService) == nil
}

func (s *services) leave(command string) { s.left = append(s.left, command) }

// leftToDo returns a paragraph with the commands that the user must run, or nil if there are none.
func (s *services) leftToDo() []string {
	if len(s.left) == 0 {
		return nil
	}
	return []string{"This machine has no systemd with the units of dfs. So run this yourself, now and after each boot:\n\n    " +
		strings.Join(s.left, "\n    ")}
}

// asNode returns a line for a shell that runs a command as the node's user, in the background.
func (s *services) asNode(command string) string {
	if s.user != nil {
		command = "runuser -u " + nodeUser + " -- " + command
	}
	return command + " &"
}

func (s *services) giveToNode(paths ...string) (err error) {
	for i := 0; i < len(paths) && s.user != nil && err == nil; i++ {
		err = os.Lchown(paths[i], int(s.user.UID), int(s.user.GID))
	}
	return err
}

// unitEscapes make a path safe within quotes; see systemd.syntax(7) and systemd.unit(5).
var unitEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "%", "%%", "\n", `\n`)

// allowWrites lets the service write to directories. It names their parents, so that the node also sees a
// disk that is mounted after its start.
func (s *services) allowWrites(ctx context.Context, dirs []string) error {
	dirs = slices.DeleteFunc(slices.Clone(dirs), func(dir string) bool { return dir == dataDir })
	if !s.hasSystemd || len(dirs) == 0 {
		return nil
	}
	text := "[Service]\n"
	for _, dir := range dirs {
		if parent := filepath.Dir(dir); parent != "/" {
			dir = parent
		}
		text += `ReadWritePaths="-` + unitEscapes.Replace(dir) + "\"\n"
	}
	if old, _ := os.ReadFile(disksDropIn); !strings.Contains(string(old), text) { // it may not exist
		if err := errors.Join(makeDir(filepath.Dir(disksDropIn)), appendLines(disksDropIn, text)); err != nil {
			return err
		}
	}
	return systemctl(ctx, "daemon-reload")
}

// runNode starts the node as a child. running ends when the node does, with its log as the cause.
func (s *services) runNode(ctx context.Context, args ...string) (stop func() error, running context.Context, _ error) {
	self, err := os.Executable()
	if err != nil {
		return nil, nil, err
	}
	program := filepath.Join(filepath.Dir(self), "dfsnode")
	if !exists(program) {
		program = "dfsnode"
	}
	log := &strings.Builder{}
	node := exec.Command(program, append([]string{"--config", nodeFile}, args...)...)
	node.Dir, node.Stderr = "/", log
	node.Env = []string{"PATH=" + os.Getenv("PATH"), "STATE_DIRECTORY=" + dataDir}
	node.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	if s.user != nil {
		node.SysProcAttr.Credential = &syscall.Credential{Uid: s.user.UID, Gid: s.user.GID, Groups: s.user.Groups}
	}
	if err := node.Start(); err != nil {
		return nil, nil, fmt.Errorf("start the node: %w", err)
	}
	running, end := context.WithCancelCause(ctx)
	ended := make(chan error, 1)
	go func() {
		err := node.Wait()
		end(errors.New("dfsnode has ended with code " + strconv.Itoa(node.ProcessState.ExitCode()) + ":\n" + log.String()))
		ended <- err
	}()
	return func() error {
		if node.Process.Signal(syscall.SIGTERM) != nil { // running has told of its end
			return nil
		}
		return <-ended
	}, running, nil
}
