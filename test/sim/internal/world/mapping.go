package world

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/fs/vfs/mapped"
	"dfs/test/sim/internal/kernel"
	"dfs/test/sim/internal/model"
	"dfs/test/sim/internal/plan"
)

// All mounts map one file, and each stores to its own block of it. Blocks share pages, so a mount must
// write back only the bytes that it has changed. Other steps do not use this file, because the order of
// stores and writes is up to the kernel.

// pageCache is a vfs.Kernel with one mapping at most.
type pageCache struct {
	*kernel.Cache
	inUse  sync.Mutex
	locked chan struct{} // held while the pages are read or written back
	ctx    context.Context
	file   *vfs.Handle
	dirty  []byte // nil: nothing has to be written back
	err    error  // of the write-back

	failedDrops int // the mount may release its lease without the stores after such a drop
}

func (p *pageCache) DropPages(ino fs.Ino) bool {
	p.DropAttr(ino)
	if p.file == nil || p.file.Ino() != ino {
		return true
	}
	done := make(chan struct{})
	go func() {
		p.writeBack()
		close(done)
	}()
	select {
	case <-done:
		return true
	case <-time.After(time.Second):
		p.failedDrops++
		return false
	}
}

func (p *pageCache) writeBack() {
	p.locked <- struct{}{}
	if p.dirty != nil {
		_, p.err = p.file.WritePages(p.ctx, p.dirty, 0)
		p.dirty = nil
	}
	<-p.locked
}

// store reads the pages of a file, and changes some bytes.
func (p *pageCache) store(size uint64, data []byte, off uint64) error {
	p.locked <- struct{}{}
	defer func() { <-p.locked }()
	pages, _, err := p.file.ReadPages(p.ctx, make([]byte, (size/mapped.PageSize+1)*mapped.PageSize), 0)
	if p.err = nil; err == nil {
		p.dirty = bytes.Join(pages, nil)
		copy(p.dirty[off:], data)
	}
	return err
}

// prepareMapping makes the mapped file, if the plan needs it. It has no holes, so no quota refuses a store.
func (c *caller) prepareMapping(dir fs.Ino) {
	if !slices.ContainsFunc(c.plan.Steps, func(s plan.Step) bool { return s.Kind == "store" }) {
		return
	}
	n, k := fs.Name{Dir: dir, Name: "mapped"}, c.begin(0, "create the mapped file")
	a, h, err := c.proc.Create(k.ctx, user, n.Dir, n.Name, baseMode, syscall.O_RDWR)
	c.endCreate(k, n, a, err)
	defer h.Release()
	_, err = h.Write(c.life, make([]byte, c.blocks.bytes(plan.Mounts)), 0)
	c.must("set-up", err)
	c.history.Change(&k.Call, model.Ino(a.Ino), func(f *model.File) { f.Truncate(plan.Mounts) })
	c.mappedFile, c.files = a.Ino, nil
}

// store is open, mmap, a store, msync and close.
func (c *caller) store() {
	c.changeOwnBlock(func(p *pageCache, data []byte, off uint64) error {
		return c.storeAndSync(p, data, off, func() { time.Sleep(time.Duration(c.pick(4)) * time.Millisecond) })
	})
}

// changeOwnBlock has put write and sync the mount's block of the mapped file. It reports whether that has
// succeeded.
func (c *caller) changeOwnBlock(put func(p *pageCache, data []byte, off uint64) error) bool {
	p, block := &c.proc.pages, int(c.id-1)
	p.inUse.Lock()
	defer p.inUse.Unlock()
	k := c.begin(c.mappedFile, "store to block %d of %d, and msync", block, c.mappedFile).changing().reporting()
	data := bytes.Repeat([]byte{byte(k.value())}, int(c.blocks)) // all bytes change, so they make one extent
	if c.end(k, put(p, data, c.blocks.bytes(block))) {
		if got := c.image(k.ino).content[block]; got != c.blocks.decode(data)[0] {
			c.failf("msync: #%d has succeeded, but the cluster has %v", k.ID, got)
		}
		c.history.Change(&model.Call{ID: k.ID, Span: k.Span}, model.Ino(k.ino), func(f *model.File) { f.Write(block, values(c.blocks.decode(data))) })
		return true
	}
	// The flush goes on, and only the next store of this mount settles the block.
	c.history.Change(&model.Call{ID: k.ID, Span: k.Span}, model.Ino(k.ino), func(f *model.File) {
		f.Allow(model.Field(block), values(c.blocks.decode(data))[0])
	})
	return false
}

func (c *caller) storeAndSync(p *pageCache, data []byte, off uint64, between func()) error {
	a, h, _, err := c.proc.Open(p.ctx, c.mappedFile, syscall.O_RDWR)
	if err != nil {
		return err
	}
	defer h.Release()
	p.file = h
	if err := p.store(a.Size, data, off); err != nil {
		return err
	}
	between()
	if p.writeBack(); p.err != nil {
		return p.err
	}
	return h.Fsync(p.ctx, false)
}
