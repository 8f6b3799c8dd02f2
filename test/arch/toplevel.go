package arch

import (
	"io/fs"
	"slices"
	"strings"
)

// topLevel lists the names allowed in the root, besides those that start with a dot. A short list
// helps new readers.
var topLevel = []string{"cmd", "fs", "cluster", "blob", "raftmeta", "test", "docs",
	"go.mod", "go.sum", "Makefile", "README.md", "CONTRIBUTING.md", "LICENSE", "NOTICE"}

// CheckTopLevel reports all other names in the root of fsys. ignored lists names that git ignores.
func CheckTopLevel(fsys fs.FS, ignored []string) ([]string, error) {
	entries, err := fs.ReadDir(fsys, ".")
	if err != nil {
		return nil, err
	}
	var bad []string
	for _, e := range entries {
		name := e.Name()
		if !strings.HasPrefix(name, ".") && !slices.Contains(topLevel, name) && !slices.Contains(ignored, name) {
			bad = append(bad, name+" must not be in the root, only "+strings.Join(topLevel,
				", ")+" and names that start with a dot")
		}
	}
	return bad, nil
}
