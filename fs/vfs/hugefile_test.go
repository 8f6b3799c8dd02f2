package vfs

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
	"dfs/test/size"
	"dfs/test/tier"
)

// narrow is a leader that lets an operation cover only span bytes of data, so that small files count as
// huge. Unless tails is set, it refuses fs.SetTail, as older leaders do. It
// counts what mounts ask of it.
type narrow struct {
	fs.Meta
	span                  uint64
	tails                 bool
	commits, ops, extents atomic.Int64
}

func (n *narrow) Layout(ctx context.Context, ino fs.Ino, off, length uint64) (*fs.Layout, error) {
	l, err := n.Meta.Layout(ctx, ino, off, length)
	if err == nil {
		n.extents.Add(int64(len(l.Extents)))
	}
	return l, err
}

func (n *narrow) Commit(ctx context.Context, tx *fs.Tx) (*fs.TxResult, error) {
	n.commits.Add(1)
	n.ops.Add(int64(len(tx.Ops)))
	sizes := map[fs.Ino]uint64{}
	for i, op := range tx.Ops {
		covers := uint64(0)
		// partial: the other operations cover no old data here
		switch o := op.(type) {
		case *fs.Clone:
			covers = o.Len
		case *fs.Allocate:
			covers = o.Len
		case *fs.Setattr:
			if o.Set&fs.SetTail != 0 && !n.tails {
				return nil, fs.ErrInvalid
			}
			if o.Set&fs.SetSize == 0 {
				continue
			}
			if o.Set&fs.SetTail != 0 {
				sizes[o.Ino] = o.Size
			}
			old, ok := sizes[o.Ino]
			if !ok {
				own := fs.WithLeases(ctx, &fs.LeaseCall{Session: tx.ID.Session, Epoch: tx.Epoch})
				a, err := n.Getattr(own, o.Ino)
				if err != nil {
					return nil, err
				}
				old = a.Size
			}
			covers, sizes[o.Ino] = old-min(old, o.Size), o.Size
		}
		if covers > n.span {
			return &fs.TxResult{Err: fs.CodeTooManyExtents, Failed: i}, nil
		}
	}
	return n.Meta.Commit(ctx, tx)
}

// withNarrow runs a test in fake time, with a mount whose leader is narrow.
func withNarrow(t *testing.T, span uint64, test func(*testing.T, *world, *mount, *narrow)) {
	synctest.Test(t, func(t *testing.T) {
		w, line := newWorld(t, memleader.Config{}), &narrow{span: span}
		w.wrap = func(m fs.Meta) fs.Meta { line.Meta = m; return line }
		m := w.mount(t, Config{WriteThrough: true, NoAtime: true})
		w.wrap = nil
		test(t, w, m, line)
		w.audit(t)
	})
}

func (m *mount) entryOf(name string) Entry {
	return Entry{Parent: fs.RootIno, Name: name, Attr: must.Get(m.Lookup(ctxT(m.t), fs.RootIno, name))}
}

func (m *mount) createWith(name string, content []byte) *Handle {
	h := m.create(name)
	h.mustWrite(m.t, content, 0)
	h.mustFlush(m.t)
	return h
}

func TestSize_RandomAccessFetchesFewExtents(t *testing.T) {
	const apart, reads = 16 << 20, 20
	size.Flat(t, size.N(300, 50_000), "extents", func(n int) size.Costs {
		costs := size.Costs{}
		withNarrow(t, fs.SizeMax, func(t *testing.T, _ *world, m *mount, line *narrow) {
			h := m.create("f")
			fragment(t, m, h, n, apart)
			for name, works := range map[string]func(off uint64) bool{
				"a cold random read": func(off uint64) bool {
					p := []byte{0}
					return must.Get(h.Read(t.Context(), p, off)) == 1 && p[0] == 1
				},
				"SEEK_HOLE": func(off uint64) bool { return must.Get(h.Seek(t.Context(), off, SeekHole)) == off+1 },
			} {
				line.extents.Store(0)
				for i := range reads {
					if m.cache.ForgetLayout(h.Ino()); !works(uint64(i * n / reads * apart)) {
						t.Fatalf("%s has a wrong result", name)
					}
				}
				costs["extents fetched for "+name] = float64(line.extents.Load()) / reads
			}
		})
		return costs
	})
}

