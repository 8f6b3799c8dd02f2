// Package runner builds the simulation, runs seeds on all processors, and shrinks failures.
package runner

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"dfs/test/sim/internal/seeded"
)

// Program is the built simulation, in a directory that also takes the files of its runs.
type Program struct{ dir string }

// Build compiles the simulation into an empty directory, which the caller removes. planted is a file
// for "go build -overlay" with changes of the product, or empty.
func Build(dir, planted string) (*Program, error) {
	out, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return nil, fmt.Errorf("find Go: %w", err)
	}
	// Go allows no overlay in the module cache, where a downloaded toolchain lies.
	goroot := filepath.Join(dir, "go")
	if err := os.Symlink(strings.TrimSpace(string(out)), goroot); err != nil {
		return nil, err
	}
	overlay, err := writeOverlay(dir, goroot, planted)
	if err != nil {
		return nil, fmt.Errorf("write the overlay: %w", err)
	}
	p := &Program{dir}
	cmd := exec.Command(filepath.Join(goroot, "bin", "go"), "build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w",
		"-tags", seeded.Tag, "-overlay", overlay, "-o", p.path(), "dfs/test/sim/internal/worker")
	cmd.Env = append(os.Environ(), "GOROOT="+goroot, "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build the simulation: %w\n%s", err, out)
	}
	return p, nil
}

func (p *Program) path() string { return filepath.Join(p.dir, "worker") }

func writeOverlay(dir, goroot, planted string) (string, error) {
	overlay := struct{ Replace map[string]string }{map[string]string{}}
	if planted != "" {
		text, err := os.ReadFile(planted)
		if err := errors.Join(err, json.Unmarshal(text, &overlay)); err != nil {
			return "", err
		}
	}
	files, err := seeded.Overlay(goroot)
	if err != nil {
		return "", err
	}
	for path, text := range files {
		overlay.Replace[path] = filepath.Join(dir, fmt.Sprint(len(overlay.Replace), ".go"))
		if err := os.WriteFile(overlay.Replace[path], []byte(text), 0o600); err != nil {
			return "", err
		}
	}
	path := filepath.Join(dir, "overlay.json")
	text, err := json.Marshal(overlay)
	return path, errors.Join(err, os.WriteFile(path, text, 0o600))
}
