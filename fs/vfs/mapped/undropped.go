package mapped

import "dfs/fs"

// A page that the kernel has read under an exclusive lease has no twin, because it is written back
// before the lease is released. This file is for the case that the kernel has not done so in time.

// TwinsFit reports whether there is memory for twins of so many bytes.
func (m *Files) TwinsFit(bytes uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return bytes <= uint64(max(twinBytesMax-m.bytes, 0))
}

// AddTwins gives a twin to each page of a file that has none. content is the whole file, which only
// this mount has changed since the kernel has read these pages. Files keeps it.
func (m *Files) AddTwins(ino fs.Ino, content []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.files[ino]
	if f == nil || f.outlived > 0 { // pages without a twin are refused
		return
	}
	for from := 0; from < len(content); from += PageSize {
		page, to := uint64(from/PageSize), min(from+PageSize, len(content))
		if _, has := f.twins[page]; !has {
			m.addTwin(f, page, twin{data: content[from:to:to], moment: f.newest, session: f.session})
		}
	}
	f.alone = 0
	m.record(f)
}

// RefuseWithoutTwins makes Changed return ErrFenced for the pages of a file that the kernel has
// now, unless they have twins.
func (m *Files) RefuseWithoutTwins(ino fs.Ino) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if f := m.files[ino]; f != nil {
		f.outlived, f.alone = f.newest+1, 0
		m.record(f)
	}
}
