package memleader

import (
	"testing"
	"time"

	"dfs/fs"
	"dfs/raftmeta/state"
)

// Otherwise the clone of a mount that was killed would take quota for a day.
func TestAway_EndsIfItHasAStage(t *testing.T) {
	inScene(t, func(t *testing.T, s *scene) {
		stage := s.laptop.newIno()
		s.laptop.must(&fs.Create{Near: s.dir, Ino: stage, Type: fs.TypeDir, Pin: true, Time: 1})
		stages := func() (n int) {
			time.Sleep(absence) // fake time
			s.View(func(v state.View) {
				list, err := v.Stages(2)
				if n = len(list); err != nil {
					t.Fatal(err)
				}
			})
			return n
		}
		s.other.sleep()
		if n := stages(); n != 1 || s.state(s.laptop) != "present" || s.state(s.other) != "away" {
			t.Errorf("%d stages; the sessions are %s and %s", n, s.state(s.laptop), s.state(s.other))
		}
		s.laptop.sleep()
		if n := stages(); n != 0 || s.state(s.laptop) != "ended" {
			t.Errorf("%d stages; the session is %s", n, s.state(s.laptop))
		}
	})
}
