package mappings

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/test/must"
	"dfs/test/size"
)

const fileBytes = 512 << 20

// sealedLogs maps n sparse value-log files and an active one, as Badger does.
func sealedLogs(t *testing.T, n int) (s *Set, logs [][]byte) {
	dir, link := filepath.Join(t.TempDir(), "a b\n"), filepath.Join(t.TempDir(), "link")
	must.Succeed(t, os.Mkdir(dir, 0o700), os.Symlink(dir, link))
	for i := range n + 1 {
		f := must.Get(os.Create(filepath.Join(dir, fmt.Sprintf("%06d.vlog", i+1))))
		must.Do(f.Truncate(fileBytes))
		log := must.Get(unix.Mmap(int(f.Fd()), 0, fileBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED))
		must.Do(f.Close())
		t.Cleanup(func() { must.Do(unix.Munmap(log)) })
		logs = append(logs, log)
	}
	s = must.Get(New(link, slog.Default()))
	s.Refresh()
	return s, logs[:n]
}

// readAll reads one byte of each region, and returns their sum.
func readAll(s *Set, log []byte) (sum int) {
	for at := 0; at < len(log); at += regionBytes {
		sum += int(log[at])
		s.Touched(log[at : at+1])
	}
	return sum
}

// Tables of the next level, and those between two files, remain: up to 8 KiB for each file.
func TestSize_PageTables(t *testing.T) {
	size.Flat(t, size.N(2, 10), "GiB", func(gib int) size.Costs {
		s, logs := sealedLogs(t, 2*gib)
		before, most := size.OfProcess(t, os.Getpid(), "status", "VmPTE"), 0.0
		for _, log := range logs {
			if readAll(s, log) != 0 {
				t.Fatal("a sparse file has content")
			}
			most = max(most, size.OfProcess(t, os.Getpid(), "status", "VmPTE")-before)
		}
		return size.Costs{"KiB of page tables, at most, while all is read": most}
	})
}

func TestFreeingPageTables_DisturbsNoReader(t *testing.T) {
	s, logs := sealedLogs(t, 4)
	var readers sync.WaitGroup
	for i, log := range logs {
		log[i*regionBytes] = byte(i + 1)
		readers.Go(func() {
			for range 10 {
				if sum := readAll(s, log); sum != i+1 {
					t.Errorf("read %d from file %d", sum, i+1)
				}
			}
		})
	}
	readers.Wait()
}

func TestAddressesOfAnUnmappedFile_AreLeftAlone(t *testing.T) {
	s, logs := sealedLogs(t, 3)
	const half = fileBytes / 2
	_, _, errno := unix.Syscall6(unix.SYS_MMAP, spanOf(logs[0]).start+half, half, unix.PROT_READ|unix.PROT_WRITE,
		unix.MAP_PRIVATE|unix.MAP_ANON|unix.MAP_FIXED, 0, 0)
	if errno != 0 {
		t.Fatal(errno)
	}
	logs[0][half] = 7
	for _, log := range logs {
		readAll(s, log)
	}
	if logs[0][half] != 7 {
		t.Error("other memory was replaced by a file")
	}
}

// isPresent reports whether the first page of a mapping is in the page tables.
func isPresent(log []byte) bool {
	f := must.Get(os.Open("/proc/self/pagemap"))
	defer f.Close()
	var entry [8]byte
	must.Get(f.ReadAt(entry[:], int64(spanOf(log).start)/int64(os.Getpagesize())*8))
	return binary.NativeEndian.Uint64(entry[:])>>63 == 1
}

// Badger may unmap such a file at any time, and a new mapping could then replace other memory.
func TestRetiredFile_IsNotMappedAnew(t *testing.T) {
	s, logs := sealedLogs(t, 3)
	s.Retire("000001.vlog")
	s.Refresh()
	for _, log := range logs {
		log[0] = 1
		s.Touched(log)
	}
	if retired, other := isPresent(logs[0]), isPresent(logs[1]); !retired || other {
		t.Errorf("the retired file has kept its page tables: %t; the other one: %t", retired, other)
	}
	s.active = mapping{} // as if all files had been sealed just now
	if s.Refresh(); !isPresent(logs[0]) {
		t.Error("a refresh has mapped the retired file anew")
	}
}
