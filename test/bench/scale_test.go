package bench

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"dfs/fs"
	"dfs/test/harness"
	"dfs/test/must"
)

var (
	scaleFiles   = flag.Int("scale.files", 100_000, "number of files for BenchmarkScale; a multiple of 2000")
	scaleCluster = flag.String("scale.cluster", "",
		"RPC addresses of a running cluster: BenchmarkScale makes the files there, and measures nothing else")
)

const (
	scaleDirFiles = 1000 // files in each directory
	scaleTopDirs  = 1000 // directories in each directory below the root
	scaleLoaders  = 2    // sessions that make files at the same time
	scaleSample   = 2000 // files that are used through the mount
	scaleData     = "the content of a small file"
	scaleWait     = 30 * time.Minute // for a node to start
)

// BenchmarkScale makes many files in one node, and measures what may depend on their number. Then it
// adds two nodes, and lets nodes fail.
func BenchmarkScale(b *testing.B) {
	if *scaleCluster != "" {
		load(b, *scaleCluster, *scaleFiles)
		return
	}
	for b.Loop() {
		s := &scale{b, harness.StartCluster(b, 1), nil}
		s.mount = s.Mount()
		load(b, s.Addrs(), *scaleFiles)
		s.use()
		s.measureSize()
		s.restart()
	}
	b.ReportMetric(0, "ns/op") // removes this metric from the output
}

// load makes n files, with transactions that make two directories each.
func load(b *testing.B, addrs string, n int) {
	b.Helper()
	began, dirs := time.Now(), n/scaleDirFiles
	s := harness.OpenMetaSession(b, addrs)
	var tops []fs.Ino
	for top := range (dirs + scaleTopDirs - 1) / scaleTopDirs {
		tops = append(tops, s.NewIno())
		s.Do(create(fs.RootIno, fmt.Sprint("scale", top), tops[top], fs.TypeDir))
	}
	var wait sync.WaitGroup
	for loader := range scaleLoaders {
		s := harness.OpenMetaSession(b, addrs)
		wait.Go(func() {
			for dir := 2 * loader; dir < dirs; dir += 2 * scaleLoaders {
				s.Do(append(fullDir(s, tops[dir/scaleTopDirs], dir), fullDir(s, tops[dir/scaleTopDirs], dir+1)...)...)
				if made := (dir + 2) * scaleDirFiles; made%(n/20) == 0 {
					fmt.Fprintf(os.Stderr, "%d files after %s\n", made, time.Since(began).Round(time.Second))
				}
			}
		})
	}
	wait.Wait()
	b.ReportMetric(float64(n)/time.Since(began).Seconds(), "loaded/s")
}

// fullDir returns operations that make the directory number dir with its files.
func fullDir(s *harness.MetaSession, parent fs.Ino, dir int) []fs.Op {
	self := s.NewIno()
	ops := []fs.Op{create(parent, fmt.Sprint("dir", dir), self, fs.TypeDir)}
	for file := range scaleDirFiles {
		ino := s.NewIno()
		ops = append(ops, create(self, fmt.Sprint("file", file), ino, fs.TypeRegular),
			&fs.Write{Ino: ino, Extents: []fs.Extent{{Len: uint64(len(scaleData)), Data: []byte(scaleData)}},
				Time: fs.TimeOf(time.Now())})
	}
	return ops
}

func create(parent fs.Ino, name string, ino fs.Ino, kind fs.FileType) *fs.Create {
	return &fs.Create{Parent: parent, Name: name, Ino: ino, Type: kind, Mode: 0o755, Time: fs.TimeOf(time.Now())}
}

// scale is a cluster with many files.
type scale struct {
	b *testing.B
	*harness.Cluster
	mount *harness.Mount
}

// randomDir returns the path of one of the directories that load has made.
func (s *scale) randomDir() string {
	dir := rand.IntN(*scaleFiles / scaleDirFiles)
	return s.mount.Path(fmt.Sprintf("scale%d/dir%d", dir/scaleTopDirs, dir))
}

// each reports how many times a second fn can be called, one call after the other.
func (s *scale) each(what string, n int, fn func(i int) error) {
	s.b.Helper()
	began := time.Now()
	for i := range n {
		if err := fn(i); err != nil {
			s.b.Fatal(err)
		}
	}
	s.b.ReportMetric(float64(n)/time.Since(began).Seconds(), what+"/s")
}

