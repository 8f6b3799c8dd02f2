package vfs

import "dfs/fs/vfs/mapped"

// WroteThrough is called after a Write if the front end has put the same bytes into its cached
// pages. WritePages then does not take them for stores of a program.
func (h *Handle) WroteThrough(p []byte, off uint64) {
	f, ino := h.f, h.Ino()
	f.mappings.Wrote(ino, off, p)

	// The front end has whole pages without a read, and programs can store to them, too.
	from := (off + mapped.PageSize - 1) / mapped.PageSize * mapped.PageSize
	to := (off + uint64(len(p))) / mapped.PageSize * mapped.PageSize
	s := f.client.Session()
	if from >= to || s == nil { // when a session ends, the front end drops all pages
		return
	}
	moment := f.cache.DropsBegun()
	defer f.mappings.BeginRead(ino, moment)()
	if f.mappings.Given(ino, &mapped.Read{Session: s, Moment: moment, Off: from, Length: int(to - from),
		Data: [][]byte{p[from-off : to-off]}, Alone: f.cache.IsAlone(ino), Covered: true}) {
		h.n.WriteBackSoon()
	}
}
