package mapped

import (
	"slices"

	"dfs/fs"
)

// The kernel writes back a range of a file before it sends a call that changes the range, such as
// write(2). But during the call a program may store to one of the pages again. That page has the
// old bytes of the range, and its write-back would undo the call. So write-backs skip the range
// until the kernel has the new bytes. The drop of the page is too early for that: before Linux
// 6.16, a write-back may arrive after it.

// replacedMax is how many ranges of a file are remembered. An old page is queued for write-back
// before its call returns, and so ahead of later calls.
const replacedMax = 64

// Replaced notes that a call has changed n bytes at off. The caller still holds the file's
// operation lock. Before the call returns, the front end drops or updates the pages.
func (m *Files) Replaced(ino fs.Ino, off, n uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.files[ino]
	if f == nil {
		return
	}
	defer m.record(f)
	if last := len(f.replaced) - 1; last >= 0 && f.replaced[last].To == off { // one call may take any number of steps
		f.replaced[last].To += n
		return
	}
	f.replaced = newest(append(f.replaced, fs.Range{From: off, To: off + n}))
}

// Refreshed notes that the kernel gets the current content of n bytes at off. The kernel ends the
// write-backs of a page before it reads the page again.
func (m *Files) Refreshed(ino fs.Ino, off, n uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if f := m.files[ino]; f != nil && len(f.replaced) > 0 {
		f.replaced = newest(without(f.replaced, fs.Range{From: off, To: off + n}))
		m.record(f)
	}
}

func newest(list []fs.Range) []fs.Range { return list[max(0, len(list)-replacedMax):] }

// without returns the parts of the ranges in list that lie outside of cut.
func without(list []fs.Range, cut fs.Range) (rest []fs.Range) {
	if !slices.ContainsFunc(list, func(r fs.Range) bool { return r.From < cut.To && cut.From < r.To }) {
		return list
	}
	for _, r := range list {
		if r.From < cut.From {
			rest = append(rest, fs.Range{From: r.From, To: min(r.To, cut.From)})
		}
		if r.To > cut.To {
			rest = append(rest, fs.Range{From: max(r.From, cut.To), To: r.To})
		}
	}
	return rest
}
