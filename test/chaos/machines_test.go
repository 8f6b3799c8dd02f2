package chaos

import (
	"fmt"
	"os"
	"slices"
	"time"

	"dfs/fs"
	"dfs/test/harness"
	"dfs/test/must"
)

// The operator's tasks with nodes and disks.

// takeNode returns a node without disks of its own that no other task of this round has.
func (x *operator) takeNode() *harness.Node {
	n := pick(x.chance, x.free)
	x.free = slices.DeleteFunc(x.free, func(other *harness.Node) bool { return other == n })
	return n
}

func (x *operator) drainNode() func() {
	n := x.diskNode
	if x.chance.IntN(len(x.nodes)) > 0 {
		n = x.takeNode()
	}
	x.dfs("node", "drain", n.Name, "--background")
	return func() {
		x.dfs("node", "drain", n.Name)
		x.dfs("node", "undrain", n.Name)
	}
}

func (x *operator) replaceNode() func() {
	old := x.takeNode()
	x.addNode()
	x.dfs("node", "drain", old.Name, "--background")
	return func() { x.retire(old) }
}

func (x *operator) replaceDeadNode() func() {
	old := x.takeNode()
	old.Kill()
	x.backups.disturbed = true
	x.must(os.RemoveAll(old.Data))
	return func() {
		x.addNode()
		x.retire(old)
	}
}

// addNode starts a new node, and waits until it stores data.
func (x *operator) addNode() {
	added := x.cluster.Add()
	added.Start()
	x.nodes = append(slices.Clone(x.nodes), added)
	must.Eventually(x.t, waitMax, func() error {
		if !slices.ContainsFunc(show[fs.Status](x, "status").Nodes, func(n fs.NodeStatus) bool {
			return string(n.ID) == added.Name && n.Storing
		}) {
			return fmt.Errorf("%s stores no data", added.Name)
		}
		return nil
	})
}

func (x *operator) retire(n *harness.Node) {
	x.dfs("node", "replace", n.Name)
	n.Wait(time.Minute)
	x.must(os.RemoveAll(n.Data))
	x.nodes = slices.DeleteFunc(slices.Clone(x.nodes), func(other *harness.Node) bool { return other == n })
}

func (x *operator) moveNode() func() {
	n := x.takeNode()
	x.backups.disturbed = true
	n.Kill()
	return func() {
		n.Move()
		n.Restart()
		x.awaitAddresses()
	}
}

// moveAll switches one machine off, later the others, and starts all in another network.
func (x *operator) moveAll() func() {
	x.backups.disturbed = true
	x.takeNode().Kill()
	return func() {
		x.awaitBackup() // it would not find the cluster again
		for _, m := range x.mounts {
			m.Kill()
		}
		for _, n := range x.nodes {
			n.Kill()
			n.Move()
		}
		for _, n := range x.nodes {
			n.Restart()
		}
		x.awaitAddresses()
		for _, m := range x.mounts {
			m.Start(nil)
		}
	}
}

// awaitAddresses waits until all nodes work, and each knows the present addresses of all.
func (x *operator) awaitAddresses() {
	x.t.Helper()
	x.cluster.WaitFormed(len(x.nodes))
	for _, n := range x.nodes {
		must.Eventually(x.t, waitMax, func() error {
			s, err := x.cluster.Status(n)
			if err != nil {
				return err
			}
			for _, other := range s.Nodes {
				if want := x.cluster.Node(string(other.ID)).RPC; other.Member && other.Addr != want {
					return fmt.Errorf("%s takes %s for the address of %s, want %s", n.Name, other.Addr, other.ID, want)
				}
			}
			return nil
		})
	}
}

// drainDisk always drains the second disk, and the first one is the one that fails. The drain may have
// to wait for it.
func (x *operator) drainDisk() func() {
	disk := x.disks[1].Dir
	x.dfs("node", "disk", "drain", x.diskNode.Name, disk, "--background")
	return func() {
		x.dfs("node", "disk", "drain", x.diskNode.Name, disk)
		x.dfs("node", "disk", "undrain", x.diskNode.Name, disk)
	}
}

// interruptDisk pulls a disk. It comes back with what was synced.
func (x *operator) interruptDisk() func() {
	d := x.disks[0]
	d.Pull()
	return func() {
		x.awaitDisk(d, fs.DiskFailed)
		d.PutBack()
		x.dfs("node", "disk", "open", x.diskNode.Name, d.Dir)
		x.awaitDisk(d, fs.DiskWorks)
	}
}

func (x *operator) replaceDisk() func() {
	d := x.disks[0]
	d.Pull()
	return func() {
		x.awaitDisk(d, fs.DiskFailed)
		d.Replace()
		x.dfs("node", "disk", "open", x.diskNode.Name, d.Dir, "--new")
		x.awaitDisk(d, fs.DiskWorks)
	}
}

func (x *operator) awaitDisk(d *harness.Disk, want fs.DiskState) {
	x.t.Helper()
	must.Eventually(x.t, waitMax, func() error {
		s, err := x.cluster.Status(x.diskNode)
		if err == nil && !slices.ContainsFunc(s.Disks, func(is fs.DiskStatus) bool {
			return is.Path == d.Dir && is.State == want
		}) {
			err = fmt.Errorf("the state of %s is not %q: %+v", d.Dir, want, s.Disks)
		}
		return err
	})
}
