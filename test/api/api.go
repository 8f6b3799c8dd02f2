// Package api lists the exported Go names that dfs promises to keep, as the directory api of the Go
// project does. A new name then shows in the change that adds it.
//
// released.txt has the names of the newest release. next.txt has those added since, each with the
// reason why it cannot be below an internal/. A release moves them to released.txt.
//
// Caveat: the lists have no types. test/compat compares those with each release.
package api

import (
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
)

// Packages are the compiled packages of the product, by import path.
type Packages map[string]*types.Package

// Load compiles the product in the root of a source tree.
func Load(root string) (Packages, error) {
	var said strings.Builder
	list := exec.Command("go", "list", "-trimpath", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}",
		"./blob/...", "./cluster/...", "./cmd/...", "./fs/...", "./raftmeta/...")
	list.Dir, list.Stderr = root, &said
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("compile %s: %w\n%s", root, err, &said)
	}
	files := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[path] = file
	}
	compiled := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(files[path])
	})
	all := Packages{}
	for path, file := range files {
		if strings.HasPrefix(path, "dfs/") && file != "" {
			if all[path], err = compiled.Import(path); err != nil {
				return nil, err
			}
		}
	}
	return all, nil
}

// unpromised matches the packages that other modules cannot import, and those that support tests.
var unpromised = regexp.MustCompile(`/internal(/|$)|/(statetest|memleader|blobtest|memstore|healthtest)$`)

// Names returns the promised names in order, such as "fs.Attr" and "fs.Attr.Ino".
func (all Packages) Names() (names []string) {
	for path, p := range all {
		if unpromised.MatchString(path) || p.Name() == "main" {
			continue
		}
		for _, name := range p.Scope().Names() {
			if !token.IsExported(name) {
				continue
			}
			full := strings.TrimPrefix(path, "dfs/") + "." + name
			names = append(names, full)
			if t, ok := p.Scope().Lookup(name).(*types.TypeName); ok {
				for _, member := range members(t.Type()) {
					names = append(names, full+"."+member)
				}
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// members returns the exported fields and methods of a type, with those that it gets by embedding or
// as an alias.
func members(t types.Type) []string {
	names := fields(t, map[types.Type]bool{})
	for _, receiver := range []types.Type{t, types.NewPointer(t)} {
		for method := range types.NewMethodSet(receiver).Methods() {
			names = append(names, method.Obj().Name())
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return !token.IsExported(name) })
}

func fields(t types.Type, seen map[types.Type]bool) (names []string) {
	if pointer, ok := t.Underlying().(*types.Pointer); ok {
		t = pointer.Elem()
	}
	s, ok := t.Underlying().(*types.Struct)
	if !ok || seen[t] {
		return nil
	}
	seen[t] = true
	for field := range s.Fields() {
		if names = append(names, field.Name()); field.Embedded() {
			names = append(names, fields(field.Type(), seen)...)
		}
	}
	return names
}
