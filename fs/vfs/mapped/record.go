package mapped

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"dfs/fs"
	"dfs/fs/internal/ledger"
	"dfs/fs/vfs/session"
	"dfs/fs/wire"
)

// This file keeps the files and their twins in the ledger, for the process after a crash. A new
// item is added before the old one is removed, and the newest counts.

// fileRecord is the content of an item of ledger.KindMapping.
type fileRecord struct {
	ledger.Mapping // without twins
	session        fs.SessionID
	isAlone        bool
}

func (r *fileRecord) wire(c *wire.Coder) {
	wire.Uint(c, &r.Ino)
	wire.Uint(c, &r.session)
	c.Bool(&r.Stale)
	c.Bool(&r.Fenced)
	c.Bool(&r.isAlone)
	wire.Slice(c, &r.Replaced, func(c *wire.Coder, r *fs.Range) {
		c.Uint64(&r.From)
		c.Uint64(&r.To)
	})
}

// twinRecord begins an item of ledger.KindTwin. The twin's bytes are the rest.
type twinRecord struct {
	ino     fs.Ino
	page    uint64
	session fs.SessionID
	length  uint32
}

func (r *twinRecord) wire(c *wire.Coder) {
	wire.Uint(c, &r.ino)
	c.Uint64(&r.page)
	wire.Uint(c, &r.session)
	wire.Uint(c, &r.length)
}

func idOf(s *session.Session) fs.SessionID {
	if s == nil {
		return 0
	}
	return s.ID
}

// record brings the ledger up to date with a file; mu is held.
func (m *Files) record(f *file) {
	if m.heap == nil {
		return
	}
	c := wire.Encoder(nil)
	(&fileRecord{ledger.Mapping{Ino: f.ino, Stale: f.stale > 0, Fenced: f.outlived > 0, Replaced: f.replaced},
		idOf(f.session), f.alone > 0}).wire(c)
	if old := f.record; !bytes.Equal(c.Bytes(), f.recorded) {
		f.record, f.recorded = m.heap.Add(ledger.KindMapping, c.Bytes(), nil), c.Bytes()
		m.erase(old)
	}
}

// recordTwin does so for a page, if that has a twin; mu is held.
func (m *Files) recordTwin(f *file, page uint64) {
	t, has := f.twins[page]
	if m.heap == nil || !has {
		return
	}
	c, old := wire.Encoder(nil), t.record
	(&twinRecord{f.ino, page, idOf(t.session), uint32(len(t.data))}).wire(c)
	t.record = m.heap.Add(ledger.KindTwin, c.Bytes(), t.data)
	f.twins[page] = t
	m.erase(old)
}

func (m *Files) erase(item *ledger.Item) {
	if item != nil {
		m.heap.Remove(item)
	}
}

// Stored is called when the mount has accepted the ranges that Changed has returned for n bytes at
// off. Until then, the process after a crash would get the pages again, and must find the same
// differences.
func (m *Files) Stored(ino fs.Ino, off, n uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for f, page := m.files[ino], off/PageSize; f != nil && page*PageSize < off+n; page++ {
		m.recordTwin(f, page)
	}
}

// Recorded is Save for a process that has died under a session. It also returns the exclusive
// leases that pages without twins rely on.
func Recorded(mappings, twins []*ledger.Item, latest fs.SessionID) (saved []ledger.Mapping, leases []fs.Lease, _ error) {
	files := map[fs.Ino]*fileRecord{}
	for _, item := range mappings {
		r, c := &fileRecord{Mapping: ledger.Mapping{Twins: map[uint64][]byte{}}}, wire.Decoder(item.Bytes())
		r.wire(c)
		if err := c.End(); err != nil {
			return nil, nil, fmt.Errorf("read the mappings of the mount: %w", err)
		}
		r.Fenced, files[r.Ino] = r.Fenced || r.session != 0 && r.session != latest, r
	}
	for _, item := range twins {
		var r twinRecord
		content := item.Bytes()
		c := wire.Decoder(content)
		r.wire(c)
		switch f := files[r.ino]; {
		case c.Err() != nil:
			return nil, nil, fmt.Errorf("read a mapped page of the mount: %w", c.Err())
		case f == nil:
		case r.session == latest:
			f.Twins[r.page] = content[len(content)-int(r.length):]
		default:
			f.Fenced = true
			delete(f.Twins, r.page)
		}
	}
	for _, ino := range slices.Sorted(maps.Keys(files)) {
		f := files[ino]
		if f.isAlone && !f.Fenced {
			leases = append(leases, fs.Lease{Ino: ino, Mode: fs.LeaseExclusive})
		} else {
			f.Stale = true // a shared lease ends with the process
		}
		saved = append(saved, f.Mapping)
	}
	return saved, leases, nil
}
