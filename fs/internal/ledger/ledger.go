// Package ledger keeps what the next process of a mount must know, in memory that outlives the
// process: a memfd, of which the mount's supervisor has a descriptor. The serving process records
// requests, open files, leases and unsynced changes as it goes, so the ledger is valid whenever that
// process is killed. A process that leaves in order adds a [Handover]. DESIGN.md has the rules.
//
// Caveat: the types of this package are a format. A later release reads what this one writes.
package ledger

import (
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"

	"dfs/fs"
)

// Format is the version of the layout. It changes when a record changes, or when a note gets a field
// that its reader must not ignore.
const Format = 1

const magic = 0x72656764656c7364 // "dsledger"

// Ledger is the ledger of one mount. Its methods may be called from any goroutine. Its locks are
// leaves.
type Ledger struct {
	*Counters

	Requests Table[Request]
	Handles  Records[Handle]
	Leases   Records[Lease]
	Changes  Records[Change]
	Places   Records[Place]
	Helpers  Records[Helper]
	Dentries Records[Dentry]
	Unclosed Records[Unclosed]
	Access   Records[Access]
	Bases    Records[Base]
	Receipts Records[Receipt]
	Heap     Heap
	Buffers  Buffers
	unused   Table[unused]

	Mount    Note[Mount]
	Sessions Note[Sessions]
	Nodes    Note[[]fs.NodeInfo]
	Root     Note[Root]
	Losses   Note[Losses]
	Handover Note[Handover]
	Rescues  Note[[]Rescue]

	file     file
	isLogged bool
	namer    atomic.Pointer[Namer]
}

// header is the beginning of the file.
type header struct {
	magic, format uint64
	tables        [16]atomic.Uint64 // offset of each table's newest chunk; 0: it has none
	notes         [16]atomic.Uint64 // see Note.at
	counters      Counters
}

// Private returns a ledger that ends with this process.
func Private() *Ledger {
	l := &Ledger{file: file{fd: -1}}
	l.bind(new(header))
	return l
}

// New returns an empty ledger that other processes can open.
func New() (*Ledger, error) {
	fd, err := unix.MemfdCreate("dfs-ledger", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create shared memory: %w", err)
	}
	l := &Ledger{file: file{fd: fd}}
	first, _, err := l.file.addChunk(chunkBytes)
	if err != nil {
		l.Close()
		return nil, err
	}
	h := (*header)(unsafe.Pointer(&first[0]))
	h.magic, h.format = magic, Format
	l.bind(h)
	return l, nil
}

// Open opens the ledger of another process, which may still use it. The ledger owns fd, also after
// an error. Until Load, the caller may only read notes.
func Open(fd int) (*Ledger, error) {
	l := &Ledger{file: file{fd: fd}}
	first, err := l.file.mapChunk(0, chunkBytes)
	if err != nil {
		l.Close()
		return nil, err
	}
	switch h := (*header)(unsafe.Pointer(&first[0])); {
	case h.magic != magic:
		err = fmt.Errorf("the descriptor is not the state of a dfs mount: %w", fs.ErrInvalid)
	case h.format != Format:
		err = fmt.Errorf("the mount keeps its state in format %d, and this version reads format %d; "+
			"unmount, and mount again: %w", h.format, Format, fs.ErrNotSupported)
	default:
		l.bind(h)
		return l, nil
	}
	l.Close()
	return nil, err
}

// bind connects the tables and notes with their places in the header. Their order is a part of the
// format.
func (l *Ledger) bind(h *header) {
	l.Counters = &h.counters
	l.Handles, l.Leases, l.Changes = new(Table[Handle]), new(Table[Lease]), new(Table[Change])
	l.Places, l.Helpers = new(Table[Place]), new(Table[Helper])
	l.Dentries, l.Unclosed, l.Access = new(Table[Dentry]), new(Table[Unclosed]), new(Table[Access])
	l.Bases, l.Receipts = new(Table[Base]), new(Table[Receipt])
	for i, t := range l.tables() {
		t.bind(&l.file, &h.tables[i])
	}
	l.Heap.bind(&l.file, h.tables[heapTables:], &h.counters.LastItem)
	l.Buffers.file, l.Buffers.newest = &l.file, &h.counters.NewestBuffer
	l.Mount = &note[Mount]{&l.file, &h.notes[0]}
	l.Sessions = &note[Sessions]{&l.file, &h.notes[1]}
	l.Nodes = &note[[]fs.NodeInfo]{&l.file, &h.notes[2]}
	l.Root = &note[Root]{&l.file, &h.notes[3]}
	l.Losses = &note[Losses]{&l.file, &h.notes[4]}
	l.Handover = &note[Handover]{&l.file, &h.notes[5]}
	l.Rescues = &note[[]Rescue]{&l.file, &h.notes[6]}
}

// heapTables is the first of the three places in header.tables that the Heap has.
const heapTables = 13

type table interface {
	bind(*file, *atomic.Uint64)
	load() error
}

func (l *Ledger) tables() []table {
	return []table{&l.Requests, l.Handles, l.Leases, l.Changes, l.Places, l.Helpers, &l.unused, l.Dentries, l.Unclosed,
		l.Access, l.Bases, l.Receipts}
}

