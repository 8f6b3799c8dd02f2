package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"dfs/fs"
	"dfs/fs/vfs"
)

// ErrDamaged says that the data of some files cannot be read from the source.
var ErrDamaged = errors.New("files are damaged in the source")

// errLost says that a source works, but has no sound copy of some bytes.
var errLost = errors.New("the source has lost data")

func damagedInos(m *fs.Mirror) (list []fs.Ino) {
	for _, f := range m.DamagedFiles() {
		list = append(list, f.Ino)
	}
	return list
}

func (c *changes) isDamaged(ino fs.Ino) bool {
	_, is := c.damaged[ino]
	return is
}

// readExtent returns the data of an extent. If that is lost, it returns none, and notes the file as damaged.
func (c *changes) readExtent(ctx context.Context, from Source, ino fs.Ino, x *fs.Extent) ([]byte, error) {
	info, err := c.blob(x.Blob)
	if err != nil {
		return nil, err
	}
	data, err := from.read(ctx, &info, uint32(x.BlobOff), uint32(x.Len))
	switch {
	case !errors.Is(err, errLost):
		return data, err
	case len(c.damaged) == fs.UncopiedFilesMax:
		return nil, fmt.Errorf(`more than %d %w, so the mirror keeps its moment; "dfs fsck" or "dfs backup verify" names them`,
			fs.UncopiedFilesMax, ErrDamaged)
	}
	c.damaged[ino] = x.Blob
	return nil, nil
}

// checkKnownDamage finds the files that are still damaged, so that their sound data is not read in vain.
func (c *changes) checkKnownDamage(ctx context.Context, from Source, known []fs.UncopiedFile) error {
	if len(known) == 0 {
		return nil
	}
	lost := map[fs.BlobID]bool{}
	for _, f := range known {
		lost[f.Blob], c.marked[f.Ino] = true, true
	}
	return c.eachExtent(ctx, func(ino fs.Ino, x *fs.Extent) (err error) {
		if !x.Inline() && lost[x.Blob] {
			_, err = c.readExtent(ctx, from, ino, x)
		}
		return err
	})
}

// withoutDamage changes operations so that damaged files keep their content. These lose all permissions
// and get vfs.XattrDamaged, so that no user takes the old content for the new one.
func (c *changes) withoutDamage(ops []fs.Op) (kept []fs.Op) {
	for _, op := range ops {
		// partial: the other operations change neither content nor permissions
		switch o := op.(type) {
		case *fs.Write, *fs.Allocate:
			if c.isDamaged(fs.Changed(op)) {
				continue
			}
		case *fs.Setattr:
			isLast := o.Set&fs.SetMtime != 0 // it follows the file's data
			if c.isDamaged(o.Ino) {
				o.Set, o.Mode = o.Set&^(fs.SetSize|fs.SetMtime)|fs.SetMode, 0
			}
			if isLast {
				kept = append(kept, c.markOps(o.Ino)...)
			}
		case *fs.Setxattr:
			if c.isDamaged(o.Ino) && o.Name == fs.XattrACLAccess {
				kept = append(kept, op, &fs.Setattr{Ino: o.Ino, Set: fs.SetMode})
				continue
			}
		}
		kept = append(kept, op)
	}
	return kept
}

// markOps returns the operations that give a file vfs.XattrDamaged, or take it away.
func (c *changes) markOps(ino fs.Ino) []fs.Op {
	switch {
	case c.isDamaged(ino):
		return []fs.Op{&fs.Setxattr{Ino: ino, Name: vfs.XattrDamaged}}
	case c.marked[ino]: // Removexattr alone fails if the file was made anew, or an older version has listed it
		return []fs.Op{&fs.Setxattr{Ino: ino, Name: vfs.XattrDamaged}, &fs.Removexattr{Ino: ino, Name: vfs.XattrDamaged}}
	}
	return nil
}

// listDamage puts the damaged files into the record. Those that the round mends stay until it ends, because
// a promotion may take the round back.
func (r *round) listDamage(from Source, c *changes) error {
	inos := slices.Sorted(maps.Keys(c.damaged))
	paths, err := c.paths(inos)
	if err != nil {
		return err
	}
	if len(inos) > 0 && (!r.hasLongRecord() || !from.sendsAgain()) {
		return fmt.Errorf("%w: %q; replace or remove them, or upgrade both clusters so that the other files are copied",
			ErrDamaged, paths)
	}
	list := r.state.DamagedFiles()
	for i := range list {
		list[i].Blob = fs.BlobID{}
	}
	for i, ino := range inos {
		n := slices.IndexFunc(list, func(f fs.UncopiedFile) bool { return f.Ino == ino })
		if n < 0 {
			n, list = len(list), append(list, fs.UncopiedFile{Ino: ino, Before: r.state.Moment})
		}
		list[n].Path, list[n].Blob = paths[i], c.damaged[ino]
	}
	r.state.SetDamagedFiles(list)
	return nil
}
