package memleader

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"dfs/fs"
	"dfs/fs/retry"
)

// keepCreating makes p a slow mount: it takes two seconds to release a lease, and has a new file by then.
func (p *peer) keepCreating() {
	p.sleep()
	st := p.wake()
	create := func() error {
		ino := p.newIno()
		_, err := p.Commit(p.t.Context(), p.tx(&fs.Create{Parent: fs.RootIno, Name: fmt.Sprint(ino), Ino: ino, Type: fs.TypeRegular}))
		if err == nil {
			_, err = p.Getattr(p.wanting(&fs.LeaseCall{Want: fs.LeaseExclusive}), ino)
		}
		return err
	}
	if err := create(); err != nil {
		p.t.Fatal(err)
	}
	go func() {
		for event, err := st.Recv(); err == nil; event, err = st.Recv() {
			for _, r := range event.Revocations {
				if retry.Sleep(p.t.Context(), 2*time.Second) != nil || create() != nil ||
					st.Send(fs.Keepalive{Releases: []fs.LeaseRelease{{Ino: r.Ino, Seq: r.Seq}}}) != nil {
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
				s.laptop.keepCreating()
				for ; errors.Is(err, fs.ErrStillFlushing) && attempts < 20; attempts++ {
					ctx, cancel := context.WithTimeout(t.Context(), 4500*time.Millisecond)
					err = attempt(ctx)
					cancel()
				}
				if err != nil || attempts == 1 {
					t.Errorf("after %d attempts: %v", attempts, err)
				}
			})
		})
	}
}
