package memleader

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
)

// keepCreating makes p a slow mount: it takes two seconds to release a lease, and has a new file by then.
// It counts its exclusive leases, under which a real mount would have uncommitted work.
func (p *peer) keepCreating(leases *atomic.Int32) {
	p.sleep()
	st := p.wake()
	create := func() error {
		ino := p.newIno()
		_, err := p.Commit(p.t.Context(), p.tx(&fs.Create{Parent: fs.RootIno, Name: fmt.Sprint(ino), Ino: ino, Type: fs.TypeRegular}))
		if err == nil {
			call := &fs.LeaseCall{Want: fs.LeaseExclusive}
			if _, err = p.Getattr(p.wanting(call), ino); len(call.Got) > 0 && call.Got[0].Mode == fs.LeaseExclusive {
				leases.Add(1)
			}
		}
		return err
	}
	if err := create(); err != nil {
		p.t.Fatal(err)
	}
	go func() {
		for event, err := st.Recv(); err == nil; event, err = st.Recv() {
			for _, r := range event.Revocations {
				if retry.Sleep(p.t.Context(), 2*time.Second) != nil || create() != nil {
					return
				}
				if leases.Add(-1); st.Send(fs.Keepalive{Releases: []fs.LeaseRelease{{Ino: r.Ino, Seq: r.Seq}}}) != nil {
					return
				}
			}
		}
	}()
}

func TestFlushOfMounts_OutlastsTheAttemptsOfItsRequest(t *testing.T) {
	for name, prepare := range map[string]func(*scene) (attempt func(context.Context) error){
		"clone": func(s *scene) func(context.Context) error {
			stage := s.other.newIno()
			s.other.must(&fs.Create{Near: s.dir, Ino: stage, Type: fs.TypeDir, Pin: true, Time: 1})
			tx := s.other.tx(&fs.HoldSnapshot{Ino: stage, Time: 2})
			return func(ctx context.Context) error {
				result, err := s.other.Commit(ctx, tx)
				if err != nil {
					return err
				}
				return fs.FromCode(result.Err)
			}
		},
		"mirror": func(s *scene) func(context.Context) error {
			return func(ctx context.Context) error {
				return s.SetMirror(ctx, fs.Mirror{Version: 1, Role: fs.MirrorRewinding, Writer: fs.MirrorWriterPrefix + "1"})
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inScene(t, func(t *testing.T, s *scene) {
				attempt, err, attempts := prepare(s), fs.ErrStillFlushing, 0
				var leases atomic.Int32
				for name == "mirror" && leases.Load() < 3 { // it gets no new leases, so these make the flush long
					s.laptop.lease(s.laptop.create(fmt.Sprint("old", leases.Add(1))), fs.LeaseExclusive)
				}
				s.laptop.keepCreating(&leases)
				for ; errors.Is(err, fs.ErrStillFlushing) && attempts < 20; attempts++ {
					ctx, cancel := context.WithTimeout(t.Context(), 4500*time.Millisecond)
					err = attempt(ctx)
					cancel()
				}
				if err != nil || attempts == 1 {
					t.Errorf("after %d attempts: %v", attempts, err)
				}
				if n := leases.Load(); name == "mirror" && n != 0 {
					t.Errorf("the mount is read-only, and still has work on %d files", n)
				}
				time.Sleep(time.Second)
				writer := s.newPeer(fs.MirrorWriterPrefix+"1", false)
				defer writer.sleep()
				writer.lease(s.file, fs.LeaseExclusive) // the pause is over
			})
		})
	}
}
