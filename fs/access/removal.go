package access

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"dfs/fs"
	"dfs/fs/treecopy"
	"dfs/raftmeta/state"
)

// ErrInexact means that the trash cannot give a directory exactly as it was before its removal.
var ErrInexact = errors.New("the trash cannot bring the directory back exactly")

// pastSource is the tree that a restore copies.
type pastSource struct {
	treecopy.Past
	options RestoreOptions
	chain   []fs.Dirent       // the missing directories, from the outermost one on, and then the source itself
	links   map[fs.Ino]uint32 // the number of names of each file that has several; nil: Nlink is right
}

func (s *pastSource) indexOf(ino fs.Ino) int {
	return slices.IndexFunc(s.chain, func(e fs.Dirent) bool { return e.Attr.Ino == ino })
}

func (s *pastSource) isParent(ino fs.Ino) bool {
	at := s.indexOf(ino)
	return at >= 0 && at < len(s.chain)-1
}

// List implements treecopy.Source.
func (s *pastSource) List(ctx context.Context, dir fs.Ino, after fs.Cookie, limit int) (fs.Listing, error) {
	switch {
	case s.isParent(dir):
		return fs.Listing{Entries: []fs.Dirent{s.chain[s.indexOf(dir)+1]}}, nil
	case s.options.Shallow:
		return fs.Listing{}, nil
	}
	l, err := s.Past.List(ctx, dir, after, limit)
	if err == nil && s.options.All && dir.InTrash() {
		l.Entries, err = s.addEarlier(ctx, dir, after, limit, l.Entries)
	}
	if s.links != nil {
		for i := range l.Entries {
			l.Entries[i].Attr.Nlink = max(s.links[l.Entries[i].Attr.Ino], 1)
		}
	}
	return l, err
}

// addEarlier merges the files that were deleted before the removal of a directory into a page of its listing.
func (s *pastSource) addEarlier(ctx context.Context, dir fs.Ino, after fs.Cookie, limit int,
	page []fs.Dirent,
) ([]fs.Dirent, error) {
	for found := 0; found < limit; {
		earlier, err := s.earlier(ctx, dir, after, after+1)
		if err != nil {
			return nil, err
		}
		if len(earlier) == 0 {
			break
		}
		for _, d := range earlier {
			after = d.Cookie
			switch a, err := (Files{s.FS}).Lookup(ctx, dir, string(d.Name)); {
			case err == nil:
				page = append(page, fs.Dirent{Name: string(d.Name), Cookie: d.Cookie, Attr: a})
				found++
			case !errors.Is(err, fs.ErrNotExist):
				return nil, err
			}
		}
	}
	slices.SortFunc(page, func(a, b fs.Dirent) int { return cmp.Compare(a.Cookie, b.Cookie) })
	return page[:min(len(page), limit)], nil
}

// earlier reads fs.XattrTrashEarlier.
func (s *pastSource) earlier(ctx context.Context, dir fs.Ino, after, last fs.Cookie) ([]fs.Deletion, error) {
	list, err := fs.ReadDeletions(fs.XattrTrashEarlier, after, last, func(name string) ([]byte, error) {
		return s.Getxattr(ctx, dir, name)
	})
	if errors.Is(err, fs.ErrNoXattr) { // the leader is of 0.5.0, and lists them with the others
		return nil, nil
	}
	return list, err
}

// removal is what the trash has of a removed directory, at all depths.
type removal struct {
	src *pastSource
	all bool

	names   uint64
	files   []fs.Ino // of the names that are no directories
	links   map[fs.Ino]uint32
	earlier uint64           // see Restored
	busy    map[fs.Time]bool // the periods of pauseStep in which a process has deleted one of the names
}

// pauseStep is the unit in which the pauses of a removal are measured.
const pauseStep = fs.Time(time.Minute)

// hasPause reports whether the process has rested for a whole period. The record of a server or a file
// manager that runs for weeks does not say where one removal has ended and the next one has begun.
func (r *removal) hasPause() bool {
	periods := slices.Sorted(maps.Keys(r.busy))
	return len(periods) > 0 && int(periods[len(periods)-1]-periods[0]) >= len(periods)
}

