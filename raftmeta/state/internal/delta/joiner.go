package delta

import "dfs/fs"

// joiner joins the extents of a file that are neighbours in a blob, too. A write to the present
// file divides the extents of its snapshots, and a mirror that resumes a round needs the same delta
// again.
type joiner struct {
	emit func(fs.Extent)
	last fs.Extent
}

func (j *joiner) add(x fs.Extent) {
	if l := &j.last; !x.Inline() && x.Blob == l.Blob && x.Off == l.End() && x.BlobOff == l.BlobOff+l.Len {
		l.Len += x.Len
		return
	}
	j.end()
	j.last = x
}

// end must be called after the last extent.
func (j *joiner) end() {
	if j.last.Len > 0 {
		j.emit(j.last)
	}
}
