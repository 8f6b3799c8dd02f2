package mapped

import (
	"context"
	"maps"
	"slices"
	"sync"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs/dirty"
	"dfs/fs/vfs/session"
)

const (
	// PageSize is the part of a file for which there is one twin, bytes. Kernels read and write
	// back multiples of it.
	PageSize = 4096
	// twinBytesMax is how much memory the twins may take. Beyond that, files are written back and
	// their pages are removed from the kernel, and the twins with them.
	twinBytesMax = 64 << 20
)

// Files knows which pages the kernel may have of files that programs of this mount can change
// through mappings. Its methods may be called from any goroutine. Its lock is a leaf.
type Files struct {
	heap *ledger.Heap // nil: no other process can take over

	mu          sync.Mutex
	files       map[fs.Ino]*file
	bytes       int64                    // memory for all twins
	writingBack map[fs.Ino]struct{}      // files that are being written back in the background
	reads       map[chan struct{}]fs.Ino // reads of pages under way; each channel is closed at the end
}

// file is what the kernel may have of one file.
type file struct {
	ino      fs.Ino
	record   *ledger.Item
	recorded []byte           // the content of record
	session  *session.Session // under which the kernel has last read of it
	// A removal from this moment on removes all pages that were read under earlier sessions; 0:
	// there are none.
	outlived uint64
	newest   uint64 // the moment of the last read: a later removal removes all pages
	stale    uint64 // one more than the moment of the last read without a lease; 0: none
	alone    uint64 // the same for the last read under the exclusive lease, which has no twins
	twins    map[uint64]twin
	replaced []fs.Range // oldest first; see replaced.go
}

// twin is a page as it was when the kernel read it, or last wrote it back. Bytes behind the end of
// data are 0.
type twin struct {
	data    []byte
	moment  uint64 // of the read
	session *session.Session
	record  *ledger.Item // may lag behind data; see Stored
}

// NewFiles returns an empty Files.
func NewFiles() *Files { return NewFilesIn(nil) }

// NewFilesIn returns an empty Files that keeps a copy of its state in a heap, unless that is nil.
func NewFilesIn(heap *ledger.Heap) *Files {
	return &Files{heap: heap, files: map[fs.Ino]*file{}, writingBack: map[fs.Ino]struct{}{}, reads: map[chan struct{}]fs.Ino{}}
}

// BeginRead notes that the kernel begins to read pages of a file at a moment. The caller calls done
// after Given, or when the read has failed.
func (m *Files) BeginRead(ino fs.Ino, moment uint64) (done func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.files[ino]
	if f == nil {
		f = m.add(ino)
	}
	f.newest = max(f.newest, moment)
	ended := make(chan struct{})
	m.reads[ended] = ino
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.reads, ended)
		close(ended)
	}
}

// add adds a file without pages; mu is held.
func (m *Files) add(ino fs.Ino) *file {
	f := &file{ino: ino, twins: map[uint64]twin{}}
	m.files[ino] = f
	return f
}

// AwaitReads waits until the reads of a file's pages that are under way now have ended.
func (m *Files) AwaitReads(ctx context.Context, ino fs.Ino) error {
	m.mu.Lock()
	var reads []chan struct{}
	for ended, of := range m.reads {
		if of == ino {
			reads = append(reads, ended)
		}
	}
	m.mu.Unlock()
	for _, ended := range reads {
		select {
		case <-ended:
		case <-ctx.Done():
			return fs.Unavailable(ctx.Err())
		}
	}
	return nil
}

// Read is a reply to the kernel.
type Read struct {
	Session *session.Session // under which the data was read
	Moment  uint64           // at which the read began
	Off     uint64
	Length  int      // that the kernel has asked for, bytes
	Data    [][]byte // in order; shorter than Length at the end of the file
	Alone   bool     // only this mount can change the file, so no twins are needed
	Covered bool     // a lease guarantees that the data is current
}

