package backup

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"iter"
	"math"
	"os"
	"path"
	"slices"

	"dfs/cmd/dfs/internal/scratch"
	"dfs/cmd/internal/pieces"
	"dfs/fs"
	"dfs/raftmeta/state"
	"dfs/raftmeta/storage"
)

// openDumpsMax bounds the dumps that are read at once. Each takes a descriptor, and up to 2 MiB.
const openDumpsMax = 32

var errTemporaryFile = errors.New("a temporary file has failed; name another directory in TMPDIR")

// neededBlob has the fields of fs.BlobInfo that a stored blob depends on.
type neededBlob struct {
	ID          fs.BlobID
	Length, Sum uint32
}

func (b neededBlob) info() *fs.BlobInfo { return &fs.BlobInfo{ID: b.ID, Length: b.Length, Sum: b.Sum} }

// blobList has blobs in the order of their names. The reader must stop at the first error.
type blobList = iter.Seq2[neededBlob, error]

// neededBy lists each blob that any of the backups needs, once. It merges the dumps in groups, and
// keeps the result so far in a file in temp, or else in the system's directory.
func (r *Repository) neededBy(ctx context.Context, cache *pieces.Cache, backups []string, temp string) blobList {
	return func(yield func(neededBlob, error) bool) {
		var merged *os.File
		defer func() { _ = merged.Close() }() // a nil file only returns an error
		var lists []blobList
		for _, name := range backups {
			if len(lists) == openDumpsMax {
				next, err := saveBlobs(r.union(lists), temp)
				if errors.Is(err, errTemporaryFile) && temp != "" { // the place may be full
					next, err = saveBlobs(r.union(lists), "")
				}
				if err != nil {
					yield(neededBlob{}, err)
					return
				}
				_ = merged.Close() // next has its content
				merged, lists = next, []blobList{savedBlobs(next)}
			}
			lists = append(lists, r.blobsOf(ctx, cache, name))
		}
		r.union(lists)(yield)
	}
}

func (r *Repository) blobsOf(ctx context.Context, cache *pieces.Cache, backup string) blobList {
	return func(yield func(neededBlob, error) bool) {
		root, err := r.readManifest(ctx, backup)
		switch {
		case err != nil:
			yield(neededBlob{}, err)
		case root == nil:
			r.blobsOfDump(ctx, backup)(yield)
		default:
			for b, err := range blobsOfTree(cache.Tree(*root)) {
				if !yield(b, inMetadata(backup, err)) {
					return
				}
			}
		}
	}
}

func blobsOfTree(tree *pieces.Tree) blobList {
	return func(yield func(neededBlob, error) bool) {
		for b, err := range liveBlobs(tree) {
			if !yield(neededBlob{b.ID, b.Length, b.Sum}, err) {
				return
			}
		}
	}
}

// liveBlobs returns the blobs that the files of a backup need, by id. After an error there are no more.
func liveBlobs(tree *pieces.Tree) iter.Seq2[state.BlobRecord, error] {
	return func(yield func(state.BlobRecord, error) bool) {
		var malformed error
		first, end := state.BlobKeys()
		err := tree.Scan(first, end, func(_, value []byte) bool {
			var b state.BlobRecord
			b, malformed = state.DecodeBlob(value)
			return malformed == nil && (b.LiveBytes == 0 || yield(b, nil))
		})
		if err = cmp.Or(err, malformed); err != nil {
			yield(state.BlobRecord{}, err)
		}
	}
}

// objectsOf returns the names of blobs.
func (r *Repository) objectsOf(blobs blobList) iter.Seq2[object, error] {
	return func(yield func(object, error) bool) {
		for b, err := range blobs {
			if !yield(object{name: r.blobName(b.info())}, err) {
				return
			}
		}
	}
}