func TestChangesOfAPartlyKnownFile_KeepTheKnownExtentsRight(t *testing.T) {
	withNarrow(t, fs.SizeMax, func(t *testing.T, w *world, m *mount, line *narrow) {
		const n, apart, width = 1000, 16 << 20, 16
		h, random := m.create("f"), rand.New(rand.NewPCG(1, 2))
		fragment(t, m, h, n+1, apart)
		m.cache.ForgetLayout(h.Ino())
		want := slices.Repeat([][width]byte{{1}}, n)
		for round := range 300 {
			i, at := random.IntN(n/10)*10, random.IntN(width-4)
			if off := uint64(i*apart + at); round%4 == 0 {
				mustBeErr(t, h.Allocate(t.Context(), fs.Allocate{Mode: fs.AllocatePunch, Off: off, Len: 4}), nil)
				clear(want[i][at : at+4])
			} else {
				h.mustWrite(t, pattern(round, 4), off)
				h.mustFlush(t)
				copy(want[i][at:], pattern(round, 4))
			}
			var got [width]byte
			i = random.IntN(n/10) * 10
			if must.Get(h.Read(t.Context(), got[:], uint64(i*apart))); got != want[i] {
				t.Fatalf("round %d: %v, want %v", round, got, want[i])
			}
		}
		if got := line.extents.Load(); got > 4*n {
			t.Errorf("%d extents were fetched: flushes drop the known ones", got)
		}
		if own, other := m.attr(h.Ino()), w.mount(t, Config{}).attr(h.Ino()); own != other {
			t.Errorf("the mount has %+v, the leader %+v", own, other)
		}
	})
}

func TestReadOfMoreExtentsThanTheCacheHolds_Ends(t *testing.T) {
	tier.Slow.Test(t)
	withNarrow(t, fs.SizeMax, func(t *testing.T, _ *world, m *mount, _ *narrow) {
		const n = 80_000
		h := m.create("f")
		fragment(t, m, h, n, 2)
		for range 2 {
			h.mustBe(t, slices.Repeat([]byte{1, 0}, n)[:2*n-1])
		}
	})
}

// Each change takes longer than OpTimeout, and than the leader waits for a lease.
func TestChangeInSteps_HasNoTimeLimitAndLetsOthersIn(t *testing.T) {
	const length = cloneMin
	for _, c := range []struct {
		name   string
		change func(ctx context.Context, m *mount, h *Handle) error
		want   []byte
	}{
		{"truncate", func(ctx context.Context, m *mount, h *Handle) error {
			_, err := m.Setattr(ctx, h.Ino(), fs.Setattr{Set: fs.SetSize, Size: 5})
			return err
		}, pattern(1, 5)},
		{"punch", func(ctx context.Context, _ *mount, h *Handle) error {
			return h.Allocate(ctx, fs.Allocate{Mode: fs.AllocatePunch, Len: length})
		}, make([]byte, length)},
		{"clone", func(ctx context.Context, _ *mount, h *Handle) error {
			_, err := h.CopyTo(ctx, h, fs.Clone{DstOff: length, Len: length})
			return err
		}, slices.Repeat(pattern(1, length), 2)},
	} {
		t.Run(c.name, func(t *testing.T) {
			withNarrow(t, length/128, func(t *testing.T, w *world, m *mount, _ *narrow) {
				h, other := m.createWith("f", pattern(1, length)), w.mount(t, Config{})
				m.sw.hook("op.decide.before", func() error { time.Sleep(time.Second); return nil })
				done := make(chan error, 1)
				go func() { done <- c.change(t.Context(), m, h) }()
				synctest.Wait()
				if must.Get(other.Getattr(t.Context(), h.Ino())); len(done) > 0 {
					t.Error("the other mount has waited for the whole change")
				}
				mustBeErr(t, <-done, nil)
				other.open("f", 0).mustBe(t, c.want)
			})
		})
	}
}

