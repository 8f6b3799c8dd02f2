package mapped

import (
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs/session"
)

// Save returns what the next process of the mount must know of the kernel's pages. No read may be
// under way.
func (m *Files) Save() (saved []ledger.Mapping) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for ino, f := range m.files {
		s := ledger.Mapping{Ino: ino, Stale: f.stale > 0, Twins: map[uint64][]byte{}, Replaced: f.replaced,
			Fenced: f.outlived > 0 || f.session != nil && f.session.Ended()}
		for page, t := range f.twins {
			if t.session != nil && t.session.Ended() {
				s.Fenced = true
			} else {
				s.Twins[page] = t.data
			}
		}
		saved = append(saved, s)
	}
	return saved
}

// Restore adds a file of which the kernel has read pages under a session, from an earlier process. The
// first removal removes them all. isAlone says that the mount has the exclusive lease.
func (m *Files) Restore(s *session.Session, saved *ledger.Mapping, isAlone bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.files[saved.Ino]
	if f == nil {
		f = m.add(saved.Ino)
	}
	f.session, f.replaced = s, saved.Replaced
	if isAlone {
		f.alone = 1
	}
	if saved.Stale {
		f.stale = 1
	}
	if saved.Fenced {
		f.outlived = 1
	}
	for page, data := range saved.Twins {
		m.addTwin(f, page, twin{data: data, session: s})
	}
	m.record(f)
}
