package arch

import (
	"fmt"
	"go/ast"
	"slices"
)

// leftUses has the files that may call wire.Coder.Left, and how often. The numbers never rise.
var leftUses = map[string]int{
	// These recognize the later fields of formats from before the tags.
	"raftmeta/command/frozen.go":               6,
	"raftmeta/state/internal/record/frozen.go": 26,
	"cluster/internal/gossip/report.go":        4,
	// These find the end of a sequence.
	"raftmeta/command/operator.go":               1,
	"raftmeta/storage/internal/snapshot/dump.go": 1,
}

// checkLeft counts the calls of a method Left in the files that use package wire.
func checkLeft(p *Package) (bad []string) {
	for _, f := range p.Files {
		if !slices.Contains(f.Imports, module+"fs/wire") {
			continue
		}
		uses := 0
		for n := range ast.Preorder(f.Syntax) {
			if call, ok := n.(*ast.CallExpr); ok {
				if method, ok := call.Fun.(*ast.SelectorExpr); ok && method.Sel.Name == "Left" {
					uses++
				}
			}
		}
		if uses != leftUses[f.Name] {
			bad = append(bad, fmt.Sprintf("%s calls Left %d times, and may do so %d times", f.Name, uses, leftUses[f.Name]))
		}
	}
	return bad
}
