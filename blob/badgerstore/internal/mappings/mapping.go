package mappings

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// span is a range of addresses.
type span struct{ start, end uintptr }

func spanOf(b []byte) span {
	start := uintptr(unsafe.Pointer(unsafe.SliceData(b)))
	return span{start, start + uintptr(len(b))}
}

// advise calls madvise(2). It ignores errors: without the advice, page faults do the work.
func (s span) advise(advice uintptr) {
	start := s.start - s.start%uintptr(os.Getpagesize())
	_, _, _ = unix.Syscall(unix.SYS_MADVISE, start, s.end-start, advice)
}

// fetch starts to read the pages. Linux cuts a larger request than the device's read-ahead short.
func (s span) fetch() {
	const piece = 128 << 10
	for at := s.start - s.start%uintptr(os.Getpagesize()); at < s.end; at += piece {
		span{at, min(at+piece, s.end)}.advise(unix.MADV_WILLNEED)
	}
}

// Load reads a part of a mapped file from the disk, and waits for that. Page faults would read one page
// after the other. And a goroutine that waits in a page fault keeps its share of GOMAXPROCS, which
// would limit the reads in flight; one that waits in a system call does not.
func Load(mapped []byte) {
	spanOf(mapped).fetch()
	spanOf(mapped).advise(unix.MADV_POPULATE_READ)
}

// mapping is a shared mapping of a file with a name such as 000012.vlog.
type mapping struct {
	span
	path   string
	number uint64
}

// list returns the mappings of the numbered files in dir, by the suffix of their names, in the order of
// their addresses. The kernel does not list them atomically.
func list(dir string) (map[string][]mapping, error) {
	f, err := os.Open("/proc/self/maps")
	if err != nil {
		return nil, err
	}
	defer f.Close() // it is only read
	found := map[string][]mapping{}
	prefix := []byte(" " + strings.ReplaceAll(dir, "\n", `\012`) + "/")
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		fields, name, _ := bytes.Cut(lines.Bytes(), prefix)
		addresses, _, isBadgers := bytes.Cut(fields, []byte(" rw-s "))
		if len(name) == 0 || !isBadgers {
			continue
		}
		path := dir + "/" + string(name)
		digits, suffix, _ := strings.Cut(filepath.Base(path), ".")
		from, to, _ := strings.Cut(string(addresses), "-")
		number, badName := strconv.ParseUint(digits, 10, 64)
		start, badStart := strconv.ParseUint(from, 16, 64)
		end, badEnd := strconv.ParseUint(to, 16, 64)
		if cmp.Or(badName, badStart, badEnd) == nil {
			found[suffix] = append(found[suffix], mapping{span{uintptr(start), uintptr(end)}, path, number})
		}
	}
	return found, lines.Err()
}

// exists reports whether the file is still mapped at exactly these addresses.
func (m mapping) exists() bool {
	path, err := os.Readlink(fmt.Sprintf("/proc/self/map_files/%x-%x", m.start, m.end))
	return err == nil && path == m.path
}

func (m mapping) adviseAll(advice uintptr) {
	if m.exists() {
		m.advise(advice)
	}
}

// freePageTables replaces the mapping by a copy of itself, in one step that readers do not notice.
// MADV_DONTNEED frees no page tables before Linux 6.14. Nobody may unmap or resize the mapping meanwhile.
func (m mapping) freePageTables() error {
	if !m.exists() {
		return nil
	}
	n := m.end - m.start
	twin, _, errno := unix.Syscall6(unix.SYS_MREMAP, m.start, 0, n, unix.MREMAP_MAYMOVE, 0, 0)
	if errno != 0 {
		return fmt.Errorf("map %s a second time: %w", m.path, errno)
	}
	_, _, errno = unix.Syscall6(unix.SYS_MREMAP, twin, n, n, unix.MREMAP_MAYMOVE|unix.MREMAP_FIXED, m.start, 0)
	if errno != 0 {
		_, _, _ = unix.Syscall(unix.SYS_MUNMAP, twin, n, 0)
		return fmt.Errorf("map %s anew: %w", m.path, errno)
	}
	return nil
}

const folioMax = 2 << 20

// cacheInLargeFolios makes the kernel use its largest folios where they lie entirely within n bytes of
// a file. They cost much less to map and to write back than their single pages. The advice goes to a
// mapping of its own, because it would split Badger's. Errors only cost that gain.
//
// The advice asks for huge pages, which have folioMax bytes only if a page has 4 KiB. With pages of
// 16 KiB they have 32 MiB, and each later append there would write all of that to the disk.
func cacheInLargeFolios(path string, off, n int) {
	from, to := (off+folioMax-1)/folioMax*folioMax, (off+n)/folioMax*folioMax
	if from >= to || os.Getpagesize() != 4<<10 {
		return
	}
	f, err := os.Open(path)
	if err != nil {
		return
	}
	defer f.Close() // it is only read
	inner, err := unix.Mmap(int(f.Fd()), int64(from), to-from, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return
	}
	for _, advice := range []uintptr{unix.MADV_RANDOM, unix.MADV_HUGEPAGE, unix.MADV_POPULATE_READ} {
		spanOf(inner).advise(advice)
	}
	_ = unix.Munmap(inner)
}

// splitFolios is for a new log. Badger's first touch has read ahead into large folios, and each small
// append would write a whole one to the disk. splitFolios replaces them by single pages.
func (m mapping) splitFolios() error {
	f, err := os.Open(m.path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close() // it is only read
	var disk unix.Statfs_t
	if err := unix.Fstatfs(int(f.Fd()), &disk); err != nil || disk.Type == unix.TMPFS_MAGIC {
		return err
	}
	m.adviseAll(unix.MADV_PAGEOUT) // unlike MADV_DONTNEED, it is harmless if Badger unmaps the file meanwhile
	// Badger's own sync learns of a write error, too, because Linux reports it to each open file.
	err = errors.Join(unix.Fdatasync(int(f.Fd())), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED))
	span{m.start, min(m.start+folioMax, m.end)}.fetch()
	return err
}
