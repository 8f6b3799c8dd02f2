package main

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// costs are what the processes of the demo have used.
type costs struct {
	cpuSeconds float64
	written    float64 // bytes to disk, of all nodes
	memory     float64 // bytes, now
	requests   float64 // of the kernel to the mount
}

const ticksPerSecond = 100 // of the times in /proc; the same on all Linux platforms

// measure adds up the costs of the nodes and the mount. What cannot be read counts as 0.
func measure() (c costs) {
	pids, _ := filepath.Glob(".demo/*.pid")
	for _, path := range pids {
		pid, _ := os.ReadFile(path)
		proc := "/proc/" + string(bytes.TrimSpace(pid))
		stat, _ := os.ReadFile(proc + "/stat")
		if fields := strings.Fields(string(stat)); len(fields) > 15 {
			c.cpuSeconds += (number(fields[13]) + number(fields[14])) / ticksPerSecond
		}
		c.written += field(proc+"/io", "write_bytes:")
		c.memory += 1024 * field(proc+"/status", "RssAnon:")
	}
	stats, _ := os.ReadFile("mnt/.dfs/stats")
	for line := range strings.Lines(string(stats)) {
		if fields := strings.Fields(line); len(fields) == 5 {
			c.requests += number(fields[0])
		}
	}
	return c
}

func number(s string) float64 {
	n, _ := strconv.ParseFloat(s, 64)
	return n
}

// field returns the number behind a name in a file.
func field(path, name string) float64 {
	data, _ := os.ReadFile(path)
	_, rest, _ := strings.Cut(string(data), name)
	if fields := strings.Fields(rest); len(fields) > 0 {
		return number(fields[0])
	}
	return 0
}

// sub returns what was used since old. The memory stays what it is now.
func (c costs) sub(old costs) costs {
	return costs{c.cpuSeconds - old.cpuSeconds, c.written - old.written, c.memory, c.requests - old.requests}
}

// backgroundWork is how long the mount and the nodes get to store what was written.
const backgroundWork = 3 * time.Second

// measureCosts writes small and large files to a new directory on the mount, and describes what they
// have cost.
func measureCosts(dir string) (text string, err error) {
	for _, w := range []struct{ files, kib int }{{4096, 4}, {4096, 16}, {8, 64 << 10}} {
		data := make([]byte, w.kib<<10)
		_, _ = rand.Read(data) // it never fails
		before := measure()
		for n := range w.files {
			if err := os.WriteFile(fmt.Sprintf("%s/%d-%d", dir, w.kib, n), data, 0o644); err != nil {
				return "", err
			}
		}
		time.Sleep(backgroundWork)
		c, stored := measure().sub(before), float64(w.files*len(data))
		text += fmt.Sprintf("  files of %d KiB: %.1f requests per file, %.1f bytes written per byte stored, %.0f CPU seconds per GiB\n",
			w.kib, c.requests/float64(w.files), c.written/stored, c.cpuSeconds/stored*(1<<30))
	}
	return text, nil
}
