package workload

import (
	"context"
	"errors"
	"io/fs"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"dfs/test/bench/internal/testbed"
	"dfs/test/tier"
)

var tiny = Options{Files: 2, LargeMiB: 1, WriterMiB: 1, Shrink: 300}

// localMounts returns a directory that stands for three mounts. damage changes it before the first
// read through a fresh mount.
func localMounts(t *testing.T, damage func(dir string) error) Filesystem {
	dir := t.TempDir()
	once := sync.OnceValue(func() error { return damage(dir) })
	return Filesystem{
		LocalDir: t.TempDir(),
		Mounts:   []string{dir, dir, dir},
		Refresh:  func(context.Context, int) error { return once() },
		Settle:   func(context.Context) error { return nil },
		Usage:    func() (testbed.Usage, error) { return testbed.Usage{}, nil },
		Shape:    testbed.Shape{Nodes: 3, Mounts: 3, LinkMbit: 100},
	}
}

// everyFile returns a damage that changes the data of each file.
func everyFile(change func(data []byte) []byte) func(string) error {
	return func(dir string) error {
		return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return err
			}
			f, err := os.OpenFile(path, os.O_RDWR, 0)
			if err != nil {
				return err
			}
			defer f.Close()
			start := make([]byte, 8) // the file may be large and sparse
			n, _ := f.ReadAt(start, 0)
			if start = change(start[:n]); len(start) < n {
				return f.Truncate(int64(len(start)))
			}
			_, err = f.WriteAt(start, 0)
			return err
		})
	}
}

var (
	flipABit = everyFile(func(start []byte) []byte {
		if len(start) > 0 {
			start[len(start)-1] ^= 1
		}
		return start
	})
	loseData = everyFile(func([]byte) []byte { return nil })
)

// The duration is 0, so each loop runs once.
var checked = []Workload{Handover, Dataset, SharedDirectory, OwnDirectories, Queue, Strided, Segments, Log, Watched, Counter,
	OneWriter, OwnFiles, Parts, Throughput, Costs, FixedTree, FixedAppends, FixedLarge, Syncs, ColdReads, Crowding, Floor,
	LiveCopy, FreshTree, Neighbour}

func TestWorkloads_OnACorrectFilesystem_ReportFigures(t *testing.T) {
	for _, w := range slices.Concat(checked, Bursts) {
		figures, err := w.Run(t.Context(), localMounts(t, func(string) error { return nil }), tiny)
		if err != nil || len(figures) == 0 {
			t.Errorf("%s: %v, %v", w.Name, figures, err)
		}
		for _, f := range figures {
			if math.IsNaN(f.Value) || math.IsInf(f.Value, 0) || f.Value <= 0 && !f.LowerIsBetter {
				t.Errorf("%s: %+v", w.Name, f)
			}
		}
	}
}

func TestWorkloads_NoticeWrongAndLostData(t *testing.T) {
	for name, damage := range map[string]func(string) error{"a flipped bit": flipABit, "lost data": loseData} {
		for _, w := range checked {
			if w.Name == Queue.Name { // it leaves no file to damage
				continue
			}
			figures, err := w.Run(t.Context(), localMounts(t, damage), tiny)
			if !errors.Is(err, ErrWrong) || figures != nil {
				t.Errorf("%s with %s: %v, %v", w.Name, name, figures, err)
			}
		}
	}
}

func TestBursts_NoticeWrongAndLostData(t *testing.T) {
	for name, damage := range map[string]func(string) error{"a flipped bit": flipABit, "lost data": loseData} {
		for _, w := range Bursts {
			on := localMounts(t, damage)
			on.Settle = func(ctx context.Context) error { return on.Refresh(ctx, 0) } // bursts replace no mount
			if figures, err := w.Run(t.Context(), on, tiny); !errors.Is(err, ErrWrong) || figures != nil {
				t.Errorf("%s with %s: %v, %v", w.Name, name, figures, err)
			}
		}
	}
}

func TestQueue_NoticesAJobThatComesBack(t *testing.T) {
	_, err := Queue.Run(t.Context(), localMounts(t, func(dir string) error {
		queues, err := filepath.Glob(filepath.Join(dir, "*", "queue"))
		if err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(queues[0], "0"), nil, 0o644)
	}), tiny)
	if !errors.Is(err, ErrWrong) {
		t.Errorf("got %v", err)
	}
}

func TestLinks_LimitTheMountsOrTheNodes(t *testing.T) {
	for _, c := range []struct {
		nodes, mounts int
		write, read   float64 // links
	}{{9, 1, 1, 1}, {9, 3, 3, 3}, {3, 3, 1, 3}, {12, 12, 4, 12}} {
		j := job{Filesystem: Filesystem{Shape: testbed.Shape{Nodes: c.nodes, LinkMbit: 100}}}
		const link = 12.5e6 / mib
		if write, read := j.writeLimit(c.mounts), j.readLimit(c.mounts); write != c.write*link || read != c.read*link {
			t.Errorf("%+v: %v and %v links", c, write/link, read/link)
		}
	}
}

func TestFio_NoticesAFlippedBit(t *testing.T) {
	tier.Slow.Test(t)
	if _, err := exec.LookPath("fio"); err != nil {
		t.Skip("needs fio")
	}
	if figures, err := Fio.Run(t.Context(), localMounts(t, func(string) error { return nil }), tiny); len(figures) != 3 {
		t.Errorf("without damage: %v, %v", figures, err)
	}
	if figures, err := Fio.Run(t.Context(), localMounts(t, flipABit), tiny); err == nil {
		t.Errorf("got %v", figures)
	}
}
