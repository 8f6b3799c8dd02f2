package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"dfs/test/bench/internal/testbed"
	"dfs/test/bench/internal/workload"
)

// localDisk is the name of the disk below all other systems.
const localDisk = "local"

// system is a filesystem to measure. Either compare starts it, or it is mounted already.
type system struct {
	name     string
	programs testbed.System // nil: it is mounted
	mounts   []string
}

func standardSystems(programs, dir string) []system {
	return []system{
		{name: "dfs", programs: testbed.DFS{Programs: programs}},
		{name: "dfs-tls", programs: testbed.DFS{Programs: programs, TLS: true}},
		{name: "moosefs", programs: testbed.MooseFS{}},
		{name: "moosefs-sync", programs: testbed.MooseFS{Syncs: true}},
		{name: "loopback", programs: testbed.Loopback{}},
		{name: localDisk, mounts: []string{dir}},
	}
}

// parsePeer reads NAME=DIRECTORY or NAME=DIRECTORY,DIRECTORY,….
func parsePeer(text string) (system, error) {
	name, dirs, _ := strings.Cut(text, "=")
	if name == "" || dirs == "" || strings.HasPrefix(name, "-") {
		return system{}, fmt.Errorf("%q: want NAME=DIRECTORY, after all flags", text)
	}
	s := system{name: name}
	for dir := range strings.SplitSeq(dirs, ",") {
		path, err := filepath.Abs(dir)
		if info, missing := os.Stat(dir); err != nil || missing != nil || !info.IsDir() {
			return system{}, fmt.Errorf("%s: %q is not a directory", text, dir)
		}
		s.mounts = append(s.mounts, path)
	}
	if _, err := os.Stat(filepath.Join(s.mounts[0], "dfsnode")); err == nil {
		build := testbed.DFS{Programs: s.mounts[0]}
		return system{name: name, programs: build}, build.Available()
	}
	return s, nil
}

// available returns nil if the system can run on this machine, and otherwise the reason.
func (s system) available() error {
	if s.programs == nil {
		return nil
	}
	return s.programs.Available()
}

// fits reports whether the system can have a shape.
func (s system) fits(shape testbed.Shape) bool {
	if _, local := s.programs.(testbed.Loopback); local {
		return shape.Mounts == 1
	}
	return s.programs != nil || shape.RoundTrip == 0 && shape.LinkMbit == 0 && shape.Mounts <= len(s.mounts)
}

// target is a system that is ready for workloads.
type target struct {
	name string
	workload.Filesystem
	cluster *testbed.Cluster // nil: the system was mounted already
}

// start returns a target with a shape that fits. A cluster keeps its data below dir.
func (s system) start(ctx context.Context, shape testbed.Shape, dir string) (*target, error) {
	if s.programs == nil {
		return s.useMounts(shape.Mounts)
	}
	c, err := testbed.Start(ctx, s.programs, shape, dir)
	if err != nil {
		return nil, err
	}
	_, unordered := s.programs.(testbed.MooseFS) // each file has chunks of its own
	t := &target{name: s.name, cluster: c, Filesystem: workload.Filesystem{Mounts: c.Mounts(), Refresh: c.Refresh,
		Settle: c.Settle, Received: c.Received, Usage: c.Usage, Unordered: unordered, Shape: shape, Cluster: c, LocalDir: dir}}
	if _, local := s.programs.(testbed.Loopback); local {
		t.Usage = nil // the kernel does most of its work
	}
	return t, nil
}

// cacheLifetime is longer than most FUSE filesystems trust cached names and attributes.
const cacheLifetime = 1500 * time.Millisecond

// useMounts makes a directory for the workloads in a filesystem that is mounted already. Its mounts
// cannot be replaced, so Refresh only lets their cached metadata expire.
func (s system) useMounts(n int) (*target, error) {
	dir, err := os.MkdirTemp(s.mounts[0], "_bench-")
	if err != nil {
		return nil, err
	}
	t := &target{name: s.name}
	for _, mount := range s.mounts[:n] {
		t.Mounts = append(t.Mounts, filepath.Join(mount, filepath.Base(dir)))
	}
	if err := checkPaths(t.Mounts...); err != nil {
		return nil, errors.Join(fmt.Errorf("the mounts do not show the same directory: %w", err), t.close())
	}
	t.Settle = func(context.Context) error { return testbed.SyncFilesystem(dir) }
	t.Refresh = func(context.Context, int) error {
		if n > 1 {
			time.Sleep(cacheLifetime)
		}
		return nil
	}
	return t, nil
}

// close removes the cluster, or the workloads' files.
func (t *target) close() error {
	if t.cluster == nil {
		return os.RemoveAll(t.Mounts[0])
	}
	return t.cluster.Close()
}
