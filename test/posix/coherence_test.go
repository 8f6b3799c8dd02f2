package posix

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"dfs/test/must"
)

// two starts two mounts of the same filesystem.
func two(t *testing.T) (a, b string) {
	t.Helper()
	r := start(t, 2, options{})
	return r.opts.Dirs[0], r.opts.Dirs[1]
}

func TestOtherMount_SeesEachChangeAtItsNextCall(t *testing.T) {
	a, b := two(t)
	// Look first, so that the kernel caches something that will be wrong.
	want(t, "stat", stat(b+"/f"), unix.ENOENT)
	must.Succeed(t, os.WriteFile(a+"/f", []byte("one"), 0o600))
	wantContent(t, b+"/f", []byte("one"))

	must.Succeed(t, os.Chmod(a+"/f", 0o640))
	if st := lstat(t, b+"/f"); st.Mode&0o777 != 0o640 {
		t.Errorf("mode %o", st.Mode)
	}
	must.Succeed(t, os.WriteFile(a+"/f", []byte("two and more"), 0o600))
	wantContent(t, b+"/f", []byte("two and more"))
	must.Succeed(t, os.Truncate(b+"/f", 3))
	wantContent(t, a+"/f", []byte("two"))
	must.Succeed(t, os.Rename(a+"/f", a+"/g"))
	want(t, "stat of the old name", stat(b+"/f"), unix.ENOENT)
	wantContent(t, b+"/g", []byte("two"))
	must.Succeed(t, os.Remove(b+"/g"))
	want(t, "stat of the removed", stat(a+"/g"), unix.ENOENT)
	must.Succeed(t, unix.Mkdir(a+"/d", 0o755))
	want(t, "mkdir of what the other made", unix.Mkdir(b+"/d", 0o755), unix.EEXIST)
}

