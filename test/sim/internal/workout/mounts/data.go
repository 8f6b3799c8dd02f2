package mounts

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"syscall"
	"time"

	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/fs/vfs/mapped"
	"dfs/raftmeta/state"
	"dfs/test/knob"
	"dfs/test/must"
	"dfs/test/sim/internal/workout"
)

// file is a file as it must be.
type file struct {
	ino   fs.Ino
	bytes []byte
	mode  uint32
	mtime fs.Time // 0: the data has changed since it was set
}

func (f *file) resize(size int) {
	f.bytes = append(f.bytes, make([]byte, max(0, size-len(f.bytes)))...)[:size]
}

func (f *file) put(off int, p []byte) {
	f.resize(max(len(f.bytes), off+len(p)))
	copy(f.bytes[off:], p)
}

// data has two files, which all mounts keep open. A step works on the first one.
type data struct {
	*site
	*file
	other   *file
	mount   *mount
	span    int // calls begin within so many bytes
	floor   int // and leave the bytes below alone
	extents []state.MappedExtent
}

// Data changes single bytes of files in all ways, one call at a time.
func Data(r *workout.Run) {
	d := &data{span: workout.Pick(r, 60, 600, 3*mapped.PageSize)}
	d.site = newSite(r, 2, vfs.Config{Mount: fs.Mount{Courteous: r.OneIn(2)}, WriteThrough: r.OneIn(5),
		InlineMax: workout.Pick(r, 0, -1, d.span/20), BlobSize: workout.Pick(r, 0, d.span/3), CacheSize: workout.Pick(r, 0, d.span),
		DirtyMax: workout.Pick(r, 0, 0, int64(d.span+500)), FlushAge: workout.Pick(r, 0, 20*time.Millisecond)})
	d.prepare()
	r.Add("write", 25, d.write)
	r.Add("read", 8, d.read)
	r.Add("other mount", 3, func() { d.mount = d.pickMount() })
	r.Add("other file", 3, func() { d.file, d.other = d.other, d.file })
	r.MayAdd("append", 3, d.append)
	r.MayAdd("truncate", 3, d.truncate)
	r.MayAdd("allocate", 4, d.allocate)
	r.MayAdd("copy", 4, d.copy)
	r.MayAdd("replace", 1, d.replace)
	r.MayAdd("store", 5, d.store)
	r.MayAdd("set-id", 4, d.setID)
	r.MayAdd("seek", 2, d.seek)
	r.MayAdd("compact", 2, d.compact)
	r.MayAdd("fsync", 6, d.fsync)
	r.MayAdd("forget", 2, func() { d.mount.Probe().Cache.ForgetLayout(d.ino) })
	r.MayAdd("pause", 3, func() { r.Pause(2 * time.Second) })
	r.MayAdd("upgrade", 1, func() { d.mount.upgrade() })
	r.MayAdd("utimes", 3, d.utimes)
	if r.OneIn(3) {
		r.Add("outage", 1, d.outage)
	}
	r.Repeat()
	for _, d.mount = range d.mounts {
		d.read()
	}
	d.unmount()
}

func (d *data) prepare() {
	d.file, d.other = &file{ino: d.create("x"), mode: plainMode}, &file{ino: d.create("y"), mode: plainMode}
	for _, d.mount = range d.mounts {
		for _, ino := range []fs.Ino{d.ino, d.other.ino} {
			d.mount.kernel[ino] = &mapping{handle: d.mount.open(ino, syscall.O_RDWR),
				mount: d.mount, locked: make(chan struct{}, 1)}
		}
	}
	if d.OneIn(3) { // the mounts must reserve space
		d.Must("quota", d.cluster.Leader().SetQuota(d.Ctx, fs.QuotaOf{}, fs.LimitChange{SetBytes: true, Limits: fs.Limits{Bytes: 16 << 20}}))
	}
	knob.Limits["cloneMin"], knob.Limits["fs.LayoutMax"] = d.span/5, workout.Pick(d.Run, fs.LayoutMax, 2+d.IntN(8))
	if d.span < mapped.PageSize && !d.OneIn(3) { // a write of spanMin bytes must fit
		maps.Copy(knob.Limits, map[string]int{"spanMin": 3, "fs.ExtentsMax": 10, "fs.TxExtentsMax": 12, "tailStepExtents": 2})
	}
}

func (d *data) opened() *mapping { return d.mount.kernel[d.ino] }

func (d *data) pickRange() (off, n int) {
	return d.floor + d.IntN(d.span), 1 + d.IntN(workout.Pick(d.Run, 3, d.span/20, d.span/4, d.span))
}

