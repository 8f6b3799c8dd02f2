package coherence

import (
	"bytes"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/test/dice"
	"dfs/test/harness"
	"dfs/test/must"
)

// The kernel ignores the answer to the GETATTR before a read(2) if the inode changes meanwhile. If the
// mount does not raise the kernel's size itself, the read ends at the old size.
func TestReadDuringALocalChange_SeesTheWriteOfAnotherMount(t *testing.T) {
	harness.Parallel(t)
	c := harness.StartCluster(t, 3)
	a, b := c.Mount(), c.Mount()
	for name, change := range map[string]func(fd int) error{
		"write":     func(fd int) error { return writeWord(fd, 0) },
		"fallocate": func(fd int) error { return unix.Fallocate(fd, 0, 0, resizedTo) },
		"chmod":     func(fd int) error { return unix.Fchmod(fd, 0o644) },
	} {
		t.Run(name, func(t *testing.T) {
			race := readRace{resizeRace: resizeRace{t: t}, change: change}
			race.remote, race.local = race.open(filepath.Join(a.Dir, name)), race.open(filepath.Join(b.Dir, name))
			var err error
			race.reader, err = unix.Open(filepath.Join(b.Dir, name), unix.O_RDONLY|unix.O_CLOEXEC, 0)
			must.Succeed(race.t, err)
			defer unix.Close(race.reader)
			for round := range 150 {
				race.run(round)
			}
		})
	}
}

// readRace also has a descriptor that reads through the page cache of the local mount.
type readRace struct {
	resizeRace
	reader int
	change func(fd int) error // changes no byte, and not the size
}

// run extends the file on the remote mount, and then reads it on the local one during the change.
func (r readRace) run(round int) {
	want := append(make([]byte, resizedTo), "extended"...)
	extend := func() error {
		_, err := unix.Pwrite(r.remote, want[resizedTo:], resizedTo)
		return err
	}
	must.Succeed(r.t, unix.Ftruncate(r.local, 0))
	must.Succeed(r.t, writeWord(r.local, 0))
	r.read() // now the kernel has a size of 8 bytes, and a page
	must.Succeed(r.t, extend())
	if round%2 == 0 { // the mount has unflushed data, and the kernel still has the old size
		must.Succeed(r.t, writeWord(r.local, 0))
	}
	// The second write takes the lease away, so that the change and the read wait for it together.
	written, changed := soon(extend), soon(func() error { return r.change(r.local) })
	time.Sleep(dice.N(2 * time.Millisecond))
	for done := false; !done; time.Sleep(dice.N(200 * time.Microsecond)) {
		done = len(changed) > 0
		if got := r.read(); !bytes.Equal(got, want) {
			r.t.Errorf("round %d: read %q, want %q", round, got, want)
			break
		}
	}
	must.Succeed(r.t, <-changed)
	must.Succeed(r.t, <-written)
}

func (r readRace) read() []byte {
	buf := make([]byte, 2*resizedTo)
	n, err := unix.Pread(r.reader, buf, 0)
	must.Succeed(r.t, err)
	return buf[:n]
}
