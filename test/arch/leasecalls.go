package arch

import (
	"fmt"
	"go/ast"
	"regexp"
	"slices"
)

// leaseCallAdapters lists the declarations outside fs/metacall that may use certain names.
var leaseCallAdapters = []struct {
	names *regexp.Regexp
	in    map[string][]string // by package
}{
	// The codec converts between the context and the wire.
	{regexp.MustCompile(`^fs\.(WithLeases|LeasesOf)$`), map[string][]string{
		"raftmeta/metarpc": {"toWish", "returnLeases", "withLeaseCall"},
	}},
	// The leader unpacks a call where it enters.
	{regexp.MustCompile(`^metacall\.(Serve|\w+Of)$`), map[string][]string{
		"raftmeta/leader": {"Commit", "Pin", "Lookup", "Getattr", "Readdir", "Layout", "Getxattr", "Listxattr", "leased"},
	}},
	// Besides the codec, released declarations have the type.
	{regexp.MustCompile(`^fs\.LeaseCall$`), map[string][]string{
		"raftmeta/metarpc": {"withLeaseCall", "addLeases"},
		"raftmeta/leases":  {"ReadAs", "Begin"},
		"fs/vfs/cache":     {"EndCall", "LookAhead", "BeginLookAhead"},
		"fs/vfs/client":    {"Tx"},
	}},
}

func checkLeaseCalls(p *Package) (bad []string) {
	if p.Path == "fs/metacall" || layerOf(p.Path) == layerTest {
		return nil
	}
	for _, f := range p.Files {
		for _, d := range f.Syntax.Decls {
			for n := range ast.Preorder(d) {
				s, ok := n.(*ast.SelectorExpr)
				if !ok {
					continue
				}
				name := f.Text[f.Set.Position(s.Pos()).Offset:f.Set.Position(s.End()).Offset]
				for _, a := range leaseCallAdapters {
					if a.names.MatchString(name) && !slices.Contains(a.in[p.Path], declaredName(d)) {
						bad = append(bad, fmt.Sprintf("%s uses %s", f.Set.Position(s.Pos()), name))
					}
				}
			}
		}
	}
	return bad
}

// declaredName returns the name of a function, a method or a single type, and otherwise "".
func declaredName(d ast.Decl) string {
	if fn, ok := d.(*ast.FuncDecl); ok {
		return fn.Name.Name
	}
	if g, ok := d.(*ast.GenDecl); ok && len(g.Specs) == 1 {
		if t, ok := g.Specs[0].(*ast.TypeSpec); ok {
			return t.Name.Name
		}
	}
	return ""
}
