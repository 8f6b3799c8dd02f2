package protocol

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"testing"
	"time"

	"dfs/blob/memstore"
	"dfs/fs"
	"dfs/fs/vfs"
	"dfs/raftmeta/memleader"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// newEngine returns a file system in memory.
func newEngine(t testing.TB) *vfs.FS {
	t.Helper()
	cluster, err := memleader.New(memleader.Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	engine, err := vfs.New(context.Background(), vfs.Config{}, cluster.Mount(nil), memstore.New(memstore.Config{Node: "n"}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(engine.Close(context.Background()), cluster.Check()); err != nil {
			t.Error(err)
		}
	})
	return engine
}

// newConn returns a Conn whose device looks like a living connection: a pipe.
func newConn(t testing.TB) *Conn {
	t.Helper()
	var p [2]int
	if err := unix.Pipe2(p[:], unix.O_CLOEXEC); err != nil {
		t.Fatal(err)
	}
	c := NewConn(newEngine(t), p[0], slog.New(slog.DiscardHandler))
	t.Cleanup(func() {
		c.Device.Close()
		unix.Close(p[1])
	})
	return c
}

func mustSucceed(t *testing.T, st fuse.Status) {
	t.Helper()
	if st != fuse.OK {
		t.Fatal(st)
	}
}

// interrupted returns the channel of an interrupted request.
func interrupted() <-chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}

// hang waits until the context of a request ends, for at most 10 s.
func hang(r *Request) error {
	select {
	case <-r.Done():
		return r.Err()
	case <-time.After(10 * time.Second):
		return nil
	}
}

func TestRequest_EndsItsContextWhenServed(t *testing.T) {
	f := newConn(t)
	var ctx context.Context
	mustSucceed(t, f.Do(OpRead, nil, &fuse.InHeader{}, func(r *Request) error {
		ctx = r
		return r.Err()
	}))
	if ctx.Err() == nil {
		t.Error("the context outlives the request")
	}
}

// Background work may look at the context of a request for the first time when that has ended.
func TestRequest_ContextEndsEvenIfNobodyHasLookedAtIt(t *testing.T) {
	f := newConn(t)
	var ctx context.Context
	mustSucceed(t, f.Do(OpRead, nil, &fuse.InHeader{Unique: 7}, func(r *Request) error {
		ctx = r
		return nil
	}))
	select {
	case <-ctx.Done():
	default:
		t.Error("the context outlives the request")
	}
	if id := fs.RequestID(ctx); id != f.idPrefix+"7" {
		t.Errorf("the request's id is %q", id)
	}
}

func TestInterrupt_OfAnEndedProcessCancelsTheCall(t *testing.T) {
	f := newConn(t)
	cmd := exec.Command("true")
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
	in := fuse.InHeader{Caller: fuse.Caller{Pid: uint32(cmd.ProcessState.Pid())}}
	if st := f.Do(OpRead, interrupted(), &in, hang); st != fuse.EINTR {
		t.Error(st)
	}
	if n := f.Stats.Load().Interrupts; n != 1 {
		t.Errorf("%d interrupts counted", n)
	}
}

func TestInterrupt_OfALivingProcessCancelsNothingWhileMounted(t *testing.T) {
	f := newConn(t)
	in := fuse.InHeader{Caller: fuse.Caller{Pid: uint32(os.Getpid())}}
	st := f.Do(OpRead, interrupted(), &in, func(r *Request) error {
		_ = r.Done() // as every call does that waits
		for deadline := time.Now().Add(10 * time.Second); f.Stats.survived.Load() == 0; time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("nobody looked at the interrupt")
			}
		}
		if r.Err() != nil {
			t.Error("the call was ended")
		}
		if err := f.Device.Close(); err != nil {
			t.Error(err)
		}
		return hang(r)
	})
	if st != fuse.EINTR {
		t.Error(st)
	}
}

func TestCancellation_ByTheMountIsNoInterrupt(t *testing.T) {
	f := newConn(t)
	for op, want := range map[Op]fuse.Status{OpWrite: fuse.EIO, OpGetattr: fuse.EIO, OpSetlkw: fuse.EINTR} {
		if st := f.Do(op, nil, &fuse.InHeader{}, func(*Request) error { return context.Canceled }); st != want {
			t.Errorf("%v: %v, want %v", op, st, want)
		}
	}
}

// BenchmarkRequest measures the overhead of a request.
func BenchmarkRequest(b *testing.B) {
	f := newConn(b)
	in, interrupt := fuse.InHeader{}, make(chan struct{})
	b.ReportAllocs()
	for b.Loop() {
		f.Do(OpGetattr, interrupt, &in, func(*Request) error { return nil })
	}
}
