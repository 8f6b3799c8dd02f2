package replica

import (
	"context"
	"sync"
	"testing"

	"dfs/blob/replica/internal/reconcile"
	"dfs/fs"
	"dfs/test/must"
)

// fastDisk is a class of disks that records which copies it is asked to take.
type fastDisk struct {
	mu    sync.Mutex
	err   error
	asked []fs.BlobID
}

func (d *fastDisk) Classes(context.Context) fs.NodeClasses {
	if d.err == fs.ErrNoSpace {
		return fs.NodeClasses{{Class: fs.ClassSSD, TotalBytes: 100}}
	}
	return fs.NodeClasses{{Class: fs.ClassSSD, TotalBytes: 100, FreeBytes: 50}}
}

func (d *fastDisk) Place(_ context.Context, info *fs.BlobInfo, _ string) (bool, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.asked = append(d.asked, info.ID)
	return false, d.err
}

func TestPostponedMove_IsRepeatedWithoutALookAtOtherCopies(t *testing.T) {
	for cause, err := range map[string]error{"full class": fs.ErrNoSpace, "failed move": errLost, "full queue": nil} {
		t.Run(cause, func(t *testing.T) {
			w := newWorld(t, "a", "b", "c")
			defer w.close()
			k, disk, writer := w.nodes["b"].keeper, &fastDisk{}, w.newWriter()
			k.env.Disks = disk
			written(w, writer, 20, w.ids...)
			late := writer.prepare(0, w.ids)
			late.decide()
			w.setPolicy(fs.Policy{Class: fs.ClassSSD})
			must.Succeed(t, k.compressAll(t.Context())) // the late copy is still staged

			disk.err = err
			for queue := k.compressor.Queue; err == nil && len(queue) < cap(queue); {
				queue <- reconcile.Recoding{}
			}
			must.Succeed(t, k.settler.Sweep(t.Context()))
			if err != nil {
				must.Succeed(t, k.compressAll(t.Context()))
			}
			disk.err, disk.asked = nil, nil
			for range 2 {
				must.Succeed(t, k.compressAll(t.Context()))
			}
			if len(disk.asked) != 1 || disk.asked[0] != late.id {
				t.Errorf("the node tries to move %v, want only %v", disk.asked, late.id)
			}
		})
	}
}

func TestQueuedCopy_GetsThePolicyThatItHasWhenItsTurnComes(t *testing.T) {
	w := newWorld(t, "a", "b", "c")
	defer w.close()
	p, n := w.newWriter().prepare(0, w.ids), w.nodes["b"]
	p.decide()
	w.setPolicy(fs.Policy{Compress: fs.PolicyOff})
	must.Succeed(t, n.keeper.settler.Sweep(t.Context()))
	w.setPolicy(fs.Policy{Compress: fs.PolicyOn})
	must.Succeed(t, n.keeper.compressor.Pass(t.Context()))
	if len(n.keeper.compressor.Queue) > 0 || !n.disk.Compressed(p.id) {
		t.Error("the queued verdict has undone the later policy")
	}
}
