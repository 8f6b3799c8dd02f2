package s3server

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"dfs/fs"
	"dfs/fs/access"
	"dfs/fs/internal/lowest"
	"dfs/fs/vfs"
)

// Servers of all versions find an upload by its id, but listings are by key. So an upload also has an
// index entry: an empty directory in the uploadsDir, with the name "STEM ID". It is created before the
// upload, and removed after the upload has ended. The names in an uploadsDir sort into three ranges:
// uploads of earlier versions, which have no index entry; other uploads; index entries.

const (
	indexedPrefix = "ffffffff-" // of the ids that have an index entry
	stemPrefix    = "key-"
	stemMax       = fs.NameMax - len(" 00000000-0000-0000-0000-000000000000")
)

// newUploadID returns an id with the indexedPrefix. The time comes next, so ids sort by age.
func newUploadID() string {
	v7 := uuid.Must(uuid.NewV7())
	return uuid.UUID(slices.Concat([]byte{0xff, 0xff, 0xff, 0xff}, v7[:8], v7[12:])).String()
}

// stemOf encodes a key without slashes and spaces, and keeps the order of keys. Several keys can have
// the same stem if it has stemMax bytes.
func stemOf(key string) string {
	stem := []byte(stemPrefix)
	for _, c := range []byte(key) {
		switch {
		case c <= '!':
			stem = append(stem, '!', '@'+c)
		case c == '.' || c == '/':
			stem = append(stem, '.', '0'+c-'.')
		default:
			stem = append(stem, c)
		}
	}
	return string(stem[:min(len(stem), stemMax)])
}

func indexName(key, id string) string { return stemOf(key) + " " + id }

func parseIndexName(name string) (stem, id string, ok bool) {
	stem, id, _ = strings.Cut(name, " ")
	return stem, id, strings.HasPrefix(stem, stemPrefix) && isUploadID(id)
}

func (all *uploads) addIndexEntry(name string) error {
	// Earlier versions remove any entry with an old modification time, although its upload may go on.
	future := fs.Setattr{Set: fs.SetMtime, Mtime: fs.TimeOf(time.Now().AddDate(10, 0, 0))}
	_, err := all.keeper.MkdirWith(all.t.life, pathTo(name), nil, 0o700, vfs.Metadata{Attr: future})
	return err
}

// removeIndexEntry only logs an error, because listings skip an entry without an upload.
func (all *uploads) removeIndexEntry(name string) {
	err := all.keeper.Remove(all.t.life, pathTo(name), nil)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		all.t.log.Warn("cannot remove the index entry of an upload that has ended; it is removed after a week", "err", err)
	}
}

// expireIndexEntry removes an old entry without an upload, which a crash or an earlier version has left.
func (all *uploads) expireIndexEntry(e *fs.Dirent, id string) error {
	if time.Since(e.Attr.Btime.Std()) <= uploadLife {
		return nil
	}
	x, err := all.keeper.Resolve(all.t.life, pathTo(id), false)
	if err == nil && !x.Exists() {
		all.removeIndexEntry(e.Name)
	}
	return err
}

// uploadSearch finds the uploads for one page.
type uploadSearch struct {
	*page
	afterID string
	in      *uploads
	found   *lowest.Set[*upload]
}

// forPage selects the result of uploadsIn.
func (all *uploads) forPage(p *page, afterID string) ([]*upload, error) {
	s := &uploadSearch{page: p, afterID: afterID, in: all}
	s.found = lowest.New(max(p.limit, 0)+1, func(a, b *upload) int {
		if common := p.commonPrefix(a.object.Key); common != "" && common == p.commonPrefix(b.object.Key) {
			return 0
		}
		return cmp.Or(cmp.Compare(a.object.Key, b.object.Key), cmp.Compare(a.id, b.id))
	})
	err := s.addUnindexed()
	if err == nil {
		err = s.addIndexed()
	}
	return s.found.Sorted(), err
}

// consider adds an upload if it may be in the page. key is empty if the user has no such upload.
func (s *uploadSearch) consider(id string) (key string, added bool, err error) {
	u, err := s.in.open(id)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrAccess) {
		return "", false, nil
	}
	if err != nil {
		return "", false, err
	}
	if added = u.mayBeIn(s.page, s.afterID); added {
		s.found.Add(u)
	}
	return u.object.Key, added, nil
}

// unindexedMax is from how many uploads without an index entry a page lists the whole directory. Unlike
// a sorted listing, that one stays in the cache for the next page.
const unindexedMax = 1024

// addUnindexed considers all uploads that earlier versions have begun.
func (s *uploadSearch) addUnindexed() error {
	names, from := s.in.keeper.SortedFiles(access.Path{}, &s.in.dir), ""
	for range unindexedMax {
		e, err := names.Next(s.in.t.life, from)
		if e == nil || e.Name >= indexedPrefix {
			return err
		}
		if _, _, err := s.consider(e.Name); err != nil {
			return err
		}
		from = e.SortKey() + "\x00"
	}
	return s.in.keeper.Each(s.in.t.life, &s.in.dir, func(e fs.Dirent) (err error) {
		if e.Name >= from && e.Name < indexedPrefix {
			_, _, err = s.consider(e.Name)
		}
		return err
	})
}

// addIndexed reads the index from the markers on, until it has more than a page. Entries with the same
// stem of stemMax bytes are not in the order of their keys, so it reads all of them, and counts one.
func (s *uploadSearch) addIndexed() error {
	names, prefix := s.in.keeper.SortedFiles(access.Path{}, &s.in.dir), stemOf(s.prefix)
	count, counted := 0, ""
	for from := max(prefix, s.markerName()); ; {
		e, err := names.Next(s.in.t.life, from)
		if e == nil || !strings.HasPrefix(e.Name, prefix) {
			return err
		}
		stem, id, _ := parseIndexName(e.Name)
		isNext := len(stem) < stemMax || stem != counted
		if isNext && count > s.limit {
			return nil
		}
		key, added, err := s.consider(id)
		if err != nil {
			return err
		}
		if added && isNext {
			count, counted = count+1, stem
		}
		from = e.SortKey() + "\x00"
		if common := s.commonPrefix(key); common != "" && len(stemOf(common)) < stemMax {
			from = max(from, stemOf(common)+strings.Repeat("\xff", fs.SortKeyMax))
		}
	}
}

// markerName returns a lower bound for the index entries of the uploads after the markers.
func (s *uploadSearch) markerName() string {
	switch stem := stemOf(s.marker); {
	case len(stem) == stemMax:
		return stem
	case s.afterID == "":
		return stem + "!"
	}
	return indexName(s.marker, s.afterID)
}