// Given notes what the kernel is about to get. It returns true if the file should be written back
// and its pages removed from the kernel soon: there are too many twins, or the kernel may still
// have pages that were read under an earlier session.
func (m *Files) Given(ino fs.Ino, r *Read) (remove bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.files[ino]
	if f == nil {
		return false
	}
	if f.session != r.Session {
		if f.session != nil {
			f.outlived = f.newest + 1
		}
		f.session = r.Session
	}
	alone := r.Alone && f.outlived == 0 // otherwise a twin distinguishes this page from older ones
	if !r.Covered {
		f.stale = r.Moment + 1
	}
	var p []byte
	if alone {
		f.alone = max(f.alone, r.Moment+1)
	} else {
		p = slices.Concat(r.Data...)
	}
	m.record(f)
	for at := 0; at < r.Length; at += PageSize {
		page := (r.Off + uint64(at)) / PageSize
		m.removeTwin(f, page)
		if !alone {
			from, to := min(at, len(p)), min(at+PageSize, len(p))
			m.addTwin(f, page, twin{data: p[from:to:to], moment: r.Moment, session: r.Session})
		}
	}
	return m.bytes > twinBytesMax || f.outlived > 0
}

func (t *twin) cost() int64 { return int64(len(t.data)) + dirty.SegmentOverhead }

// addTwin and removeTwin are called with mu held.
func (m *Files) addTwin(f *file, page uint64, t twin) {
	f.twins[page] = t
	m.bytes += t.cost()
	m.recordTwin(f, page)
}

func (m *Files) removeTwin(f *file, page uint64) {
	if t, ok := f.twins[page]; ok {
		m.bytes -= t.cost()
		m.erase(t.record)
		delete(f.twins, page)
	}
}

// Changed returns the ranges of p that programs have stored, when the kernel writes back p at an
// offset. Without a twin that is the whole page. From now on p is what the kernel has. ErrFenced:
// the kernel may have read one of the pages under a session that has ended, and others may have
// changed it since.
func (m *Files) Changed(ino fs.Ino, off uint64, p []byte) ([]fs.Range, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.files[ino]
	if f == nil {
		return []fs.Range{{From: off, To: off + uint64(len(p))}}, nil
	}
	if f.isFenced(off, len(p)) {
		return nil, fs.ErrFenced
	}
	var list []fs.Range
	add := func(r fs.Range) {
		if k := len(list) - 1; k >= 0 && list[k].To == r.From {
			list[k].To = r.To
			return
		}
		list = append(list, r)
	}
	for len(p) > 0 {
		page := off / PageSize
		part := p[:min(uint64(len(p)), (page+1)*PageSize-off)]
		if t, ok := f.twins[page]; ok {
			t.differences(int(off%PageSize), part, func(from, to int) {
				add(fs.Range{From: off + uint64(from), To: off + uint64(to)})
			})
			m.setTwin(f, off, part)
		} else {
			add(fs.Range{From: off, To: off + uint64(len(part))})
		}
		off, p = off+uint64(len(part)), p[len(part):]
	}
	for _, r := range f.replaced {
		list = without(list, r)
	}
	return list, nil
}

// isFenced reports whether the kernel may have read one of length bytes from off on under a session
// that has ended.
func (f *file) isFenced(off uint64, length int) bool {
	for page := off / PageSize; page*PageSize < off+uint64(length); page++ {
		s, outlived := f.session, f.outlived > 0
		if t, ok := f.twins[page]; ok {
			s, outlived = t.session, false
		}
		if outlived || s != nil && s.Ended() {
			return true
		}
	}
	return false
}

// differences calls found for each run of bytes of p that differ from the twin, from offset at of
// the page on.
func (t *twin) differences(at int, p []byte, found func(from, to int)) {
	same := func(i int) bool {
		if at+i < len(t.data) {
			return p[i] == t.data[at+i]
		}
		return p[i] == 0
	}
	for i := 0; i < len(p); i++ {
		if same(i) {
			continue
		}
		from := i
		for i < len(p) && !same(i) {
			i++
		}
		found(from, i)
	}
}

