// Package statetest tests the state machine on any implementation of state.KV. A [Generator]
// produces random commands, a [Model] executes them in the simplest possible way, and [Compare]
// reports differences between a state and the model.
//
// The model shares no code with the state machine: file contents are a slice with one element per
// byte, link counts are counted by looking at all directories, and a failed transaction is undone
// by restoring a copy. The model has no limits such as fs.ExtentsMax, so the generator stays within
// them.
package statetest

import (
	"maps"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// Model is a simple implementation of the filesystem, to compare the state machine with.
type Model struct {
	initialized bool
	config      command.Init
	nextIno     fs.Ino
	nextSession fs.SessionID
	inodes      map[fs.Ino]*file
	blobs       map[fs.BlobID]*blob
	stripes     map[fs.BlobID]*state.StripeRecord
	sessions    map[fs.SessionID]*session
	nodes       map[fs.NodeID]fs.NodeInfo
	storing     map[fs.NodeID]bool
	removed     map[fs.NodeID]bool
	level       uint64
	suspensions state.Suspension
	tokens      map[string]*token
	accounts    map[string]fs.Account
	lastRemoval fs.Time            // of an account
	revoked     map[string]fs.Time // names of certificates
	index       uint64
	quotas      quotas
	usageBefore usages // usage before the current operation
}

// file is an inode. Nlink and Used of attr are not kept, but counted when needed.
type file struct {
	attr      fs.Attr
	children  map[string]fs.Ino
	target    string
	nameless  bool
	parentDir fs.Ino // of an orphan: the directory that held its last name
	data      []cell // one element per byte
	xattrs    map[string]string
	tree      fs.Ino   // quota tree that it is charged to; 0: none
	outer     fs.Ino   // of the root of a tree: the enclosing tree
	extra     []fs.Ino // other trees that pay for it
}

// cell is one byte of a file: part of a hole, of inline data or of a blob.
type cell struct {
	mapped bool
	blob   fs.BlobID
	at     uint64 // offset in the blob
	value  byte
}

type blob struct {
	info   fs.BlobInfo
	wanted int
	seq    uint64 // of the transaction that registered it
	index  uint64 // Raft index of that transaction
	dead   bool   // no file uses it any more
	stripe fs.BlobID
	policy fs.Policy // as in the state; state.Check compares it with those of the files
}

func (b *blob) garbage() bool { return b.dead && b.stripe.IsZero() }

type session struct {
	fs.Session
	owner     fs.Owner
	mount     fs.Mount
	inos      []fs.InoRange // of a bound session
	done      uint64
	absence   command.AbsenceMark
	suspended bool
	number    state.Suspension
	locked    []fs.Ino
	locks     command.LockNote
	results   map[uint64]*fs.TxResult
}

// NewModel returns the model of a cluster before Init.
func NewModel() *Model {
	return &Model{inodes: map[fs.Ino]*file{}, blobs: map[fs.BlobID]*blob{}, stripes: map[fs.BlobID]*state.StripeRecord{},
		sessions: map[fs.SessionID]*session{},
		nodes:    map[fs.NodeID]fs.NodeInfo{}, storing: map[fs.NodeID]bool{}, removed: map[fs.NodeID]bool{},
		tokens: map[string]*token{}, accounts: map[string]fs.Account{}, revoked: map[string]fs.Time{},
		quotas: quotas{owners: map[fs.QuotaID]fs.Limits{}, trees: map[fs.Ino]fs.Limits{}, removing: map[fs.Ino]bool{},
			policies: map[fs.Ino]fs.Policy{}, noQuota: map[fs.Ino]bool{}}}
}

// BlobByte defines the contents of all blobs: it returns the byte at offset off.
func BlobByte(id fs.BlobID, off uint64) byte {
	return byte(uint64(id.Session)*131 + id.Counter*31 + off*7 + 1)
}

// Apply executes a command and returns the reply that state.Apply should give, with all Versions
// 0.
func (m *Model) Apply(index uint64, cmd command.Command) state.Reply {
	m.index = index
	if first, ok := cmd.(*command.Init); ok {
		return state.Reply{Err: m.initCluster(first)}
	}
	if !m.initialized {
		return state.Reply{Err: fs.CodeUnavailable}
	}
	reply := m.apply(cmd)
	for _, b := range m.blobs {
		dies := !b.dead && m.live(b.info.ID) == 0
		b.dead = b.dead || dies
		if dies && !b.stripe.IsZero() {
			b.wanted = 1
			m.endIfUnused(b.stripe)
		}
	}
	return reply
}

func (m *Model) apply(cmd command.Command) state.Reply {
	// partial: the generator makes no other commands that change what the model records
	switch c := cmd.(type) {
	case *command.Tx:
		return m.tx(&c.Tx)
	case *command.Abort:
		return m.abort(c)
	case *command.OpenSession:
		if _, revoked := m.revoked[c.Owner.Name]; revoked {
			return state.Reply{Err: fs.CodePermission}
		}
		root, code := m.resolve(c.Mount.Subtree)
		if code != fs.CodeOK {
			return state.Reply{Err: code}
		}
		s := &session{owner: c.Owner, mount: c.Mount, done: 1, results: map[uint64]*fs.TxResult{}}
		s.Session = fs.Session{ID: m.nextSession, Epoch: fs.Epoch(m.index), Cluster: m.config.Cluster,
			TimeoutMillis: m.config.SessionTimeout, Replicas: m.config.Replicas, MinReplicas: m.minReplicas(),
			Root: root, ReadOnly: c.Mount.ReadOnly, NeedsFileRef: c.Owner.Scope.Subtree != ""}
		m.sessions[s.ID] = s
		m.nextSession++
		return state.Reply{Session: s.Session}
	case *command.EndSession:
		if s := m.sessions[c.Session]; s != nil && s.Epoch == c.Epoch {
			delete(m.sessions, c.Session)
		}
	case *command.MarkAbsence:
		if s := m.sessions[c.Session]; s != nil && s.Epoch == c.Epoch {
			if c.Mark > s.absence && !c.Mark.Away() {
				s.suspended, s.number, s.locked = false, 0, nil
			}
			s.absence = max(s.absence, c.Mark)
		}
	case *command.NoteLocks:
		if s := m.sessions[c.Session]; s != nil && s.Epoch == c.Epoch && c.Note.Number > s.locks.Number {
			s.locks = c.Note
		}
	case *command.Suspend:
		if s := m.sessions[c.Session]; s != nil && s.Epoch == c.Epoch && c.Mark >= s.absence && c.Mark.Away() {
			if !s.suspended && m.level >= state.LevelSuspensionNumbers {
				m.suspensions++
				s.number = m.suspensions
			}
			if s.absence, s.suspended = c.Mark, true; c.Locked != 0 && !slices.Contains(s.locked, c.Locked) {
				s.locked = append(s.locked, c.Locked)
			}
		}
	case *command.AllocInos:
		s := m.sessions[c.Session]
		if s == nil || s.Epoch != c.Epoch {
			return state.Reply{Err: fs.CodeFenced}
		}
		if s.ReadOnly {
			return state.Reply{Err: fs.CodeReadOnly}
		}
		if c.N < 1 || c.N > fs.InoRangeMax {
			return state.Reply{Err: fs.CodeInvalid}
		}
		m.nextIno += fs.Ino(c.N)
		r := fs.InoRange{From: m.nextIno - fs.Ino(c.N), N: c.N}
		if s.Root != fs.RootIno {
			s.inos = append(s.inos, r)
			s.inos = s.inos[max(0, len(s.inos)-8):]
		}
		return state.Reply{Inos: r}
	case *command.IndexReplicas, *command.IndexUncoded, *command.SetRepair: // state.Check covers their records
	case *command.Reap:
		m.reap(c)
	case *command.DeleteBlobs:
		for _, id := range c.Blobs {
			if b := m.blobs[id]; b != nil && b.garbage() {
				delete(m.blobs, id)
			}
		}
	case *command.SetReplicas:
		return state.Reply{Err: m.setReplicas(c)}
	case *command.MakeStripe:
		return state.Reply{Err: m.makeStripe(c)}
	case *command.DissolveStripe:
		return state.Reply{Err: m.dissolveStripe(c)}
	case *command.PutNode:
		return state.Reply{Err: m.putNode(c.Node, c.Storing)}
	case *command.RemoveNode:
		m.removeNode(c.Node)
	case *command.DrainNode:
		return state.Reply{Err: m.drainNode(c)}
	case *command.RaiseLevel:
		m.level = max(m.level, c.Level)
	case *command.PutToken:
		return state.Reply{Err: m.putToken(c)}
	case *command.RedeemToken:
		return state.Reply{Err: m.redeemToken(c)}
	case *command.RevokeToken:
		if m.tokens[c.ID] == nil {
			return state.Reply{Err: fs.CodeNotExist}
		}
		delete(m.tokens, c.ID)
	case *command.PutAccount:
		return state.Reply{Err: m.putAccount(c)}
	case *command.ResetAccount:
		return state.Reply{Err: m.changeAccount(c.Name, func(a fs.Account) { a.Secret = c.Secret; m.accounts[a.Name] = a })}
	case *command.RemoveAccount:
		return state.Reply{Err: m.changeAccount(c.Name, func(a fs.Account) { m.removeAccount(a.Name, 0) })}
	case *command.RemoveAccountAt:
		return state.Reply{Err: m.changeAccount(c.Name, func(a fs.Account) { m.removeAccount(a.Name, c.Now) })}
	case *command.RevokeCertificate:
		if _, revoked := m.revoked[c.Name]; !revoked {
			m.revoked[c.Name] = c.Time
			maps.DeleteFunc(m.sessions, func(_ fs.SessionID, s *session) bool { return s.owner.Name == c.Name })
			maps.DeleteFunc(m.tokens, func(_ string, t *token) bool { return t.Maker == c.Name || t.Maker == c.Name+"-admin" })
		}
	case *command.RestoreCertificate:
		if _, revoked := m.revoked[c.Name]; !revoked {
			return state.Reply{Err: fs.CodeNotExist}
		}
		delete(m.revoked, c.Name)
	case *command.EnableQuotas:
		m.quotas.on = true
	case *command.SetQuota:
		return state.Reply{Err: m.setQuota(c)}
	case *command.SetPolicy:
		return state.Reply{Err: m.setPolicy(c)}
	case *command.QuotaScan:
		m.usageBefore = usages{}
		m.quotaScan()
	}
	return state.Reply{}
}

func (m *Model) initCluster(c *command.Init) fs.Code {
	if m.initialized {
		return fs.CodeOK
	}
	if c.Cluster == "" || c.MinReplicas < 1 || c.Replicas < c.MinReplicas || c.InlineMax < 0 || c.SessionTimeout < 1 {
		return fs.CodeInvalid
	}
	m.initialized, m.config, m.nextIno, m.nextSession = true, *c, 2, 1
	for _, n := range c.Founders {
		m.putNode(n, true)
	}
	m.inodes[1] = &file{children: map[string]fs.Ino{}, xattrs: map[string]string{}, attr: fs.Attr{Ino: 1,
		Type: fs.TypeDir, Mode: 0o755, Size: 4096, Parent: 1, Atime: c.Time, Mtime: c.Time, Ctime: c.Time, Btime: c.Time}}
	return fs.CodeOK
}

// copyTree returns a deep copy of everything that a transaction can change.
func (m *Model) copyTree() (map[fs.Ino]*file, map[fs.BlobID]*blob) {
	inodes := map[fs.Ino]*file{}
	for ino, f := range m.inodes {
		c := *f
		c.children, c.xattrs, c.data = maps.Clone(f.children), maps.Clone(f.xattrs), slices.Clone(f.data)
		inodes[ino] = &c
	}
	blobs := map[fs.BlobID]*blob{}
	for id, b := range m.blobs {
		c := *b
		blobs[id] = &c
	}
	return inodes, blobs
}

// attr returns the attributes of a file, with link count, size and usage counted anew.
func (m *Model) attr(f *file) fs.Attr {
	a := f.attr
	a.Nlink = uint32(m.names(a.Ino))
	if f.attr.Type == fs.TypeDir && (a.Ino == fs.RootIno || a.Nlink > 0) {
		a.Nlink = 2
		for _, child := range f.children {
			if m.inodes[child].attr.Type == fs.TypeDir {
				a.Nlink++
			}
		}
	}
	for _, c := range f.data {
		if c.mapped {
			a.Used++
		}
	}
	if a.Type == fs.TypeRegular {
		a.Size = uint64(len(f.data))
	}
	return a
}

func (m *Model) names(ino fs.Ino) int {
	n := 0
	for _, f := range m.inodes {
		for _, child := range f.children {
			if child == ino {
				n++
			}
		}
	}
	return n
}

// live returns the number of mapped bytes of a blob.
func (m *Model) live(id fs.BlobID) uint64 {
	n := uint64(0)
	for _, f := range m.inodes {
		for _, c := range f.data {
			if c.mapped && c.blob == id {
				n++
			}
		}
	}
	return n
}

// parents returns the directories that hold a name of an inode, or for an orphan the one that held
// its last name.
func (m *Model) parents(ino fs.Ino) []fs.Ino {
	if m.orphan(ino) {
		if parent := m.inodes[ino].parentDir; parent != 0 {
			return []fs.Ino{parent}
		}
		return nil
	}
	var list []fs.Ino
	for _, dir := range slices.Sorted(maps.Keys(m.inodes)) {
		if slices.Contains(slices.Collect(maps.Values(m.inodes[dir].children)), ino) {
			list = append(list, dir)
		}
	}
	return list
}

// below returns top and everything below it. Orphans lie in the directory of their last name.
func (m *Model) below(top fs.Ino) map[fs.Ino]bool {
	found, left := map[fs.Ino]bool{}, map[fs.Ino][]fs.Ino{}
	for ino := range m.inodes {
		if m.orphan(ino) {
			left[m.inodes[ino].parentDir] = append(left[m.inodes[ino].parentDir], ino)
		}
	}
	var walk func(ino fs.Ino)
	walk = func(ino fs.Ino) {
		found[ino] = true
		for _, child := range slices.AppendSeq(left[ino], maps.Values(m.inodes[ino].children)) {
			walk(child)
		}
	}
	if m.inodes[top] != nil {
		walk(top)
	}
	return found
}

// orphan reports whether an inode has no name.
func (m *Model) orphan(ino fs.Ino) bool { return ino != fs.RootIno && m.names(ino) == 0 }
