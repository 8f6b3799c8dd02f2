package fusefs

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"dfs/fs"
	"dfs/fs/fusefs/internal/protocol"

	"github.com/hanwen/go-fuse/v2/fuse"
)

func TestRoot_RepliesFromMemoryWithoutTheCluster(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	var gone atomic.Bool
	r.root.gone = gone.Load
	ask := func(ino uint64) (fuse.AttrOut, fuse.Status) {
		var out fuse.AttrOut
		st := r.GetAttr(nil, &fuse.GetAttrIn{InHeader: header(ino)}, &out)
		return out, st
	}
	ino, _, _ := r.create("f", 0)
	before, st := ask(1)
	r.ok("getattr", st)
	if err := r.FS.Close(context.Background()); err != nil { // from here on nothing is served
		t.Fatal(err)
	}
	if _, st := ask(1); st == fuse.OK {
		t.Error("the root replies although the cluster may still do so")
	}
	gone.Store(true)
	if after, st := ask(1); st != fuse.OK || after.Attr != before.Attr {
		t.Errorf("%v, %+v, was %+v", st, after.Attr, before.Attr)
	}
	if _, st := ask(ino); st == fuse.OK {
		t.Error("a file is served from memory")
	}
}

func TestRootRequest_IsCancelledWhenTheClusterBecomesUnreachable(t *testing.T) {
	t.Parallel()
	var gone atomic.Bool
	o := &rootCache{gone: gone.Load}
	o.last.Store(&fs.Attr{})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	o.checkCluster(ctx, cancel)
	if ctx.Err() != nil {
		t.Fatal("given up while the cluster is there")
	}
	gone.Store(true)
	select {
	case <-ctx.Done():
	case <-time.After(10 * time.Second):
		t.Error("not given up")
	}
}

func TestRootRequest_IsNotInterruptedByAShortOutage(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	var gone atomic.Bool
	gone.Store(true)
	r.root.gone = gone.Load
	r.root.last.Store(&fs.Attr{})
	in := header(1)
	r.ok("a request about the root", r.Do(protocol.OpGetattr, nil, &in, func(req *protocol.Request) (err error) {
		if r.root.ask(req, func(ctx context.Context) error {
			if gone.Load() {
				<-ctx.Done()
				gone.Store(false)
			}
			err = ctx.Err()
			return err
		}) {
			t.Error("the reply is from memory, although the cluster is back")
		}
		return err
	}))
}
