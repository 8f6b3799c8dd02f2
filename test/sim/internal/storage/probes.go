package storage

import (
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"dfs/blob"
	"dfs/blob/catalog"
	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
	"dfs/test/must"
	"dfs/test/sim/internal/cluster"
)

// Many guards of the product matter only if a message is late by just the right time. A probe asks such a
// guard directly, with a state of this run. It changes nothing, and the usual checks judge its result.

// probeEvery is the shortest time between two rounds of probes.
const probeEvery = 400 * time.Millisecond

// probe runs a round of probes after each change of the log, until the run ends.
func (s *Nodes) probe() {
	for {
		select {
		case <-s.appended.Next():
		case <-s.life.Done():
			return
		}
		if len(s.labelled) > 0 {
			nodes := slices.DeleteFunc(slices.Clone(s.joined), func(n *node) bool { return n.proc == nil }) // it is joining
			p := prober{s, s.Dice("probe"), nodes, allBlobs(s.last().View)}
			p.tryCommands()
			p.judgeLate()
			p.askDependence()
			p.tryRemoval()
		}
		time.Sleep(probeEvery)
	}
}

type prober struct {
	*Nodes
	*rand.Rand
	nodes []*node            // also removed ones
	blobs []state.BlobRecord // also garbage
}

// labelled is a copy that a node has had at some time.
type labelled struct {
	node fs.NodeID
	id   fs.BlobID
	vote
}

func pick[T any](p prober, list []T) T { return list[p.IntN(len(list))] }

// pickRecent prefers the end of a list.
func pickRecent[T any](p prober, list []T) T { return list[len(list)-1-p.IntN(1+p.IntN(len(list)))] }

// pickIndex mostly returns an index next to one that matters.
func (p prober) pickIndex(near uint64) uint64 {
	switch p.IntN(4) {
	case 0:
		return p.index()
	case 1:
		near = 1 + p.Uint64N(p.index())
	}
	return min(max(near+p.Uint64N(3), p.formed+1)-1, p.index())
}

// pickStagedAfter returns the index that a late command names.
func (p prober) pickStagedAfter(e *entry) uint64 {
	if at := e.voidedAt[pick(p, p.nodes).id]; at > 1 && p.IntN(3) > 0 {
		return at - p.Uint64N(2)
	}
	return e.Index
}

// pickNodes returns some nodes, also removed ones. Now and then it repeats one.
func (p prober) pickNodes(count int) (ids []fs.NodeID) {
	for _, i := range p.Perm(len(p.nodes))[:min(count, len(p.nodes))] {
		ids = append(ids, p.nodes[i].id)
	}
	if count > 1 && p.IntN(6) == 0 {
		ids[0] = ids[1]
	}
	return ids
}

// tryCommands has the state machine decide on commands that are late, or were planned on other states. Each
// builds on the one before.
func (p prober) tryCommands() {
	e := p.last()
	for range 5 {
		if cmd := p.drawCommand(e); cmd != nil {
			e = p.tryAndCheck(e, cmd)
		}
	}
	if stripes := allStripes(e.View); len(stripes) > 0 && p.IntN(4) == 0 { // all its nodes are full, and give their copies up
		blobs := pick(p, stripes).Blobs
		for _, i := range p.Perm(len(blobs)) {
			e = p.tryAndCheck(e, &command.SetReplicas{Blob: blobs[i], Remove: recordOf(e.View, blobs[i]).Replicas})
		}
	}
}

// tryRemoval now and then removes a node, and takes it off the replica lists in small pages. No run has
// enough blobs for a second page of the leader's size.
func (p prober) tryRemoval() {
	e := p.last()
	if p.IntN(16) > 0 || len(must.Get(e.Nodes())) <= cluster.Replicas {
		return
	}
	id, page := pick(p, p.nodes).id, 1+p.IntN(1+len(p.blobs)/3)
	if e = p.try(e, &command.RemoveNode{Node: id}); !e.Succeeded {
		return
	}
	for e.Succeeded && must.Get(e.ForgettingReplicas()) {
		e = p.try(e, &command.ForgetReplicas{Blobs: page})
	}
	if err := state.Check(e.kv); err != nil {
		p.cfg.Failf("fsck: after a removal of node %s in pages of %d blobs: %v", id, page, err)
	}
}

