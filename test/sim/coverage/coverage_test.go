package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"dfs/test/must"
)

func TestRecord_NamesFunctionsAndTestsThatExist(t *testing.T) {
	known := map[string][]string{}
	exists := func(fn function) bool {
		if known[fn.pkg] == nil {
			known[fn.pkg] = must.Get(functionsIn("../../../" + fn.pkg + "/*.go"))
		}
		return slices.Contains(known[fn.pkg], fn.name)
	}
	for fn, e := range must.Get(readRecord("testdata")) {
		for _, named := range append(e.tests, fn) {
			if !exists(named) {
				t.Errorf("%s has no function %s; update the line of %s in test/sim/coverage/testdata", named.pkg, named.name, fn.name)
			}
		}
	}
}

func TestRecord_RefusesALineThatSaysNothing(t *testing.T) {
	for _, text := range []string{"f TestF", "[p]\nf", "[p]\nf TestF\nf TestG"} {
		if parseRecord(text, map[function]entry{}) == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func TestMark_FindsEachBranchAndKeepsTheLines(t *testing.T) {
	const text = `package p
func (t *T[K]) f() error {
	a()
	if err := b(); err != nil {
		return wrap(err)
	}
	switch {
	case c():
		return nil
	}
	return d()
}`
	blocks, marked, err := mark("p/p.go", text, 7)
	must.Succeed(t, err)
	var got []string
	for _, k := range blocks {
		got = append(got, fmt.Sprint(k.name, " ", k.id, k.first, k.last, k.passesError))
	}
	want := []string{"T.f 7 3 4 false", "T.f 8 5 5 true", "T.f 9 7 7 false", "T.f 10 9 9 false", "T.f 11 11 11 false"}
	if !slices.Equal(got, want) {
		t.Errorf("the blocks are %q, want %q", got, want)
	}
	if line := strings.Split(marked, "\n")[8]; line != "\t\tknob.Reached[10] = 1; return nil" {
		t.Errorf("line 9 is %q", line)
	}
}
