package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// localDisk is the name of the disk below all others.
const localDisk = "local"

// system is a filesystem to measure.
type system struct {
	name, dir string
	saved     []result // of an earlier measurement; dir is a file then
}

// start starts the systems that need no preparation, and adds the others. stop ends what was started;
// it must be called also after an error.
func start(others []string) (systems []system, stop func() error, err error) {
	var undo []func() error
	stop = func() (err error) {
		for n := len(undo) - 1; n >= 0; n-- {
			err = errors.Join(err, undo[n]())
		}
		return err
	}
	work, err := os.MkdirTemp("bin", "bench-") // on the same disk as the demo
	if err != nil {
		return nil, stop, err
	}
	undo = append(undo, func() error { return os.RemoveAll(work) })
	local, loopback := filepath.Join(work, "local"), filepath.Join(work, "loopback")
	for _, dir := range []string{local, filepath.Join(work, "below"), loopback} {
		if err := os.Mkdir(dir, 0o755); err != nil {
			return nil, stop, err
		}
	}
	if err := command("go", "build", "-o", filepath.Join(work, "serve"),
		"github.com/hanwen/go-fuse/v2/example/loopback"); err != nil {
		return nil, stop, err
	}
	serve := exec.Command(filepath.Join(work, "serve"), "-q", loopback, filepath.Join(work, "below"))
	if err := serve.Start(); err != nil {
		return nil, stop, err
	}
	undo = append(undo, func() error {
		return errors.Join(command("umount", "-l", loopback), serve.Wait())
	})
	if err := awaitMount(loopback); err != nil {
		return nil, stop, err
	}
	if _, err := os.Stat(".demo"); err != nil {
		undo = append(undo, func() error { return command(".ci/demo", "down") })
	}
	if err := command(".ci/demo", "up"); err != nil {
		return nil, stop, err
	}
	systems = []system{{name: "dfs", dir: "mnt"}, {name: "loopback", dir: loopback}, {name: localDisk, dir: local}}
	for _, other := range others {
		name, dir, ok := strings.Cut(other, "=")
		if !ok {
			return nil, stop, fmt.Errorf("%q: want NAME=DIRECTORY or NAME=FILE", other)
		}
		s := system{name: name, dir: dir}
		if info, err := os.Stat(dir); err == nil && !info.IsDir() {
			text, err := os.ReadFile(dir)
			if err == nil {
				s.saved, err = parse(text)
			}
			if err != nil {
				return nil, stop, fmt.Errorf("%s: want what \"dfs bench --json\" printed: %w", dir, err)
			}
		}
		systems = append(systems, s)
	}
	return systems, stop, nil
}

func command(argv ...string) error {
	if out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(argv, " "), err, out)
	}
	return nil
}

func awaitMount(dir string) error {
	for range 100 {
		if mounts, err := os.ReadFile("/proc/self/mounts"); err == nil &&
			strings.Contains(string(mounts), filepath.Base(filepath.Dir(dir))+"/loopback fuse") {
			return nil
		}
		time.Sleep(50 * time.Millisecond)
	}
	return fmt.Errorf("%s is not mounted after 5 s", dir)
}
