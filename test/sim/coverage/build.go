package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"dfs/test/internal/overlay"
)

var (
	watched = []string{"./fs/vfs/...", "./fs/lease", "./fs/lock", "./raftmeta/leader/...", "./raftmeta/leases/...",
		"./raftmeta/reservations/...", "./raftmeta/state/...", "./blob/..."}
	testSupport = []string{"statetest", "blobtest", "memstore", "vfstest", "blobpb"}
)

// build is an overlay in which the watched packages mark the blocks that they reach.
type build struct {
	dir, overlay string
	blocks       []*block // by their ids
	unlinked     []string // watched packages that are no part of the simulation
}

// newBuild writes the overlay into a new directory, which the caller removes.
func newBuild() (b *build, err error) {
	linked, err := goList("-deps", "./test/sim/internal/worker", "./test/sim/internal/realworker")
	if err != nil {
		return nil, err
	}
	packages, err := goList(append([]string{"-f", `{{.ImportPath}} {{join .GoFiles " "}}`}, watched...)...)
	if err != nil {
		return nil, err
	}
	b = &build{}
	files := overlay.Files{}
	for _, line := range packages {
		words := strings.Fields(line)
		pkg := strings.TrimPrefix(words[0], "dfs/")
		switch {
		case slices.Contains(testSupport, path.Base(pkg)):
		case !slices.Contains(linked, words[0]):
			b.unlinked = append(b.unlinked, pkg)
		default:
			for _, name := range words[1:] {
				err = errors.Join(err, b.add(files, path.Join(pkg, name)))
			}
		}
	}
	if err != nil {
		return nil, err
	}
	if b.dir, err = os.MkdirTemp("", "coverage-"); err != nil {
		return nil, err
	}
	b.overlay, err = files.Write(b.dir)
	if err := errors.Join(err, os.Mkdir(filepath.Join(b.dir, "sim"), 0o700)); err != nil {
		return nil, errors.Join(err, os.RemoveAll(b.dir))
	}
	return b, nil
}

func (b *build) add(files overlay.Files, file string) error {
	edited := overlay.Files{}
	var blocks []*block
	err := edited.Edit(file, func(text string) (marked string, err error) {
		blocks, marked, err = mark(file, text, len(b.blocks))
		return marked, err
	})
	if len(blocks) > 0 { // otherwise its import would be unused
		maps.Copy(files, edited)
		b.blocks = append(b.blocks, blocks...)
	}
	return err
}

func goList(args ...string) ([]string, error) {
	cmd := exec.Command("go", append([]string{"list"}, args...)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("list packages: %w", err)
	}
	return strings.Split(strings.TrimSpace(string(out)), "\n"), nil
}

// marks is the content of knob.Reached.
type marks []byte

func (m marks) has(k *block) bool { return m[k.id] != 0 }

// watch returns the blocks that some processes reach. run gets the value of knob.ReachedVariable for them.
func (b *build) watch(run func(path string) error) (marks, error) {
	file := filepath.Join(b.dir, "reached")
	if err := os.WriteFile(file, make([]byte, len(b.blocks)), 0o600); err != nil {
		return nil, err
	}
	if err := run(file); err != nil {
		return nil, err
	}
	return os.ReadFile(file)
}