// slowChange begins to cut a file to 5 bytes, or to punch out the rest. Each step takes a second.
func slowChange(t *testing.T, m *mount, length int, punches bool) (*Handle, <-chan error) {
	h, done := m.createWith("f", pattern(1, length)), make(chan error, 1)
	m.sw.hook("op.decide.before", func() error { time.Sleep(time.Second); return nil })
	go func() {
		if punches {
			done <- h.Allocate(t.Context(), fs.Allocate{Mode: fs.AllocatePunch, Off: 5, Len: uint64(length)})
			return
		}
		_, err := m.Setattr(t.Context(), h.Ino(), fs.Setattr{Set: fs.SetSize, Size: 5})
		done <- err
	}()
	time.Sleep(12 * time.Second) // some steps are done
	return h, done
}

// The change takes longer than the leader waits for a mount that makes no progress.
func TestChangeInSteps_IsOneChangeForOtherMounts(t *testing.T) {
	const length = 1600
	for punches, want := range map[bool][]byte{false: pattern(1, 5), true: append(pattern(1, 5), make([]byte, length-5)...)} {
		for _, writes := range []bool{false, true} {
			withNarrow(t, length/24, func(t *testing.T, w *world, m *mount, _ *narrow) {
				other, want := w.mount(t, Config{}), want
				h, done := slowChange(t, m, length, punches)
				if writes {
					want = pattern(2, length)
					must.Get(other.Setattr(t.Context(), h.Ino(), fs.Setattr{Set: fs.SetSize, Size: 1}))
					other.open("f", rw).mustWrite(t, want, 0)
				}
				if got := must.Get(other.Getattr(t.Context(), h.Ino())).Size; got != uint64(len(want)) {
					t.Errorf("the size is %d, want %d", got, len(want))
				}
				other.open("f", 0).mustBe(t, want)
				must.Succeed(t, <-done)
				h.mustBe(t, want)
			})
		}
	}
}

// The change takes longer than a mount keeps a revoked lease.
func TestChangeInSteps_IsOneChangeForItsOwnMount(t *testing.T) {
	const length = 1600
	for punches, want := range map[bool][]byte{false: pattern(1, 5), true: append(pattern(1, 5), make([]byte, length-5)...)} {
		withNarrow(t, length/100, func(t *testing.T, _ *world, m *mount, _ *narrow) {
			h, done := slowChange(t, m, length, punches)
			var readers sync.WaitGroup
			readers.Go(func() {
				p := make([]byte, length)
				if k := must.Get(h.Read(t.Context(), p, 0)); !slices.Equal(p[:k], want) {
					t.Errorf("a read of %d bytes has seen a part of the change", k)
				}
				if !punches && len(done) == 0 {
					t.Error("the kernel gets a short read before it knows the new size")
				}
			})
			readers.Go(func() {
				r := must.Get(m.OpenReader(t.Context(), h.Ino()))
				defer r.Release()
				if r.Attr().Used != 5 {
					t.Errorf("a download begins with %+v", r.Attr())
				}
			})
			for ; len(done) == 0; time.Sleep(time.Second) {
				for _, a := range []fs.Attr{m.attr(h.Ino()), m.entryOf("f").Attr} {
					if a.Size != length && a.Size != 5 || a.Used != length && a.Used != 5 {
						t.Errorf("a part of the change is visible: %+v", a)
					}
				}
			}
			readers.Wait()
			must.Succeed(t, <-done)
		})
	}
}

