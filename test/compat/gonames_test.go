package compat

import (
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"dfs/test/harness"
)

const apidiff = "golang.org/x/exp/cmd/apidiff@v0.0.0-20261121134650-e1094eeca1b5"

var (
	// unpromised matches what apidiff reports about packages that support tests, and about the
	// constant that exists to be raised.
	unpromised = regexp.MustCompile(`^- (package dfs|\.)/(test/|raftmeta/state/statetest|raftmeta/memleader|blob/(blobtest|memstore))` +
		`|^- \./raftmeta/state\.NewestLevel: value changed`)
	changedType = regexp.MustCompile(`: changed from (.*) to (.*)$`)
	typeName    = regexp.MustCompile(`dfs/[\w/]+\.\w+`)
)

// The Go names are promised since the second release.
//
// apidiff does not follow an alias into another package, although the compiler does. So it reports each
// use of a type that has moved below internal/. This test accepts such a report if both names are one
// type today, and compares the fields and methods of that type itself.
func TestExportedGoNames_StillCompile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	harness.InstallTool(t, dir, apidiff)
	tool, names := filepath.Join(dir, "apidiff"), filepath.Join(dir, "names")
	now := load(t, "../..")
	for _, r := range harness.Releases[1:] {
		harness.Shell(t, buildTime, r.Source(t), tool+" -m -w "+names+" dfs")
		for line := range strings.Lines(harness.Shell(t, buildTime, "../..", tool+" -m -incompatible "+names+" dfs")) {
			line = strings.TrimSpace(line)
			change := changedType.FindStringSubmatch(line)
			if strings.HasPrefix(line, "- ") && !unpromised.MatchString(line) &&
				(change == nil || now.resolve(change[1]) != now.resolve(change[2])) {
				t.Errorf("since %s: %s", r.Commit, line)
			}
		}
		for name, old := range load(t, r.Source(t)) {
			if moved := now[name]; moved != nil && moved.IsAlias() && old.Exported() && !strings.Contains(name, "/internal/") {
				had, has := now.members(old.Type()), now.members(moved.Type())
				for _, member := range had {
					if !slices.Contains(has, member) {
						t.Errorf("since %s: %s has lost: %s", r.Commit, name, member)
					}
				}
				if types.IsInterface(old.Type()) && len(has) > len(had) {
					t.Errorf("since %s: the interface %s has more methods: %q", r.Commit, name, has)
				}
			}
		}
	}
}

// typeNames has the types of a module by their full names, such as "dfs/fs.Ino".
type typeNames map[string]*types.TypeName

func load(t *testing.T, dir string) typeNames {
	t.Helper()
	files := map[string]string{}
	list := "go list -trimpath -export -deps -f '{{.ImportPath}} {{.Export}}' ./blob/... ./cluster/... ./cmd/... ./fs/... ./raftmeta/..."
	for line := range strings.Lines(harness.Shell(t, buildTime, dir, list)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[path] = file
	}
	packages := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(files[path])
	})
	all := typeNames{}
	for path, file := range files {
		if !strings.HasPrefix(path, "dfs/") || file == "" {
			continue
		}
		p, err := packages.Import(path)
		must(t, err)
		for _, name := range p.Scope().Names() {
			if object, ok := p.Scope().Lookup(name).(*types.TypeName); ok {
				all[path+"."+name] = object
			}
		}
	}
	return all
}

// resolve replaces the aliases in the text of a type by what they stand for.
func (all typeNames) resolve(text string) string {
	return typeName.ReplaceAllStringFunc(text, func(name string) string {
		if object := all[name]; object != nil {
			return types.Unalias(object.Type()).String()
		}
		return name
	})
}

// members describes what other packages can use of a type: its kind, exported fields and methods.
func (all typeNames) members(t types.Type) (list []string) {
	if types.Comparable(t) {
		list = append(list, "comparable")
	}
	switch under := t.Underlying().(type) {
	case *types.Struct:
		for field := range under.Fields() {
			if field.Exported() {
				list = append(list, field.Name()+" "+all.describe(field.Type()))
			}
		}
	case *types.Interface:
	default:
		list = append(list, all.describe(under))
	}
	for receiver, of := range map[string]types.Type{"(T) ": t, "(*T) ": types.NewPointer(t)} {
		for method := range types.NewMethodSet(of).Methods() {
			if method.Obj().Exported() {
				list = append(list, receiver+method.Obj().Name()+" "+all.describe(method.Type()))
			}
		}
	}
	return list
}

// describe returns the text of a type, without the names of parameters.
func (all typeNames) describe(t types.Type) string {
	f, ok := t.(*types.Signature)
	if !ok {
		return all.resolve(t.String())
	}
	text := "func"
	for _, tuple := range []*types.Tuple{f.Params(), f.Results()} {
		var parts []string
		for v := range tuple.Variables() {
			parts = append(parts, all.describe(v.Type()))
		}
		text += "(" + strings.Join(parts, ", ") + ")"
	}
	if f.Variadic() {
		text += ", variadic"
	}
	return text
}