// use works with a sample of the files through the mount.
func (s *scale) use() {
	paths := make([]string, scaleSample)
	for i := range paths {
		paths[i] = filepath.Join(s.randomDir(), fmt.Sprint("new", i))
	}
	s.each("stat", scaleSample, func(int) error {
		_, err := os.Stat(filepath.Join(s.randomDir(), fmt.Sprint("file", rand.IntN(scaleDirFiles))))
		return err
	})
	s.each("list1000", 50, func(int) error {
		list, err := os.ReadDir(s.randomDir())
		if len(list) < scaleDirFiles {
			err = errors.Join(err, fmt.Errorf("a directory has %d files", len(list)))
		}
		return err
	})
	s.each("create", scaleSample, func(i int) error { return os.WriteFile(paths[i], []byte(scaleData), 0o644) })
	s.each("delete", scaleSample, func(i int) error { return os.Remove(paths[i]) })
	s.each("fsync", 200, func(i int) error { return s.write() })
}

// write returns when a new file is durable.
func (s *scale) write() error {
	f, err := os.Create(s.mount.Path(fmt.Sprint("durable", rand.Uint64())))
	if err != nil {
		return err
	}
	_, err = f.WriteString(scaleData)
	return errors.Join(err, f.Sync(), f.Close())
}

// measureSize reports the memory and the disk space that the nodes use, and the memory of the mount.
func (s *scale) measureSize() {
	var anon, file, disk float64
	for _, n := range s.Nodes {
		anon, file = max(anon, s.memory(n.Process, "RssAnon")), max(file, s.memory(n.Process, "RssFile"))
		disk = max(disk, size(s.b, filepath.Join(n.Data, "meta"))/(1<<20))
	}
	s.b.ReportMetric(anon, "node-MiB")
	s.b.ReportMetric(file, "node-mapped-MiB")
	s.b.ReportMetric(s.memory(s.mount.Process, "RssAnon"), "mount-MiB")
	s.b.ReportMetric(disk, "disk-MiB")
}

// memory returns a field of the status of a process, in MiB. Files that are mapped into memory are in
// RssFile, and the kernel can take that memory back at any time.
func (s *scale) memory(p *harness.Process, field string) float64 {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.WorkerPID()))
	if err != nil {
		s.b.Fatal(err)
	}
	found := regexp.MustCompile(field + `:\s+(\d+) kB`).FindSubmatch(status)
	if found == nil {
		s.b.Fatalf("no %s in\n%s", field, status)
	}
	kib, err := strconv.ParseFloat(string(found[1]), 64)
	if err != nil {
		s.b.Fatal(err)
	}
	return kib / 1024
}

// restart measures how long it takes until nodes and the cluster work again.
func (s *scale) restart() {
	for _, what := range []string{"newnode-s", "newnode2-s"} {
		added := s.Add()
		s.until(what, func() { added.Start(); s.caughtUp(added) })
	}
	s.awaitVoters()
	follower := s.Follower()
	follower.Kill()
	s.until("follower-s", func() { follower.Restart(); s.caughtUp(follower) })
	leader := s.Leader()
	s.until("failover-s", func() { leader.Kill(); s.writes() })
	leader.Restart()
	s.caughtUp(leader)
	for _, n := range s.Nodes {
		n.Kill()
	}
	s.until("cluster-s", func() {
		for _, n := range s.Nodes {
			n.Restart()
		}
		s.writes()
	})
}

// awaitVoters waits until all nodes vote.
func (s *scale) awaitVoters() {
	s.b.Helper()
	must.Eventually(s.b, scaleWait, func() error {
		now, err := s.Status()
		if err != nil {
			return err
		}
		if voters, _ := now.Electorate(); voters < len(s.Nodes) {
			return fmt.Errorf("%d of %d nodes vote", voters, len(s.Nodes))
		}
		return nil
	})
}

func (s *scale) until(what string, fn func()) {
	s.b.Helper()
	began := time.Now()
	fn()
	s.b.ReportMetric(time.Since(began).Seconds(), what)
}

// caughtUp waits until a node has applied the whole log.
func (s *scale) caughtUp(n *harness.Node) {
	s.b.Helper()
	must.Eventually(s.b, scaleWait, func() error {
		own, err := s.Status(n)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(own.Nodes, func(x fs.NodeStatus) bool { return string(x.ID) == n.Name && x.Member })
		if !own.Quorum || i < 0 || own.Applied < own.Commit {
			return fmt.Errorf("%s has applied %d of %d entries", n.Name, own.Applied, own.Commit)
		}
		return nil
	})
}

// writes waits until a new file can be made durable.
func (s *scale) writes() {
	s.b.Helper()
	must.Eventually(s.b, scaleWait, s.write)
}
