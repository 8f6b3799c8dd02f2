package world

import (
	"bytes"
	"errors"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/test/sim/internal/model"
)

// Calls use the first blocks of a file, and appends are few. So the size of a file fits in model.Values.
const (
	offsetsMax = 12
	countMax   = 5
	appendsMax = 40
	blocksMax  = 62
)

func (c *caller) pickRange() (off, count int) { return c.pick(offsetsMax), 1 + c.pick(countMax) }

func (c *caller) change(k *call, op func(*model.File)) {
	c.history.Change(&k.Call, model.Ino(k.ino), op)
}
func (c *caller) see(k *call, op func(*model.File)) { c.history.See(&k.Call, model.Ino(k.ino), op) }

// unseenMax is after how many writes a file is read. The model must try all orders of writes that nobody has seen.
const unseenMax = 10

func (c *caller) write() {
	if h := c.pickHandle(); h != nil {
		c.writeTo(h)
	}
}

func (c *caller) writeTo(h *handle) {
	if c.writes[h.Ino()]++; c.writes[h.Ino()]%unseenMax == 0 {
		c.readAt(h, 0, model.Blocks)
	}
	if h.appends {
		c.append(h)
		return
	}
	off, count := c.pickRange()
	write, asUser := h.Write, c.pick(2) == 1
	if asUser {
		write = h.WriteKillPriv
	}
	k := c.beginOn(h, "write %d at %d+%d", h.Ino(), off, count).changing()
	data := c.blocks.encode(k.ID, count)
	blocks := values(c.blocks.decode(data))
	n, err := write(k.ctx, data, c.blocks.bytes(off))
	clear(data) // the caller may reuse its buffer
	if c.end(k, err) {
		blocks = blocks[:n/int(c.blocks)]
	}
	from := off
	for _, end := range append(k.effect.writeEnds, off+len(blocks)) { // at a quota's limit, a write takes several steps
		if at := from; at < end && end <= off+len(blocks) {
			from = end
			c.change(k, func(f *model.File) {
				f.Write(at, blocks[at-off:end-off])
				f.DropPrivileges(asUser)
			})
		}
	}
}

func (c *caller) append(h *handle) {
	if c.appends++; c.appends > appendsMax {
		h.broken = true
		return
	}
	k := c.beginOn(h, "append to %d", h.Ino()).changing()
	data := c.blocks.encode(k.ID, 1)
	_, err := h.Write(k.ctx, data, 0)
	c.end(k, err)
	block := values(c.blocks.decode(data))[0]
	c.change(k, func(f *model.File) { f.Append(block) })
}

func (c *caller) read() {
	if h := c.pickHandle(); h != nil {
		off, count := c.pickRange()
		if c.pick(2) == 0 {
			off, count = 0, model.Blocks
		}
		c.readAt(h, off, count)
	}
}

// dirtyBuffer returns a buffer in which a read that leaves bytes untouched shows.
func (c *caller) dirtyBuffer(blocks int) []byte {
	return bytes.Repeat([]byte{0xff}, int(c.blocks.bytes(blocks)))
}

func (c *caller) readAt(h *handle, off, count int) (*call, []model.Values) {
	k, data := c.beginOn(h, "read %d at %d+%d", h.Ino(), off, count), c.dirtyBuffer(count)
	if c.pick(6) == 5 {
		pages, _, err := h.ReadPages(k.ctx, data, c.blocks.bytes(off))
		return k, c.endRead(k, off, count, bytes.Join(pages, nil), err)
	}
	n, err := h.Read(k.ctx, data, c.blocks.bytes(off))
	return k, c.endRead(k, off, count, data[:n], err)
}

func (c *caller) endRead(k *call, off, count int, data []byte, err error) []model.Values {
	if !c.end(k, err) {
		return nil
	}
	tags := c.blocks.decode(data)
	c.Notef(c.name, "#%d saw %v", k.ID, tags)
	got := values(tags)
	c.see(k, func(f *model.File) { f.Read(off, count, got) })
	return got
}

// readVersion reads a whole file as a gateway does.
func (c *caller) readVersion() {
	if ino := c.pickFile(); ino != 0 {
		c.readVersionOf(ino)
	}
}

func (c *caller) readVersionOf(ino fs.Ino) (*call, []model.Values) {
	k := c.begin(ino, "read one version of %d", ino)
	data, err := c.readWhole(k, ino)
	return k, c.endRead(k, 0, blocksMax, data, err)
}

func (c *caller) readWhole(k *call, ino fs.Ino) ([]byte, error) {
	r, err := c.proc.OpenReader(k.ctx, ino)
	if err != nil {
		return nil, err
	}
	defer r.Release()
	k.guards = guardsOf(r.Attr())
	data := c.dirtyBuffer(int(r.Attr().Size) / int(c.blocks))
	n, err := r.Read(k.ctx, data, 0)
	return data[:n], err
}

