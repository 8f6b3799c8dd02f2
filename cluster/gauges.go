package cluster

import (
	"context"
	"fmt"

	"github.com/prometheus/procfs"

	"dfs/fs"
	"dfs/fs/durable"
)

func systemGauges() gauges {
	return gauges{cpu: new(cpuGauge).read, memory: memoryInUse,
		disk: func(_ context.Context, dir string) (uint64, uint64, error) { return durable.DiskSpace(dir) }}
}

// cpuGauge has the seconds that all processors had spent at the last reading.
type cpuGauge struct{ busy, idle float64 }

func (g *cpuGauge) read(context.Context) (float64, error) {
	stat, err := readProc(procfs.FS.Stat)
	if err != nil {
		return 0, fmt.Errorf("cpu: %w", err)
	}
	return g.advance(stat.CPUTotal), nil
}

// advance returns the share of busy time since the last reading. The time of guests is a part of User
// and Nice, and Iowait can go back; see proc_stat(5).
func (g *cpuGauge) advance(t procfs.CPUStat) float64 {
	now := cpuGauge{busy: t.User + t.Nice + t.System + t.IRQ + t.SoftIRQ + t.Steal, idle: t.Idle + t.Iowait}
	busy, idle := now.busy-g.busy, max(now.idle-g.idle, 0)
	if *g = now; busy <= 0 {
		return 0
	}
	return busy / (busy + idle)
}

func memoryInUse(context.Context) (float64, error) {
	m, err := readProc(procfs.FS.Meminfo)
	if err != nil {
		return 0, fmt.Errorf("memory: %w", err)
	}
	if m.MemAvailable == nil || m.MemTotal == nil || *m.MemTotal == 0 {
		return 0, fmt.Errorf("memory: /proc/meminfo lacks MemAvailable or MemTotal: %w", fs.ErrNotSupported)
	}
	return max(1-float64(*m.MemAvailable)/float64(*m.MemTotal), 0), nil
}

func readProc[T procfs.Stat | procfs.Meminfo](read func(procfs.FS) (T, error)) (none T, err error) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return none, err
	}
	return read(proc)
}