// set replaces the twin's bytes from offset at of the page on.
func (t *twin) set(at int, p []byte) {
	data := make([]byte, max(len(t.data), at+len(p)))
	copy(data, t.data)
	copy(data[at:], p)
	t.data = data
}

// Wrote notes that the kernel has put the bytes of a write(2) into its pages.
func (m *Files) Wrote(ino fs.Ino, off uint64, p []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.files[ino]
	for f != nil && len(p) > 0 {
		page := off / PageSize
		part := p[:min(uint64(len(p)), (page+1)*PageSize-off)]
		m.setTwin(f, off, part)
		m.recordTwin(f, page)
		off, p = off+uint64(len(part)), p[len(part):]
	}
}

// setTwin changes the bytes at off, which lie in one page, if that has a twin; mu is held.
func (m *Files) setTwin(f *file, off uint64, p []byte) {
	page := off / PageSize
	if t, ok := f.twins[page]; ok {
		m.bytes -= t.cost()
		t.set(int(off%PageSize), p)
		m.bytes += t.cost()
		f.twins[page] = t
	}
}

// Zeroed notes that the kernel has zeros in [from, to) of a file: the file was truncated, or a hole
// was punched.
func (m *Files) Zeroed(ino fs.Ino, from, to uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.files[ino]
	if f == nil {
		return
	}
	for page, t := range f.twins {
		start := page * PageSize
		end := start + uint64(len(t.data))
		if a, b := max(from, start), min(to, end); a < b {
			t.data = slices.Clone(t.data) // twins of one read share memory
			clear(t.data[a-start : b-start])
			f.twins[page] = t
			m.recordTwin(f, page)
		}
	}
}

// Dropped notes that the kernel has dropped all pages of a file that it began to read before a
// moment.
func (m *Files) Dropped(ino fs.Ino, moment uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.files[ino]
	if f == nil {
		return
	}
	for page, t := range f.twins {
		if t.moment < moment {
			m.removeTwin(f, page)
		}
	}
	for _, last := range []*uint64{&f.stale, &f.alone, &f.outlived} {
		if *last <= moment {
			*last = 0
		}
	}
	if f.newest >= moment {
		m.record(f)
		return
	}
	delete(m.files, ino)
	m.erase(f.record)
}

// Forget is called when no program of this mount has the file open any more.
func (m *Files) Forget(ino fs.Ino) { m.Dropped(ino, ^uint64(0)) }

// Has reports whether the kernel may have pages of the file.
func (m *Files) Has(ino fs.Ino) bool { return m.about(ino, func(*file) bool { return true }) }

// All returns the files for which Has is true, in ascending order.
func (m *Files) All() []fs.Ino {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Sorted(maps.Keys(m.files))
}

// HasTwins reports whether the kernel may have pages that other mounts may have, too.
func (m *Files) HasTwins(ino fs.Ino) bool {
	return m.about(ino, func(f *file) bool { return len(f.twins) > 0 })
}

// MayBeStale reports whether the kernel may have pages that are out of date.
func (m *Files) MayBeStale(ino fs.Ino) bool {
	return m.about(ino, func(f *file) bool { return f.stale > 0 })
}

// about returns what is of a file; false if the kernel has no pages of it.
func (m *Files) about(ino fs.Ino, is func(*file) bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.files[ino]
	return f != nil && is(f)
}

// BeginWriteBack returns true if the caller should write a file back in the background, because
// nobody else does so. The caller then calls EndWriteBack at the end.
func (m *Files) BeginWriteBack(ino fs.Ino) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, is := m.writingBack[ino]; is {
		return false
	}
	m.writingBack[ino] = struct{}{}
	return true
}

// EndWriteBack ends a write-back.
func (m *Files) EndWriteBack(ino fs.Ino) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.writingBack, ino)
}
