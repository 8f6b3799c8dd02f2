package blobreader

import (
	"dfs/blob"
	"dfs/fs"
	"dfs/fs/vfs/blobcache"
	"dfs/fs/vfs/session"
)

// Piece is a part of a file that one extent maps.
type Piece struct {
	fs.Extent
	Info fs.BlobInfo // none if the data is inline

	// A session that may read only its own files needs these, too.
	whole fs.Extent // the extent that the piece is a part of
	ino   fs.Ino
	index uint64 // the Raft index of a state in which the extent is the file's
}

// Pieces returns the parts of extents that lie in a range. What is between them is a hole.
func Pieces(l *fs.Layout, r fs.Range) (list []Piece) {
	for _, e := range l.Extents {
		if e.End() <= r.From || e.Off >= r.To {
			continue
		}
		p := Piece{Extent: e.Slice(r.From, r.To), whole: e, ino: l.Attr.Ino, index: l.Index}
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

// want returns what to fetch for a piece. A session that may read only its own files names the
// file, and gets all of the chunks that the extent maps. s may be nil.
func (p *Piece) want(s *session.Session) blobcache.Want {
	w := blobcache.Want{Info: &p.Info, From: uint32(p.BlobOff), To: uint32(p.BlobOff + p.Len)}
	if s != nil && s.NeedsFileRef {
		whole := &p.whole
		from, to := blob.Cover(p.Info.Length, w.From, w.To-w.From)
		w.From, w.To = max(from, uint32(whole.BlobOff)), min(to, uint32(whole.BlobOff+whole.Len))
		w.File = &blob.FileRef{Session: s.ID, Epoch: s.Epoch, Ino: p.ino, Index: p.index,
			Off: whole.Off + uint64(w.From) - whole.BlobOff}
	}
	return w
}
