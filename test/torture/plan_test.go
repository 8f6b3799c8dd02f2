package torture

import (
	"fmt"
	"testing"
)

func TestPlan_IsTheSameForTheSameSeed(t *testing.T) {
	p := Plan{Seed: 5}
	one, again, other := fmt.Sprint(p.Round(1).ops), fmt.Sprint(p.Round(1).ops), fmt.Sprint(p.Round(2).ops)
	if one != again || one == other {
		t.Error("a round does not depend on exactly its seed and number")
	}
}

// eachOp calls do for the operations of a plan's first rounds.
func eachOp(p Plan, do func(s *Script, ph phase, worker int, op Op)) {
	for number := range 5 * len(Focuses) {
		s := p.Round(number)
		for ph := range phases {
			for w, ops := range s.ops[ph] {
				for _, op := range ops {
					do(s, ph, w, op)
				}
			}
		}
	}
}

func TestPlan_HasEveryOperation(t *testing.T) {
	did, longest := map[Kind]bool{}, int64(0)
	eachOp(Plan{Seed: 5}, func(_ *Script, _ phase, _ int, op Op) {
		did[op.Kind] = true
		if l := layouts[op.File]; op.Kind == Write {
			longest = max(longest, l.end(op.Slot+op.More)-l.offset(op.Slot))
		}
	})
	for _, k := range []Kind{Write, Append, Truncate, Read, ReadAll, ReadMap, Size, Sync, Reopen, Count, Create, Open, Stat,
		Unlink, Mkdir, Rmdir, Rename, NoReplace, Exchange, Link, Bring, Take, Peek, List, SyncDir,
		Build, Walk, Grep, Remove, Add, Grow, Prune} {
		if !did[k] {
			t.Errorf("the plan has no operation %s", k)
		}
	}
	if longest <= requestMax || longest > 2*requestMax {
		t.Errorf("the longest write has %d bytes, want two requests", longest)
	}
}

func TestPlan_KeepsWhatTheModelsAssume(t *testing.T) {
	made, workedAlone := map[string]bool{}, false
	once := func(s *Script, what string) {
		key := fmt.Sprint(s.Number, what)
		if made[key] {
			t.Errorf("round %d has %s twice", s.Number, what)
		}
		made[key] = true
	}
	eachOp(Plan{Seed: 5}, func(s *Script, ph phase, w int, op Op) {
		workedAlone = workedAlone || ph == alone
		switch {
		case ph == alone && w%Mounts != s.Victim, op.Kind == Count && !s.Locks:
			t.Errorf("round %d, phase %d, worker %d: %+v", s.Number, ph, w, op)
		case op.Kind == Build || op.Kind == Add:
			once(s, " the path "+op.Path)
		}
		for i := 0; op.Value != 0 && i <= op.More; i++ {
			once(s, fmt.Sprint(" the value ", op.Value+uint32(i)))
		}
	})
	if !workedAlone {
		t.Error("no mount ever works alone")
	}
}
