package stores

import (
	"cmp"
	"errors"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"dfs/blob"
	"dfs/blob/badgerstore"
	"dfs/blob/blobrpc"
	"dfs/blob/diskcache"
	"dfs/fs"
	"dfs/fs/keyring"
	"dfs/test/must"
	"dfs/test/sim/internal/workout"
)

// stored is a blob, and what the store must say about it.
type stored struct {
	*blob.Blob
	exists bool
	label  blob.Tx // zero: it is live
}

// current lets a server outlive the stores behind it.
type current struct{ *badgerstore.Store }

type disk struct {
	*workout.Run
	cfg    badgerstore.Config
	store  current
	client *blobrpc.Client
	cache  *diskcache.Cache
	blobs  []*stored // by rising ids
	hooks  sync.Map  // a func() error for the next visit of a failpoint
}

// fencedEpoch is that of the sessions which have ended.
const fencedEpoch = 13

// Badger drives the store of one disk through its RPC server, and reads through a mount's disk cache.
func Badger(r *workout.Run) {
	d := &disk{Run: r}
	d.start()
	on := func(step func(*stored)) func() { return func() { step(workout.Pick(r, d.blobs...)) } }
	r.Add("change", 50, on(func(b *stored) { d.drawChange(b)() }))
	r.Add("batch", 10, d.batch)
	r.Add("read", 20, on(d.read))
	r.Add("refusal", 6, on(d.refuse))
	r.Add("compress", 15, on(d.compress))
	r.Add("damage", 3, on(d.damage))
	r.Add("cached read", 15, on(d.readCached))
	r.MayAdd("damage the cache", 3, d.damageCache)
	r.MayAdd("reopen", 1, d.reopen)
	r.MayAdd("crash", 1, d.crash)
	r.MayAdd("failed sync", 1, on(d.failSync))
	r.Repeat(d.compareLists)
	if r.OneIn(2) {
		d.rewrite()
	}
	d.readAll()
	r.Must("error", errors.Join(d.cache.Close(), d.store.Close()))
}

func (d *disk) start() {
	d.cfg = badgerstore.Config{Dir: filepath.Join(d.Dir, "store"), NodeID: "n1", ValueLogFileBytes: 8 << 20, ReserveBytes: 64 << 20,
		ReclaimEvery: time.Hour, Logger: quiet, Fence: func(e fs.Epoch, _ fs.SessionID) bool { return e == fencedEpoch },
		Faults: func(name string) error {
			if hook, ok := d.hooks.LoadAndDelete(name); ok {
				return hook.(func() error)()
			}
			return nil
		}}
	for i := range uint64(8) {
		data := d.Bytes(workout.Pick(d.Run, 1+d.IntN(1500), 2000+d.IntN(2000), blob.ChunkSize, 1+d.IntN(3*blob.ChunkSize)))
		clear(data[workout.Pick(d.Run, len(data), d.IntN(len(data))):])
		d.blobs = append(d.blobs, &stored{Blob: blob.New(fs.BlobID{Session: fs.SessionID(1 + i/4*255), Counter: 254 + i%4}, data)})
	}
	d.open()
	d.client = blobrpc.NewClient(serve(d.Run, blobrpc.NewServer(&d.store, blobrpc.ServerConfig{Node: "n1"}).Register), "n1")
	d.openCache()
}

// open may switch compression, and may switch encryption on.
func (d *disk) open() {
	if d.cfg.Compress = d.OneIn(3); d.cfg.Keys == nil && d.OneIn(6) {
		d.cfg.Keys = must.Get(keyring.FromPlain([][]byte{d.Bytes(32)}))
	}
	store, err := badgerstore.Open(d.Ctx, d.cfg)
	d.Must("open", err)
	d.store.Store = store
	d.Notef("compression: %t, encryption: %t", d.cfg.Compress, d.cfg.Keys != nil)
}

func (d *disk) reopen() {
	d.Must("error", d.store.Close())
	d.open()
}

func (d *disk) pickLabel(b *stored) blob.Tx {
	session := workout.Pick(d.Run, b.ID.Session, b.ID.Session, blob.HealSession, blob.RepairSession)
	return blob.Tx{ID: fs.TxID{Session: session, Seq: 1 + d.Uint64N(3)}, Epoch: fs.Epoch(1 + d.IntN(9))}
}

// drawChange changes the model, and returns the call that does so to the store.
func (d *disk) drawChange(b *stored) func() {
	ids := []fs.BlobID{{Session: 1, Counter: 1}, b.ID}[d.IntN(2):] // the first one is unknown
	way := d.IntN(8)
	d.Notef("change %d of %v, which exists: %t, under %v", way, b.ID, b.exists, b.label)
	switch way {
	case 0:
		b.exists = false
		return func() { d.Must("error", d.client.Delete(d.Ctx, ids)) }
	case 1, 2:
		b.label = blob.Tx{}
		return func() { d.Must("error", d.client.Commit(d.Ctx, ids)) }
	case 3, 4:
		tx := workout.Pick(d.Run, b.label, blob.Tx{}, d.pickLabel(b), d.pickLabel(b)).ID
		b.exists = b.exists && tx != b.label.ID
		return func() { d.Must("error", d.client.Drop(d.Ctx, []blob.Staged{{ID: b.ID, Tx: tx}})) }
	}
	return d.drawStage(b)
}

