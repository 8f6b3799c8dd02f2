package arch

import (
	"fmt"
	"go/ast"
	"strings"
)

// columnsMax leaves some room above the 120 columns that we aim at. A tab counts as 4.
const columnsMax = 130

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
