package treecopy

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"

	"dfs/fs"
	"dfs/fs/vfs"
)

// Entry is a name in the source.
type Entry struct {
	fs.Dirent
	Dir    *Entry // nil for the top of the tree
	Xattrs []vfs.Xattr
	Target string    // of a symlink
	Place  vfs.Place // for Cloner.Admit to set, and to use for the entries of a directory
	// Origin is for the Tree, such as the path at which it has found the entry.
	Origin string

	link *link      // nil: the file has one name
	made fs.Ino     // the copy
	open *targetDir // of a Copier
}

// Path returns the path from the top of the tree, which itself has the path "".
func (e *Entry) Path() string {
	var names []string
	for ; e.Dir != nil; e = e.Dir {
		names = append(names, e.Name)
	}
	slices.Reverse(names)
	return strings.Join(names, "/")
}

func (e *Entry) failed(err error) error {
	if e.Dir == nil {
		return err
	}
	return fmt.Errorf("%q: %w", e.Path(), err)
}

// link holds the state that all hard links to one source file share.
type link struct {
	names uint32        // that the walk has not met
	last  chan struct{} // closed when the name that the walk has met last is done; nil before the first

	// copies lists the inodes that were made for the file in the target. There are several if a hard link
	// could not cross the border of a quota or policy. inTurn lets only one job at a time use the list.
	copies []fs.Ino
}

// inTurn is called by the walk for each name. The function that it returns runs job after those of the
// earlier names, so the result does not depend on which goroutine is faster. A nil link has one name.
func (l *link) inTurn(job func() error) func() error {
	if l == nil {
		return job
	}
	before, done := l.last, make(chan struct{})
	l.last = done
	return func() error {
		defer close(done)
		if before != nil {
			<-before
		}
		return job()
	}
}

// Tree is what a walk reads. Its methods may be called from any goroutine.
type Tree interface {
	// Pages yields the entries of a directory, with their attributes, extended attributes and targets.
	// The names of one file have the same Attr.Ino. An error is the last value. An Updater leaves a name
	// alone whose entry has no type.
	Pages(ctx context.Context, dir *Entry) iter.Seq2[[]Entry, error]
}

// Visitor gets each entry twice: before and after what is below it. One call runs at a time.
type Visitor interface {
	// Enter reports whether the walk is to visit the entries of a directory.
	Enter(context.Context, *Entry) (descend bool, _ error)
	// Leave gets the error that has ended the listing of a directory, if any.
	Leave(_ context.Context, _ *Entry, listing error) error
}

// Walk visits a tree in the order of its listings, until the visitor returns an error. At each level
// it lists up to ahead directories before their turn, which hides the latency of the source. Its memory
// grows only with the depth of the tree, and with the files whose other names it has not met.
func Walk(ctx context.Context, tree Tree, top *Entry, ahead int, v Visitor) error {
	w := &walk{tree: tree, visitor: v, ahead: ahead, links: map[fs.Ino]*link{}}
	defer w.listing.Wait()
	return w.visit(ctx, top, tree.Pages(ctx, top))
}

type walk struct {
	tree    Tree
	visitor Visitor
	ahead   int
	links   map[fs.Ino]*link // by the number in the source
	listing sync.WaitGroup
}

// visit visits an entry, and the pages below it if it is a directory.
func (w *walk) visit(ctx context.Context, e *Entry, pages iter.Seq2[[]Entry, error]) error {
	w.findLink(e)
	descend, err := w.visitor.Enter(ctx, e)
	if err != nil {
		return err
	}
	if !descend || !e.Attr.IsDir() {
		return w.visitor.Leave(ctx, e, nil)
	}
	for page, err := range pages {
		if err != nil {
			return w.visitor.Leave(ctx, e, err)
		}
		if err := w.visitPage(ctx, e, page); err != nil {
			return err
		}
	}
	return w.visitor.Leave(ctx, e, ctx.Err())
}

func (w *walk) findLink(e *Entry) {
	a := &e.Attr
	if a.IsDir() || a.Nlink < 2 {
		return
	}
	if w.links[a.Ino] == nil {
		w.links[a.Ino] = &link{names: a.Nlink}
	}
	e.link = w.links[a.Ino]
	e.link.names--
	if e.link.names == 0 {
		delete(w.links, a.Ino)
	}
}

// earlyListing is the listing of a directory that has begun before its turn.
type earlyListing struct {
	pages iter.Seq2[[]Entry, error]
	stop  context.CancelFunc
}

func (w *walk) visitPage(ctx context.Context, dir *Entry, page []Entry) error {
	for i := range page {
		page[i].Dir = dir
	}
	early, next := map[int]earlyListing{}, 0 // by the index in the page
	defer func() {
		for _, l := range early {
			l.stop()
		}
	}()
	for i := range page {
		for ; next < len(page) && len(early) < w.ahead; next++ {
			if page[next].Attr.IsDir() {
				early[next] = w.listEarly(ctx, &page[next])
			}
		}
		l, isEarly := early[i]
		if !isEarly {
			l = earlyListing{w.tree.Pages(ctx, &page[i]), func() {}}
		}
		err := w.visit(ctx, &page[i], l.pages)
		l.stop()
		delete(early, i)
		if err != nil {
			return err
		}
	}
	return nil
}

// listEarly keeps one page ahead of its reader.
func (w *walk) listEarly(ctx context.Context, dir *Entry) earlyListing {
	type result struct {
		page []Entry
		err  error
	}
	ctx, stop := context.WithCancel(ctx)
	results := make(chan result)
	w.listing.Go(func() {
		defer close(results)
		for page, err := range w.tree.Pages(ctx, dir) {
			select {
			case results <- result{page, err}:
			case <-ctx.Done():
				return
			}
		}
	})
	return earlyListing{stop: stop, pages: func(yield func([]Entry, error) bool) {
		for r := range results {
			if !yield(r.page, r.err) {
				return
			}
		}
	}}
}