// tryAndCheck returns the entry with a command, or e if the state machine refuses the command.
func (p prober) tryAndCheck(e *entry, cmd command.Command) *entry {
	next := p.try(e, cmd)
	if !next.Succeeded {
		return e
	}
	p.checkTransition(e, next)
	return next
}

func (p prober) drawCommand(e *entry) command.Command {
	kind := p.IntN(10)
	switch {
	case kind < 2 || len(p.blobs) == 0:
		return p.drawTx(e)
	case kind == 8:
		return &command.DrainNode{Node: pick(p, p.nodes).id, Drain: true}
	case kind == 9 && p.IntN(2) == 0:
		return &command.VoidVotes{Node: pick(p, p.nodes).id}
	case kind == 9 && len(must.Get(e.Nodes())) > cluster.Replicas:
		return &command.RemoveNode{Node: pick(p, p.nodes).id}
	}
	r := recordOf(e.View, pick(p, p.blobs).ID)
	switch {
	case r == nil:
		return nil
	case kind == 2:
		return &command.DeleteBlobs{Blobs: []fs.BlobID{r.ID}}
	case kind < 5 && r.InStripe() && p.IntN(4) > 0:
		return &command.DissolveStripe{Stripe: r.Stripe, End: p.IntN(2) == 0, CheckedAfter: p.pickStagedAfter(e)}
	case kind < 5:
		return p.drawStripe(e, r, pick(p, p.blobs).ID)
	case kind == 5: // full nodes give their copies up
		return &command.SetReplicas{Blob: r.ID, Remove: p.someOf(r.Replicas, 1+p.IntN(3))}
	}
	return &command.SetReplicas{Blob: r.ID, Add: p.pickNodes(p.IntN(2)), Remove: p.someOf(r.Replicas, p.IntN(2)),
		CheckedAfter: p.pickStagedAfter(e)}
}

func (p prober) someOf(ids []fs.NodeID, most int) []fs.NodeID {
	ids = slices.Clone(ids)
	p.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	return ids[:min(most, len(ids))]
}

// unusedNumber is far above the numbers of all transactions and blobs of a run.
const unusedNumber = math.MaxUint32

// drawTx returns a transaction with a new blob, or one that repeats the operations of an old one.
func (p prober) drawTx(e *entry) command.Command {
	old, ok := pickRecent(p, p.log).Command.(*command.Tx)
	if !ok {
		return nil
	}
	tx := fs.Tx{ID: fs.TxID{Session: old.ID.Session, Seq: unusedNumber + e.Index}, Epoch: old.Epoch, Replicas: cluster.Replicas}
	if len(old.Blobs) > 0 && p.IntN(2) == 0 {
		if tx.Ops = old.Ops; p.IntN(2) == 0 {
			tx.Blobs = old.Blobs
		}
		return must.Get(command.Decode(command.Encode(&command.Tx{Tx: tx}))) // the log keeps its operations as they are
	}
	voters := p.pickNodes(1 + p.IntN(3))
	if p.IntN(3) == 0 {
		voters = nil
		for _, n := range must.Get(e.Nodes()) {
			if n.Draining {
				voters = append(voters, n.ID)
			}
		}
	}
	tx.StagedAfter = p.pickStagedAfter(e)
	tx.Blobs = []fs.BlobInfo{{ID: fs.BlobID{Session: tx.ID.Session, Counter: tx.ID.Seq}, Length: 1, Replicas: voters}}
	return &command.Tx{Tx: tx}
}

