package config

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"dfs/fs"
)

// PathPrefix marks a path that begins at the root of the filesystem, whatever this machine has at
// that place.
const PathPrefix = "dfs:"

// CleanPath returns the one spelling that the cluster accepts for a path from the root of the
// filesystem. /p/, p, ./p and dfs:/p all become /p.
func CleanPath(typed string) string { return path.Clean("/" + strings.TrimPrefix(typed, PathPrefix)) }

// CheckPath returns an error if the cluster would refuse the result of CleanPath, or if ".." leads
// to the root or above it. The root is rarely what such a path was meant to name.
func CheckPath(typed string) error {
	name := strings.TrimPrefix(typed, PathPrefix)
	below := path.Clean(strings.TrimLeft(name, "/"))
	if slices.Contains(strings.Split(name, "/"), "..") && (below == "." || below == ".." || strings.HasPrefix(below, "../")) {
		return fmt.Errorf(`in the path %q, ".." leads to the root of the filesystem or above; write it without ".."`, typed)
	}
	_, err := fs.ParseSubtree(CleanPath(typed))
	return err
}
