package vfs

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/fs"
	"dfs/raftmeta/memleader"
	"dfs/test/must"
)

// besideAWriter has one mount write rising numbers to a file for two seconds, with pauses. Another mount
// calls use meanwhile, which must not return an old number.
func besideAWriter(t *testing.T, commit, pause time.Duration, use func(*Handle) uint64) (writes, uses uint64) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, memleader.Config{})
		writer, reader := w.leased(t, Config{}), w.leased(t, Config{})
		h := writer.stored("f", make([]byte, 8))
		writer.slowDown(commit, 0)
		other, end := reader.open("f", 0), time.Now().Add(2*time.Second)
		var written atomic.Uint64
		var writing sync.WaitGroup
		writing.Go(func() {
			for ; time.Now().Before(end); time.Sleep(pause) {
				h.mustWrite(t, binary.BigEndian.AppendUint64(nil, written.Load()+1), 0)
				written.Add(1)
			}
		})
		for ; time.Now().Before(end); time.Sleep(usePause) {
			before := written.Load()
			if got := use(other); got < before {
				t.Errorf("a call has returned %d after write %d", got, before)
			}
			uses++
		}
		writing.Wait()
		writes = written.Load()
	})
	return writes, uses
}

const (
	usePause  = 500 * time.Microsecond
	usesAlone = uint64(2 * time.Second / usePause)
)

func TestReader_BesideABusyWriter_GetsTurns(t *testing.T) {
	for name, read := range map[string]func(*Handle, []byte) []byte{
		"direct": func(h *Handle, p []byte) []byte { must.Get(h.Read(context.Background(), p, 0)); return p },
		"pages": func(h *Handle, p []byte) []byte {
			pages, _, err := h.FillPages(context.Background(), p, 0, func(fs.Attr) {})
			must.Do(err)
			return pages[0]
		},
	} {
		writes, reads := besideAWriter(t, commitTime, usePause, func(h *Handle) uint64 {
			return binary.BigEndian.Uint64(read(h, make([]byte, 8)))
		})
		if reads < usesAlone/5 || writes < usesAlone/3 {
			t.Errorf("%s: %d reads and %d writes, and each has %d alone", name, reads, writes, usesAlone)
		}
	}
}

func TestWriter_WaitsForNoTurnOfAMountThatPollsTheAttributes(t *testing.T) {
	writes, _ := besideAWriter(t, commitTime, usePause, func(h *Handle) uint64 {
		must.Get(h.f.Getattr(context.Background(), h.Ino()))
		return math.MaxUint64
	})
	if writes < usesAlone*3/4 {
		t.Errorf("%d writes, and %d alone", writes, usesAlone)
	}
}

func TestSlowWriter_WaitsForNoTurnOfAReader(t *testing.T) {
	for commit, pause := range map[time.Duration]time.Duration{commitTime: 5 * commitTime, 15 * commitTime: 45 * commitTime} {
		writes, _ := besideAWriter(t, commit, pause, func(h *Handle) uint64 {
			p := make([]byte, 8)
			must.Get(h.Read(context.Background(), p, 0))
			return binary.BigEndian.Uint64(p)
		})
		if alone := uint64(2 * time.Second / pause); writes < alone*9/10 {
			t.Errorf("with commits of %v: %d writes, and %d alone", commit, writes, alone)
		}
	}
}

func TestWalk_ThroughUnflushedFiles_HasThemFlushedInBulk(t *testing.T) {
	guessing(t, func(t *testing.T, start func(Config) *guesser) {
		const dirs, files = 50, 10
		maker, walker := start(Config{}), start(Config{})
		for d := range dirs {
			dir := maker.mkdir(fs.RootIno, fmt.Sprint(d))
			for f := range files {
				h := maker.createAsUser(dir, fmt.Sprint(f), 0o644)
				h.mustWrite(t, []byte("fresh"), 0)
				h.Release()
			}
		}
		var bytes uint64
		commits := maker.asked(func() {
			walker.walk(fs.RootIno, func(_ fs.Ino, e fs.Dirent) {
				if !e.Attr.IsDir() {
					bytes += walker.attr(e.Attr.Ino).Size
				}
			})
		}, "commit")
		if commits > dirs/5 || bytes != 5*dirs*files {
			t.Errorf("the walk has found %d bytes, with %d transactions", bytes, commits)
		}
	})
}

func TestWalk_OnAFullCluster_DropsNoFileThatItHasNotReached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newCrampedMount(t, Config{})
		maker, walker := &guesser{mount: m.mount}, &guesser{mount: m.other}
		top := maker.mkdir(fs.RootIno, "top")
		near, far := maker.mkdir(top, "near"), maker.mkdir(top, "far")
		maker.makeFiles(near, 1)
		h := m.createAsUser(far, "f", 0o644)
		must.Succeed(t, m.Sync(t.Context()))
		m.refuse("stage", fs.CodeNoSpace)
		m.refuse("result", fs.CodeNoSpace)
		h.mustWrite(t, m.data, 0)
		h.Release()
		walker.list(top)
		walker.list(near)
		time.Sleep(time.Minute)
		m.refuse("result", fs.CodeOK)
		m.refuse("stage", fs.CodeOK)
		must.Succeed(t, m.Sync(t.Context()))
		if a := walker.attr(h.Ino()); a.Size != uint64(len(m.data)) {
			t.Errorf("the file has %d bytes", a.Size)
		}
	})
}