// A mount's kernel may process the answer to a creation or a change only after another mount has
// changed the file again. The old attributes must not stay.
func TestOtherMount_ChangesAFileWhileItIsCreated(t *testing.T) {
	a, b := two(t)
	for i := range rounds(100) {
		name := fmt.Sprint("/", i)
		var all sync.WaitGroup
		all.Go(func() {
			for os.Chmod(b+name, 0o611) != nil {
			}
		})
		f, err := os.OpenFile(a+name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
		must.Succeed(t, err)
		if i%2 == 0 { // the answer to a change, not to the creation
			must.Succeed(t, unix.Utimes(a+name, make([]unix.Timeval, 2)))
		}
		all.Wait()
		if st := lstat(t, a+name); st.Mode&0o777 != 0o611 {
			t.Fatalf("file %d: the mode is still %o", i, st.Mode&0o777)
		}
		must.Succeed(t, f.Close())
	}
}

func TestOtherMount_SeesDataThroughAFileThatIsOpen(t *testing.T) {
	a, b := two(t)
	must.Succeed(t, os.WriteFile(a+"/f", []byte("old content"), 0o644))
	f, err := os.Open(b + "/f")
	must.Succeed(t, err)
	defer f.Close()
	got := make([]byte, 100)
	n, err := f.ReadAt(got, 0)
	if err != io.EOF || string(got[:n]) != "old content" {
		t.Fatalf("%q, %v", got[:n], err)
	}
	w, err := os.OpenFile(a+"/f", os.O_RDWR, 0)
	must.Succeed(t, err)
	_, err = w.WriteAt([]byte("new"), 0) // the same size
	must.Succeed(t, err)
	must.Succeed(t, w.Close())
	n, err = f.ReadAt(got, 0)
	if err != io.EOF || string(got[:n]) != "new content" {
		t.Errorf("read %q, %v", got[:n], err)
	}
	must.Succeed(t, os.Truncate(a+"/f", 3))
	n, err = f.ReadAt(got, 0)
	if err != io.EOF || string(got[:n]) != "new" {
		t.Errorf("read %q, %v after truncation", got[:n], err)
	}
	if end, err := f.Seek(0, io.SeekEnd); end != 3 || err != nil {
		t.Errorf("the end is at %d, %v", end, err)
	}
}

func TestOtherMount_SeesChangeThatKeptTheTimes(t *testing.T) {
	a, b := two(t)
	must.Succeed(t, os.WriteFile(a+"/f", bytes.Repeat([]byte("a"), 5000), 0o644))
	stamp := time.Unix(1e9, 0)
	must.Succeed(t, os.Chtimes(a+"/f", stamp, stamp))
	wantContent(t, b+"/f", bytes.Repeat([]byte("a"), 5000))
	// This is what rsync --inplace --times does: the size and the mtime stay the same.
	must.Succeed(t, os.WriteFile(a+"/f", bytes.Repeat([]byte("b"), 5000), 0o644))
	must.Succeed(t, os.Chtimes(a+"/f", stamp, stamp))
	wantContent(t, b+"/f", bytes.Repeat([]byte("b"), 5000))
}

func TestCreateExclusive_OnTwoMountsHasOneWinner(t *testing.T) {
	a, b := two(t)
	for i := range 50 {
		var wins [2]error
		var all sync.WaitGroup
		for m, dir := range []string{a, b} {
			all.Go(func() {
				f, err := os.OpenFile(fmt.Sprint(dir, "/", i), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
				if wins[m] = err; err == nil {
					f.Close()
				}
			})
		}
		all.Wait()
		if (wins[0] == nil) == (wins[1] == nil) {
			t.Fatalf("file %d: %v and %v", i, wins[0], wins[1])
		}
	}
}

func TestCreate_OnTwoMountsOpensOneFile(t *testing.T) {
	a, b := two(t)
	for i := range 50 {
		var all sync.WaitGroup
		for m, dir := range []string{a, b} {
			all.Go(func() {
				f, err := os.OpenFile(fmt.Sprint(dir, "/", i), os.O_CREATE|os.O_WRONLY, 0o644)
				if err != nil {
					t.Errorf("file %d: %v", i, err)
					return
				}
				defer f.Close()
				if _, err := f.WriteAt([]byte{byte('a' + m)}, int64(m)); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		wantContent(t, fmt.Sprint(a, "/", i), []byte("ab"))
	}
}

func TestReplacingByRename_NeverShowsAGap(t *testing.T) {
	a, b := two(t)
	old, now := bytes.Repeat([]byte("o"), 9000), bytes.Repeat([]byte("n"), 9000)
	must.Succeed(t, os.WriteFile(a+"/f", old, 0o644))
	stop := make(chan struct{})
	var writer sync.WaitGroup
	writer.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-stop:
				return
			default:
			}
			data := now
			if i%2 == 0 {
				data = old
			}
			if err := os.WriteFile(a+"/tmp", data, 0o644); err != nil {
				t.Error(err)
				return
			}
			if err := os.Rename(a+"/tmp", a+"/f"); err != nil {
				t.Error(err)
				return
			}
		}
	})
	for range rounds(300) {
		got, err := os.ReadFile(b + "/f")
		if err != nil {
			t.Error(err)
			break
		}
		if !bytes.Equal(got, old) && !bytes.Equal(got, now) {
			t.Errorf("a mixture of %d bytes", len(got))
			break
		}
	}
	close(stop)
	writer.Wait()
}

func TestOtherMount_SeesChangeThatKeptTheTimes_ThroughAnOpenFile(t *testing.T) {
	a, b := two(t)
	must.Succeed(t, os.WriteFile(a+"/f", bytes.Repeat([]byte("a"), 5000), 0o644))
	stamp := time.Unix(1e9, 0)
	must.Succeed(t, os.Chtimes(a+"/f", stamp, stamp))
	f, err := os.Open(b + "/f")
	must.Succeed(t, err)
	defer f.Close()
	m, err := unix.Mmap(int(f.Fd()), 0, 5000, unix.PROT_READ, unix.MAP_SHARED)
	must.Succeed(t, err)
	defer unix.Munmap(m)
	got := make([]byte, 5000)
	for i, c := range []byte("abcd") {
		must.Succeed(t, os.WriteFile(a+"/f", bytes.Repeat([]byte{c}, 5000), 0o644))
		must.Succeed(t, os.Chtimes(a+"/f", stamp, stamp))
		if i == 2 { // a change of its own in between, of which the kernel thinks less
			later := unix.Timeval{Sec: stamp.Unix() + 3600}
			must.Succeed(t, unix.Futimes(int(f.Fd()), []unix.Timeval{later, later})) // by descriptor: nothing is looked up first
		}
		_, err := f.ReadAt(got, 0)
		must.Succeed(t, err)
		if wanted := bytes.Repeat([]byte{c}, 5000); !bytes.Equal(got, wanted) || !bytes.Equal(m, wanted) {
			t.Errorf("read %q…, mapped %q…, want %q…", got[:3], m[:3], wanted[:3])
		}
	}
}

func TestAppendAfterAnotherMounts_LeavesNoWrongBytesInTheCache(t *testing.T) {
	a, b := two(t)
	must.Succeed(t, os.WriteFile(a+"/f", []byte("aaa"), 0o644))
	log, err := os.OpenFile(a+"/f", os.O_APPEND|os.O_RDWR, 0)
	must.Succeed(t, err)
	defer log.Close()
	f, err := os.Open(a + "/f")
	must.Succeed(t, err)
	defer f.Close()
	m, err := unix.Mmap(int(f.Fd()), 0, 9, unix.PROT_READ, unix.MAP_SHARED)
	must.Succeed(t, err)
	defer unix.Munmap(m)
	if string(m[:3]) != "aaa" { // brings the page in
		t.Fatalf("mapped %q", m)
	}
	other, err := os.OpenFile(b+"/f", os.O_APPEND|os.O_WRONLY, 0)
	must.Succeed(t, err)
	_, err = other.WriteString("bbb")
	must.Succeed(t, err)
	must.Succeed(t, other.Close())
	_, err = log.WriteString("ccc") // the kernel thinks that this goes to offset 3
	must.Succeed(t, err)
	if string(m) != "aaabbbccc" {
		t.Errorf("mapped %q", m)
	}
	wantContent(t, a+"/f", []byte("aaabbbccc"))
}

func TestDirectRead_SeesAnotherMountsChange(t *testing.T) {
	a, b := two(t)
	must.Succeed(t, os.WriteFile(a+"/f", bytes.Repeat([]byte("a"), 8192), 0o644))
	page, err := unix.Mmap(-1, 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	must.Succeed(t, err)
	defer unix.Munmap(page)
	for _, flags := range []int{unix.O_RDONLY | unix.O_DIRECT, unix.O_RDWR | unix.O_APPEND} {
		fd, err := unix.Open(b+"/f", flags, 0)
		must.Succeed(t, err)
		for _, c := range []byte("xy") {
			must.Succeed(t, os.WriteFile(a+"/f", bytes.Repeat([]byte{c}, 8192), 0o644))
			if n, err := unix.Pread(fd, page, 4096); n != 4096 || err != nil || page[0] != c {
				t.Errorf("flags %#x: %d bytes, %v, %q, want %q", flags, n, err, page[0], c)
			}
		}
		must.Succeed(t, unix.Close(fd))
	}
}

// If one mount writes all the time, the other one gets no lease, and its kernel must not keep the
// pages of its mapping for ever.
func TestMapping_OfAFileThatAnotherMountWritesAllTheTimeShowsTheLastWrite(t *testing.T) {
	a, b := two(t)
	must.Succeed(t, os.WriteFile(a+"/f", make([]byte, 4096), 0o644))
	w, err := os.OpenFile(a+"/f", os.O_WRONLY, 0)
	must.Succeed(t, err)
	defer w.Close()
	r, err := os.Open(b + "/f")
	must.Succeed(t, err)
	defer r.Close()
	mapped, err := unix.Mmap(int(r.Fd()), 0, 4096, unix.PROT_READ, unix.MAP_SHARED)
	must.Succeed(t, err)
	defer func() { must.Succeed(t, unix.Munmap(mapped)) }()
	for round := range 20 {
		last := byte(round + 1)
		wrote := make(chan error, 1)
		go func() {
			for i := range 50 {
				if _, err := w.WriteAt([]byte{byte(100 + i)}, 0); err != nil {
					wrote <- err
					return
				}
			}
			_, err := w.WriteAt([]byte{last}, 0)
			wrote <- err
		}()
		for done := false; !done; {
			select {
			case err := <-wrote:
				must.Succeed(t, err)
				done = true
			default:
				sink = mapped[0]
			}
		}
		must.Happen(t, waitMax, "the mapping shows the last write", func() bool { return mapped[0] == last })
	}
}

var sink byte // what was read is looked at by nobody