func TestTruncationOfAKilledProgram_IsFinished(t *testing.T) {
	withNarrow(t, 100, func(t *testing.T, _ *world, m *mount, _ *narrow) {
		h := m.createWith("f", pattern(1, 1600))
		m.sw.hook("op.decide.before", func() error { time.Sleep(time.Second); return nil })
		ctx, kill := context.WithCancel(t.Context())
		time.AfterFunc(12*time.Second, kill)
		if a := must.Get(m.Setattr(ctx, h.Ino(), fs.Setattr{Set: fs.SetSize, Size: 5})); a.Size != 5 || ctx.Err() == nil {
			t.Errorf("the size is %d; the program has ended with %v", a.Size, ctx.Err())
		}
	})
}

func TestTruncationWithoutTailThatIsCutShort_LeavesTheBeginningOfTheFile(t *testing.T) {
	const length = 1600
	for _, crashes := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, memleader.Config{})
			var isDropped atomic.Bool
			w.wrap = func(m fs.Meta) fs.Meta { return &narrow{Meta: m, span: 100} }
			m := w.start(t, Config{WriteThrough: true})
			m.SetKernel(pageDropper(func() { isDropped.Store(true) }))
			h, done := slowChange(t, m, length, false)
			isDropped.Store(false)
			if crashes {
				m.abandon()
				must.Succeed(t, w.meta.ExpireAll())
				m = w.mount(t, Config{})
			} else {
				m.sw.hook("op.decide.before", func() error { return fs.ErrNoSpace })
			}
			if err := <-done; err == nil || !isDropped.Load() {
				t.Errorf("the result is %v; the kernel has dropped its cache: %v", err, isDropped.Load())
			}
			left := m.attr(h.Ino()).Size
			if left <= 5 || left >= length {
				t.Fatalf("%d bytes are left", left)
			}
			h = m.open("f", rw)
			h.mustBe(t, pattern(1, length)[:left])
			m.sw.hook("op.decide.before", func() error { return nil })
			truncate(t, m, h, 5)
			h.mustBe(t, pattern(1, 5))
		})
	}
}

func TestTruncationThatYields_DoesNotExtendAFileThatWasShortened(t *testing.T) {
	withNarrow(t, 10, func(t *testing.T, w *world, m *mount, line *narrow) {
		other := w.mount(t, Config{})
		h, done := slowChange(t, m, 4000, false)
		must.Get(other.Setattr(t.Context(), h.Ino(), fs.Setattr{Set: fs.SetSize, Size: 7}))
		before := line.commits.Load()
		must.Succeed(t, <-done)
		if steps := line.commits.Load() - before; steps != 1 {
			t.Errorf("%d steps from 7 bytes to 5", steps)
		}
		h.mustBe(t, pattern(1, 5))
	})
}

func TestSize_TruncateAndReplace(t *testing.T) {
	span := size.N(64, fs.ExtentsMax*2)
	size.Flat(t, size.N(200, 40_000), "extents", func(n int) size.Costs {
		costs := size.Costs{}
		withNarrow(t, uint64(span), func(t *testing.T, _ *world, m *mount, line *narrow) {
			old, upload := m.create("f"), m.nameless([]byte("new"))
			fragment(t, m, old, n, 2)
			line.ops.Store(0)
			must.Get(upload.MoveOver(t.Context(), m.entryOf("f"), "temp", Metadata{}))
			costs["operations to replace a file through a gateway"] = float64(line.ops.Load())
			line.commits.Store(0)
			truncate(t, m, old, 0)
			costs["transactions to truncate 1000 extents"] = float64(line.commits.Load()) * 1000 / float64(n)
		})
		return costs
	})
}