// drawStage follows blob/replica/DESIGN.md, "Labels".
func (d *disk) drawStage(b *stored) func() {
	tx := d.pickLabel(b)
	isGreater := cmp.Or(cmp.Compare(tx.ID.Session, b.label.ID.Session), cmp.Compare(tx.ID.Seq, b.label.ID.Seq)) >= 0
	if !b.exists || isGreater && (b.label != blob.Tx{} || tx.ID.Session == blob.RepairSession) {
		b.exists, b.label = true, tx
	}
	return func() {
		_, err := d.client.Stage(d.Ctx, tx, b.Blob)
		d.Must("error", err)
	}
}

// batch changes several blobs at the same time, so that they share a transaction with a refused change.
func (d *disk) batch() {
	var calls sync.WaitGroup
	for _, i := range d.Perm(len(d.blobs))[:4] {
		calls.Go(d.drawChange(d.blobs[i]))
	}
	_, err := d.client.Stage(d.Ctx, blob.Tx{Epoch: fencedEpoch}, workout.Pick(d.Run, d.blobs...).Blob)
	checkCode(d.Run, "a Stage of an ended session", err, fs.ErrFenced)
	calls.Wait()
}

func (d *disk) refuse(b *stored) {
	other := slices.Clone(b.Data)
	other[d.IntN(len(other))]++
	_, err := d.client.Stage(d.Ctx, d.pickLabel(b), &blob.Blob{ID: b.ID, Data: other, Sums: b.Sums})
	if checkCode(d.Run, "a Stage of damaged bytes", err, fs.ErrCorrupt); b.exists {
		_, err = d.client.Stage(d.Ctx, d.pickLabel(b), blob.New(b.ID, other))
		checkCode(d.Run, "a Stage of other bytes", err, fs.ErrInvalid)
		checkCode(d.Run, "a Get of other bytes", readSome(d.Ctx, d.Run, d.client.Get, blob.New(b.ID, other)), fs.ErrCorrupt)
	}
}

// changeAt changes a blob when the store next reaches a failpoint, until the result is called.
func (d *disk) changeAt(failpoint string, b *stored) (end func()) {
	d.hooks.Store(failpoint, func() error {
		for range d.IntN(3) {
			d.drawChange(b)()
		}
		return nil
	})
	return func() { d.hooks.Delete(failpoint) }
}

func (d *disk) compress(b *stored) {
	end := d.changeAt("get.found", b)
	d.Must("error", d.client.Compress(d.Ctx, []fs.BlobID{b.ID}, d.OneIn(2)))
	end()
	d.read(b)
}

func (d *disk) read(b *stored) {
	var want error
	if !b.exists {
		want = fs.ErrNotExist
	}
	checkCode(d.Run, "a Get of blob "+b.ID.String(), readSome(d.Ctx, d.Run, d.client.Get, b.Blob), want)
}

func (d *disk) readAll() {
	d.compareLists()
	for _, b := range d.blobs {
		d.read(b)
	}
}

func (d *disk) compareLists() {
	var all, staged []blob.Entry
	content := uint64(0)
	for _, b := range d.blobs {
		e := blob.Entry{ID: b.ID, Length: uint32(len(b.Data)), Sum: b.Sums.Root(), Staged: b.label != blob.Tx{}, Tx: b.label}
		if b.exists {
			all, content = append(all, e), content+uint64(e.Length)
		}
		if b.exists && e.Staged {
			staged = append(staged, e)
		}
	}
	checkSame(d.Run, "label", must.Get(d.store.List(d.Ctx, fs.BlobID{}, blob.ListMax)), all)
	if d.OneIn(4) {
		u, after, limit := must.Get(d.client.Usage(d.Ctx)), workout.Pick(d.Run, d.blobs...).ID, 1+d.IntN(4)
		checkSame(d.Run, "usage", []any{u.Blobs, u.Staged, u.Content}, []any{len(all), len(staged), content})
		checkSame(d.Run, "label", must.Get(d.client.Staged(d.Ctx)), staged)
		all = slices.DeleteFunc(all, func(e blob.Entry) bool { return !after.Less(e.ID) })
		checkSame(d.Run, "label", must.Get(d.client.List(d.Ctx, after, limit)), all[:min(limit, len(all))])
	}
}

func (d *disk) openCache() {
	d.cache = must.Get(diskcache.Open(diskcache.Config{Dir: d.Dir, Cluster: "cache", Max: 6 * blob.ChunkSize, Logger: quiet}, d.client))
}

func (d *disk) readCached(b *stored) {
	if b.exists {
		d.Must("cache", readSome(d.Ctx, d.Run, d.cache.Get, b.Blob))
	}
}
