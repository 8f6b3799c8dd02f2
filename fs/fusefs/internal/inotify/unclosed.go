package inotify

import (
	"cmp"
	"math"
	"slices"
	"time"

	"dfs/fs"
	"dfs/fs/internal/ledger"
)

const (
	// unclosedMax bounds the files that wait for their close. A full backlog has no more changes.
	unclosedMax = 1 << 18
	// streamWait is how long a close waits for the stream to deliver the changes before it. The stream
	// shows no progress over Raft's own entries, such as that of an election.
	streamWait = 3 * time.Second
	// closeTries is how often a close is replayed if the file's name has changed meanwhile.
	closeTries = 3
)

// unclosed has the watched files that other mounts have written, until their close is replayed. It
// follows the names of these files. Only one goroutine at a time uses it.
type unclosed struct {
	records ledger.Records[ledger.Unclosed]
	files   map[fs.Ino][]*write
}

// write stands for the changes of one file by one session.
type write struct {
	*ledger.Unclosed        // nil once it is removed
	changed          uint64 // the Raft index of the last change
	tries            int    // of the replay

	closedAt time.Time // when the writer was known to have finished; zero: it may go on
	closedBy uint64    // the Raft index up to which that covers the changes
}

func newUnclosed(records ledger.Records[ledger.Unclosed]) *unclosed {
	u := &unclosed{records: records, files: map[fs.Ino][]*write{}}
	for _, r := range records.Inherited() {
		u.files[r.Ino] = append(u.files[r.Ino], &write{Unclosed: r})
	}
	return u
}

// follow applies a change of any mount to the names of the files.
func (u *unclosed) follow(c *fs.Change) {
	switch c.Kind {
	case fs.ChangeUnlink:
		u.rename(c.Ino, c.Dir, c.Path, 0, "")
	case fs.ChangeRename:
		u.rename(c.Replaced, c.ToDir, c.To, 0, "")
		u.rename(c.Ino, c.Dir, c.Path, c.ToDir, c.To)
	}
}

func (u *unclosed) rename(ino, dir fs.Ino, path string, toDir fs.Ino, to string) {
	for _, w := range u.files[ino] {
		if name := w.Name.String(); w.Name.Dir == dir && (name == lastPart(path) || name == unknownName) {
			w.Name.Set(toDir, lastPart(to), false)
			w.tries = 0
		}
	}
}

// note records a change of another mount, if a close may follow it. It returns false if there is no room.
func (u *unclosed) note(c *fs.Change, watched map[fs.Ino]bool) (ok bool) {
	dir, path, moved := c.Dir, c.Path, c.Kind == fs.ChangeRename
	if moved {
		dir, path = c.ToDir, c.To
	}
	if c.Type != fs.TypeRegular || !moved && !isWrite(c) || moved && u.files[c.Ino] != nil {
		return true
	}
	i := slices.IndexFunc(u.files[c.Ino], func(w *write) bool { return w.Writer == c.Session })
	switch {
	case i >= 0:
		w := u.files[c.Ino][i]
		w.changed, w.IfOpen = c.Index, false
		if c.Index > w.closedBy {
			w.closedAt = time.Time{}
		}
	case !watched[dir] && !watched[c.Ino]:
	case len(u.files) >= unclosedMax:
		return false
	default:
		r := u.records.Reserve()
		r.Writer, r.IfOpen = c.Session, moved
		r.Name.Set(dir, lastPart(path), false)
		u.records.Publish(r, uint64(c.Ino))
		u.files[c.Ino] = append(u.files[c.Ino], &write{Unclosed: r, changed: c.Index})
	}
	return true
}

// isWrite reports whether a program may have had the file open for writing. The first link is that of
// a file from O_TMPFILE, which is also how the gateways store an upload.
func isWrite(c *fs.Change) bool {
	return c.Kind == fs.ChangeWrite || c.Kind == fs.ChangeTruncate || c.Kind == fs.ChangeCreate ||
		c.Kind == fs.ChangeLink && c.Nlink == 1
}

// open returns the writes that are not known to be finished, by session. It drops the files that no
// program watches any more.
func (u *unclosed) open(watched map[fs.Ino]bool) map[fs.SessionID][]*write {
	open := map[fs.SessionID][]*write{}
	for ino, writes := range u.files {
		if !watched[ino] && !slices.ContainsFunc(writes, func(w *write) bool { return watched[w.Name.Dir] }) {
			u.remove(ino)
			continue
		}
		for _, w := range writes {
			if w.closedAt.IsZero() {
				open[w.Writer] = append(open[w.Writer], w)
			}
		}
	}
	return open
}

// answer applies the reply to a question about a write. The reply holds for the changes up to an index.
func (w *write) answer(open []fs.Ino, index uint64) {
	switch {
	case w.Unclosed == nil:
	case slices.Contains(open, w.Ino):
		w.IfOpen = false
	case w.changed <= index:
		w.closedAt, w.closedBy = time.Now(), index
	}
}

// closed returns one write of each file that all its writers have closed, if the stream, which is at upto,
// has delivered their changes. They are in the order of their last changes.
func (u *unclosed) closed(upto fs.Position) (list []*write) {
	waits := func(w *write) bool {
		return w.closedAt.IsZero() ||
			upto.Less(fs.Position{Index: w.closedBy, N: math.MaxUint32}) && time.Since(w.closedAt) < streamWait
	}
	for ino, writes := range u.files {
		if slices.ContainsFunc(writes, waits) {
			continue
		}
		if i := slices.IndexFunc(writes, func(w *write) bool { return !w.IfOpen }); i >= 0 {
			list = append(list, writes[i])
		} else {
			u.remove(ino)
		}
	}
	slices.SortFunc(list, func(a, b *write) int { return cmp.Or(cmp.Compare(a.changed, b.changed), cmp.Compare(a.Ino, b.Ino)) })
	return list
}

// replayed is called after the replay of a close. If that was refused, the file has probably been renamed.
// The next question then makes the close wait for the stream to deliver the new name.
func (u *unclosed) replayed(w *write, refused bool) {
	w.tries++
	if refused && w.tries < closeTries {
		w.closedAt = time.Time{}
		return
	}
	u.remove(w.Ino)
}

func (u *unclosed) remove(ino fs.Ino) {
	for _, w := range u.files[ino] {
		u.records.Remove(w.Unclosed)
		w.Unclosed = nil
	}
	delete(u.files, ino)
}