// changed is called after each change of the data.
func (d *data) changed(err error, killsPriv bool, format string, args ...any) {
	d.Notef("%s, inode %d: "+format, append([]any{d.mount.link.Name, d.ino}, args...)...)
	if d.Must("wrongly refused", err); killsPriv {
		d.mode = plainMode
	}
	d.mtime = 0
	d.opened().writeBack(false)
}

func (d *data) write() {
	off, n := d.pickRange()
	d.writeTo(d.opened().handle, off, off, n)
}

func (d *data) append() {
	h := d.mount.open(d.ino, syscall.O_WRONLY|syscall.O_APPEND|workout.Pick[uint32](d.Run, 0, 0, syscall.O_SYNC))
	defer h.Release()
	d.writeTo(h, 0, len(d.bytes), 1+d.IntN(d.span/20))
}

// writeTo asks for one offset, and expects the bytes at another.
func (d *data) writeTo(h *handle, asked, off, n int) {
	write, kills, p := h.Write, d.OneIn(4), d.Bytes(n)
	if kills {
		write = h.WriteKillPriv
	}
	d.put(off, p)
	_, err := write(d.Ctx, p, uint64(asked))
	clear(p) // the caller may reuse its buffer
	d.changed(err, kills, "write at %d+%d", off, n)
}

func (d *data) truncate() {
	op := fs.Setattr{Set: fs.SetSize, Size: uint64(workout.Pick(d.Run, 0, len(d.bytes), d.IntN(d.span), d.IntN(2*d.span))),
		KillPriv: d.OneIn(2)}
	_, err := d.mount.Setattr(d.Ctx, d.ino, op)
	d.resize(int(op.Size))
	d.changed(err, op.KillPriv, "%+v", op)
}

func (d *data) allocate() {
	off, n := d.pickRange()
	op := fs.Allocate{Off: uint64(off), Len: uint64(n), Mode: fs.AllocateMode(d.IntN(3)), KillPriv: d.OneIn(2)}
	if op.KeepSize = op.Mode == fs.AllocatePunch || d.OneIn(2); !op.KeepSize {
		d.resize(max(len(d.bytes), off+n))
	}
	if op.Mode != fs.AllocatePlain {
		clear(d.bytes[min(off, len(d.bytes)):min(off+n, len(d.bytes))])
	}
	d.changed(d.opened().Allocate(d.Ctx, op), op.KillPriv, "%+v", op)
}

// copy copies bytes of the other file, or shares its extents up to its end.
func (d *data) copy() {
	if len(d.other.bytes) == 0 || len(d.other.bytes) > 3*d.span { // the files would grow without end
		return
	}
	off, n := d.pickRange()
	op := fs.Clone{SrcOff: uint64(d.IntN(len(d.other.bytes))), DstOff: uint64(off), Len: uint64(workout.Pick(d.Run, n, 1<<18)),
		KillPriv: d.OneIn(2)}
	copyTo, want := d.mount.kernel[d.other.ino].CopyTo, d.other.bytes[op.SrcOff:min(int(op.SrcOff+op.Len), len(d.other.bytes))]
	if d.OneIn(4) {
		reader := must.Get(d.mount.OpenReader(d.Ctx, d.other.ino))
		defer reader.Release()
		copyTo = reader.CopyTo
	}
	done, err := copyTo(d.Ctx, d.opened().Handle, op)
	d.put(off, want)
	if d.changed(err, op.KillPriv, "%+v", op); int(done) != len(want) {
		d.Failf("content: %+v has copied %d bytes, want %d", op, done, len(want))
	}
}

// replace gives the file a new content, as a gateway does.
func (d *data) replace() {
	_, h, err := d.mount.Tmpfile(d.Ctx, vfs.Caller{}, fs.RootIno, 0o600, syscall.O_RDWR)
	d.Must("open", err)
	defer h.Release()
	p := d.Bytes(1 + d.IntN(d.span))
	must.Get(h.Write(d.Ctx, p, 0))
	old := must.Get(d.mount.OpenReader(d.Ctx, d.ino))
	defer old.Release()
	if _, err = h.Replace(d.Ctx, vfs.Guard{Ino: d.ino, Version: old.Attr().Version}); !errors.Is(err, fs.ErrTooManyExtents) {
		d.bytes = p
		d.changed(err, true, "replace by %d bytes", len(p))
	}
}

