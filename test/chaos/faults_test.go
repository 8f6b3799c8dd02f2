package chaos

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"dfs/test/harness"
	"dfs/test/must"
)

// fault is something that fails for some seconds.
type fault struct {
	name  string
	begin func(*chaos) (end func())
	alone bool // it needs all nodes, or destroys data of which the others must have copies
}

func everyFault() []fault {
	faults := []fault{
		{name: "node killed", begin: (*chaos).killNode},
		{name: "node stopped", begin: (*chaos).stopNode},
		{name: "node receives nothing", begin: (*chaos).deafenNode},
		{name: "node loses 30% of packets", begin: (*chaos).disturbNode},
		{name: "node's disk full", begin: (*chaos).fillDisk},
		{name: "node's disk slow", begin: (*chaos).slowDisk},
		{name: "leader hands over", begin: (*chaos).handOver},
		{name: "mount killed", begin: (*chaos).killMount},
		{name: "mount stopped", begin: (*chaos).stopMount},
		{name: "mount receives nothing", begin: (*chaos).deafenMount},
		{name: "mount loses 30% of packets", begin: (*chaos).disturbMount},
		{name: "power cut of all nodes", begin: func(x *chaos) func() { return x.cutPower() }, alone: true},
		{name: "flipped bit in a blob", begin: (*chaos).flipBit, alone: true},
		{name: "node removed, another added", begin: (*chaos).replaceNode, alone: true},
	}
	if *cycles > 0 { // building the program for this takes too long for a short run
		faults = append(faults, fault{name: clockJumps, begin: (*chaos).jumpClock})
	}
	return faults
}

func (x *chaos) killNode() func() {
	n := x.node()
	n.Kill()
	return func() { n.Restart() }
}

func (x *chaos) stopNode() func() {
	n := x.node()
	n.Signal(syscall.SIGSTOP)
	return func() { n.Signal(syscall.SIGCONT) }
}

func (x *chaos) deafenNode() func() {
	n := x.node()
	x.fabric.DeafenHost(n.Name)
	return func() { x.fabric.Heal(n) }
}

func (x *chaos) disturbNode() func() {
	n := x.node()
	x.fabric.DisturbHost(n.Name)
	return func() { x.fabric.Heal(n) }
}

// fillDisk fills a node's disk to the last byte. Then the node exits, or the kernel kills it, because
// Badger writes through memory maps. It is restarted when there is space again.
func (x *chaos) fillDisk() func() {
	n := x.node()
	file := n.Disk.Take(n.Disk.Free())
	return func() {
		if err := os.Remove(file); err != nil {
			x.t.Fatal(err)
		}
		n.Kill()
		n.Restart()
	}
}

// slowDisk makes a node wait before each write to the Raft log and to the blob store.
func (x *chaos) slowDisk() func() {
	n := x.node()
	n.Kill()
	n.Restart("DFS_FAILPOINTS=log.write=sleep:100ms,batch.before=sleep:300ms")
	return func() {
		n.Kill()
		n.Restart()
	}
}

const clockJumps = "node's clock jumps"

// jumpClock makes the clock of a node jump by up to a day, forwards or backwards.
func (x *chaos) jumpClock() func() {
	n := x.node()
	n.Kill()
	const day = 24 * time.Hour
	n.RestartWithJump(2*time.Second, time.Duration(x.chance.Int64N(int64(2*day)))-day)
	return func() {
		n.Kill()
		n.Restart()
	}
}

// handOver stops the leader in an orderly way, so that it transfers its leadership.
func (x *chaos) handOver() func() {
	leader := x.cluster.Leader()
	if i := slices.Index(x.freeNodes, leader); i >= 0 {
		x.freeNodes = slices.Delete(x.freeNodes, i, i+1)
	} else { // another fault has hit it, so a follower is stopped
		leader = x.node()
	}
	leader.Stop(30 * time.Second)
	return func() { leader.Restart() }
}

func (x *chaos) killMount() func() {
	m := x.mounts[x.mount()]
	m.Kill()
	return func() { m.Start(nil) }
}

func (x *chaos) stopMount() func() {
	m := x.mounts[x.mount()]
	m.Signal(syscall.SIGSTOP)
	return func() { m.Signal(syscall.SIGCONT) }
}

func (x *chaos) deafenMount() func() {
	host := mountHost(x.mount())
	x.fabric.DeafenHost(host)
	return func() { x.fabric.HealHost(host) }
}

func (x *chaos) disturbMount() func() {
	host := mountHost(x.mount())
	x.fabric.DisturbHost(host)
	return func() { x.fabric.HealHost(host) }
}

// replaceNode removes a node for good. The returned function adds another one.
func (x *chaos) replaceNode() func() {
	gone := x.node()
	must.Eventually(x.t, time.Minute, func() error { // the leader refuses while another node seems to be dead
		return x.cluster.Dfs(x.cluster.Addrs(), "node", "remove", gone.Name, "--force").Failure()
	})
	gone.Wait(time.Minute)
	x.nodes = slices.DeleteFunc(slices.Clone(x.nodes), func(n *harness.Node) bool { return n == gone })
	return func() {
		harness.Run(x.t, "find", gone.Data, "-mindepth", "1", "-delete")
		added := x.cluster.Add()
		added.Start()
		x.nodes = append(x.nodes, added)
	}
}

// flipBit damages a blob on the disk of a node, while the node is off. The returned function starts the
// node and waits until it has found the damage and replaced the blob.
func (x *chaos) flipBit() func() {
	file := fmt.Sprintf("flipped%d", x.round)
	var data []byte
	for n := 0; len(data) < 70<<10; n++ { // less would go into the metadata
		data = record(file, n)
	}
	write := harness.Command{Dir: x.mounts[0].Dir, Stdin: string(data),
		Argv: []string{"dd", "of=" + file, "bs=1M", "iflag=fullblock", "conv=fsync"}} // one write, and so one blob
	if err := write.Exec().Failure(); err != nil {
		x.t.Fatal(err)
	}
	for {
		n := x.node() // at least two of the nodes have the blob
		path, at := x.find(n, data)
		if path == "" {
			continue
		}
		n.Kill()
		x.flip(path, at+int64(len(data)/2), 1)
		return func() {
			n.Restart()
			must.Eventually(x.t, waitMax, func() error {
				if path, _ := x.find(n, data); path == "" {
					return fmt.Errorf("%s has not replaced the damaged blob with %s", n.Name, file)
				}
				return nil
			})
		}
	}
}

// find returns the value-log file of a node that contains data, and the position in it.
func (x *chaos) find(n *harness.Node, data []byte) (path string, at int64) {
	x.t.Helper()
	logs, err := filepath.Glob(filepath.Join(n.Data, "blobs", "badger", "*.vlog"))
	if err != nil {
		x.t.Fatal(err)
	}
	for _, path := range logs {
		content, err := os.ReadFile(path)
		if err != nil {
			continue // it was deleted meanwhile
		}
		if i := bytes.Index(content, data); i >= 0 {
			return path, int64(i)
		}
	}
	return "", 0
}

// flip flips the bits of mask in one byte of a file.
func (r *run) flip(path string, at int64, mask byte) {
	r.t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		r.t.Fatal(err)
	}
	defer f.Close() // the node reads the file through the same cache
	b := make([]byte, 1)
	if _, err := f.ReadAt(b, at); err != nil {
		r.t.Fatal(err)
	}
	b[0] ^= mask
	if _, err := f.WriteAt(b, at); err != nil {
		r.t.Fatal(err)
	}
}
