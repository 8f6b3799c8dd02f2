package restore

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"

	"dfs/cmd/dfs/backup/internal/scratch"
	"dfs/fs"
)

// plan says where the pool has each byte that the files need. Each attempt computes the same plan.
type plan struct {
	spans *scratch.Table // by blob and end
	bytes uint64         // of the pool
	names uint64
}

// span is a range of a blob that one extent maps, or several that overlap.
type span struct {
	blob     fs.BlobID
	from, to uint64
	poolOff  uint64
	extents  uint64
}

const blobKeyBytes = 16

// numbers encodes numbers so that the results sort like them.
func numbers(list ...uint64) []byte {
	b := make([]byte, 0, 8*len(list))
	for _, n := range list {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return b
}

func number(b []byte, i int) uint64 { return binary.BigEndian.Uint64(b[8*i:]) }

func blobKey(id fs.BlobID, more ...uint64) []byte {
	return append(numbers(uint64(id.Session), id.Counter), numbers(more...)...)
}

func blobOfKey(key []byte) fs.BlobID {
	return fs.BlobID{Session: fs.SessionID(number(key, 0)), Counter: number(key, 1)}
}

func makePlan(ctx context.Context, from *selection, temp string) (*plan, error) {
	extents, err := scratch.NewTable(temp)
	if err != nil {
		return nil, err
	}
	defer extents.Close()
	p := &plan{}
	if err := p.collect(ctx, from, from.top, extents); err != nil {
		return nil, err
	}
	if p.spans, err = scratch.NewTable(temp); err != nil {
		return nil, err
	}
	if err := p.layOut(extents); err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

func (p *plan) close() { p.spans.Close() }

// collect sorts the extents below a directory by their places in the blobs.
func (p *plan) collect(ctx context.Context, from *selection, dir fs.Ino, extents *scratch.Table) error {
	return from.eachEntry(dir, func(e *fs.Dirent) error {
		if p.names++; e.Attr.IsDir() {
			return p.collect(ctx, from, e.Attr.Ino, extents)
		}
		return from.eachExtent(&e.Attr, func(x *fs.Extent) error {
			if err := ctx.Err(); err != nil || x.Inline() {
				return err
			}
			return extents.Set(blobKey(x.Blob, x.BlobOff, uint64(e.Attr.Ino), x.Off), numbers(x.BlobOff+x.Len))
		})
	})
}

// layOut joins extents to spans, and puts these one after the other.
func (p *plan) layOut(extents *scratch.Table) (err error) {
	var s span
	end := func() {
		if s.extents > 0 && err == nil {
			err = p.spans.Set(blobKey(s.blob, s.to), numbers(s.from, p.bytes, s.extents))
			p.bytes += s.to - s.from
		}
	}
	failure := extents.Scan(nil, nil, func(key, value []byte) bool {
		if id, from := blobOfKey(key), number(key, 2); id != s.blob || from >= s.to {
			end()
			s = span{blob: id, from: from}
		}
		s.to, s.extents = max(s.to, number(value, 0)), s.extents+1
		return err == nil
	})
	end()
	return cmp.Or(failure, err)
}

func (p *plan) scan(from []byte, fn func(span) bool) error {
	return p.spans.Scan(from, nil, func(key, value []byte) bool {
		return fn(span{blob: blobOfKey(key), to: number(key, 2), from: number(value, 0), poolOff: number(value, 1),
			extents: number(value, 2)})
	})
}

// find returns the span that contains an extent.
func (p *plan) find(x *fs.Extent) (found span, err error) {
	err = p.scan(blobKey(x.Blob, x.BlobOff+x.Len), func(s span) bool { found = s; return false })
	if err == nil && (found.blob != x.Blob || found.from > x.BlobOff) {
		err = fmt.Errorf("a temporary file lacks the blob %s", x.Blob)
	}
	return found, err
}

// after returns the spans of the next blob; none after the last one.
func (p *plan) after(id fs.BlobID) (spans []span, err error) {
	err = p.scan(blobKey(id, fs.SizeMax), func(s span) bool {
		if len(spans) > 0 && s.blob != spans[0].blob {
			return false
		}
		spans = append(spans, s)
		return true
	})
	return spans, err
}
