// Package blobreader reads the bytes of extents: from the metadata if they are inline, otherwise
// from the cache of blobs, or from storage nodes.
//
// Each range of a blob is checked against the checksums in the metadata before it is cached or
// returned.
package blobreader

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/semaphore"

	"dfs/blob"
	"dfs/fs"
	"dfs/fs/retry"
	"dfs/fs/vfs/blobcache"
	"dfs/fs/vfs/session"
	"dfs/fs/vfs/tasks"
)

const (
	// fetchingBytesMax and fetchesMax bound the ranges that are fetched at the same time.
	fetchingBytesMax = 16 << 20
	fetchesMax       = 128
	// fetchTries is how often a fetch is tried. Each time the store asks several nodes.
	fetchTries = 3
)

// Store is the part of a blob store that a Reader needs.
type Store interface {
	Get(ctx context.Context, info *fs.BlobInfo, off, n uint32) (*blob.Range, error)
}

// Config is what a Reader needs. Only Faults may be zero.
type Config struct {
	Store      Store
	Tasks      *tasks.Group
	Session    func() *session.Session // returns the current session, or nil
	CacheBytes int64
	Timeout    time.Duration // of one fetch with all its tries
	Faults     fs.Faults
}

// Reader reads for one mount. Its methods may be called from any goroutine.
type Reader struct {
	cfg        Config
	cache      *blobcache.Cache
	neighbours blobcache.Neighbours
	fetching   *semaphore.Weighted // bytes
}

// New returns a Reader with an empty cache.
func New(cfg Config) *Reader {
	r := &Reader{cfg: cfg, fetching: semaphore.NewWeighted(fetchingBytesMax)}
	r.cache = blobcache.New(cfg.CacheBytes, r.fetch)
	return r
}

// Cache returns the cache of blobs.
func (r *Reader) Cache() *blobcache.Cache { return r.cache }

// Fill copies pieces to their places in p, which starts at off in the file, or lends them to l,
// which may be nil. It fetches their blobs at the same time.
func (r *Reader) Fill(ctx context.Context, p []byte, off uint64, pieces []Piece, l *Lender) error {
	fetching := make([][]*blobcache.Part, len(pieces))
	for i := range pieces {
		e := &pieces[i]
		if e.Inline() {
			copy(p[e.Off-off:], e.Data)
			continue
		}
		if !e.isInBlob() {
			return fmt.Errorf("extent at %d reaches beyond blob %s: %w", e.Off, e.Blob, fs.ErrCorrupt)
		}
		fetching[i] = r.cache.Start(e.want(r.cfg.Session()))
	}
	for i, parts := range fetching {
		e := &pieces[i]
		for _, part := range parts {
			data, at, err := part.Bytes(ctx, e.BlobOff, e.BlobOff+e.Len)
			if err != nil {
				return err
			}
			if at += e.Off - e.BlobOff; !l.lend(at, data) {
				copy(p[at-off:], data)
			}
		}
	}
	return nil
}

// Fetch returns the bytes of a piece. It uses neither the cache nor Config.Tasks, so it also works
// while the mount is being closed.
func (r *Reader) Fetch(ctx context.Context, e *Piece) ([]byte, error) {
	if e.Inline() {
		return e.Data, nil
	}
	if !e.isInBlob() {
		return nil, fmt.Errorf("extent at %d reaches beyond blob %s: %w", e.Off, e.Blob, fs.ErrCorrupt)
	}
	w := e.want(r.cfg.Session())
	data, err := r.fetchRange(ctx, w)
	if err != nil {
		return nil, err
	}
	return data[e.BlobOff-uint64(w.From):][:e.Len], nil
}

// FirstMissing returns the first piece that cannot be read without a new fetch, or nil.
func (r *Reader) FirstMissing(pieces []Piece) *Piece {
	for i := range pieces {
		if e := &pieces[i]; !e.Inline() && !r.cache.Has(e.want(r.cfg.Session())) {
			return e
		}
	}
	return nil
}

// Prefetch starts to fetch pieces. It does not wait.
func (r *Reader) Prefetch(pieces []Piece) {
	for i := range pieces {
		if e := &pieces[i]; !e.Inline() && e.isInBlob() {
			r.cache.Start(e.want(r.cfg.Session()))
		}
	}
}

// smallFile is the size up to which a file may be fetched with its neighbours, bytes.
const smallFile = 256 << 10

// PrefetchNeighbours is called before the first pieces of a file are read. If the file is small, it
// may start to fetch what surrounds the pieces in their blobs: files that were written together are
// often read together. A session that may read only its own files does not get the neighbours.
func (r *Reader) PrefetchNeighbours(pieces []Piece) {
	if s := r.cfg.Session(); s == nil || s.NeedsFileRef {
		return
	}
	var last fs.BlobID // several pieces in one blob are no sign of a walk
	for i := range pieces {
		e := &pieces[i]
		if e.Inline() || !e.isInBlob() || e.fileSize > smallFile || e.whole.Len >= uint64(e.Info.Length) || e.Blob == last {
			continue
		}
		last = e.Blob
		if from, to := r.neighbours.Next(&e.Info, uint32(e.whole.BlobOff), uint32(e.whole.Len)); from < to {
			r.Prefetch(pieces[i : i+1]) // by itself, so that the reader does not wait for the neighbours
			r.cache.Start(blobcache.Want{Info: &e.Info, From: from, To: to})
		}
	}
}

