// Package cgroup caps the memory of processes, including what the kernel caches for them. It needs root.
package cgroup

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// Group is the directory of a control group.
type Group string

const rootV1 = "/sys/fs/cgroup/memory"

// New creates a group with a cap.
func New(mib int) (Group, error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	parent := "/sys/fs/cgroup"
	if v1 := regexp.MustCompile(`:memory:(.*)`).FindSubmatch(own); v1 != nil {
		parent = rootV1 + string(v1[1])
	}
	dir, err := os.MkdirTemp(parent, "dfs")
	if err != nil {
		return "", err
	}
	g := Group(dir)
	if err := g.Limit(mib); err != nil {
		return "", errors.Join(err, g.Remove())
	}
	return g, nil
}

// Limit changes the cap. If the processes need more, version 2 kills them, and version 1 returns EBUSY.
func (g Group) Limit(mib int) error {
	if strings.HasPrefix(string(g), rootV1) {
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

// Remove removes a group whose processes have ended.
func (g Group) Remove() error { return os.Remove(string(g)) }

func (g Group) write(file string, value int) error {
	f, err := os.OpenFile(filepath.Join(string(g), file), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(strconv.Itoa(value))
	return errors.Join(err, f.Close())
}
