package freeing

import (
	"dfs/fs"
	"dfs/raftmeta/space"
)

// OfClasses returns a cluster with only the disks of the classes that a policy names. ok is false if
// the policy's data may go to all disks: the policy allows that, or its classes are full or missing.
// So statfs never shows a full filesystem while writes succeed.
func OfClasses(all space.Cluster, p fs.Policy) (part space.Cluster, ok bool) {
	ofNew, ofOld := p.ClassOf(false), p.ClassOf(true)
	if ofNew == "" || ofOld == "" {
		return all, false
	}
	part = space.Cluster{Replicas: all.Replicas, MinReplicas: all.MinReplicas}
	working, withRoom, hasOthers := 0, 0, false
	for _, n := range all.Nodes {
		if !space.Of(&n).Serves {
			continue
		}
		var named fs.ClassSpace
		for _, c := range n.Load.Classes.List() {
			if c.Class == ofNew || c.Class == ofOld {
				named.TotalBytes, named.FreeBytes = named.TotalBytes+c.TotalBytes, named.FreeBytes+c.FreeBytes
			} else {
				hasOthers = true
			}
		}
		if working++; !named.IsFull() {
			withRoom++
		}
		n.Load = fs.Load{DiskTotalBytes: named.TotalBytes, DiskFreeBytes: named.FreeBytes}
		part.Nodes = append(part.Nodes, n)
	}
	return part, hasOthers && withRoom >= min(all.Replicas, working) && part.Free(space.Shown) > 0
}
