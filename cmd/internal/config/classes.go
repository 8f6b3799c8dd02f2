package config

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"dfs/fs"
)

// splitClass splits a value of --disk-class. The path is empty if it is for all disks.
func splitClass(value string) (path, class string) {
	i := strings.LastIndex(value, "=")
	if class = strings.ToLower(strings.TrimSpace(value[i+1:])); i < 0 {
		return "", class
	}
	return filepath.Clean(strings.TrimSpace(value[:i])), class
}

// ClassOf returns the class that the operator has given to a value of --store or --dir, or "".
func (n *Node) ClassOf(disk string) string {
	var own, ofAll string
	for _, value := range n.DiskClasses {
		switch path, class := splitClass(value); path {
		case filepath.Clean(disk):
			own = class
		case "":
			ofAll = class
		}
	}
	return cmp.Or(own, ofAll)
}

func (n *Node) validateClasses() error {
	classes := map[string]bool{}
	for _, value := range n.DiskClasses {
		path, class := splitClass(value)
		if err := fs.CheckClass(class); err != nil {
			return usagef("--disk-class: %v", err)
		}
		if path != "" && path != filepath.Clean(n.Dir) && !slices.Contains(n.Stores, path) {
			return usagef("--disk-class %s: the path must be a value of --store or --dir", value)
		}
		classes[class] = true
	}
	if most := len(fs.NodeClasses{}); len(classes) > most {
		return usagef("--disk-class: a node can have %d classes at most", most)
	}
	return nil
}
