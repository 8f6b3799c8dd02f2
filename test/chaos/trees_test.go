package chaos

import (
	"fmt"
	"maps"
	"strings"

	"dfs/test/harness"
)

// The operator's tasks with whole trees and with the trash.

// onTree runs dfs in the tree, on any mount. The caller has changed the model at and below the paths in
// changed.
func (x *operator) onTree(args string, changed ...string) {
	x.t.Helper()
	x.tree.change(fmt.Sprintf("%s %s; sync %s", harness.Program(x.t, "dfs"), args, strings.Join(userDirs, " ")), nil,
		changed...)
}

// below returns a directory with everything in it, as if it had another name.
func (x *tree) below(dir, as string) map[string]file {
	files := map[string]file{}
	for name, f := range x.files {
		if within(name, dir) {
			files[as+strings.TrimPrefix(name, dir)] = f
		}
	}
	return files
}

// drop removes a directory with everything in it from the model.
func (x *tree) drop(dir string) {
	maps.DeleteFunc(x.files, func(name string, _ file) bool { return within(name, dir) })
}

// cloneTree clones a directory, moves the clone, and removes it at once. Later it brings the clone back.
// Meanwhile users change the source, with which the clone shares its data.
func (x *operator) cloneTree() func() {
	x.tree.create(x.tree.newName("a/inner", userFile), 1+x.chance.IntN(1<<20))
	first, second := x.tree.newName("b", "clone"), x.tree.newName("b", "moved")
	maps.Copy(x.tree.files, x.tree.below("a", first))
	x.onTree("clone a/ ./"+first, first)

	clone := x.tree.below(first, second)
	x.tree.drop(first)
	maps.Copy(x.tree.files, clone)
	x.onTree(fmt.Sprintf("mv %s %s", first, second), first, second)

	x.tree.drop(second)
	x.onTree("rm -r "+second, second)
	return func() {
		maps.Copy(x.tree.files, clone)
		x.onTree("undelete "+second, "b") // it makes a temporary directory there
		x.must(x.tree.compare(pick(x.chance, x.mounts).Dir, x.now().span))
		x.tree.drop(second)
		x.onTree("rm -r "+second, second)
	}
}

// useTrash deletes a file right after it was written, before any sync, and later brings it back.
func (x *operator) useTrash() func() {
	name := x.tree.newName("b", "mistake")
	f := regular(0o644, x.tree.noise(1+x.chance.IntN(pick(x.chance, []int{4 << 10, 1 << 20}))))
	x.tree.change(fmt.Sprintf("cat >%s; rm %[1]s; sync b", name), f.data, name)
	return func() {
		x.tree.files[name] = f
		x.onTree("undelete "+name, "b")
		x.must(x.tree.compare(pick(x.chance, x.mounts).Dir, x.now().span))
		x.tree.remove(name)
	}
}
