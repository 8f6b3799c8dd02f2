package mirror

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"os"

	"dfs/cmd/dfs/internal/bulk"
	"dfs/cmd/dfs/internal/scratch"
	"dfs/fs"
	"dfs/fs/wire"
	"dfs/raftmeta/command"
)

// changes are the frames of a round as the source has sent them, in local files.
type changes struct {
	file *os.File
	plan *bulk.Plan
	// table has the source's blobs by bulk.BlobKey, and the mirror's inode numbers by inoKey of the source's.
	table *scratch.Table

	// damaged has the files whose data is left out, each with a blob that cannot be read.
	damaged map[fs.Ino]fs.BlobID
	// marked has the files that were damaged before this round.
	marked map[fs.Ino]bool

	ops       int
	bytes     uint64 // that the planned operations write
	removes   bool   // some operation removes a name
	emptyTree bool   // the new tree has no entries
}

func receiveChanges(ctx context.Context, temp string, write func(*os.File) error) (c *changes, err error) {
	c = &changes{damaged: map[fs.Ino]fs.BlobID{}, marked: map[fs.Ino]bool{}}
	if c.table, err = scratch.NewTable(temp); err != nil {
		return nil, err
	}
	if c.file, err = scratch.File(temp); err == nil {
		err = write(c.file)
	}
	if err == nil {
		err = c.each(func(d *command.Delta) error { return cmp.Or(ctx.Err(), c.index(d)) })
	}
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

func (c *changes) makePlan(ctx context.Context, temp string) (err error) {
	c.plan, err = bulk.NewPlan(temp, func(add bulk.AddFunc) error {
		return c.eachExtent(ctx, func(ino fs.Ino, x *fs.Extent) error {
			c.bytes += x.Len
			return add(ino, x)
		})
	})
	return err
}

// eachExtent calls fn for the data that is written, apart from that of damaged files.
func (c *changes) eachExtent(ctx context.Context, fn func(fs.Ino, *fs.Extent) error) error {
	return c.each(func(d *command.Delta) error {
		for _, op := range d.Ops {
			if w, ok := op.(*fs.Write); ok && !c.isDamaged(w.Ino) {
				if err := fn(w.Ino, &w.Extents[0]); err != nil {
					return err
				}
			}
		}
		return ctx.Err()
	})
}

func (c *changes) close() {
	if c.plan != nil {
		c.plan.Close()
	}
	c.table.Close()
	_ = c.file.Close() // the content is not needed any more
}

func (c *changes) each(fn func(*command.Delta) error) error {
	return command.ReadDeltas(bufio.NewReader(io.NewSectionReader(c.file, 0, math.MaxInt64)), fn)
}

func (c *changes) index(d *command.Delta) error {
	c.emptyTree, c.ops = d.Empty, c.ops+len(d.Ops)
	for _, b := range d.Blobs {
		value := wire.Encoder(nil)
		command.WireBlobInfo(value, &b)
		if err := c.table.Set(bulk.BlobKey(b.ID), value.Bytes()); err != nil {
			return err
		}
	}
	for _, op := range d.Ops {
		// partial: the other operations neither need data nor remove files
		switch o := op.(type) {
		case *fs.Unlink, *fs.Rmdir:
			c.removes = true
		case *fs.Write:
			if len(o.Extents) != 1 {
				return unexpected(op)
			}
		}
	}
	return nil
}

func unexpected(op fs.Op) error {
	return fmt.Errorf("the source has sent %q; upgrade this program: %w", op.Describe(), fs.ErrNotSupported)
}

func (c *changes) blob(id fs.BlobID) (info fs.BlobInfo, err error) {
	value, err := c.table.Get(bulk.BlobKey(id))
	d := wire.Decoder(value)
	command.WireBlobInfo(d, &info)
	return info, cmp.Or(err, d.End())
}

func inoKey(ino fs.Ino) []byte { return binary.BigEndian.AppendUint64(nil, uint64(ino)) }

// bind notes which inode of the mirror is the copy of one of the source.
func (c *changes) bind(source, own fs.Ino) error { return c.table.Set(inoKey(source), inoKey(own)) }

// renumber replaces numbers of the source by those of the mirror.
func (c *changes) renumber(list ...*fs.Ino) error {
	for _, ino := range list {
		value, err := c.table.Get(inoKey(*ino))
		if value == nil {
			return cmp.Or(err, unplaced(*ino))
		}
		*ino = fs.Ino(binary.BigEndian.Uint64(value))
	}
	return nil
}

func unplaced(ino fs.Ino) error {
	return fmt.Errorf("the source has not said where inode %d is: %w", ino, fs.ErrCorrupt)
}
