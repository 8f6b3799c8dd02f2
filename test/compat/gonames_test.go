package compat

import (
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"dfs/test/api"
	"dfs/test/harness"
	"dfs/test/must"
)

const apidiff = "golang.org/x/exp/cmd/apidiff@v0.0.0-20261121134650-e1094eeca1b5"

var (
	// unpromised matches what apidiff reports about packages that support tests, and about the
	// constant that exists to be raised.
	unpromised = regexp.MustCompile(`^- (package dfs|\.)/(test/|raftmeta/state/statetest|raftmeta/memleader|blob/(blobtest|memstore))` +
		`|^- \./raftmeta/state\.NewestLevel: value changed`)
	// unpromisedName matches the full names in internal packages, and their aliases for the simulation.
	unpromisedName = regexp.MustCompile(`/internal/|/healthtest\.`)
	changedType    = regexp.MustCompile(`^- \./([\w/]+)\..*: changed from (.*) to (.*)$`)
	typeName       = regexp.MustCompile(`dfs/[\w/]+\.\w+`)
	// bareName matches the name of a type in the package that a report is about.
	bareName       = regexp.MustCompile(`(^|[^\w./])([A-Z]\w+)`)
	typeParameters = regexp.MustCompile(`\[[A-Z]( [^]]+)?\]`)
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
	for _, r := range chosen(t, harness.Releases[1:]) {
		harness.Shell(t, buildTime, r.Source(t), tool+" -m -w "+names+" dfs")
		for line := range strings.Lines(harness.Shell(t, buildTime, "../..", tool+" -m -incompatible "+names+" dfs")) {
			line = strings.TrimSpace(line)
			if strings.HasPrefix(line, "- ") && !unpromised.MatchString(line) && !now.onlyMoved(line) {
				t.Errorf("since %s: %s", r.Commit, line)
			}
		}
		for name, old := range load(t, r.Source(t)) {
			if now[name] != nil && old.Exported() && !unpromisedName.MatchString(name) {
				for _, lost := range now.lost(old, now[name]) {
					t.Errorf("since %s: %s: %s", r.Commit, name, lost)
				}
			}
		}
	}
}

// Otherwise a new name could be added to released.txt, without a reason.
func TestListOfReleasedNames_IsThatOfTheNewestRelease(t *testing.T) {
	forEachRelease(t, []*harness.Release{newest}, func(t *testing.T, r *harness.Release) {
		want := strings.Join(must.Get(api.Load(r.Source(t))).Names(), "\n") + "\n"
		if string(must.Get(os.ReadFile("../api/released.txt"))) != want {
			must.Succeed(t, os.WriteFile("../../bin/released.txt", []byte(want), 0o644))
			t.Errorf("test/api/released.txt is not the list of %s; bin/released.txt is", r.Commit)
		}
	})
}

// onlyMoved reports whether a line of apidiff is about types that are the same today.
func (all declarations) onlyMoved(line string) bool {
	change := changedType.FindStringSubmatch(line)
	if change == nil {
		return false
	}
	full := func(text string) string {
		return all.resolve(bareName.ReplaceAllString(typeParameters.ReplaceAllString(text, ""), "${1}dfs/"+change[1]+".$2"))
	}
	return full(change[2]) == full(change[3])
}

// lost compares what apidiff leaves out for a moved type: its members, and the values of its constants.
func (all declarations) lost(old, now types.Object) (lost []string) {
	switch now := now.(type) {
	case *types.Const:
		_, typed := old.Type().(*types.Named)
		if c, ok := old.(*types.Const); ok && typed && c.Val().ExactString() != now.Val().ExactString() {
			return []string{"its value has changed"}
		}
	case *types.TypeName:
		if !now.IsAlias() {
			return nil
		}
		had, has := all.members(old.Type()), all.members(now.Type())
		for _, member := range had {
			if !slices.Contains(has, member) {
				lost = append(lost, "it has lost "+member)
			}
		}
		if types.IsInterface(old.Type()) && len(has) > len(had) {
			lost = append(lost, "the interface has more methods")
		}
	}
	return lost
}

// declarations has the declarations of a module by their full names, such as "dfs/fs.Ino".
type declarations map[string]types.Object

func load(t *testing.T, dir string) declarations {
	t.Helper()
	packages, err := api.Load(dir)
	must.Succeed(t, err)
	all := declarations{}
	for path, p := range packages {
		for _, name := range p.Scope().Names() {
			all[path+"."+name] = p.Scope().Lookup(name)
		}
	}
	return all
}

// resolve replaces the aliases in the text of a type by what they stand for.
func (all declarations) resolve(text string) string {
	return typeName.ReplaceAllStringFunc(text, func(name string) string {
		if object, ok := all[name].(*types.TypeName); ok {
			return typeParameters.ReplaceAllString(types.Unalias(object.Type()).String(), "")
		}
		return name
	})
}

// members describes what other packages can use of a type: its kind, exported fields and methods.
func (all declarations) members(t types.Type) (list []string) {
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
func (all declarations) describe(t types.Type) string {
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
