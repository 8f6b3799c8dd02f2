package workload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// In these workloads, one mount writes files, and another one that has never seen them uses them. The
// writer stays mounted, so it may still hold leases or locks.
var (
	// Handover lists, reads and removes a source tree with find(1).
	Handover = Workload{Name: "handover", Program: "find", run: (*job).handover}
	// Dataset reads files in random order with several threads, as the training of a model does.
	Dataset = Workload{Name: "dataset", run: (*job).dataset}
)

type sourceFile struct {
	name string
	data []byte
}

// sourceTree returns a part of Go's library: about 3,000 files with 34 MB, in 190 directories.
var sourceTree = sync.OnceValues(func() (files []sourceFile, err error) {
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return nil, fmt.Errorf("go env GOROOT: %w", err)
	}
	source := os.DirFS(filepath.Join(strings.TrimSpace(string(root)), "src"))
	for _, top := range []string{"net", "crypto", "os", "runtime"} {
		err = errors.Join(err, fs.WalkDir(source, top, func(name string, entry fs.DirEntry, err error) error {
			if err != nil || !entry.Type().IsRegular() {
				return err
			}
			data, err := fs.ReadFile(source, name)
			files = append(files, sourceFile{name, data})
			return err
		}))
	}
	return files, err
})

func (j *job) handover(ctx context.Context) error {
	files, err := sourceTree()
	if err != nil {
		return err
	}
	files = files[:max(len(files)/j.Shrink, 1)]
	if err := j.prepare(ctx, files, 1); err != nil {
		return err
	}
	for _, step := range []struct {
		name  string
		args  []string
		check func(files []sourceFile, stdout, stderr []byte) error
	}{
		{"list another mount's tree", []string{"-type", "f", "-printf", `%P %s\n`}, checkListing},
		{"read another mount's tree", []string{"-type", "f", "-fprintf", "/dev/stderr", `%P\n`, "-exec", "cat", "{}", "+"}, checkConcatenation},
		{"remove another mount's tree", []string{"-mindepth", "1", "-delete"}, func([]sourceFile, []byte, []byte) error {
			return j.checkEntries(ctx, map[string]int{"": 0})
		}},
	} {
		var stdout, stderr bytes.Buffer
		find := exec.CommandContext(ctx, "find", append([]string{j.path(1, "")}, step.args...)...)
		find.Stdout, find.Stderr = &stdout, &stderr
		began := time.Now()
		if err := find.Run(); err != nil {
			return fmt.Errorf("%s: find: %w: %s", step.name, err, stderr.Bytes()[max(0, stderr.Len()-500):])
		}
		j.report(step.name, float64(len(files))/time.Since(began).Seconds(), "files/s")
		if err := step.check(files, stdout.Bytes(), stderr.Bytes()); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
	}
	return nil
}

// prepare writes files through the first mount, and refreshes the second one.
func (j *job) prepare(ctx context.Context, files []sourceFile, threads int) error {
	dirs := map[string]func() error{}
	for _, f := range files {
		dir := filepath.Dir(f.name)
		dirs[dir] = sync.OnceValue(func() error { return os.MkdirAll(j.path(0, dir), 0o755) })
	}
	_, err := timeItems(ctx, j.writers(threads), len(files), func(i int) error {
		f := files[i]
		return errors.Join(dirs[filepath.Dir(f.name)](), os.WriteFile(j.path(0, f.name), f.data, 0o644))
	})
	if err != nil {
		return err
	}
	return errors.Join(j.commit(ctx), j.Refresh(ctx, 1))
}

func checkListing(files []sourceFile, listing, _ []byte) error {
	var want []string
	for _, f := range files {
		want = append(want, fmt.Sprintln(f.name, len(f.data)))
	}
	slices.Sort(want)
	if !slices.Equal(slices.Sorted(strings.Lines(string(listing))), want) {
		return fmt.Errorf("%w: other names or sizes than were written", ErrWrong)
	}
	return nil
}

// checkConcatenation checks that data has the contents of all files, in the order of the names.
func checkConcatenation(files []sourceFile, data, names []byte) error {
	unread := map[string][]byte{}
	for _, f := range files {
		unread[f.name+"\n"] = f.data
	}
	for name := range strings.Lines(string(names)) {
		want, known := unread[name]
		rest, same := bytes.CutPrefix(data, want)
		if !known || !same {
			return fmt.Errorf("%w: %s has other bytes than were written", ErrWrong, strings.TrimSpace(name))
		}
		data = rest
		delete(unread, name)
	}
	return errors.Join(wrong("unread files", len(unread), 0), wrong("surplus bytes", len(data), 0))
}

const (
	datasetFiles     = 3000
	datasetDirs      = 30
	datasetFileBytes = 110_000
	datasetThreads   = 8
)

func (j *job) dataset(ctx context.Context) error {
	files := make([]sourceFile, max(datasetFiles/j.Shrink, 1))
	for i := range files {
		files[i] = sourceFile{fmt.Sprintf("%d/%d", i%datasetDirs, i), content(0, i, datasetFileBytes)}
	}
	if err := j.prepare(ctx, files, datasetThreads); err != nil {
		return err
	}
	order := rand.New(rand.NewPCG(1, 1)).Perm(len(files))
	before, err := j.received(1)
	if err != nil {
		return err
	}
	seconds, err := timeItems(ctx, datasetThreads, len(files), func(i int) error {
		f := files[order[i]]
		return checkFile(j.path(1, f.name), f.data)
	})
	if err != nil {
		return err
	}
	j.report("read a dataset in random order", float64(len(files))/seconds, "files/s")
	after, err := j.received(1)
	if after > before {
		j.reportCost("dataset: bytes moved for each byte read", float64(after-before)/float64(len(files)*datasetFileBytes), "")
	}
	return err
}

// received returns 0 if the filesystem's traffic cannot be counted.
func (j *job) received(mount int) (uint64, error) {
	if j.Received == nil {
		return 0, nil
	}
	return j.Received(mount)
}
