package storage

import (
	"errors"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"dfs/test/dice"
)

func TestHistory_SurvivesARestartAndNeverGoesBack(t *testing.T) {
	dir := t.TempDir()
	admitted := 0
	admit := func(int) error { admitted++; return nil }
	h, err := openHistory(dir, admit)
	if err != nil {
		t.Fatal(err)
	}
	first, ahead := TermChange{Position{Index: 4, Term: 1}, Position{Index: 6, Term: 2}, 7},
		TermChange{Position{Index: 20, Term: 2}, Position{Index: 22, Term: 5}, 7}
	if err := errors.Join(h.Advance(Position{Index: 9, Term: 2}, first), h.Advance(Position{Index: 7, Term: 2}, first),
		h.Learn([]TermChange{ahead}), h.close()); err != nil {
		t.Fatal(err)
	}
	if admitted != 2 {
		t.Errorf("%d of 2 new files were admitted, so a full disk would not give up its ballast", admitted)
	}
	if h, err = openHistory(dir, admit); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = h.close() }()
	if got, want := h.Applied(), (Applied{Position{Index: 9, Term: 2}, []TermChange{first}}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// A node must never stop because of a leader that has its entries.
func TestApplied_ExcludesNothingOfItsOwnLog(t *testing.T) {
	dice.Check(t, func(t *rapid.T) {
		var entries, commands []Position
		var changes []TermChange
		term := uint64(1)
		for i := range uint64(rapid.IntRange(1, 30).Draw(t, "length")) {
			term += rapid.SampledFrom([]uint64{0, 0, 1, 2}).Draw(t, "terms")
			p := Position{Index: i + 1, Term: term}
			if entries = append(entries, p); i > 0 && rapid.Bool().Draw(t, "no command") {
				continue
			}
			if n := len(commands); n > 0 && commands[n-1].Term != term {
				changes = append(changes, TermChange{commands[n-1], p, p.Index})
			}
			commands = append(commands, p)
		}
		a := Applied{Last: rapid.SampledFrom(commands).Draw(t, "applied")}
		for _, c := range changes {
			if c.First.Index <= a.Last.Index && rapid.Bool().Draw(t, "known") {
				a.Changes = append(a.Changes, c)
			}
		}
		for _, p := range append(entries, Position{}) {
			if a.ExcludesEntry(p) {
				t.Fatalf("%v excludes the entry %v", a, p)
			}
		}
		for _, c := range changes {
			if a.ExcludesChange(c) {
				t.Fatalf("%v excludes the change %v", a, c)
			}
		}
	})
}

func TestApplied_ExcludesOtherHistories(t *testing.T) {
	a := Applied{Position{Index: 30, Term: 4}, []TermChange{{Position{Index: 20, Term: 2}, Position{Index: 23, Term: 4}, 7}}}
	for _, p := range []Position{
		{Index: 30, Term: 3}, {Index: 30, Term: 5}, {Index: 25, Term: 5},
		{Index: 31, Term: 3}, {Index: 15, Term: 4}, {Index: 24, Term: 2},
	} {
		if !a.ExcludesEntry(p) {
			t.Errorf("the entry %v is possible", p)
		}
	}
	for name, c := range map[string]TermChange{
		"another leader of the same term": {Position{Index: 20, Term: 2}, Position{Index: 22, Term: 4}, 7},
		"another first command":           {Position{Index: 20, Term: 2}, Position{Index: 23, Term: 4}, 8},
		"the term ends earlier":           {Position{Index: 28, Term: 4}, Position{Index: 35, Term: 5}, 7},
		"the term does not exist":         {Position{Index: 10, Term: 2}, Position{Index: 12, Term: 6}, 7},
	} {
		if !a.ExcludesChange(c) {
			t.Errorf("%s: the change %v is possible", name, c)
		}
	}
}
