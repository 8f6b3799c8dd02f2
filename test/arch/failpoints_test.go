package arch

import (
	"go/ast"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestUnknownFailpoint_IsAnError(t *testing.T) {
	for rules, known := range map[string]bool{
		"": true, "commit.answer=error": true, "log.write=sleep:1s, flush.decide.after=kill@2": true,
		"commit.reply=error": false, "flush.decide=kill": false, "log.write=error,log.wrote=error": false,
	} {
		if err := CheckFailpointsIn([]string{"A=b", "DFS_FAILPOINTS=" + rules}); (err == nil) != known {
			t.Errorf("%q: %v", rules, err)
		}
	}
}

// Otherwise tests could go on using the name of a failpoint that was renamed or removed.
func TestListedFailpoints_AreInTheCode(t *testing.T) {
	packages, err := Load(os.DirFS(root))
	if err != nil {
		t.Fatal(err)
	}
	literals := map[string]bool{}
	for _, p := range packages {
		for _, f := range p.Files {
			ast.Inspect(f.Syntax, func(n ast.Node) bool {
				if l, ok := n.(*ast.BasicLit); ok {
					literals[l.Value] = true
				}
				return layerOf(p.Path) != layerTest
			})
		}
	}
	for _, name := range slices.Concat(failpoints, failpointPairs) {
		if !literals[strconv.Quote(strings.TrimPrefix(name, "keeper."))] {
			t.Errorf("no code has the failpoint %q; remove it from failpoints.go", name)
		}
	}
}

// Many tests write an fs.Faults of their own, so no helper sees their names.
func TestFaultsOfTests_CompareWithKnownNames(t *testing.T) {
	comparison := regexp.MustCompile(`\bstep [!=]= "([^"]+)"`)
	tree, found := os.DirFS(root), 0
	err := fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && skipDir(name) {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(name, "_test.go") {
			return err
		}
		f, err := parse(tree, name)
		if err != nil {
			return err
		}
		for _, match := range comparison.FindAllStringSubmatch(faultFunctions(&f), -1) {
			found++
			if err := CheckFailpoint(match[1]); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
		return nil
	})
	if err != nil || found == 0 {
		t.Fatalf("found %d names: %v", found, err)
	}
}

// faultFunctions returns the source of the functions that have the signature of fs.Faults.
func faultFunctions(f *File) (source string) {
	ast.Inspect(f.Syntax, func(n ast.Node) bool {
		switch n.(type) {
		case *ast.FuncLit, *ast.FuncDecl:
			text := f.Text[f.Set.Position(n.Pos()).Offset:f.Set.Position(n.End()).Offset]
			if signature, _, _ := strings.Cut(text, " {"); strings.HasSuffix(signature, "(step string) error") {
				source += text
			}
		}
		return true
	})
	return source
}
