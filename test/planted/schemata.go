package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"slices"
	"strings"

	"dfs/test/internal/overlay"
)

// edit replaces code, which must occur exactly once in a file, inside a function.
type edit struct{ file, code, bad string }

// plant returns the sources of one build that has all faults, each behind a switch ("mutant schemata").
// An edited function begins with a faulty copy of its body, which runs if knob.Planted names the fault.
func plant(faults []fault) (overlay.Files, error) {
	files, done := overlay.Files{}, map[string]bool{}
	for _, f := range faults {
		for _, e := range f.edits {
			if done[e.file] {
				continue
			}
			done[e.file] = true
			if err := files.Edit(e.file, func(text string) (string, error) { return plantIn(e.file, text, faults) }); err != nil {
				return nil, err
			}
		}
	}
	return files, nil
}

func plantIn(file, text string, faults []fault) (string, error) {
	tree, err := parser.ParseFile(token.NewFileSet(), file, text, parser.SkipObjectResolution)
	if err != nil {
		return "", err
	}
	s, switches := source{text, tree}, map[token.Pos]string{}
	for _, f := range faults {
		bodies, err := s.editBodies(slices.DeleteFunc(slices.Clone(f.edits), func(e edit) bool { return e.file != file }))
		if err != nil {
			return "", fmt.Errorf("%s: %w; update test/planted", f.what, err)
		}
		for fn, body := range bodies {
			call := "func() " + body + "(); return"
			if fn.Type.Results != nil {
				call = "return func() " + s.of(fn.Type.Results) + body + "()"
			}
			switches[fn.Body.Lbrace+1] += fmt.Sprintf("if knob.Planted == %q { %s };", f.what, call)
		}
	}
	for _, at := range slices.Backward(slices.Sorted(maps.Keys(switches))) {
		text = text[:at-tree.FileStart] + switches[at] + text[at-tree.FileStart:]
	}
	return text, nil
}

type source struct {
	text string
	tree *ast.File
}

func (s source) of(n ast.Node) string {
	return s.text[n.Pos()-s.tree.FileStart : n.End()-s.tree.FileStart]
}

// editBodies returns the new bodies of the functions that some edits change.
func (s source) editBodies(edits []edit) (map[*ast.FuncDecl]string, error) {
	bodies := map[*ast.FuncDecl]string{}
	for _, e := range edits {
		found := 0
		for _, d := range s.tree.Decls {
			fn, ok := d.(*ast.FuncDecl)
			if !ok || !strings.Contains(s.of(fn.Body), e.code) {
				continue
			}
			if bodies[fn] == "" {
				bodies[fn] = s.of(fn.Body)
			}
			found += strings.Count(bodies[fn], e.code)
			bodies[fn] = strings.Replace(bodies[fn], e.code, e.bad, 1)
		}
		if found != 1 {
			return nil, fmt.Errorf("its functions contain %q %d times, want once", e.code, found)
		}
	}
	return bodies, nil
}
