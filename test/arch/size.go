package arch

import (
	"fmt"
	"go/ast"
	"strings"
)

// The limits leave some room above what we aim at: 25 files, and 120 columns.
const (
	filesMax   = 28
	columnsMax = 130 // a tab counts as 4
)

func checkFiles(p *Package) []string {
	if len(p.Files) > filesMax {
		return []string{fmt.Sprintf("%s has %d files", p.Path, len(p.Files))}
	}
	return nil
}

func checkColumns(p *Package) (bad []string) {
	for _, f := range p.Files {
		if ast.IsGenerated(f.Syntax) || layerOf(p.Path) == layerTest {
			continue
		}
		for i, line := range strings.Split(f.Text, "\n") {
			if n := len([]rune(line)) + 3*strings.Count(line, "\t"); n > columnsMax {
				bad = append(bad, fmt.Sprintf("%s:%d has %d columns", f.Name, i+1, n))
			}
		}
	}
	return bad
}
