package api

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"slices"
	"strings"
	"testing"

	"dfs/test/must"
)

// differences returns what is wrong with the two lists, given today's names.
func differences(names []string, released, next string) (wrong []string) {
	listed := strings.Fields(released)
	for line := range strings.Lines(next) {
		name, reason, _ := strings.Cut(line, "#")
		if name = strings.TrimSpace(name); name == "" {
			continue
		}
		if listed = append(listed, name); strings.TrimSpace(reason) == "" {
			wrong = append(wrong, fmt.Sprintf("%s has no reason; add one after a #", name))
		}
	}
	slices.Sort(listed)
	for _, name := range names {
		if _, ok := slices.BinarySearch(listed, name); !ok {
			wrong = append(wrong, fmt.Sprintf("%s is new, and would be promised for ever; "+
				"move it below an internal/, or add it to test/api/next.txt with a reason", name))
		}
	}
	for _, name := range listed {
		if _, ok := slices.BinarySearch(names, name); !ok {
			wrong = append(wrong, fmt.Sprintf("%s is gone; if it was released, keep it and mark it as deprecated", name))
		}
	}
	return wrong
}

func TestExportedNames_AreListed(t *testing.T) {
	released, next := must.Get(os.ReadFile("released.txt")), must.Get(os.ReadFile("next.txt"))
	for _, wrong := range differences(must.Get(Load("../..")).Names(), string(released), string(next)) {
		t.Error(wrong)
	}
}

func TestListsThatDiffer_AreReported(t *testing.T) {
	for _, c := range []struct{ released, next, want string }{
		{"p.A", "# a comment\np.B # a reason\n", ""},
		{"p.A", "", "p.B is new"},
		{"p.A", "p.B\n", "p.B has no reason"},
		{"p.A p.B p.C", "", "p.C is gone"},
	} {
		got := strings.Join(differences([]string{"p.A", "p.B"}, c.released, c.next), "\n")
		if !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestNames_IncludeWhatEmbeddingAndAliasesExport(t *testing.T) {
	const source = `package p
		type hidden struct{ Field, private int; *hidden }
		func (*hidden) Method() {}
		type Outer struct{ hidden }
		type Alias = hidden
		type Face interface{ Call() }
		const Constant = 1`
	set := token.NewFileSet()
	file := must.Get(parser.ParseFile(set, "p.go", source, 0))
	p := must.Get(new(types.Config).Check("dfs/p", set, []*ast.File{file}, nil))
	got := Packages{"dfs/p": p, "dfs/q/internal/p": p}.Names()
	want := strings.Fields("p.Alias p.Alias.Field p.Alias.Method p.Constant p.Face p.Face.Call p.Outer p.Outer.Field p.Outer.Method")
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