// surveyRemoval reads a removed directory before it is copied. Unless all is set, it returns ErrInexact
// if the copy would differ from what the removal took, or from what the user must mean.
func (t *Tree) surveyRemoval(ctx context.Context, src *pastSource, all bool) (*removal, error) {
	top := &src.chain[len(src.chain)-1]
	r := &removal{src: src, all: all, links: map[fs.Ino]uint32{}, busy: map[fs.Time]bool{top.Attr.Ctime / pauseStep: true}}
	if err := t.May(ctx, &top.Attr, state.PermRead); err != nil {
		return nil, err
	}
	for dirs := []fs.Ino{top.Attr.Ino}; len(dirs) > 0; {
		below, err := r.visit(ctx, dirs[len(dirs)-1])
		if err != nil {
			return nil, err
		}
		dirs = append(dirs[:len(dirs)-1], below...)
	}
	if len(r.files) == 0 && r.earlier > 0 {
		return nil, fmt.Errorf("%w: its removal took no file, because other programs had deleted them before", ErrInexact)
	}
	if !all && r.hasPause() {
		return nil, fmt.Errorf("%w: the process has paused for over a minute, so it may have deleted some of the files "+
			"for another reason", ErrInexact)
	}
	slices.Sort(r.files)
	for i := 1; i < len(r.files); i++ {
		if ino := r.files[i]; ino == r.files[i-1] {
			r.links[ino] = max(r.links[ino], 1) + 1
		}
	}
	return r, nil
}

// visit counts the names in one directory, and returns its subdirectories. Its errors name no file, because
// the user's permissions are not checked yet.
func (r *removal) visit(ctx context.Context, dir fs.Ino) (below []fs.Ino, _ error) {
	s, err := r.check(ctx, dir)
	if err != nil {
		return nil, err
	}
	journals := map[string]bool{}
	for after := fs.Cookie(0); ; {
		l, err := r.src.List(ctx, dir, after, fs.ReaddirMax)
		if err != nil {
			return nil, err
		}
		for _, e := range l.Entries { // in the order of their deletion
			if !r.all && !s.Exact && !s.ByProcess {
				return nil, fmt.Errorf("%w: it does not know which of the deletions were one removal", ErrInexact)
			}
			// SQLite commits by deleting its journal. If the same process then removes the directory, the
			// journal comes back with it, and undoes that transaction.
			if !r.all && !s.Exact && journals[e.Name] {
				return nil, fmt.Errorf("%w: a file NAME-journal was deleted before NAME, and would make SQLite undo "+
					"a transaction", ErrInexact)
			}
			if database, ok := strings.CutSuffix(e.Name, "-journal"); ok {
				journals[database] = true
			}
			if !s.Exact {
				r.busy[e.Attr.Ctime/pauseStep] = true
			}
			r.names++
			after = e.Cookie
			if e.Attr.IsDir() {
				below = append(below, e.Attr.Ino)
			} else {
				r.files = append(r.files, e.Attr.Ino)
			}
		}
		if len(l.Entries) < fs.ReaddirMax {
			return below, nil
		}
	}
}

// check reads the state of one directory, and counts its earlier deletions.
func (r *removal) check(ctx context.Context, dir fs.Ino) (s fs.TrashState, _ error) {
	text, err := r.src.Getxattr(ctx, dir, fs.XattrTrashState)
	if err == nil {
		err = json.Unmarshal(text, &s)
	}
	switch {
	case err != nil || r.all:
		return s, err
	case s.Incomplete:
		return s, fmt.Errorf("%w: it may lack some of the files, because it was off for them or has given way", ErrInexact)
	case s.HasEarlier && !s.Exact:
		earlier, err := r.src.earlier(ctx, dir, 0, math.MaxInt64)
		r.earlier += uint64(len(earlier))
		return s, err
	}
	return s, nil
}