func TestMoveOver_KeepsAttributesAndLinks(t *testing.T) {
	for _, c := range []struct {
		old, new         int
		linked, newInode bool
	}{{0, 10, false, false}, {10, 10, false, true}, {10, 10, true, false}, {1000, 10, false, true}, {10, 1000, false, true}, {1000, 1000, true, false}} {
		for _, named := range []bool{false, true} {
			t.Run(fmt.Sprint(c, named), func(t *testing.T) {
				withNarrow(t, 100, func(t *testing.T, w *world, m *mount, _ *narrow) {
					ctx, old := t.Context(), m.createWith("f", pattern(1, c.old))
					setattr(t, m, old.Ino(), fs.Setattr{Set: fs.SetUID | fs.SetGID | fs.SetMode, UID: 7, GID: 8, Mode: 0o4750})
					mustBeErr(t, m.Setxattr(ctx, old.Ino(), "user.kept", []byte("1"), 0), nil)
					mustBeErr(t, m.SetFlags(ctx, old.Ino(), fs.NoAtime), nil)
					if c.linked {
						must.Get(m.Link(ctx, old.Ino(), fs.RootIno, "link"))
					}
					upload := m.nameless(pattern(2, c.new))
					mustBeErr(t, m.Setxattr(ctx, upload.Ino(), "user.dropped", []byte("1"), 0), nil)
					meta := Metadata{Xattrs: func(fs.Time) []Xattr { return []Xattr{{Name: "user.new", Value: []byte("2")}} }}
					var a fs.Attr
					if named {
						must.Get(upload.LinkNew(ctx, fs.RootIno, "upload"))
						a = must.Get(m.MoveOverFrom(ctx, m.entryOf("f"), m.entryOf("upload"), "aside", meta))
					} else {
						a = must.Get(upload.MoveOver(ctx, m.entryOf("f"), "temp", meta))
					}
					upload.Release()
					if a.UID != 7 || a.GID != 8 || a.Mode != 0o750 || (a.Ino != old.Ino()) != c.newInode {
						t.Errorf("inode %d has become %+v", old.Ino(), a)
					}
					for _, v := range []*mount{m, w.mount(t, Config{})} {
						names, flags := must.Get(v.Listxattr(ctx, a.Ino)), must.Get(v.Flags(ctx, a.Ino))
						if v.entryOf("f").Attr != a || fmt.Sprint(names) != "[user.kept user.new]" || flags != fs.NoAtime {
							t.Errorf("%+v with %v and flags %v, want %+v", v.entryOf("f"), names, flags, a)
						}
						v.open("f", 0).mustBe(t, pattern(2, c.new))
						_, err := v.Lookup(ctx, fs.RootIno, "temp")
						mustBeErr(t, err, fs.ErrNotExist)
					}
					if c.newInode {
						old.mustBe(t, pattern(1, c.old))
					}
				})
			})
		}
	}
}

func TestMoveOver_ReplacesALinkedFileUpToTheLimitOfATransaction(t *testing.T) {
	tier.Slow.Test(t)
	for _, named := range []bool{false, true} {
		withNarrow(t, fs.SizeMax, func(t *testing.T, _ *world, m *mount, _ *narrow) {
			ctx, old, upload := t.Context(), m.create("f"), m.nameless([]byte("new"))
			fragment(t, m, old, fs.TxExtentsMax-16, 2)
			must.Get(m.Link(ctx, old.Ino(), fs.RootIno, "link"))
			if named {
				must.Get(upload.LinkNew(ctx, fs.RootIno, "upload"))
				must.Get(m.MoveOverFrom(ctx, m.entryOf("f"), m.entryOf("upload"), "aside", Metadata{}))
			} else {
				must.Get(upload.MoveOver(ctx, m.entryOf("f"), "temp", Metadata{}))
			}
			m.open("link", 0).mustBe(t, []byte("new"))
		})
	}
}

func TestMoveRange_TakesDataOfAnyNumberOfExtents(t *testing.T) {
	withNarrow(t, 2, func(t *testing.T, _ *world, m *mount, _ *narrow) {
		m.createWith("part", pattern(1, 1100))
		h := m.createWith("whole", []byte("x"))
		part, whole := m.entryOf("part"), m.entryOf("whole")
		a := must.Get(m.MoveRange(t.Context(),
			Move{Src: part.guard(), Dst: whole.guard(), DstOff: 1, Len: 1100, Record: part, NewName: "moved"}))
		h.mustBe(t, append([]byte("x"), pattern(1, 1100)...))
		if m.entryOf("moved").Attr.Ino != part.Attr.Ino || a != m.attr(h.Ino()) {
			t.Errorf("the move is not recorded, or %+v is old", a)
		}
	})
}

