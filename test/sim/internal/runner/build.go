// Package runner builds the simulation, runs seeds on all processors, and shrinks failures.
package runner

import (
	"errors"
	"fmt"
	"go/version"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"

	"dfs/test/internal/overlay"
	"dfs/test/sim/internal/seeded"
)

// Program is the built simulation, in a directory that also takes the files of its runs.
type Program struct {
	dir, planted string
	building     sync.Mutex // guards the build of the real worker
}

// Build compiles the simulation into an empty directory, which the caller removes. planted is a file
// for "go build -overlay" with changes of the product, or empty.
func Build(dir, planted string) (*Program, error) {
	installed, err := findGo()
	if err != nil {
		return nil, err
	}
	// Go allows no overlay in the module cache, where a downloaded toolchain lies.
	goroot := filepath.Join(dir, "go")
	if err := os.Symlink(installed, goroot); err != nil {
		return nil, err
	}
	changes, err := writeOverlay(dir, goroot, planted)
	if err != nil {
		return nil, fmt.Errorf("write the overlay: %w", err)
	}
	p := &Program{dir: dir, planted: planted}
	cmd := exec.Command(filepath.Join(goroot, "bin", "go"), "build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w",
		"-gcflags=all=-dwarf=false", "-tags", seeded.Tag, "-overlay", changes, "-o", p.path(), "dfs/test/sim/internal/worker")
	cmd.Env = append(os.Environ(), "GOROOT="+goroot, "GOTOOLCHAIN=local", "CGO_ENABLED=0", "GOGC=off", "GOMEMLIMIT=768MiB")
	if out, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build the simulation: %w\n%s", err, out)
	}
	return p, nil
}

// BuildOnce is Build for several processes that follow each other. The program lies beside planted.
func BuildOnce(planted string) (*Program, error) {
	p := &Program{dir: filepath.Join(filepath.Dir(planted), "simulation"), planted: planted}
	if _, err := os.Stat(p.path()); err == nil {
		return p, nil
	}
	if err := errors.Join(os.RemoveAll(p.dir), os.Mkdir(p.dir, 0o700)); err != nil {
		return nil, err
	}
	return Build(p.dir, planted)
}

// ErrNoToolchain means that the simulation does not know the installed Go, and could not download its own.
var ErrNoToolchain = errors.New("the simulation needs " + seeded.Toolchain + ", which cannot be downloaded")

// findGo returns the root of a Go installation that the overlay fits.
func findGo() (string, error) {
	cmd := exec.Command("go", "env", "GOROOT", "GOVERSION")
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("find Go: %w", err)
	}
	root, installed, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	if _, err := seeded.Overlay(root); err == nil && version.Lang(installed) == version.Lang(seeded.Toolchain) {
		return root, nil
	}
	var said strings.Builder
	cmd = exec.Command("go", "env", "GOROOT")
	cmd.Env, cmd.Stderr = append(os.Environ(), "GOTOOLCHAIN="+seeded.Toolchain, "GOROOT="), &said
	if out, err = cmd.Output(); err != nil {
		return "", fmt.Errorf("%w: %w\n%s", ErrNoToolchain, err, &said)
	}
	return strings.TrimSpace(string(out)), nil
}

func (p *Program) path() string { return filepath.Join(p.dir, "worker") }

// realPath returns the worker for the workouts in real time. It is built at its first use, because
// most tests need none.
func (p *Program) realPath() (string, error) {
	p.building.Lock()
	defer p.building.Unlock()
	path := filepath.Join(p.dir, "realworker")
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	cmd := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s -w", "-overlay", p.planted, "-o", path,
		"dfs/test/sim/internal/realworker")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the workouts: %w\n%s", err, out)
	}
	return path, nil
}

func writeOverlay(dir, goroot, planted string) (string, error) {
	files, err := seeded.Overlay(goroot)
	if err != nil {
		return "", err
	}
	if planted != "" {
		faulty, err := overlay.Read(planted)
		if err != nil {
			return "", err
		}
		maps.Copy(files, faulty)
	}
	if err := seeded.OpenLimits(files); err != nil {
		return "", err
	}
	return files.Write(dir)
}