func (p prober) drawStripe(e *entry, first *state.BlobRecord, second fs.BlobID) command.Command {
	cmd, nodes, length := &command.MakeStripe{CheckedAfter: p.pickStagedAfter(e)}, p.pickNodes(3), uint32(0)
	p.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	for i, r := range []*state.BlobRecord{first, recordOf(e.View, second)} {
		if r == nil {
			return nil
		}
		others := slices.DeleteFunc(slices.Clone(r.Replicas), func(id fs.NodeID) bool { return id == nodes[i] || p.IntN(20) == 0 })
		change := command.SetReplicas{Blob: r.ID, Remove: others}
		if !slices.Contains(r.Replicas, nodes[i]) {
			change.Add = nodes[i : i+1]
		}
		cmd.Data, cmd.Sums, length = append(cmd.Data, change), append(cmd.Sums, nil), max(length, r.Length)
	}
	id := fs.BlobID{Session: fs.ParitySession, Counter: unusedNumber + e.Index}
	cmd.Parity = []fs.BlobInfo{{ID: id, Length: length, Replicas: nodes[2:]}}
	return cmd
}

// judgeLate asks for verdicts on copies of this run, as if the metadata of their node had stopped somewhere.
func (p prober) judgeLate() {
	for range 3 {
		c := pickRecent(p, p.labelled)
		if p.IntN(2) == 0 { // most copies are those of mounts
			for i := 0; i < 8 && !catalog.IsReserved(c.label.ID.Session); i++ {
				c = pick(p, p.labelled)
			}
		}
		e := p.at(p.pickIndex(c.index))
		copies := &catalog.Copies{Node: c.node, Committed: []uint64{0, e.Index, e.Index, e.Index + 1}[p.IntN(4)],
			List: []blob.Entry{{ID: c.id, Staged: true, Tx: c.label}, {ID: c.id}}}
		if p.IntN(3) == 0 {
			copies.Node = pick(p, p.nodes).id
		}
		if at := e.voidedAt[copies.Node]; isLeaders(c.label) && at > 0 && p.IntN(2) == 0 { // the leader plans right after that entry
			copies.List[0].Tx = new(catalog.Labels).Next(c.label.ID.Session, catalog.Position{Index: at}, e.Term)
		}
		local := catalog.Local{Source: frozen{s: p.Nodes, e: e}, Seen: &catalog.Seen{}}
		p.checkJudgment(copies, must.Get(local.Judge(context.Background(), copies)))
	}
}

// probeTasks sends a node an empty task of the last leader, and has the leader plan the compaction
// of coded data. Nothing is copied, because no round of the compactor runs.
func (s *Nodes) probeTasks() {
	label := blob.Tx{ID: fs.TxID{Session: blob.RepairSession}}
	_, _ = s.members[0].proc.do(s.life, &blob.Task{Term: s.raftTerm(s.last().Term) - 1, Label: label}) // do checks the result
	list := must.Get(s.View().MappedExtents(0, 0, blob.ListMax))
	if i := slices.IndexFunc(list, func(e state.MappedExtent) bool { return !e.Inline() && e.Stored.InStripe() }); i >= 0 && s.leader != nil {
		_, _ = s.leader.keeper.Repack(s.life, list[i:i+1]) // repack checks the list
	}
}

// frozen is metadata that stays at one entry.
type frozen struct {
	catalog.Source
	s *Nodes
	e *entry
}

func (f frozen) View(fn func(state.View, catalog.Position) error) error { return f.s.show(f.e, fn) }
func (f frozen) AppliedNotify() (uint64, <-chan struct{})               { return f.e.Index, nil }

// askDependence asks whether a node may be removed while some others are down.
func (p prober) askDependence() {
	if len(p.blobs) == 0 {
		return
	}
	r, v, gone := pick(p, p.blobs), p.last().View, p.pickNodes(1+p.IntN(4))
	isAlive := func(id fs.NodeID) bool { return !slices.Contains(gone[1:], id) }
	with := isAvailable(v, &r, func(_ *state.BlobRecord, id fs.NodeID) bool { return isAlive(id) })
	without := isAvailable(v, &r, func(_ *state.BlobRecord, id fs.NodeID) bool { return !slices.Contains(gone, id) })
	if r.LiveBytes > 0 && with && !without && !must.Get(v.DependsOn(&r, gone[0], isAlive)) {
		p.cfg.Failf("drain: while %v are down, node %s may be removed, although blob %v is lost then", gone[1:], gone[0], r.ID)
	}
}
