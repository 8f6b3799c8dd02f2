package changes

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"dfs/fs"
)

const (
	messageMax   = 256         // changes per message
	messageBytes = 1 << 20     // approximate size of a message
	silenceMax   = time.Second // longest time between two messages
)

// Watcher is an fs.ChangeStream.
type Watcher struct {
	feed    *Feed
	closed  sync.Once
	watched fs.Ino
	// Subtree of the caller's certificate, empty for the whole tree. Nothing outside it is
	// reported.
	subtree string
	at      fs.Position // how far the watcher has read the feed
	upto    fs.Position // end of the last message
	sent    bool
}

var _ fs.ChangeStream = (*Watcher)(nil)

// Watch starts a watch. after is the position to continue from, or zero for a new watch. find
// resolves the inode to watch; it is called after the watcher has been registered, so that no
// change is missed. subtree is that of the caller's certificate. For committed see Feed.addWatcher.
func (f *Feed) Watch(committed func() uint64, after fs.Position, subtree string, find func() (fs.Ino, error)) (*Watcher, error) {
	at, err := f.addWatcher(committed)
	if err != nil {
		return nil, err
	}
	if after != (fs.Position{}) {
		at = after
	}
	ino, err := find()
	if err != nil {
		f.removeWatcher()
		return nil, err
	}
	return &Watcher{feed: f, watched: ino, subtree: subtree, at: at, upto: at}, nil
}

// Close implements fs.ChangeStream.
func (w *Watcher) Close() error {
	w.closed.Do(w.feed.removeWatcher)
	return nil
}

// Recv implements fs.ChangeStream. If nothing happens it returns an empty message after silenceMax,
// which says how far the stream is.
func (w *Watcher) Recv(ctx context.Context) (fs.Changes, error) {
	timeout := time.NewTimer(silenceMax)
	defer timeout.Stop()
	for timedOut := false; ; {
		b := w.feed.after(w.at, messageMax)
		c := w.selectChanges(b)
		if !c.Missing {
			c.From = w.upto // include the changes that were read and filtered out
		}
		if len(c.List) > 0 || c.Missing || !w.sent || timedOut {
			w.sent, w.upto = true, c.Upto
			return c, nil
		}
		if len(b.list) == messageMax {
			continue // all of them were filtered out; read on
		}
		select {
		case <-b.changed:
		case <-timeout.C:
			timedOut = true
		case <-ctx.Done():
			return fs.Changes{}, context.Cause(ctx)
		}
	}
}

// selectChanges returns the changes of a batch that the watcher may see, up to the size of one
// message. It moves on to the end of what it has processed.
func (w *Watcher) selectChanges(b batch) fs.Changes {
	c := fs.Changes{Watched: w.watched, From: b.from, Upto: b.upto, Missing: b.missing}
	bytes := 0
	for i, e := range b.list {
		told, ok := w.filter(e)
		if !ok && (e.mayLackLocations() || w.mayCover(e.at) || w.mayCover(e.to)) {
			if len(c.List) > 0 { // a message is complete, so the gap comes after this one
				c.Upto = b.list[i-1].Position
				break
			}
			c.From, c.Missing = e.Position, true
		}
		if !ok {
			continue
		}
		c.List = append(c.List, told)
		if bytes += e.size(); bytes >= messageBytes && i < len(b.list)-1 {
			c.Upto = e.Position
			break
		}
	}
	w.at = c.Upto
	return c
}

// mayLackLocations reports whether the inode has names that were not looked up. One of them may be
// below any watched directory.
func (e *event) mayLackLocations() bool {
	if len(e.at) < entriesMax || int(e.Nlink) <= len(e.at) {
		return false
	}
	sameDir := func(a, b *location) bool { return a.dirs[0] == b.dirs[0] }
	return len(slices.CompactFunc(slices.Clone(e.at), sameDir)) >= entriesMax
}

// mayCover reports whether a path without its upper part may be below the watched directory.
func (w *Watcher) mayCover(list []*location) bool {
	return slices.ContainsFunc(list, func(at *location) bool {
		return at.isPartial() || strings.HasPrefix(at.path, "/"+elided+"/") && slices.Contains(at.dirs, w.watched)
	})
}

// filter returns the change as this watcher may see it, and whether it concerns the watched inode
// or its subtree.
func (w *Watcher) filter(e *event) (fs.Change, bool) {
	c := e.Change
	mine := c.Ino == w.watched || c.Replaced == w.watched
	c.Dir, c.ToDir = 0, 0
	for _, side := range []struct {
		list []*location
		path *string
		dir  *fs.Ino
	}{{e.at, &c.Path, &c.Dir}, {e.to, &c.To, &c.ToDir}} {
		for _, at := range side.list {
			within := slices.Contains(at.dirs, w.watched)
			if inSubtree(at.path, w.subtree) && (within || *side.path == "") {
				*side.path = at.path
				if len(at.dirs) > 0 {
					*side.dir = at.dirs[0]
				}
				mine = mine || within
			}
		}
	}
	if w.subtree != "" { // restricted callers do not see sessions; see fs.Admin.Status
		c.Host, c.Mount = "", ""
	}
	return c, mine && c.Path+c.To != ""
}

func inSubtree(path, subtree string) bool {
	return subtree == "" || path == subtree || strings.HasPrefix(path, subtree+"/")
}
