package arch

import (
	"fmt"
	"go/ast"
	"go/token"
	"maps"
	"path"
	"slices"
	"strings"
)

// closedSet is an interface with a fixed set of types: those of one package that have its marker method.
type closedSet struct{ pkg, marker string }

var closedSets = []closedSet{{"fs", "isOp"}, {"raftmeta/command", "isCommand"}}

// CheckSwitches reports type switches over operations or commands that would silently ignore a new one.
// Such a switch must name all types, or fail in its default clause, or say why it need not, in a
// comment that ends on the line above it and begins with "partial:".
func CheckSwitches(packages []Package) (bad []string) {
	for _, set := range closedSets {
		all := set.types(packages)
		if len(all) == 0 {
			bad = append(bad, fmt.Sprintf("no type of %s has the method %s; update closedSets", set.pkg, set.marker))
		}
		for _, p := range packages {
			for _, f := range p.Files {
				for n := range ast.Preorder(f.Syntax) {
					s, ok := n.(*ast.TypeSwitchStmt)
					if !ok || f.isPartial(s.Pos()) {
						continue
					}
					if missing := set.missing(s, p.Path, all); len(missing) > 0 {
						bad = append(bad, fmt.Sprintf("%s: the switch lacks %s", f.Set.Position(s.Pos()),
							strings.Join(missing, ", ")))
					}
				}
			}
		}
	}
	return bad
}

func (set closedSet) types(packages []Package) map[string]bool {
	all := map[string]bool{}
	for _, p := range packages {
		for _, f := range p.Files {
			for _, d := range f.Syntax.Decls {
				if fn, ok := d.(*ast.FuncDecl); ok && p.Path == set.pkg && fn.Recv != nil && fn.Name.Name == set.marker {
					all[set.name(fn.Recv.List[0].Type, p.Path)] = true
				}
			}
		}
	}
	return all
}

// name returns T if e, which is written in the package pkg, is *T of the set's package.
func (set closedSet) name(e ast.Expr, pkg string) string {
	if pointer, ok := e.(*ast.StarExpr); ok {
		switch t := pointer.X.(type) {
		case *ast.Ident:
			if pkg == set.pkg {
				return t.Name
			}
		case *ast.SelectorExpr:
			if x, ok := t.X.(*ast.Ident); ok && x.Name == path.Base(set.pkg) {
				return t.Sel.Name
			}
		}
	}
	return ""
}

// missing returns the types of the set that a switch ignores; none if it is about other types.
func (set closedSet) missing(s *ast.TypeSwitchStmt, pkg string, all map[string]bool) []string {
	left := maps.Clone(all)
	for _, statement := range s.Body.List {
		clause := statement.(*ast.CaseClause)
		if clause.List == nil && fails(clause) {
			return nil
		}
		for _, e := range clause.List {
			delete(left, set.name(e, pkg))
		}
	}
	if len(left) == len(all) {
		return nil
	}
	return slices.Sorted(maps.Keys(left))
}

// fails reports whether a clause panics or makes an error.
func fails(clause *ast.CaseClause) bool {
	for n := range ast.Preorder(clause) {
		if id, ok := n.(*ast.Ident); ok && (id.Name == "panic" || strings.HasPrefix(id.Name, "Err")) {
			return true
		}
	}
	return false
}

func (f *File) isPartial(statement token.Pos) bool {
	return slices.ContainsFunc(f.Syntax.Comments, func(c *ast.CommentGroup) bool {
		return f.Set.Position(c.End()).Line+1 == f.Set.Position(statement).Line && strings.Contains("\n"+c.Text(), "\npartial: ")
	})
}
