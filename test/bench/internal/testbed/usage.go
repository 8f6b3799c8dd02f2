package testbed

import (
	"errors"
	"fmt"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// Usage is what the servers and the mounts of a cluster have used.
type Usage struct {
	CPUSeconds   float64
	WrittenBytes float64 // to disk
	MemoryBytes  float64 // anonymous memory, at present
}

// Usage adds up the running processes and their children, such as the worker of a mount.
func (c *Cluster) Usage() (u Usage, err error) {
	ours := map[int]bool{}
	for _, p := range c.processes() {
		if _, err := procfs.NewProc(p.cmd.Process.Pid); err != nil {
			return u, p.failure(err)
		}
		ours[p.cmd.Process.Pid] = true
	}
	all, err := procfs.AllProcs()
	if err != nil {
		return u, err
	}
	for _, proc := range all {
		stat, statErr := proc.Stat()
		if !ours[proc.PID] && !ours[stat.PPID] {
			continue
		}
		io, ioErr := proc.IO()
		status, statusErr := proc.NewStatus()
		seconds, clockErr := processorSeconds(proc.PID)
		if err := errors.Join(statErr, ioErr, statusErr, clockErr); err != nil {
			return u, err
		}
		u.CPUSeconds += seconds
		u.WrittenBytes += float64(io.WriteBytes)
		u.MemoryBytes += float64(status.RssAnon)
	}
	return u, nil
}

// processorSeconds reads the clock of clock_getcpuclockid(3). The times in /proc have steps of 10 ms.
func processorSeconds(pid int) (float64, error) {
	const scheduledTime = 2 // CPUCLOCK_SCHED
	var used unix.Timespec
	err := unix.ClockGettime(int32(^pid<<3|scheduledTime), &used)
	return float64(used.Nano()) / 1e9, err
}

// Received returns how many bytes have arrived at the machine of a mount, with all headers. If the
// machines share a loopback device, that is all traffic on it.
func (c *Cluster) Received(mount int) (uint64, error) { return c.mountProcess(mount).received() }

func (p *process) received() (uint64, error) {
	total, err := p.traffic()
	return total.RxBytes, err
}

func (p *process) traffic() (procfs.NetDevLine, error) {
	proc, err := procfs.NewProc(p.cmd.Process.Pid)
	if err != nil {
		return procfs.NetDevLine{}, p.failure(fmt.Errorf("the process has ended: %w", err))
	}
	devices, err := proc.NetDev()
	return devices.Total(), err
}
