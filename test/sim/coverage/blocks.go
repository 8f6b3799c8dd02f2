package main

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"slices"
	"strings"
)

// function names a function as "Name" or "Type.Name", or a test, in the directory of a package.
type function struct{ pkg, name string }

// block is a sequence of statements without a branch between them.
type block struct {
	function
	id          int // its index in knob.Reached
	file        string
	offset      int
	first, last int    // lines
	code        string // its first line
	passesError bool   // it is the body of "if err != nil", and only returns that error

	reached bool
	entry   entry // of the record, if the simulation does not reach it
}

// mark returns the blocks of a file, numbered from firstID on, and a text in which each sets its byte of
// knob.Reached. All lines keep their numbers.
func mark(file, text string, firstID int) ([]*block, string, error) {
	m := marker{file: file, text: text, set: token.NewFileSet(), passing: map[ast.Stmt]bool{}}
	tree, err := parser.ParseFile(m.set, file, text, parser.SkipObjectResolution|parser.ParseComments)
	if err != nil || ast.IsGenerated(tree) {
		return nil, text, err
	}
	for _, d := range tree.Decls {
		m.function = function{path.Dir(file), nameOf(d)}
		ast.Inspect(d, m.visit)
	}
	slices.SortFunc(m.blocks, func(a, b *block) int { return cmp.Compare(a.offset, b.offset) })
	var marked strings.Builder
	done := 0
	for i, k := range m.blocks {
		k.id = firstID + i
		fmt.Fprintf(&marked, "%sknob.Reached[%d] = 1; ", text[done:k.offset], k.id)
		done = k.offset
	}
	return m.blocks, marked.String() + text[done:], nil
}

// nameOf returns the name of a function, or "var" for the declarations that may contain function literals.
func nameOf(d ast.Decl) string {
	fn, ok := d.(*ast.FuncDecl)
	if !ok {
		return "var"
	}
	if fn.Recv != nil {
		for n := range ast.Preorder(fn.Recv.List[0].Type) {
			if receiver, ok := n.(*ast.Ident); ok {
				return receiver.Name + "." + fn.Name.Name
			}
		}
	}
	return fn.Name.Name
}

type marker struct {
	file, text string
	set        *token.FileSet
	function   function
	passing    map[ast.Stmt]bool // see block.passesError
	blocks     []*block
}

func (m *marker) visit(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.IfStmt:
		if len(n.Body.List) == 1 {
			m.passing[n.Body.List[0]] = passesError(n.Cond, n.Body.List[0])
		}
	case *ast.BlockStmt:
		m.split(n.List)
	case *ast.CaseClause:
		m.split(n.Body)
	case *ast.CommClause:
		m.split(n.Body)
	}
	return true
}

// split adds the blocks of a list of statements. A block ends with the head of a statement that branches.
func (m *marker) split(list []ast.Stmt) {
	var open *block
	for _, s := range list {
		end := s.End()
		switch s.(type) {
		case *ast.CaseClause, *ast.CommClause:
			return
		case *ast.IfStmt, *ast.ForStmt, *ast.RangeStmt, *ast.SwitchStmt, *ast.TypeSwitchStmt, *ast.SelectStmt, *ast.LabeledStmt:
			end = s.Pos()
		}
		if at := m.set.Position(s.Pos()); open == nil {
			code, _, _ := strings.Cut(m.text[at.Offset:], "\n")
			open = &block{function: m.function, file: m.file, offset: at.Offset, first: at.Line, code: code, passesError: m.passing[s]}
			m.blocks = append(m.blocks, open)
		}
		if open.last = m.set.Position(end).Line; end == s.Pos() {
			open = nil
		}
	}
}

// passesError reports whether a condition is "err != nil", and a statement returns err, wrapped or not.
func passesError(condition ast.Expr, s ast.Stmt) bool {
	is := func(n ast.Node, name string) bool {
		ident, ok := n.(*ast.Ident)
		return ok && ident.Name == name
	}
	c, compares := condition.(*ast.BinaryExpr)
	if _, returns := s.(*ast.ReturnStmt); !returns || !compares || c.Op != token.NEQ || !is(c.X, "err") || !is(c.Y, "nil") {
		return false
	}
	return slices.ContainsFunc(slices.Collect(ast.Preorder(s)), func(n ast.Node) bool { return is(n, "err") })
}
