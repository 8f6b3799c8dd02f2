package diskcache

import (
	"bytes"
	"cmp"
	"container/list"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"dfs/blob"
	"dfs/fs"
	"dfs/fs/durable"
)

// Each blob has a file. It begins with a header, and the blob's data follows at dataOff. Chunks that
// were not read yet are holes.
const dataOff = 4096

// header is the beginning of a file, little-endian.
type header struct {
	Magic  [8]byte
	Length uint32                              // of the blob
	Chunks uint64                              // a bit for each chunk that is in the file
	Sums   [fs.BlobMax / blob.ChunkSize]uint32 // of all chunks of the blob
}

var magic = [8]byte{'d', 'f', 's', 'b', 'l', 'o', 'b', '1'}

// file is the in-memory index entry of a cache file.
type file struct {
	id    fs.BlobID
	place *list.Element
	bytes int64 // on disk, roughly
	// load sets the fields below.
	loaded bool
	chunks uint64
	sums   blob.Sums
}

func (c *Cache) path(id fs.BlobID) string {
	return filepath.Join(c.dir, fmt.Sprintf("%x-%x", uint64(id.Session), id.Counter))
}

func bits(from, to uint32) uint64 {
	n := blob.Chunks(to - from)
	return (1<<n - 1) << (from / blob.ChunkSize)
}

// read returns a range from the cache; nil if it is not there.
func (c *Cache) read(info *fs.BlobInfo, off, n uint32) *blob.Range {
	from, to := blob.Cover(info.Length, off, n)
	f := c.use(info, bits(from, to))
	if f == nil {
		return nil
	}
	r := &blob.Range{Off: from, Data: make([]byte, to-from), Sums: f.sums}
	err := readAt(c.path(info.ID), r.Data, dataOff+int64(from))
	if err == nil {
		_, err = r.Verify(info, off, n)
	}
	if err != nil {
		if !errors.Is(err, os.ErrNotExist) { // it may have been evicted just now
			c.warn("a file in the disk cache is damaged", err)
		}
		c.remove(info.ID)
		return nil
	}
	return r
}

// use marks a blob's file as recently used. It returns a copy of its entry if the file has all the
// given chunks, or else nil.
func (c *Cache) use(info *fs.BlobInfo, chunks uint64) *file {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.scanning {
		c.find(info.ID)
	}
	f := c.files[info.ID]
	if f == nil {
		return nil
	}
	if !f.loaded && !f.load(c.path(f.id), info) {
		c.drop(f)
		return nil
	}
	c.lru.MoveToBack(f.place)
	if f.chunks&chunks != chunks {
		return nil
	}
	return new(*f)
}

// load reads the header of an earlier mount's file. It returns false if the file is of no use.
func (f *file) load(path string, info *fs.BlobInfo) bool {
	var h header
	buf := make([]byte, binary.Size(&h))
	if readAt(path, buf, 0) != nil || binary.Read(bytes.NewReader(buf), binary.LittleEndian, &h) != nil {
		return false
	}
	n := blob.Chunks(info.Length)
	f.chunks, f.sums = h.Chunks, slices.Clone(blob.Sums(h.Sums[:n]))
	f.loaded = h.Magic == magic && h.Length == info.Length && f.sums.Root() == info.Sum
	if f.loaded {
		now := time.Now()
		_ = os.Chtimes(path, now, now) // for the order in which the next mount evicts files
	}
	return f.loaded
}

func readAt(path string, p []byte, off int64) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.ReadAt(p, off)
	return err
}

// store writes a range: first the data, then the header that marks it as present.
func (c *Cache) store(s *save) error {
	if full, err := c.diskIsFull(); full || err != nil {
		c.shrink()
		return cmp.Or(err, errDiskFull)
	}
	chunks := bits(s.Off, s.Off+uint32(len(s.Data)))
	if c.use(&s.info, chunks) != nil {
		return nil // another reader was faster
	}
	f, err := os.OpenFile(c.path(s.info.ID), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	c.mu.Lock()
	h := header{Magic: magic, Length: s.info.Length, Chunks: chunks}
	if old := c.files[s.info.ID]; old != nil {
		h.Chunks |= old.chunks
	}
	c.mu.Unlock()
	copy(h.Sums[:], s.Sums)
	var buf bytes.Buffer
	_ = binary.Write(&buf, binary.LittleEndian, &h) // a buffer takes everything
	_, err = f.WriteAt(s.Data, dataOff+int64(s.Off))
	if err == nil {
		_, err = f.WriteAt(buf.Bytes(), 0)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	c.add(s, h.Chunks)
	return nil
}

// add records what store has written, and evicts other files if there is too much.
func (c *Cache) add(s *save, chunks uint64) {
	c.mu.Lock()
	f := c.files[s.info.ID]
	if f == nil {
		f = &file{id: s.info.ID, loaded: true, sums: s.Sums, bytes: dataOff}
		c.files[f.id], f.place = f, c.lru.PushBack(f)
		c.used += f.bytes
	}
	f.chunks = chunks
	f.bytes += int64(len(s.Data))
	c.used += int64(len(s.Data))
	c.mu.Unlock()
	c.evict(c.max)
}

// evict removes the least recently used files until the cache takes no more than max bytes.
func (c *Cache) evict(max int64) {
	for more := true; more; { // reads go on in between
		c.mu.Lock()
		more = c.used > max && c.lru.Len() > 0
		if more {
			c.drop(c.lru.Front().Value.(*file))
		}
		c.mu.Unlock()
	}
}

// shrink gives back a part of the disk. It waits until that shows, or the next calls would empty the cache.
func (c *Cache) shrink() {
	c.mu.Lock()
	used := c.used
	c.mu.Unlock()
	c.evict(used / 16 * 15)
	if used > 0 {
		durable.AwaitFreed(c.dir)
	}
}

func (c *Cache) remove(id fs.BlobID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f := c.files[id]; f != nil {
		c.drop(f)
	}
}

// drop removes a file; mu is held.
func (c *Cache) drop(f *file) {
	c.lru.Remove(f.place)
	delete(c.files, f.id)
	c.used -= f.bytes
	if err := os.Remove(c.path(f.id)); err != nil && !errors.Is(err, os.ErrNotExist) {
		c.log.Debug("cannot remove a file of the disk cache", "err", err)
	}
}

// diskIsFull reports whether less than a twentieth of the disk is free. The cache must not take the
// last space from other programs.
func (c *Cache) diskIsFull() (bool, error) {
	total, free, err := durable.DiskSpace(c.dir)
	return free < total/20, err
}
