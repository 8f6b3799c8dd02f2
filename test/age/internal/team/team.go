// Package team does the daily work of a small team in two mounts of one cluster.
//
// Each day has the same amount of work, and the live data stops growing after [KeptDays]. All
// content is a function of its path and its day. So any process can do a day's task, or check the
// result, without a record of earlier days.
package team

import (
	"bytes"
	"errors"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
)

// KeptDays is for how many days the team keeps mail, logs and trees.
const KeptDays = 4

// Day is one day of work. Days are numbered from 0.
type Day struct {
	Number int
	A, B   string // the directories of the two mounts
}

// Task is one kind of work. It has a directory of its name.
type Task struct {
	Name string
	// SyncsMuch says that the task leaves megabytes in small synced writes.
	SyncsMuch bool
	// OnlyMetadata says that the task's files are so small and short-lived that none becomes a blob.
	OnlyMetadata bool
	do           func(Day) error
	check        func(Day) error // of all that is left after the day
}

// Tasks lists the tasks in the order of a day.
var Tasks = []Task{
	{Name: "queue", OnlyMetadata: true, do: runQueue, check: checkQueue},
	{Name: "mail", SyncsMuch: true, do: deliverMail, check: checkMail},
	{Name: "build", do: build, check: checkBuild},
	{Name: "log", do: appendLog, check: checkLogs},
	{Name: "database", SyncsMuch: true, do: overwritePages, check: checkDatabase},
	{Name: "trees", do: replaceTree, check: checkTrees},
}

// Do does a day's task. It returns when the cluster has all changes.
func (t Task) Do(d Day) error {
	d = d.in(t.Name)
	if err := os.MkdirAll(d.A, 0o755); err != nil {
		return err
	}
	if err := t.do(d); err != nil {
		return err
	}
	return errors.Join(syncDir(d.A), syncDir(d.B))
}

// Check compares the names and the content in mount B with what the task has left after the day.
func (t Task) Check(d Day) error { return t.check(d.in(t.Name)) }

func (d Day) in(dir string) Day {
	return Day{d.Number, filepath.Join(d.A, dir), filepath.Join(d.B, dir)}
}

// kept returns the numbers of the days whose files exist after this one.
func (d Day) kept() (days []int) {
	for n := max(0, d.Number-KeptDays+1); n <= d.Number; n++ {
		days = append(days, n)
	}
	return days
}

// content returns the bytes of a name on a day. They cannot be compressed.
func content(name string, day, size int) []byte {
	h := fnv.New128a()
	fmt.Fprint(h, name, "/", day)
	var seed [32]byte
	h.Sum(seed[:0])
	b := make([]byte, size)
	_, _ = rand.NewChaCha8(seed).Read(b) // it never fails
	return b
}

// files has the content of the files in a directory, by their names.
type files map[string][]byte

// compare returns an error unless a directory has exactly these files.
func (want files) compare(dir string) error {
	var names []string
	for name, data := range want {
		names = append(names, name)
		if err := compareFile(filepath.Join(dir, name), data); err != nil {
			return err
		}
	}
	return compareNames(dir, names)
}

func compareFile(path string, want []byte) error {
	got, err := os.ReadFile(path)
	if err == nil && !bytes.Equal(got, want) {
		err = fmt.Errorf("%s has wrong content: %d bytes, and %d were written", path, len(got), len(want))
	}
	return err
}

func compareNames(dir string, want []string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	var got []string
	for _, e := range entries {
		got = append(got, e.Name())
	}
	if slices.Sort(want); !slices.Equal(got, want) {
		return fmt.Errorf("%s has %d names, and should have %d: %.200q", dir, len(got), len(want), fmt.Sprint(got))
	}
	return nil
}

// withFile opens a file, calls fn, and closes the file.
func withFile(path string, flags int, fn func(*os.File) error) error {
	f, err := os.OpenFile(path, flags, 0o644)
	if err != nil {
		return err
	}
	return errors.Join(fn(f), f.Close())
}

func syncDir(dir string) error { return withFile(dir, os.O_RDONLY, (*os.File).Sync) }

func writeSynced(f *os.File, data []byte) error {
	if _, err := f.Write(data); err != nil {
		return err
	}
	return f.Sync()
}
