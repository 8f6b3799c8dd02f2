package dirbench

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"dfs/cmd/internal/localfs"
)

// The workloads in this file run real programs. They measure nothing if the program is missing.

func isInstalled(program string) bool {
	_, err := exec.LookPath(program)
	return err == nil
}

func runGit(dir string, commands ...string) error {
	const git = "git -c user.name=x -c user.email=x@example.com -c gc.auto=0 "
	for _, command := range commands {
		if err := run(dir, strings.Fields(git+command)...); err != nil {
			return err
		}
	}
	return nil
}

// git measures what programmers wait for.
func (b *bench) git() error {
	if !isInstalled("git") {
		return nil
	}
	repo := filepath.Join(b.dir, "repo")
	measure := func(name, dir string, commands ...string) error {
		return b.once(name, "files/s", float64(b.Files), func() error { return runGit(dir, commands...) })
	}
	if err := b.unpack(repo); err != nil {
		return err
	}
	if err := measure("init, add, commit", repo, "init -q", "add .", "commit -qm all"); err != nil {
		return err
	}
	if err := measure("clone", b.dir, "clone -q --no-hardlinks repo clone"); err != nil {
		return err
	}
	if err := runGit(repo, "rm -rq .", "commit -qm none"); err != nil {
		return err
	}
	return measure("checkout", repo, "checkout -q HEAD^")
}

// sqlite measures durable transactions that insert one row each, in both of SQLite's journal modes.
func (b *bench) sqlite() error {
	if !isInstalled("sqlite3") {
		return nil
	}
	n := max(b.Files/2, 1)
	for _, mode := range []string{"DELETE", "WAL"} {
		script := fmt.Sprintf("PRAGMA journal_mode=%s; PRAGMA synchronous=FULL; CREATE TABLE t(v);\n%s",
			mode, strings.Repeat("INSERT INTO t VALUES(randomblob(100));\n", n))
		if err := os.WriteFile(filepath.Join(b.dir, "script.sql"), []byte(script), 0o644); err != nil {
			return err
		}
		err := b.once("SQLite, journal "+mode, "ops/s", float64(n), func() error {
			return run(b.dir, "sqlite3", "-bail", mode+".db", ".read script.sql")
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// build measures the Go compiler on small packages. Its cache and temporary files are in the directory.
func (b *bench) build() error {
	if !isInstalled("go") {
		return nil
	}
	dir, err := localfs.Abs(b.dir)
	if err != nil {
		return err
	}
	module, n := filepath.Join(dir, "module"), max(b.Files/20, 1)
	if err := writeModule(module, n); err != nil {
		return err
	}
	return b.once("go build", "pkgs/s", float64(n), func() error {
		return run(module, "env", "GOWORK=off", "GOFLAGS=", "GOCACHE="+filepath.Join(dir, "cache"), "GOTMPDIR="+dir,
			"go", "build", "./...")
	})
}

// writeModule writes a Go module whose packages have 100 functions each.
func writeModule(module string, packages int) error {
	source := []byte("package p\n")
	for i := range 100 {
		source = fmt.Appendf(source, "func F%d(list []int) (sum int) { for _, n := range list { sum += n * %[1]d "+
			"}; return }\n", i)
	}
	for i := range packages {
		dir := filepath.Join(module, fmt.Sprint("p", i))
		if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, "p.go"), source, 0o644)); err != nil {
			return err
		}
	}
	return os.WriteFile(filepath.Join(module, "go.mod"), []byte("module bench\n"), 0o644)
}