// store changes bytes through the mapping. Before the msync, some mount may change later bytes of
// the same pages.
func (d *data) store() {
	m, floor := d.opened(), d.floor
	if len(d.bytes) <= floor {
		return
	}
	d.floor += 1 + d.IntN(len(d.bytes)-floor)
	d.Notef("%s, inode %d: store within [%d, %d)", d.mount.link.Name, d.ino, floor, d.floor)
	m.touch(len(d.bytes), func() {
		d.compare("the mapping", m.pages[min(floor, len(m.pages)):], d.bytes[floor:])
		for range workout.Pick(d.Run, 1, 2, 12) {
			at := floor + d.IntN(d.floor-floor)
			d.bytes[at] = byte(d.IntN(3))
			m.pages[at], m.isDirty = d.bytes[at], true
		}
	})
	if floor == 0 && !d.OneIn(3) {
		d.mount = d.pickMount()
		workout.Pick(d.Run, d.write, d.allocate, d.allocate, d.copy, d.store)()
	}
	m.writeBack(true)
	d.Must("msync", m.Fsync(d.Ctx, false))
	d.floor, d.mtime = floor, 0
}

func (d *data) setID() {
	d.mode |= workout.Pick[uint32](d.Run, fs.ModeSetuid, fs.ModeSetgid)
	must.Get(d.mount.Setattr(d.Ctx, d.ino, fs.Setattr{Set: fs.SetMode, Mode: d.mode}))
}

func (d *data) utimes() {
	d.mtime = fs.Time(1 + d.IntN(1000))
	must.Get(d.mount.Setattr(d.Ctx, d.ino, fs.Setattr{Set: fs.SetMtime, Mtime: d.mtime}))
}

// outage is a fault that may cost no work.
func (d *data) outage() {
	switch d.IntN(3) {
	case 0:
		d.failover()
	case 1:
		d.cluster.Store.DownUntil = time.Now().Add(100 * time.Millisecond)
	default:
		away := sessionTimeout / 4
		if d.mount.cfg.Mount.Courteous {
			away = 2 * sessionTimeout
		}
		d.mount.link.CutUntil = time.Now().Add(away)
		time.Sleep(away + sessionTimeout)
	}
}

// compact copies the extents that an earlier step has listed. The files may have changed since.
func (d *data) compact() {
	if len(d.extents) > 0 {
		_, err := d.mount.Repack(d.Ctx, d.extents)
		d.Notef("has compacted: %v", err)
	}
	d.extents = must.Get(d.cluster.View().MappedExtents(0, 0, 1+d.IntN(20)))
}

// fsync begins with a stat, which makes the other mount commit its changes.
func (d *data) fsync() {
	must.Get(d.mount.Getattr(d.Ctx, d.ino))
	d.Must("sync", d.opened().Fsync(d.Ctx, false))
	d.compareAttr("durability", must.Get(d.cluster.View().Getattr(d.ino)))
}

func (d *data) seek() {
	if len(d.bytes) == 0 {
		return
	}
	from := d.IntN(len(d.bytes))
	to, err := d.opened().Seek(d.Ctx, uint64(from), vfs.SeekData)
	if errors.Is(err, vfs.ErrNoData) {
		to, err = uint64(len(d.bytes)), nil
	}
	d.Must("content", err)
	d.compare("a hole", make([]byte, int(to)-from), d.bytes[from:to])
}

func (d *data) read() {
	off, n := d.pickRange()
	if d.OneIn(2) {
		off, n = 0, len(d.bytes)+1
	}
	p := slices.Repeat([]byte{0xff}, n)
	got, err := d.opened().Read(d.Ctx, p, uint64(off))
	d.Must("content", err)
	d.compare("a read", p[:got], d.bytes[min(off, len(d.bytes)):min(off+n, len(d.bytes))])
	d.compareAttr("attributes", must.Get(d.mount.Getattr(d.Ctx, d.ino)))
}

func (d *data) compareAttr(check string, a fs.Attr) {
	if d.mtime != 0 && a.Mtime != d.mtime {
		d.Failf("times: inode %d has the mtime %d, want %d", d.ino, a.Mtime, d.mtime)
	}
	if a.Mode != d.mode || int(a.Size) != len(d.bytes) {
		d.Failf("%s: inode %d has the mode %o and %d bytes, want %o and %d", check, d.ino, a.Mode, a.Size, d.mode, len(d.bytes))
	}
}

func (d *data) compare(what string, got, want []byte) {
	if bytes.Equal(got, want) {
		return
	}
	at := 0
	for at < min(len(got), len(want)) && got[at] == want[at] {
		at++
	}
	d.Failf("content: on %s, %s of inode %d differs at byte %d of %d, want %d", d.mount.link.Name, what, d.ino, at, len(got), len(want))
}