// Load reads the tables after the process before has left or died. From then on this process may
// write.
func (l *Ledger) Load() error {
	for _, t := range l.tables() {
		if err := t.load(); err != nil {
			return err
		}
	}
	if err := l.Heap.load(); err != nil {
		return err
	}
	l.isLogged = l.LoggedFor.Load() > l.Process.Load()
	if l.isLogged {
		l.LoggedFor.Store(l.Process.Load() + 2) // this process may die before it has taken over
	}
	l.Process.Add(1)
	return nil
}

// IsLogged reports whether Load has found the ledger of a process that has called SetLogged.
func (l *Ledger) IsLogged() bool { return l.isLogged }

// SetLogged says that the Heap has all unsynced work and all locks from now on.
func (l *Ledger) SetLogged() { l.LoggedFor.Store(l.Process.Load() + 1) }

// IsShared reports whether the ledger outlives this process.
func (l *Ledger) IsShared() bool { return l.file.isShared() }

// Shrink returns memory to the kernel that the Heap and the Buffers do not use.
func (l *Ledger) Shrink() {
	if l.IsShared() {
		l.Heap.shrink()
		l.Buffers.shrink()
	}
}

// Descriptor returns the descriptor for Open, or -1 if the ledger is private. Close closes it.
func (l *Ledger) Descriptor() int {
	l.file.mu.Lock()
	defer l.file.mu.Unlock()
	return l.file.fd
}

// Close makes the ledger private: no later write of this process reaches the next one. So the caller
// need not wait for goroutines that still use records.
func (l *Ledger) Close() {
	f := &l.file
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.fd < 0 {
		return
	}
	for offset, chunk := range f.chunks {
		_, err := unix.MmapPtr(f.fd, offset, unsafe.Pointer(&chunk[0]), uintptr(len(chunk)), unix.PROT_READ|unix.PROT_WRITE,
			unix.MAP_PRIVATE|unix.MAP_FIXED)
		must(os.NewSyscallError("mmap", err))
	}
	_ = unix.Close(f.fd) // memory cannot fail to be written
	f.fd = -1
}

// chunkBytes is the unit in which the file grows. It is a multiple of every page size.
const chunkBytes = 64 << 10

// file is the memfd. It only grows, and its chunks stay mapped.
type file struct {
	mu     sync.Mutex
	fd     int // -1: the ledger is private
	chunks map[int64][]byte
}

// end returns the offset for the next chunk or note; mu is held.
func (f *file) end() (int64, error) {
	var st unix.Stat_t
	err := unix.Fstat(f.fd, &st)
	return (st.Size + chunkBytes - 1) / chunkBytes * chunkBytes, os.NewSyscallError("fstat", err)
}

func (f *file) isShared() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.fd >= 0
}

// grow adds a chunk of zeros to a chain. newest has the offset of a chunk, which begins with the
// offset of the one before.
func (f *file) grow(newest *atomic.Uint64, size int) []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	chunk, offset, err := f.addChunk(size)
	must(err)
	linkOf(chunk).Store(newest.Load())
	newest.Store(uint64(offset))
	return chunk
}

// chain maps the chunks that grow has added in earlier processes.
func (f *file) chain(newest *atomic.Uint64, size int) (chunks [][]byte, _ error) {
	for offset := newest.Load(); offset != 0; {
		chunk, err := f.mapChunk(int64(offset), size)
		if err != nil {
			return nil, err
		}
		chunks, offset = append(chunks, chunk), linkOf(chunk).Load()
	}
	return chunks, nil
}

// addChunk returns a chunk of zeros and its offset; mu is held, or nobody else has f.
func (f *file) addChunk(size int) (chunk []byte, offset int64, err error) {
	if f.fd < 0 {
		return make([]byte, size), 0, nil
	}
	if offset, err = f.end(); err != nil {
		return nil, 0, err
	}
	if err := unix.Ftruncate(f.fd, offset+int64(size)); err != nil {
		return nil, 0, fmt.Errorf("extend shared memory: %w", err)
	}
	chunk, err = f.mapChunk(offset, size)
	return chunk, offset, err
}

func (f *file) mapChunk(offset int64, size int) ([]byte, error) {
	end, err := f.end()
	if err != nil {
		return nil, err
	}
	if offset+int64(size) > end {
		return nil, fmt.Errorf("the state of the mount ends before offset %d: %w", offset, fs.ErrInvalid)
	}
	chunk, err := unix.Mmap(f.fd, offset, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("map shared memory: %w", err)
	}
	if f.chunks == nil {
		f.chunks = map[int64][]byte{}
	}
	f.chunks[offset] = chunk
	return chunk, nil
}

// must ends the process if the machine has no memory for the ledger, as Go does for the heap. A panic
// would only fail one request, and the process would go on with an incomplete ledger.
func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "fatal error: keep the state of the mount:", err)
		os.Exit(2)
	}
}

// SharedHeap returns nil if no other process can take over.
func (l *Ledger) SharedHeap() *Heap {
	if !l.IsShared() {
		return nil
	}
	return &l.Heap
}
