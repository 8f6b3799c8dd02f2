package importing

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"dfs/fs"
	"dfs/fs/treecopy"
	"dfs/fs/vfs"
)

// verifier is the visitor that compares the source with the cluster. Its session is new and has no disk
// cache, so all data comes from the nodes.
type verifier struct {
	*report
	from *source
	to   *vfs.FS
	top  fs.Ino
	jobs *errgroup.Group

	unseen []map[string]fs.Ino // for each open directory, the names that the source has not shown; nil: it is missing
	dirs   []fs.Ino            // the target's inodes for them
	links  *links
}

// listedAhead is the number of directories that are listed before their turn.
const listedAhead = 16

func verify(ctx context.Context, from *source, top *treecopy.Entry, to *vfs.FS, dir fs.Ino, parallel int) error {
	v := &verifier{report: from.report, from: from, to: to, top: dir,
		links: &links{report: from.report, to: to, copies: map[fs.Ino][]linkedCopy{}, taken: map[fs.Ino]bool{}}}
	v.jobs, ctx = errgroup.WithContext(ctx)
	v.jobs.SetLimit(parallel)
	err := treecopy.Walk(ctx, from, top, listedAhead, v)
	return cmp.Or(v.jobs.Wait(), err)
}

// Enter implements treecopy.Visitor.
func (v *verifier) Enter(ctx context.Context, e *treecopy.Entry) (descend bool, err error) {
	ino := v.top
	if e.Dir != nil {
		names := v.unseen[len(v.unseen)-1]
		ino = names[e.Name]
		delete(names, e.Name)
	}
	var below map[string]fs.Ino
	defer func() { v.unseen, v.dirs = append(v.unseen, below), append(v.dirs, ino) }()
	if e.Attr.Type == 0 {
		return false, nil
	}
	if ino == 0 {
		v.differs(e, "is missing")
		return false, nil
	}
	if e.Attr.IsDir() {
		if below, err = treecopy.Names(ctx, v.to, ino); err != nil && !errors.Is(err, fs.ErrNotDir) {
			return false, err
		}
	} else if isNew, err := v.links.isNew(ctx, e, ino, v.dirs); !isNew {
		return false, err
	}
	v.jobs.Go(func() error {
		if err := v.compare(ctx, e, ino); err != nil {
			return v.failed(e, err)
		}
		v.done(e, false)
		return nil
	})
	return below != nil, ctx.Err()
}

// Leave implements treecopy.Visitor.
func (v *verifier) Leave(ctx context.Context, e *treecopy.Entry, listing error) error {
	unseen := v.unseen[len(v.unseen)-1]
	v.unseen, v.dirs = v.unseen[:len(v.unseen)-1], v.dirs[:len(v.dirs)-1]
	if listing != nil {
		return v.failed(e, listing)
	}
	for _, name := range slices.Sorted(maps.Keys(unseen)) {
		has, err := v.to.Getattr(ctx, unseen[name])
		if err != nil {
			return v.failed(e, err)
		}
		if !v.from.isExcluded(e, name, has.IsDir()) {
			v.differs(e, fmt.Sprintf("has no %q, but the target has", name))
		}
	}
	return nil
}

func (v *verifier) compare(ctx context.Context, e *treecopy.Entry, ino fs.Ino) error {
	has, err := v.to.Getattr(ctx, ino)
	if err != nil {
		return err
	}
	want := &e.Attr
	expect := func(isEqual bool, what string) bool {
		if !isEqual {
			v.differs(e, "has another "+what)
		}
		return isEqual
	}
	if !expect(has.Type == want.Type && has.Rdev == want.Rdev, "type") {
		return nil
	}
	v.links.checkOwn(e, &has)
	expect(has.UID == want.UID && has.GID == want.GID, "owner or group")
	expect(has.Mode == want.Mode || has.Type == fs.TypeSymlink, "mode")
	expect(has.Mtime == want.Mtime, "modification time")
	isEqual, err := treecopy.HasXattrs(ctx, v.to, e, ino, isOwnXattr)
	if err != nil {
		return err
	}
	expect(isEqual, "ACL or extended attribute")
	switch {
	case has.Type == fs.TypeSymlink:
		target, err := v.to.Readlink(ctx, ino)
		expect(err != nil || target == e.Target, "target")
		return err
	case has.Type == fs.TypeRegular && expect(has.Size == want.Size, "size"):
		isEqual, err := v.from.hasContent(ctx, e, ino)
		expect(err != nil || isEqual, "content")
		return err
	}
	return nil
}

var errOtherContent = errors.New("other content")

// hasContent implements treecopy.Updater.HasContent.
func (s *source) hasContent(ctx context.Context, e *treecopy.Entry, ino fs.Ino) (bool, error) {
	if err := s.compareData(ctx, e, ino); err != errOtherContent {
		return err == nil, err
	}
	return false, nil
}

// compareData also reads the holes of the source. Some filesystems have reported holes where a file
// has data, and then the copy lacks that data.
func (s *source) compareData(ctx context.Context, e *treecopy.Entry, ino fs.Ino) error {
	_, h, _, err := s.cluster.Open(ctx, ino, 0)
	if err != nil {
		return err
	}
	defer h.Release()
	buf := chunks.Get().(*[chunkBytes]byte)
	defer chunks.Put(buf)
	expect := func(off uint64, want []byte) error {
		for len(want) > 0 {
			n, err := h.Read(ctx, buf[:len(want)], off)
			if err != nil {
				return err
			}
			if n == 0 || !bytes.Equal(buf[:n], want[:n]) {
				return errOtherContent
			}
			off, want = off+uint64(n), want[n:]
		}
		return nil
	}
	// expectHole compares only the data that the copy has there.
	expectHole := func(from, to uint64) error {
		for from < to {
			data, err := h.Seek(ctx, from, vfs.SeekData)
			if errors.Is(err, vfs.ErrNoData) || err == nil && data >= to {
				return nil
			}
			if err != nil {
				return err
			}
			from = min(data+holeBytes, to)
			if err := expect(data, zeros[:from-data]); err != nil {
				return err
			}
		}
		return nil
	}
	end := uint64(0)
	err = s.eachChunk(ctx, e, false, func(off uint64, chunk []byte) error {
		if bytes.Count(chunk, zeros[:1]) == len(chunk) {
			return nil
		}
		hole := end
		end = off + uint64(len(chunk))
		return cmp.Or(expectHole(hole, off), expect(off, chunk))
	})
	if err != nil {
		return err
	}
	return expectHole(end, e.Attr.Size)
}