func (r *Repository) blobsOfDump(ctx context.Context, backup string) blobList {
	return func(yield func(neededBlob, error) bool) {
		fail := func(err error) { yield(neededBlob{}, inMetadata(backup, err)) }
		f, err := r.get(ctx, path.Join(dumpsDir, backup))
		if err != nil {
			fail(err)
			return
		}
		defer f.Close() // errors do not matter after reading
		from := &watchedReader{Reader: f}
		for b, err := range storage.DumpedBlobs(from) {
			if err = cmp.Or(ctx.Err(), err); err != nil {
				fail(cmp.Or(from.failure, err))
				return
			}
			if !yield(neededBlob{b.ID, b.Length, b.Sum}, nil) {
				return
			}
		}
	}
}

// union merges lists. It returns a blob only when it knows the next one of each list.
func (r *Repository) union(lists []blobList) blobList {
	type cursor struct {
		next  func() (neededBlob, error, bool)
		at    neededBlob
		valid bool
	}
	return func(yield func(neededBlob, error) bool) {
		var cursors []*cursor
		for _, l := range lists {
			next, stop := iter.Pull2(l)
			defer stop()
			cursors = append(cursors, &cursor{next: next})
		}
		for last := (neededBlob{}); ; {
			for _, c := range cursors {
				if r.compareNames(c.at, last) != 0 {
					continue
				}
				var err error
				if c.at, err, c.valid = c.next(); err != nil {
					yield(neededBlob{}, err)
					return
				}
			}
			if cursors = slices.DeleteFunc(cursors, func(c *cursor) bool { return !c.valid }); len(cursors) == 0 {
				return
			}
			last = slices.MinFunc(cursors, func(a, b *cursor) int { return r.compareNames(a.at, b.at) }).at
			if !yield(last, nil) {
				return
			}
		}
	}
}

// compareNames computes the names only for an id that was used twice; see blobName.
func (r *Repository) compareNames(a, b neededBlob) int {
	if a.ID == b.ID && a.Sum != b.Sum {
		return cmp.Compare(r.blobName(a.info()), r.blobName(b.info()))
	}
	return cmp.Or(cmp.Compare(a.ID.Session, b.ID.Session), cmp.Compare(a.ID.Counter, b.ID.Counter))
}

// savedBlob is a record of the temporary file. A blob that damage has dropped from the file would be
// deleted. So each record has a checksum, and one with a zero Blob marks the end.
type savedBlob struct {
	Blob neededBlob
	Sum  uint32 // CRC-32 of all blobs up to this one
}

// next returns the record that follows s.
func (s savedBlob) next(b neededBlob) savedBlob {
	data, _ := binary.Append(nil, binary.BigEndian, b) // the type has a fixed size
	return savedBlob{b, crc32.Update(s.Sum, crc32.IEEETable, data)}
}

func saveBlobs(list blobList, temp string) (*os.File, error) {
	f, err := scratch.File(temp)
	if err != nil {
		return nil, temporaryFileError(err)
	}
	to, last := bufio.NewWriter(f), savedBlob{}
	write := func(b neededBlob) error {
		last = last.next(b)
		return temporaryFileError(binary.Write(to, binary.BigEndian, last))
	}
	for b, failed := range list {
		if err = cmp.Or(failed, write(b)); err != nil {
			break
		}
	}
	// Network filesystems may report only at the sync that they are full.
	if err = cmp.Or(err, write(neededBlob{}), temporaryFileError(cmp.Or(to.Flush(), f.Sync()))); err != nil {
		_ = f.Close() // the content is not needed
		return nil, err
	}
	return f, nil
}

func savedBlobs(f *os.File) blobList {
	return func(yield func(neededBlob, error) bool) {
		var last, s savedBlob
		for from := bufio.NewReader(io.NewSectionReader(f, 0, math.MaxInt64)); ; last = s {
			err := binary.Read(from, binary.BigEndian, &s)
			if err == nil && s != last.next(s.Blob) {
				err = fs.ErrCorrupt
			}
			if err == nil && s.Blob == (neededBlob{}) || !yield(s.Blob, temporaryFileError(err)) {
				return
			}
		}
	}
}

// temporaryFileError does not wrap err, so that it is never taken for damage of a backup.
func temporaryFileError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %v", errTemporaryFile, err)
}