func (c *caller) truncate() {
	ino, size := c.pickFile(), max(0, c.pick(20)-4)
	if ino == 0 {
		return
	}
	k := c.begin(ino, "truncate %d to %d", ino, size).changing()
	op := fs.Setattr{Set: fs.SetSize, Size: c.blocks.bytes(size)}
	if (int(ino)+size)%4 == 0 && !c.plan.Has(oldLevel) { // as if the file were huge
		op.Set |= fs.SetTail
	}
	a, err := c.proc.Setattr(k.ctx, ino, op)
	if c.end(k, err) {
		c.sawAttr(k, a)
	}
	c.change(k, func(f *model.File) { f.Truncate(size) })
}

func (c *caller) fallocate() {
	h := c.pickHandle()
	if h == nil {
		return
	}
	off, count := c.pickRange()
	op := fs.Allocate{Off: c.blocks.bytes(off), Len: c.blocks.bytes(count), Mode: fs.AllocateMode(c.pick(3))}
	op.KeepSize = op.Mode == fs.AllocatePunch || op.Mode == fs.AllocateZero && c.pick(3) == 0
	k := c.beginOn(h, "fallocate %d at %d+%d, mode %d, keep size %t", h.Ino(), off, count, op.Mode, op.KeepSize).changing()
	if op.Mode == fs.AllocatePunch {
		k.punches, k.atQuota = true, false
	}
	c.end(k, h.Allocate(k.ctx, op))
	c.change(k, func(f *model.File) {
		if f.Allow(model.Mtime, model.Is(0)); op.Mode != fs.AllocatePlain {
			f.Zero(off, off+count)
		}
		if f.DropPrivileges(false); !op.KeepSize {
			f.Extend(off + count)
		}
	})
}

// seek looks for data. What it skips must be zeros.
func (c *caller) seek() {
	h, off := c.pickHandle(), c.pick(offsetsMax)
	if h == nil {
		return
	}
	k := c.beginOn(h, "seek data in %d from %d", h.Ino(), off)
	at, err := h.Seek(k.ctx, c.blocks.bytes(off), vfs.SeekData)
	if errors.Is(err, vfs.ErrNoData) {
		at, err = c.blocks.bytes(model.Blocks), nil
	}
	c.end(k, err)
	c.history.SeeCommitted(&k.Call, model.Ino(k.ino), func(f *model.File) {
		for i := off; i < min(int(at)/int(c.blocks), model.Blocks); i++ {
			f.See(model.Field(i), model.Is(0))
		}
	})
}

// cloneLength is so long that a copy shares extents, bytes.
const cloneLength = 1 << 30

// copy is copy_file_range(2). The model checks each file alone, so the caller reads the source first.
func (c *caller) copy() {
	src, dst := c.pickHandle(), c.pickHandle()
	if src == nil || dst == nil || c.handles[src.id] == nil {
		return
	}
	from, count := c.pickRange()
	to, length := c.pick(offsetsMax), c.blocks.bytes(count)
	if src.Ino() != dst.Ino() && to <= from {
		count, length = blocksMax-from, cloneLength
	} else if src.Ino() == dst.Ino() && max(from-to, to-from) < count {
		return
	}
	read, blocks := c.readAt(src, from, count)
	if !read.OK() {
		return
	}
	k := c.beginOn(dst, "copy %d at %d+%d to %d at %d", src.Ino(), from, count, dst.Ino(), to).changing()
	k.source = src
	n, err := src.CopyTo(k.ctx, dst.Handle, fs.Clone{SrcOff: c.blocks.bytes(from), DstOff: c.blocks.bytes(to), Len: length})
	if c.end(k, err) && n == 0 {
		if length == cloneLength { // the leader has decided it all the same
			c.change(k, func(f *model.File) { f.Allow(model.Capability, model.Is(0)) })
		}
		return
	}
	c.touch(k, setsBoth, k.ino)
	c.changeFrom(read, k, k.ino, func(f *model.File) {
		if k.Unknown || n != c.blocks.bytes(len(blocks)) {
			f.Scramble()
		} else {
			f.Write(to, blocks)
		}
	})
}

// changeFrom is change for a call that copies what another one has read, unless that has changed since.
func (c *caller) changeFrom(read, k *call, to fs.Ino, op func(*model.File)) {
	c.history.Change(&k.Call, model.Ino(to), func(f *model.File) {
		if c.history.IsIdle(model.Ino(read.ino), model.Span{Begin: read.Begin, End: max(k.End, k.Committed)}, &k.Call) {
			op(f)
		} else {
			f.Scramble()
		}
	})
}
