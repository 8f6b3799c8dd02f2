package statetest

import (
	"fmt"
	"math"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// Chooser returns a number in [0, n). It is the Generator's only source of randomness: rand.IntN,
// for example, or a function that draws numbers from rapid.
type Chooser func(n int) int

// Generator produces random commands, most of them valid. It learns session ids and inode numbers
// from the replies, so pass every reply to Observe. The same Chooser and the same replies produce
// the same commands.
type Generator struct {
	// EnableQuotas makes it start quota accounting with the first command instead of the first
	// quota.
	EnableQuotas bool
	// QuotaScanInodes is the size of a QuotaScan. 0: every quota is counted completely at once.
	QuotaScanInodes int

	// Remaps makes it produce fs.Remap, too. That changes extents, but nothing that leases cover.
	Remaps bool

	choose      Chooser
	now         fs.Time
	step        int
	sessions    []*client
	ended       []*client
	inos        []fs.Ino // inode numbers that a Create used
	entries     []dirEntry
	sent        []*command.Tx // the last transactions, to be repeated
	blobs       []fs.BlobInfo // blobs of earlier transactions
	newBlobs    []fs.BlobInfo // blobs of the current transaction
	nodes       []fs.NodeID   // names of nodes for replicas; not all of them are members
	removedNode fs.NodeID     // the node that was removed last
	forgetNext  bool          // that was the last command
	nodeNames   int           // number of node names used so far
	root        fs.Ino        // the root directory that the current transaction works in
	written     *fs.Write     // the last write with an extent in a blob
	level       uint64        // the feature level
	mapped      []fs.BlobInfo // the last blobs that writes have mapped
	stripes     []fs.BlobID

	accounting bool // EnableQuotas was sent
	scanNext   bool // the next command is a QuotaScan
}

// client is a session as its mount sees it.
type client struct {
	fs.Session
	seq     uint64
	counter uint64
	inos    fs.InoRange
}

// Limits of the generated values. They are small, so that operations often affect the same objects.
const (
	sizeMax     = 48 // file size in bytes
	blobMax     = 24 // blob size in bytes
	inlineMax   = 8  // Config.InlineMax
	inosPerCall = 64 // inode numbers per AllocInos
)

var (
	names = []string{"a", "b", "c", "d", "e"}
	// Tests with whole nodes use other names, because a leader removes these nodes from Raft.
	initialNodes = []fs.NodeID{"g1", "g2", "g3", "g4"}
)

// NewGenerator returns a Generator. Its first commands initialize a cluster.
func NewGenerator(choose Chooser) *Generator {
	return &Generator{choose: choose, now: 1000, inos: []fs.Ino{fs.RootIno}, nodes: slices.Clone(initialNodes),
		nodeNames: len(initialNodes)}
}

// Next returns the next command.
func (g *Generator) Next() command.Command {
	g.step++
	switch g.step {
	case 1:
		return g.init()
	case 2, 3:
		return &command.PutNode{Node: fs.NodeInfo{ID: initialNodes[g.step-1], Addr: "host:1", Zone: "z"},
			Storing: g.choose(2) == 0}
	}
	if g.EnableQuotas && !g.accounting {
		g.accounting = true
		return &command.EnableQuotas{}
	}
	if g.scanNext {
		g.scanNext = false
		return &command.QuotaScan{Inodes: scanAll}
	}
	if g.forgetNext {
		g.forgetNext = false
		return &command.ForgetReplicas{Blobs: math.MaxInt}
	}
	if len(g.sessions) == 0 {
		return g.open("", false)
	}
	c := g.sessions[g.choose(len(g.sessions))]
	if c.inos.N == 0 && !c.ReadOnly {
		return &command.AllocInos{Session: c.ID, Epoch: c.Epoch, N: inosPerCall}
	}
	if g.choose(4) > 0 {
		return g.tx(c)
	}
	return g.housekeeping(c)
}

// Observe passes the reply to a command to the Generator.
func (g *Generator) Observe(cmd command.Command, reply state.Reply) {
	// partial: later commands do not depend on the others
	switch m := cmd.(type) {
	case *command.OpenSession:
		if reply.Err == fs.CodeOK {
			g.sessions = append(g.sessions, &client{Session: reply.Session})
		}
	case *command.RaiseLevel:
		g.level = max(g.level, m.Level)
	case *command.MakeStripe:
		if reply.Err == fs.CodeOK {
			g.stripes = append(g.stripes, m.Parity[0].ID)
			g.blobs = append(g.blobs, m.Parity...)
		}
	case *command.Tx:
		g.trackNames(&m.Tx, reply.Tx)
		g.trackBlobs(&m.Tx, reply.Tx)
	case *command.AllocInos:
		for _, c := range g.sessions {
			if c.ID == m.Session && reply.Err == fs.CodeOK {
				c.inos = reply.Inos
			}
		}
	}
}

func (g *Generator) tick() fs.Time {
	g.now++
	return g.now
}

func (g *Generator) init() command.Command {
	return &command.Init{Cluster: "test", Time: g.tick(), Replicas: 3, MinReplicas: 2, InlineMax: inlineMax,
		SessionTimeout: 1000, Founders: []fs.NodeInfo{{ID: initialNodes[0], Addr: "host:1", Zone: "z"}}}
}

func (g *Generator) housekeeping(c *client) command.Command {
	switch g.choose(44) {
	case 22, 23, 24, 25, 26, 27, 28, 29, 30, 31, 32, 33:
		return g.quota()
	case 0:
		if g.level >= state.LevelSuspensions && g.step%7 == 0 {
			return &command.Suspend{Session: c.ID, Epoch: c.Epoch, Mark: command.AbsenceMark(g.step % 4),
				Locked: fs.Ino(g.step % 3)}
		}
		if g.level >= state.LevelLockNotes && g.step%3 == 0 {
			return &command.NoteLocks{Session: c.ID, Epoch: c.Epoch,
				Note: command.LockNote{Number: uint64(g.step % 5), Slots: command.LockSlots(g.step)}}
		}
		if g.level >= state.LevelAbsences && g.step%2 == 0 {
			return &command.MarkAbsence{Session: c.ID, Epoch: c.Epoch, Mark: command.AbsenceMark(g.step % 5)}
		}
		return g.init()
	case 1, 19, 20:
		return g.open(g.subtree(), g.choose(8) == 0)
	case 2:
		return g.end(c)
	case 3:
		return &command.AllocInos{Session: c.ID, Epoch: c.Epoch, N: g.choose(inosPerCall)}
	case 4:
		return &command.Abort{Tx: fs.TxID{Session: c.ID, Seq: c.seq + uint64(g.choose(3))}, Epoch: c.Epoch}
	case 5, 6:
		return &command.Reap{Inos: g.some(g.inos), Extents: 1000}
	case 7:
		return g.forget()
	case 8, 9:
		return &command.SetReplicas{Blob: g.blob().ID, Add: g.replicas(), Remove: g.replicas()}
	case 10, 13, 14: // adds or updates a node, or tries to add a removed one again
		return &command.PutNode{Node: fs.NodeInfo{ID: g.node(), Addr: "host:2", Witness: g.level >= 16 && g.step%3 == 0},
			Storing: g.choose(2) == 0}
	case 11:
		return g.removeNode()
	case 15, 16:
		return g.token()
	case 17, 18:
		return g.account()
	case 21, 36, 37, 38, 39, 40, 41, 42, 43:
		if g.level < state.NewestLevel && g.choose(4) > 0 {
			return &command.RaiseLevel{Level: state.NewestLevel}
		}
		if len(g.stripes) > 0 && g.choose(2) == 0 {
			return &command.DissolveStripe{Stripe: g.stripes[g.choose(len(g.stripes))], End: g.choose(2) == 0}
		}
		return g.makeStripe()
	case 35:
		if g.level >= state.LevelClasses && g.step%6 == 0 {
			return &command.IndexUncoded{BytesMin: 1 + g.step%7, Blobs: 1 + g.step%5}
		}
		if g.level >= state.LevelRepair && g.step%3 == 0 {
			return &command.IndexReplicas{Blobs: 1 + g.step%4}
		}
		if g.level >= state.LevelRepair && g.step%7 == 0 {
			return &command.SetRepair{RepairSettings: fs.RepairSettings{PausedUntil: fs.Time(g.step)}}
		}
		return &command.DrainNode{Node: g.node(), Drain: g.choose(2) == 0}
	case 34:
		return &command.RaiseLevel{Level: uint64(g.choose(state.NewestLevel + 1))}
	case 12: // from a session that has ended, or with a wrong epoch
		if len(g.ended) > 0 {
			return g.tx(g.ended[g.choose(len(g.ended))])
		}
		t := g.tx(c)
		t.Epoch++
		return t
	}
	if len(g.sent) == 0 {
		return g.tx(c)
	}
	return g.sent[g.choose(len(g.sent))]
}

// open opens a session. The restriction comes from the certificate or from the mount.
func (g *Generator) open(subtree string, readOnly bool) command.Command {
	c := &command.OpenSession{Mount: fs.Mount{Host: "h", PID: g.step, Path: "/mnt", Version: "1", Opened: g.tick(),
		Subtree: subtree, ReadOnly: readOnly}}
	if g.choose(2) == 0 {
		c.Owner = fs.Owner{Name: "n", Role: "mount", Scope: fs.Scope{Subtree: subtree, ReadOnly: readOnly}}
	}
	return c
}

// subtree returns a path, usually of an existing directory.
func (g *Generator) subtree() string {
	path := ""
	if g.choose(4) == 0 {
		for range g.choose(3) {
			path += "/" + g.name()
		}
		return path
	}
	g.root = fs.RootIno
	dir := g.dir()
	for range g.entries {
		if i := slices.IndexFunc(g.entries, func(s dirEntry) bool { return s.ino == dir }); i >= 0 {
			path, dir = "/"+g.entries[i].name+path, g.entries[i].dir
		}
	}
	return path
}

func (g *Generator) end(c *client) command.Command {
	g.sessions = slices.DeleteFunc(g.sessions, func(other *client) bool { return other == c })
	g.ended = append(g.ended, c)
	return &command.EndSession{Session: c.ID, Epoch: c.Epoch, Expired: g.choose(2) == 0}
}

// node returns a node, sometimes the one that was removed last.
func (g *Generator) node() fs.NodeID {
	if g.removedNode != "" && g.choose(8) == 0 {
		return g.removedNode
	}
	return g.nodes[g.choose(len(g.nodes))]
}

// removeNode removes a node and replaces it by a new name in g.nodes.
func (g *Generator) removeNode() command.Command {
	place := g.choose(len(g.nodes))
	g.nodeNames++
	g.removedNode, g.nodes[place] = g.nodes[place], fs.NodeID(fmt.Sprintf("g%d", g.nodeNames))
	g.forgetNext = true
	return &command.RemoveNode{Node: g.removedNode}
}

func (g *Generator) forget() command.Command {
	f := &command.DeleteBlobs{}
	for range 4 {
		f.Blobs = append(f.Blobs, g.blob().ID)
	}
	return f
}

// some returns a few elements of a list, perhaps repeated.
func (g *Generator) some(list []fs.Ino) []fs.Ino {
	var out []fs.Ino
	for range 1 + g.choose(6) {
		out = append(out, list[g.choose(len(list))])
	}
	return out
}

func (g *Generator) replicas() []fs.NodeID {
	var out []fs.NodeID
	for range g.choose(4) {
		out = append(out, g.node())
	}
	return out
}

// blob returns a blob of some transaction, or rarely one that does not exist.
func (g *Generator) blob() fs.BlobInfo {
	if len(g.newBlobs) > 0 && g.choose(3) > 0 {
		return g.newBlobs[g.choose(len(g.newBlobs))]
	}
	if len(g.blobs) == 0 || g.choose(16) == 0 {
		return fs.BlobInfo{ID: fs.BlobID{Session: 99, Counter: 1}, Length: blobMax}
	}
	return g.blobs[len(g.blobs)-1-g.choose(min(len(g.blobs), 12))]
}

// tx returns a transaction with a few operations and new blobs.
func (g *Generator) tx(c *client) *command.Tx {
	c.seq++
	t := &command.Tx{}
	if g.root = c.Root; g.choose(4) == 0 {
		g.root = fs.RootIno
	}
	t.ID, t.Epoch, t.Replicas = fs.TxID{Session: c.ID, Seq: c.seq}, c.Epoch, 3
	if g.choose(2) == 0 {
		t.Done = c.seq - min(c.seq, uint64(g.choose(4)))
	}
	for range g.choose(3) {
		c.counter++
		info := fs.BlobInfo{ID: fs.BlobID{Session: c.ID, Counter: c.counter}, Length: uint32(1 + g.choose(blobMax)),
			Sum: uint32(c.counter), Replicas: []fs.NodeID{g.nodes[g.choose(2)], g.nodes[2+g.choose(2)]}}
		switch k := g.choose(60); {
		case k < 25:
			info.Replicas = append(info.Replicas, g.nodes...)
		case k < 30:
			info.Replicas = info.Replicas[:1] // enough while only one node is storing
		case k == 30:
			info.Replicas = g.replicas()
		}
		t.Blobs = append(t.Blobs, info)
		g.blobs = append(g.blobs, info)
	}
	g.newBlobs = t.Blobs
	for range 1 + g.choose(3) {
		t.Ops = append(t.Ops, g.op(c))
	}
	if g.Remaps && g.level >= 2 && g.written != nil && len(t.Blobs) > 0 && g.choose(3) == 0 {
		t.Ops = append(t.Ops, g.remap(t.Blobs[0]))
	}
	if g.sent = append(g.sent, t); len(g.sent) > 8 {
		g.sent = g.sent[1:]
	}
	return t
}
