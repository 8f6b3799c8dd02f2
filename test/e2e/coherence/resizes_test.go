package coherence

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/test/dice"
	"dfs/test/harness"
	"dfs/test/must"
)

// While a call extends a file, Linux 7.3 limits the size that stat(2) reports to the one that the
// kernel had before. If the mount does not raise that size first, one of ten rounds fails.
func TestStatAtTheStartOfAResize_SeesTheWriteOfAnotherMount(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3)
	a, b := c.Mount(), c.Mount()
	for name, resize := range map[string]func(fd int) error{
		"ftruncate": func(fd int) error { return unix.Ftruncate(fd, resizedTo) },
		"fallocate": func(fd int) error { return unix.Fallocate(fd, 0, 0, resizedTo) },
	} {
		t.Run(name, func(t *testing.T) {
			race := resizeRace{t: t, resize: resize}
			race.remote, race.local = race.open(filepath.Join(a.Dir, name)), race.open(filepath.Join(b.Dir, name))
			wrong := 0
			for range 200 {
				must.Succeed(t, unix.Ftruncate(race.local, 0))
				if race.smallestSize() < resizedTo {
					wrong++
				}
			}
			if wrong > 0 {
				t.Errorf("in %d of 200 rounds, stat has reported less than %d bytes", wrong, resizedTo)
			}
		})
	}
}

// The same holds for files that an earlier process of the mount has opened. Without the raise, half of
// them fail.
func TestStatAtTheStartOfAResize_SeesThatWriteAfterATakeover(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3)
	a := c.Mount()
	for name, takeOver := range map[string]func(*harness.Mount) error{
		"upgrades": func(m *harness.Mount) error { return errors.Join(m.Upgrade(), m.Upgrade()) },
		"crash":    func(m *harness.Mount) error { m.KillWorker(); return nil },
	} {
		b := c.Mount()
		t.Run(name, func(t *testing.T) {
			races := make([]resizeRace, 30)
			for i := range races {
				race, file := &races[i], fmt.Sprint(name, i)
				race.t, race.resize = t, func(fd int) error { return unix.Ftruncate(fd, resizedTo) }
				race.remote, race.local = race.open(a.Path(file)), race.open(b.Path(file))
			}
			must.Succeed(t, takeOver(b))
			wrong := 0
			for _, race := range races {
				if race.smallestSize() < resizedTo {
					wrong++
				}
			}
			if wrong > 0 {
				t.Errorf("for %d of %d files, stat has reported less than %d bytes", wrong, len(races), resizedTo)
			}
		})
	}
}

// resizedTo lies between the size that the kernel has and the true one, bytes.
const resizedTo = 40

// resizeRace has the descriptors of one file on two mounts.
type resizeRace struct {
	t             *testing.T
	local, remote int
	resize        func(fd int) error
}

// smallestSize extends the empty file on the remote mount. Then it resizes the file on the local one,
// and returns the smallest size that fstat(2) reports there meanwhile.
func (r resizeRace) smallestSize() int64 {
	must.Succeed(r.t, writeWord(r.remote, resizedTo))
	must.Succeed(r.t, writeWord(r.local, 0)) // now the kernel has a size of 8 bytes
	// The second write takes the lease away, so that the resize and fstat wait for it together.
	written := soon(func() error { return writeWord(r.remote, resizedTo) })
	resized := soon(func() error { return r.resize(r.local) })
	time.Sleep(dice.N(2 * time.Millisecond))
	smallest := r.size()
	for len(resized) == 0 {
		time.Sleep(dice.N(200 * time.Microsecond))
		smallest = min(smallest, r.size())
	}
	must.Succeed(r.t, <-resized)
	must.Succeed(r.t, <-written)
	return smallest
}

func (r resizeRace) open(path string) int {
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_CREAT|unix.O_CLOEXEC, 0o644)
	must.Succeed(r.t, err)
	r.t.Cleanup(func() { unix.Close(fd) })
	return fd
}

func (r resizeRace) size() int64 {
	var st unix.Stat_t
	must.Succeed(r.t, unix.Fstat(r.local, &st))
	return st.Size
}

func writeWord(fd int, off int64) error {
	_, err := unix.Pwrite(fd, make([]byte, 8), off)
	return err
}

// soon calls fn in the background, at a random moment within a millisecond.
func soon(fn func() error) <-chan error {
	result := make(chan error, 1)
	time.AfterFunc(dice.N(time.Millisecond), func() { result <- fn() })
	return result
}
