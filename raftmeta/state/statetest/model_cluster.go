package statetest

import (
	"cmp"
	"maps"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// findResult returns the stored result of a transaction. If there is none and the transaction may
// be decided, ok is true.
func (m *Model) findResult(id fs.TxID, epoch fs.Epoch) (s *session, reply state.Reply, ok bool) {
	s = m.sessions[id.Session]
	if s == nil || s.Epoch != epoch {
		return nil, state.Reply{Err: fs.CodeFenced}, false
	}
	if exists := s.results[id.Seq]; exists != nil {
		return s, state.Reply{Tx: exists}, false
	}
	if id.Seq < s.done {
		return s, state.Reply{Err: fs.CodeStale}, false
	}
	return s, state.Reply{}, true
}

func (m *Model) abort(c *command.Abort) state.Reply {
	s, reply, ok := m.findResult(c.Tx, c.Epoch)
	if ok && s.ReadOnly {
		return state.Reply{Err: fs.CodeReadOnly}
	}
	if ok {
		reply.Tx = &fs.TxResult{Err: fs.CodeAborted, Index: m.index}
		s.results[c.Tx.Seq] = reply.Tx
	}
	return reply
}

func (m *Model) tx(t *fs.Tx) state.Reply {
	s, reply, ok := m.findResult(t.ID, t.Epoch)
	if !ok {
		return reply
	}
	if s.ReadOnly {
		return state.Reply{Err: fs.CodeReadOnly}
	}
	if s.suspended {
		return state.Reply{Err: fs.CodeUnavailable}
	}
	inodes, blobs := m.copyTree()
	result := m.applyOps(s, t)
	if result.Err != fs.CodeOK {
		m.inodes, m.blobs = inodes, blobs
	}
	s.results[t.ID.Seq] = result
	s.done = max(s.done, min(t.Done, t.ID.Seq))
	maps.DeleteFunc(s.results, func(seq uint64, _ *fs.TxResult) bool { return seq < s.done })
	return state.Reply{Tx: result}
}

func (m *Model) applyOps(s *session, t *fs.Tx) *fs.TxResult {
	result := &fs.TxResult{Index: m.index}
	for _, info := range t.Blobs {
		if code := m.register(t, info); code != fs.CodeOK {
			return &fs.TxResult{Err: code, Failed: len(t.Ops), Index: m.index}
		}
	}
	for n, op := range t.Ops {
		if !m.inScope(s, op) {
			return &fs.TxResult{Err: fs.CodeAccess, Failed: n, Index: m.index}
		}
		m.usageBefore = m.used()
		r, code := m.applyOp(s.Root, op)
		if code == fs.CodeOK {
			code = s.placeNameless(m, op)
		}
		if code == fs.CodeOK {
			m.updateExtras()
		}
		if code == fs.CodeOK && !m.withinLimits(m.usageBefore) {
			code = fs.CodeQuota
		}
		if code != fs.CodeOK {
			return &fs.TxResult{Err: code, Failed: n, Index: m.index}
		}
		result.Results = append(result.Results, s.hideParent(r))
	}
	return result
}

func (m *Model) register(t *fs.Tx, info fs.BlobInfo) fs.Code {
	if info.ID.Session != t.ID.Session || info.ID.Counter == 0 || info.Length == 0 || info.Length > fs.BlobMax ||
		t.Replicas < 1 || m.blobs[info.ID] != nil || slices.Contains(info.Replicas, "") {
		return fs.CodeInvalid
	}
	slices.Sort(info.Replicas)
	info.Replicas = slices.Compact(info.Replicas)
	if len(info.Replicas) == 0 {
		return fs.CodeInvalid
	}
	if m.countMembers(info.Replicas) < m.minReplicas() {
		return fs.CodeConflict
	}
	wanted := t.Replicas
	if m.level >= 2 {
		wanted = min(wanted, m.config.Replicas)
	}
	m.blobs[info.ID] = &blob{info: info, wanted: wanted, seq: t.ID.Seq, index: m.index}
	m.dropRemovedNodes(m.blobs[info.ID])
	return fs.CodeOK
}

// countMembers returns how many of the nodes have not been removed.
func (m *Model) countMembers(ids []fs.NodeID) int {
	n := 0
	for _, id := range ids {
		if !m.removed[id] {
			n++
		}
	}
	return n
}

// dropRemovedNodes deletes removed nodes from a blob's list, unless no other node is left.
func (m *Model) dropRemovedNodes(b *blob) {
	if m.countMembers(b.info.Replicas) > 0 {
		b.info.Replicas = slices.DeleteFunc(slices.Clone(b.info.Replicas), func(id fs.NodeID) bool { return m.removed[id] })
	}
}

func (m *Model) setReplicas(c *command.SetReplicas) fs.Code {
	b := m.blobs[c.Blob]
	if b == nil {
		return fs.CodeNotExist
	}
	if m.countMembers(c.Add) < len(c.Add) {
		return fs.CodeConflict
	}
	var list []fs.NodeID
	for _, id := range slices.Concat(b.info.Replicas, c.Add) {
		if !slices.Contains(c.Remove, id) && !slices.Contains(list, id) {
			list = append(list, id)
		}
	}
	if code := m.mayHaveReplicas(b, list); code != fs.CodeOK {
		return code
	}
	b.info.Replicas = list
	m.dropRemovedNodes(b)
	return fs.CodeOK
}

func (m *Model) putNode(n fs.NodeInfo, storing bool) fs.Code {
	switch {
	case n.ID == "":
		return fs.CodeInvalid
	case n.Witness && m.level < 16:
		return fs.CodeNotSupported
	case m.removed[n.ID]:
		return fs.CodeRemoved
	}
	old := m.nodes[n.ID]
	m.nodes[n.ID] = fs.NodeInfo{ID: n.ID, Addr: n.Addr, Zone: n.Zone, Witness: n.Witness,
		Draining: n.Witness || old.Draining && !old.Witness}
	if storing {
		m.storing[n.ID] = true
	}
	return fs.CodeOK
}

func (m *Model) drainNode(c *command.DrainNode) fs.Code {
	n, exists := m.nodes[c.Node]
	switch {
	case m.level < 2:
		return fs.CodeNotSupported
	case m.removed[c.Node]:
		return fs.CodeRemoved
	case !exists:
		return fs.CodeNotExist
	case n.Witness && !c.Drain:
		return fs.CodeInvalid
	}
	n.Draining = c.Drain
	m.nodes[c.Node] = n
	return fs.CodeOK
}

func (m *Model) minReplicas() int { return max(1, min(m.config.MinReplicas, len(m.storing))) }

func (m *Model) removeNode(id fs.NodeID) {
	if _, exists := m.nodes[id]; !exists {
		return
	}
	delete(m.nodes, id)
	delete(m.storing, id)
	m.removed[id] = true
	for _, b := range m.blobs {
		m.dropRemovedNodes(b)
	}
}

func (m *Model) underReplicated(b *blob) bool {
	return !b.garbage() && m.countMembers(b.info.Replicas) < b.wanted
}

// reap deletes orphans. The generator always allows enough extents. An orphan with other orphans in
// it stays.
func (m *Model) reap(c *command.Reap) {
	for _, ino := range c.Inos {
		parent := func(f *file) bool { return m.orphan(f.attr.Ino) && f.parentDir == ino }
		if m.inodes[ino] != nil && m.orphan(ino) && !slices.ContainsFunc(slices.Collect(maps.Values(m.inodes)), parent) {
			delete(m.inodes, ino)
		}
	}
}

// wantedBy returns how many replicas a blob with this policy should have.
func (m *Model) wantedBy(p fs.Policy) int { return cmp.Or(p.Replicas, m.config.Replicas) }

// followPolicy takes over the policy that the state has for a blob.
func (m *Model) followPolicy(b *blob, p fs.Policy) {
	s := m.stripes[b.stripe]
	if p.Replicas != b.policy.Replicas && (s == nil || s.Dissolving && !b.dead) {
		b.wanted = m.wantedBy(p)
	}
	b.policy = p
}