func TestSize_BlobsInFlightFollowTheMemory(t *testing.T) {
	size.Flat(t, 32, "MiB of --dirty-max", func(n int) (costs size.Costs) {
		synctest.Test(t, func(t *testing.T) {
			m := newWorld(t, memleader.Config{}).mount(t, Config{BlobSize: 64 << 10, DirtyMax: int64(n) << 20})
			release := make(chan struct{})
			m.sw.hook("stage", func() error { <-release; return nil })
			h := m.create("f")
			for i := range 64 {
				h.mustWrite(t, make([]byte, 64<<10), uint64(i)<<16)
			}
			synctest.Wait()
			costs = size.Costs{"MiB of --dirty-max for each blob in flight": float64(n) / float64(m.sw.count("stage"))}
			close(release)
		})
		return costs
	})
}

func TestMoveOverFrom_OfAHugeFileKeepsGuardsAndPrivileges(t *testing.T) {
	withNarrow(t, 100, func(t *testing.T, _ *world, m *mount, _ *narrow) {
		ctx, old, upload := t.Context(), m.createWith("f", pattern(1, 1000)), m.createWith("upload", pattern(2, 1000))
		staleOld, staleUpload := m.entryOf("f"), m.entryOf("upload")
		setattr(t, m, old.Ino(), fs.Setattr{Set: fs.SetGID, GID: 8})
		m.setCapabilities(old.Ino())
		setattr(t, m, upload.Ino(), mtime(1))
		mustBeErr(t, errOf(m.MoveOverFrom(ctx, staleOld, m.entryOf("upload"), "aside", Metadata{})), fs.ErrConflict)
		mustBeErr(t, errOf(m.MoveOverFrom(ctx, m.entryOf("f"), staleUpload, "aside", Metadata{})), fs.ErrConflict)
		a := must.Get(m.MoveOverFrom(ctx, m.entryOf("f"), m.entryOf("upload"), "aside", Metadata{}))
		if a.Ino != upload.Ino() || a.GID != 8 || m.capable(a.Ino) {
			t.Errorf("the file is %+v, or has capabilities", a)
		}

		linked := m.createWith("linked", pattern(3, 1000))
		must.Get(m.Link(ctx, linked.Ino(), fs.RootIno, "link"))
		if a := must.Get(m.MoveOverFrom(ctx, m.entryOf("f"), m.entryOf("linked"), "aside", Metadata{})); a.Nlink != 1 {
			t.Errorf("the file has %d names", a.Nlink)
		}
	})
}

