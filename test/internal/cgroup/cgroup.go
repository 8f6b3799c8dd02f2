// Package cgroup caps the memory of processes, including what the kernel caches for them, or their
// use of disks. It needs root.
package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// Group is the directory of a control group.
type Group string

const root = "/sys/fs/cgroup/"

// New creates a group with a cap.
func New(mib int) (Group, error) {
	g, err := create("memory")
	if err != nil {
		return "", err
	}
	if err := g.Limit(mib); err != nil {
		return "", errors.Join(err, g.Remove())
	}
	return g, nil
}

// NewForDisks creates a group for Throttle.
func NewForDisks() (Group, error) { return create("blkio") }

func create(controllerV1 string) (Group, error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	parent := root
	if v1 := regexp.MustCompile(":" + controllerV1 + ":(.*)").FindSubmatch(own); v1 != nil {
		parent = root + controllerV1 + string(v1[1])
	}
	dir, err := os.MkdirTemp(parent, "dfs")
	return Group(dir), err
}

// Throttle limits the requests and the bytes per second on a device, "MAJOR:MINOR", for reads and
// writes each. Version 1 does not count the kernel's own write-back.
func (g Group) Throttle(device string, requests, bytes int) (err error) {
	if !strings.HasPrefix(string(g), root+"blkio") {
		return g.writeText("io.max", fmt.Sprintf("%s riops=%d wiops=%[2]d rbps=%d wbps=%[3]d", device, requests, bytes))
	}
	for name, limit := range map[string]int{"read_iops": requests, "write_iops": requests, "read_bps": bytes, "write_bps": bytes} {
		err = errors.Join(err, g.writeText("blkio.throttle."+name+"_device", fmt.Sprintf("%s %d", device, limit)))
	}
	return err
}

// Limit changes the cap. If the processes need more, version 2 kills them, and version 1 returns EBUSY.
func (g Group) Limit(mib int) error {
	if strings.HasPrefix(string(g), root+"memory") {
		return g.write("memory.limit_in_bytes", mib<<20)
	}
	return g.write("memory.max", mib<<20)
}

// Within returns argv changed so that it runs in the group from its start.
func (g Group) Within(argv []string) []string {
	return append([]string{"sh", "-c", `echo $$ >"$0"/cgroup.procs && exec "$@"`, string(g)}, argv...)
}

// Add moves a process into the group. What it has allocated before does not count.
func (g Group) Add(pid int) error { return g.write("cgroup.procs", pid) }

// OwnBytes returns the memory that the processes use, without the kernel's cache.
func (g Group) OwnBytes() (int64, error) {
	stat, err := os.ReadFile(filepath.Join(string(g), "memory.stat"))
	found := regexp.MustCompile(`(?m)^(?:rss|anon) (\d+)$`).FindSubmatch(stat) // version 1 or 2
	if found == nil {
		return 0, errors.Join(fmt.Errorf("%s reports no memory", g), err)
	}
	return strconv.ParseInt(string(found[1]), 10, 64)
}

// Remove removes a group whose processes have ended.
func (g Group) Remove() error { return os.Remove(string(g)) }

func (g Group) write(file string, value int) error { return g.writeText(file, strconv.Itoa(value)) }

func (g Group) writeText(file, text string) error {
	f, err := os.OpenFile(filepath.Join(string(g), file), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}
