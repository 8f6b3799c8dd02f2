package main

import (
	"cmp"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"dfs/test/tier"
)

// test names a test, or a subtest. With an empty name, it is the package.
type test struct{ pkg, name string }

func (t test) String() string { return strings.TrimSpace(t.pkg + " " + t.name) }

var (
	sourceDirs = []string{"blob", "cluster", "cmd", "fs", "raftmeta", "test"}
	testName   = regexp.MustCompile(`^(Test|Fuzz)($|[^a-z])`)
)

// findTests reads the tests of each tier from the source. It ignores build constraints, so a test that
// one of them hides is reported as one without a result.
func findTests(tree fs.FS) (map[tier.Tier][]test, error) {
	named := map[test]tier.Tier{} // what each test and each TestMain says; empty: nothing
	err := fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		top, _, _ := strings.Cut(name, "/")
		switch {
		case err != nil || name == ".":
			return err
		case d.IsDir() && (d.Name() == "testdata" || !slices.Contains(sourceDirs, top)):
			return fs.SkipDir
		case strings.HasSuffix(name, "_test.go"):
			return readTiers(tree, name, named)
		}
		return nil
	})
	tiers := map[tier.Tier][]test{}
	for t, own := range named {
		ofPackage := named[test{t.pkg, "TestMain"}]
		switch in := cmp.Or(own, ofPackage, tier.Short); {
		case t.name == "TestMain":
		case own == "" && ofPackage == "" && strings.HasPrefix(t.pkg, "test/e2e/"):
			err = errors.Join(err, fmt.Errorf("%s is in no tier; call tier.E2E.Package() in TestMain", t))
		default:
			tiers[in] = append(tiers[in], t)
		}
	}
	return tiers, err
}

func readTiers(tree fs.FS, name string, named map[test]tier.Tier) error {
	text, err := fs.ReadFile(tree, name)
	if err != nil {
		return err
	}
	file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	for _, d := range file.Decls {
		fn, ok := d.(*ast.FuncDecl)
		if !ok {
			continue
		}
		isTest := fn.Recv == nil && testName.MatchString(fn.Name.Name)
		in, at := tierIn(fn)
		if in != "" && (!isTest || fn.Name.Name != "TestMain" && at != fn.Body.List[0].Pos()) {
			return fmt.Errorf("%s: %s is in no tier; name the tier in the first line of a test", name, fn.Name)
		}
		if in != "" && !slices.Contains(tier.All, in) {
			return fmt.Errorf("%s: %s is in no tier; add %q to tier.All", name, fn.Name, in)
		}
		if isTest {
			named[test{path.Dir(name), fn.Name.Name}] = in
		}
	}
	return nil
}

// tierIn returns the last tier that a function names, and where it does so.
func tierIn(fn *ast.FuncDecl) (in tier.Tier, at token.Pos) {
	for node := range ast.Preorder(fn) {
		method, ok := node.(*ast.SelectorExpr)
		if !ok || method.Sel.Name != "Test" && method.Sel.Name != "Package" {
			continue
		}
		if constant, ok := method.X.(*ast.SelectorExpr); ok && fmt.Sprint(constant.X) == "tier" {
			in, at = tier.Tier(strings.ToLower(constant.Sel.Name)), method.Pos()
		}
	}
	return in, at
}