// fetch reads a part of a blob into the cache. It runs in the background, so that a reader that
// gives up does not disturb others that wait for the same part.
func (r *Reader) fetch(w blobcache.Want, p *blobcache.Part) {
	info := *w.Info // the caller may change it
	w.Info = &info
	started := r.cfg.Tasks.Go(func() {
		data, err := r.fetchRange(r.cfg.Tasks.Context(), w)
		r.cache.Fill(p, data, err)
	})
	if !started {
		r.cache.Fill(p, nil, fs.ErrClosed)
	}
}

func (r *Reader) fetchRange(ctx context.Context, w blobcache.Want) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Timeout)
	defer cancel()
	weight := max(int64(w.To-w.From), fetchingBytesMax/fetchesMax)
	if err := r.fetching.Acquire(ctx, weight); err != nil {
		return nil, fs.Unavailable(err)
	}
	defer r.fetching.Release(weight)
	if w.File != nil {
		ctx = blob.WithFileRef(ctx, *w.File)
	} else {
		ctx = blob.WithTrim(ctx)
	}
	wait := retry.Backoff{Min: 10 * time.Millisecond, Max: 500 * time.Millisecond}
	for try := 1; ; try++ {
		data, err := r.get(ctx, w)
		if err == nil {
			return data, nil
		}
		if !fs.MayRetry(err) || try == fetchTries || ctx.Err() != nil {
			return nil, fmt.Errorf("read blob %s: %w", w.Info.ID, fs.UnavailableIfUnknown(err))
		}
		_ = wait.Sleep(ctx)
	}
}

// get reads a range and compares it with the checksums in the metadata. That costs nothing if the
// store has done the same.
func (r *Reader) get(ctx context.Context, w blobcache.Want) ([]byte, error) {
	if err := r.cfg.Faults.At("get.before"); err != nil {
		return nil, err
	}
	got, err := r.cfg.Store.Get(ctx, w.Info, w.From, w.To-w.From)
	if err != nil {
		return nil, err
	}
	data, err := got.VerifyFor(ctx, w.Info, w.From, w.To-w.From)
	if len(data) < len(got.Data) {
		data = bytes.Clone(data) // the cache would keep the whole chunks alive, and not count them
	}
	return data, err
}

// Piece is a part of a file that one extent maps.
type Piece struct {
	fs.Extent
	Info fs.BlobInfo // none if the data is inline

	whole    fs.Extent // the extent that the piece is a part of
	fileSize uint64

	// A session that may read only its own files needs these, too.
	ino   fs.Ino
	index uint64 // the Raft index of a state in which the extent is the file's
}

// Pieces returns the parts of extents that lie in a range. What is between them is a hole.
func Pieces(l *fs.Layout, r fs.Range) (list []Piece) {
	for _, e := range l.Extents {
		if e.End() <= r.From || e.Off >= r.To {
			continue
		}
		p := Piece{Extent: e.Slice(r.From, r.To), whole: e, fileSize: l.Attr.Size, ino: l.Attr.Ino, index: l.Index}
		for n := range l.Blobs {
			if l.Blobs[n].ID == e.Blob {
				p.Info = l.Blobs[n]
			}
		}
		list = append(list, p)
	}
	return list
}

func (p *Piece) isInBlob() bool { return p.BlobOff+p.Len <= uint64(p.Info.Length) }

// want returns what to fetch for a piece: the chunks that cover it, because the file's next bytes
// are probably there. But what lies before the file's first byte or behind its last one belongs to
// other files. A session that may read only its own files names the file, and gets no more than the
// extent maps. s may be nil.
func (p *Piece) want(s *session.Session) blobcache.Want {
	w, whole, restricted := blobcache.Want{Info: &p.Info, Exact: true}, &p.whole, s != nil && s.NeedsFileRef
	w.From, w.To = blob.Cover(p.Info.Length, uint32(p.BlobOff), uint32(p.Len))
	if whole.Len == 0 { // the piece is not from Pieces
		return w
	}
	if restricted || whole.Off == 0 {
		w.From = max(w.From, uint32(whole.BlobOff))
	}
	if restricted || whole.End() == p.fileSize {
		w.To = min(w.To, uint32(whole.BlobOff+whole.Len))
	}
	if restricted {
		w.File = &blob.FileRef{Session: s.ID, Epoch: s.Epoch, Ino: p.ino, Index: p.index,
			Off: whole.Off + uint64(w.From) - whole.BlobOff}
	}
	return w
}