func TestCopyAndMove_TakeTheRangeThatWasAskedFor(t *testing.T) {
	const from, to = 3, 7
	for name, transfer := range map[string]func(ctx context.Context, m *mount, src, dst *Handle, op fs.Clone){
		"copy": func(ctx context.Context, _ *mount, src, dst *Handle, op fs.Clone) { must.Get(src.CopyTo(ctx, dst, op)) },
		"copy of a version": func(ctx context.Context, m *mount, src, dst *Handle, op fs.Clone) {
			r := must.Get(m.OpenReader(ctx, src.Ino()))
			defer r.Release()
			must.Get(r.CopyTo(ctx, dst, op))
		},
		"move": func(ctx context.Context, m *mount, _, _ *Handle, op fs.Clone) {
			m.createWith("record", nil)
			a := must.Get(m.MoveRange(ctx, Move{Src: m.now("src"), Dst: m.now("dst"), SrcOff: op.SrcOff, DstOff: op.DstOff,
				Len: op.Len, Record: m.entryOf("record"), NewName: "moved", Metadata: Metadata{Attr: mtime(5)}}))
			if record := m.entryOf("moved").Attr; a != m.entryOf("dst").Attr || record.Mtime != 5 {
				m.t.Errorf("the result is %+v, and the record %+v", a, record)
			}
		},
	} {
		for _, length := range []int{100, cloneMin, 2*cloneMin + 1} { // the last one needs steps
			t.Run(fmt.Sprint(name, " ", length), func(t *testing.T) {
				withNarrow(t, cloneMin, func(t *testing.T, _ *world, m *mount, _ *narrow) {
					content, want := pattern(1, length+20), pattern(2, length+20)
					src, dst := m.createWith("src", content), m.createWith("dst", want)
					setattr(t, m, dst.Ino(), fs.Setattr{Set: fs.SetMode, Mode: 0o4755})
					transfer(t.Context(), m, src, dst, fs.Clone{SrcOff: from, DstOff: to, Len: uint64(length), KillPriv: true})
					copy(want[to:], content[from:][:length])
					dst.mustBe(t, want)
					if name == "move" && length <= cloneMin {
						clear(content[from:][:length])
					}
					src.mustBe(t, content)
					if mode := m.attr(dst.Ino()).Mode; mode != 0o755 {
						t.Errorf("the mode is %o", mode)
					}
				})
			})
		}
	}
}

func TestReplaceFrom_GivesTheMetadataToTheReplacedFile(t *testing.T) {
	race(t, Config{}, func(t *testing.T, _ *world, m, _ *mount) {
		m.stored("upload", []byte("new"))
		old := m.attr(m.stored("f", []byte("old")).Ino())
		a := must.Get(m.ReplaceFrom(ctxT(t), &old, m.entryOf("upload"), "aside", Metadata{Attr: mtime(5)}))
		if a.Ino != old.Ino || a.Mtime != 5 {
			t.Errorf("the file is %+v", a)
		}
	})
}

func TestMoveInSteps_CoversItsRangeExactly(t *testing.T) {
	src, dst := pattern(1, 30), make([]byte, 30)
	wantSrc, wantDst := slices.Clone(src), slices.Clone(dst)
	copy(wantDst[7:], src[3:20])
	clear(wantSrc[3:20])
	for _, op := range moveOps(fs.Clone{SrcOff: 3, DstOff: 7, Len: 17}, 8) {
		if c, ok := op.(*fs.Clone); ok {
			copy(dst[c.DstOff:], src[c.SrcOff:][:c.Len])
		} else if punch, ok := op.(*fs.Allocate); ok {
			clear(src[punch.Off:][:punch.Len])
		}
	}
	if !slices.Equal(src, wantSrc) || !slices.Equal(dst, wantDst) {
		t.Errorf("the source is %v, and the target %v", src, dst)
	}
}

func TestMoveOverFrom_AnotherDirectoryKeepsOwnerAndAccessTime(t *testing.T) {
	for _, meta := range []Metadata{{}, {Attr: mtime(5)}} {
		withNarrow(t, 100, func(t *testing.T, _ *world, m *mount, _ *narrow) {
			ctx, dir := t.Context(), m.mkdir(fs.RootIno, "uploads")
			old, upload := m.createWith("f", pattern(1, 1000)).Ino(), m.createWith("upload", pattern(2, 1000)).Ino()
			must.Succeed(t, m.Rename(ctx, fs.RootIno, "upload", dir, "upload", 0))
			setattr(t, m, old, fs.Setattr{Set: fs.SetUID | times, UID: 7, Atime: 2, Mtime: 3})
			from := Entry{Parent: dir, Name: "upload", Attr: m.attr(upload)}
			must.Get(m.MoveOverFrom(ctx, m.entryOf("f"), from, "aside", meta))
			a := m.entryOf("f").Attr
			if a.Ino != upload || a.UID != 7 || a.Atime != 2 || a.Mtime != cmp.Or(meta.Attr.Mtime, a.Ctime) {
				t.Errorf("the file is %+v", a)
			}
		})
	}
}
