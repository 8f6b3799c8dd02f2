// Package job lets a test process go on after a loss on a mount of release 0.5.0. There, all
// changes by the process group that has lost work would fail for ten seconds.
package job

import (
	"errors"
	"os/exec"
	"syscall"
)

// Begin moves this process to a new process group. A process can create only one group, so a child
// does that.
func Begin() error {
	child := exec.Command("true")
	child.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := child.Start(); err != nil {
		return err
	}
	return errors.Join(syscall.Setpgid(0, child.Process.Pid), child.Wait())
}
