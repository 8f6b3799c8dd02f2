package drills

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"dfs/test/harness"
	"dfs/test/must"
)

const (
	// firstFiles are written at once. They give each pair of nodes some blobs.
	firstFiles     = 40
	mountMemoryMiB = 384
)

// writer syncs a file of its own blob each second in the mount $0. It keeps a copy of each that has succeeded.
const writer = `mkdir synced; i=0
	until [ -e stop ]; do
		i=$((i + 1)); head -c 100000 /dev/urandom >next
		if dd if=next of="$0/$i" bs=1M conv=fsync status=none; then mv next synced/$i; fi
		[ $i -lt $1 ] || sleep 1
	done`

// files is a mount with a program that writes.
type files struct {
	site   *site
	dir    string
	writer *harness.Process
}

// mount starts a mount in a cgroup of its own, and returns its directory.
func (s *site) mount(log string) (string, *harness.Process) {
	memory, dir := s.newCgroup(mountMemoryMiB), harness.MountPoint(s.t)
	p := harness.Start(s.t, s.path(log), nil, memory.Within(s.net.Within(client, []string{harness.Program(s.t, "dfsmount"),
		"--foreground", "--supervise=false", "--tls-dir", s.path("dfs-ca", "ops"), "--rescue-dir", s.path("rescue"),
		"--write-policy", "random", "--connect-timeout", namingMax.String(), allNodes, dir}))...)
	must.Eventually(s.t, namingMax, func() error {
		return harness.Command{Argv: []string{"test", "-e", dir + "/.dfs/status"}}.Exec().Failure()
	})
	return dir, p
}

func startFiles(s *site) *files {
	dir, _ := s.mount("mount.log")
	argv := harness.InDir(s.dir, "sh", "-c", writer, dir, fmt.Sprint(firstFiles))
	f := &files{s, dir, harness.Start(s.t, s.path("writer.log"), nil, argv...)}
	s.await("the first files are written", passingMax, func() error {
		if n := len(f.synced()); n < firstFiles {
			return fmt.Errorf("there are %d", n)
		}
		return nil
	})
	return f
}

func (f *files) stop() {
	must.Succeed(f.site.t, os.WriteFile(f.site.path("stop"), nil, 0o600))
	f.writer.Wait(time.Minute)
}

func (f *files) synced() (list []string) {
	entries, _ := os.ReadDir(f.site.path("synced")) // the writer creates it
	for _, e := range entries {
		list = append(list, e.Name())
	}
	return list
}

// newest returns the content of the last file that the writer has synced.
func (f *files) newest() []byte {
	last := 0
	for _, name := range f.synced() {
		if number, err := strconv.Atoi(name); err == nil {
			last = max(last, number)
		}
	}
	return must.Get(os.ReadFile(f.site.path("synced", strconv.Itoa(last))))
}

// readAll compares each synced file through a new mount, which has nothing in its cache.
func (f *files) readAll() {
	s, list := f.site, f.synced()
	var want strings.Builder
	for _, name := range list {
		want.Write(must.Get(os.ReadFile(s.path("synced", name))))
	}
	dir, mount := s.mount("reader.log")
	r := harness.Command{Argv: append([]string{"cat"}, list...), Dir: dir, Timeout: passingMax}.Exec()
	if r.Code != 0 || r.Out != want.String() {
		s.t.Fatalf("after %v, %d bytes were read that are not the %d synced ones: %s", r.Took, len(r.Out), want.Len(), r.Err)
	}
	mount.Stop(time.Minute)
	s.logf("%d files were read in %v", len(list), r.Took.Round(time.Second))
}
