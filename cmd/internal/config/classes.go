package config

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"dfs/fs"
)

// splitClass splits a value of --disk-class. The path is empty if it is for all disks.
func (n *Node) splitClass(value string) (path, class string) {
	i := strings.LastIndex(value, "=")
	if class = strings.ToLower(strings.TrimSpace(value[i+1:])); i < 0 {
		return "", class
	}
	path = filepath.Clean(strings.TrimSpace(value[:i]))
	if path == filepath.Join(n.Dir, "blobs") && !slices.Contains(n.Stores, path) { // as "dfs node disk ls" shows it
		path = filepath.Clean(n.Dir)
	}
	return path, class
}

// givenClass returns the class of the first value of --disk-class that has a path, or "".
func (n *Node) givenClass(path string) string {
	for _, value := range n.DiskClasses {
		if named, class := n.splitClass(value); named == path {
			return class
		}
	}
	return ""
}

// ClassOf returns the class that the operator has given to a value of --store or --dir, or "".
func (n *Node) ClassOf(disk string) string {
	return cmp.Or(n.givenClass(filepath.Clean(disk)), n.givenClass(""))
}

// StoresInDir reports whether the operator wants file data in --dir. Beside --store, a class for that
// directory says so: a server's only fast disk is often the one with the metadata.
func (n *Node) StoresInDir() bool {
	return len(n.Stores) == 0 || n.givenClass(filepath.Clean(n.Dir)) != ""
}

func (n *Node) validateClasses() error {
	const example = "PATH=CLASS for each disk, as in /mnt/a=ssd,/mnt/b=hdd"
	classes := map[string]bool{}
	for _, value := range n.DiskClasses {
		path, class := n.splitClass(value)
		switch err := fs.CheckClass(class); {
		case strings.Contains(class, "/"):
			return usagef("--disk-class %s: want %s", value, example)
		case err != nil:
			return usagef("--disk-class: %v", err)
		case path != "" && path != filepath.Clean(n.Dir) && !slices.Contains(n.Stores, path):
			return usagef("--disk-class %s: the path must be a value of --store or --dir", value)
		case n.givenClass(path) != class:
			return usagef("--disk-class gives both %s and %s to %s: want one %s",
				n.givenClass(path), class, cmp.Or(path, "all disks"), example)
		}
		classes[class] = true
	}
	if most := len(fs.NodeClasses{}); len(classes) > most {
		return usagef("--disk-class: a node can have %d classes at most", most)
	}
	return nil
}
