package statetest

import (
	"fmt"
	"maps"
	"slices"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state"
)

// quotas holds the limits. The usage is counted whenever it is needed.
type quotas struct {
	on       bool
	groupsOn bool                     // a group has had a quota
	owners   map[fs.QuotaID]fs.Limits // of users and groups
	trees    map[fs.Ino]fs.Limits     // by root directory
	removing map[fs.Ino]bool          // removed trees that the next QuotaScan dissolves
	policies map[fs.Ino]fs.Policy
	noQuota  map[fs.Ino]bool // trees that have only a policy
}

func (q *quotas) limits(id fs.QuotaID) fs.Limits {
	if id.IsTree() {
		return q.trees[fs.Ino(id.Number)]
	}
	return q.owners[id]
}

type usages map[fs.QuotaID]fs.Usage

func (m *Model) used() usages {
	all := usages{}
	if !m.quotas.on {
		return all
	}
	for _, f := range m.inodes {
		a := m.attr(f)
		add := func(id fs.QuotaID) {
			u := all[id]
			all[id] = fs.Usage{Bytes: u.Bytes + a.Used, Inodes: u.Inodes + 1}
		}
		add(fs.QuotaID{User: true, Number: uint64(a.UID)})
		if m.quotas.groupsOn {
			add(fs.QuotaID{Group: true, Number: uint64(a.GID)})
		}
		for _, tree := range m.payingTrees(f) {
			add(fs.QuotaID{Number: uint64(tree)})
		}
	}
	return all
}

// treesAround returns a tree and those that enclose it, or nothing if it is no tree any more.
func (m *Model) treesAround(tree fs.Ino) (list []fs.Ino) {
	for ; m.inodes[tree] != nil && m.inodes[tree].tree == tree; tree = m.inodes[tree].outer {
		list = append(list, tree)
	}
	return list
}

// payingTrees returns the trees around a file, and then its extra ones in order.
func (m *Model) payingTrees(f *file) []fs.Ino {
	return append(m.treesAround(f.tree), m.treesBeyond(f, f.extra)...)
}

// treesBeyond returns the trees around the given ones that do not enclose the file's own.
func (m *Model) treesBeyond(f *file, trees []fs.Ino) (list []fs.Ino) {
	for _, tree := range trees {
		list = append(list, m.treesAround(tree)...)
	}
	slices.Sort(list)
	return slices.DeleteFunc(slices.Compact(list), func(t fs.Ino) bool { return slices.Contains(m.treesAround(f.tree), t) })
}

// chargeAllNames makes the trees of all names of a file pay for it. An orphan keeps its trees.
func (m *Model) chargeAllNames(f *file) {
	trees := f.extra
	if m.names(f.attr.Ino) > 0 {
		trees = nil
		for _, parent := range m.parents(f.attr.Ino) {
			trees = append(trees, m.inodes[parent].tree)
		}
	}
	m.ignoringLimits(func() { f.extra = m.treesBeyond(f, trees) })
}

func (m *Model) updateExtras() {
	for _, f := range m.inodes {
		if len(f.extra) > 0 {
			m.chargeAllNames(f)
		}
	}
}

// withinLimits reports whether the current operation raised no usage above a limit.
func (m *Model) withinLimits(before usages) bool {
	for id, u := range m.used() {
		if m.quotas.limits(id).Exceeds(before[id], u) {
			return false
		}
	}
	return true
}

// ignoringLimits calls do. The usage that do adds does not count against the limits of the current
// operation.
func (m *Model) ignoringLimits(do func()) {
	from := m.used()
	do()
	for id, u := range m.used() {
		b := m.usageBefore[id]
		m.usageBefore[id] = fs.Usage{Bytes: b.Bytes + u.Bytes - from[id].Bytes, Inodes: b.Inodes + u.Inodes - from[id].Inodes}
	}
}

// joinTree charges a file to its directory's tree if all its names are in that tree.
func (m *Model) joinTree(f, dir *file) {
	if f.isDir() || f.tree == dir.tree {
		return
	}
	for _, parent := range m.parents(f.attr.Ino) {
		if m.inodes[parent].tree != dir.tree {
			if m.level >= state.LevelExtraCharges && dir.tree != 0 {
				m.chargeAllNames(f)
			}
			return
		}
	}
	m.ignoringLimits(func() { f.tree = dir.tree })
}

// joinTreeForLink is called before an inode gets a name in dir.
func (m *Model) joinTreeForLink(f, dir *file) fs.Code {
	parents, names := m.parents(f.attr.Ino), m.names(f.attr.Ino)
	if names == 0 {
		f.tree = dir.tree
		return fs.CodeOK
	}
	if names == 1 {
		m.joinTree(f, m.inodes[parents[0]])
	} else if m.level >= state.LevelOverdraft { // its names in other trees may be gone by now
		m.joinTree(f, dir)
	}
	if f.tree != dir.tree {
		return fs.CodeCrossDevice
	}
	return fs.CodeOK
}

// joinTreeForRename is called before a name moves.
func (m *Model) joinTreeForRename(f, from, to *file) fs.Code {
	m.joinTree(f, from)
	switch {
	case from.tree == to.tree:
		return fs.CodeOK
	case f.isDir() || m.names(f.attr.Ino) > 1:
		return fs.CodeCrossDevice
	}
	f.tree = to.tree
	return fs.CodeOK
}

func (m *Model) setQuota(c *command.SetQuota) fs.Code {
	q := &m.quotas
	if !q.on || c.Of.Group && m.level < state.LevelGroupQuotas {
		return fs.CodeNotSupported
	}
	if !c.Of.IsTree() {
		id := fs.QuotaID{User: c.Of.User, Group: c.Of.Group, Number: uint64(c.Of.UID + c.Of.GID)}
		l := q.owners[id]
		if c.Remove && l == (fs.Limits{}) {
			return fs.CodeNotExist
		}
		if c.Change.Apply(&l); c.Remove {
			l = fs.Limits{}
		}
		q.owners[id], q.groupsOn = l, q.groupsOn || id.Group
		return fs.CodeOK
	}
	ino, code := m.resolve(c.Of.Path)
	if code != fs.CodeOK {
		return code
	}
	l, exists := q.trees[ino]
	switch {
	case c.Remove && (!exists || q.noQuota[ino]):
		return fs.CodeNotExist
	case c.Remove:
		q.trees[ino] = fs.Limits{}
		q.noQuota[ino] = !q.policies[ino].IsZero()
		q.removing[ino] = !q.noQuota[ino]
		return fs.CodeOK
	}
	c.Change.Apply(&l)
	q.trees[ino], q.noQuota[ino] = l, false
	m.addTree(ino, exists)
	return fs.CodeOK
}

func (m *Model) addTree(ino fs.Ino, exists bool) {
	if m.usageBefore = (usages{}); !exists && len(m.inodes[ino].children) == 0 {
		m.quotaScan() // nothing has to be counted
	}
}

func (m *Model) setPolicy(c *command.SetPolicy) fs.Code {
	q := &m.quotas
	if !q.on || m.level < state.LevelPolicies {
		return fs.CodeNotSupported
	}
	if !c.Remove && c.Policy.IsZero() {
		return fs.CodeInvalid
	}
	ino, code := m.resolve(c.Path)
	if code != fs.CodeOK {
		return code
	}
	_, exists := q.trees[ino]
	if c.Remove {
		if q.policies[ino].IsZero() {
			return fs.CodeNotExist
		}
		delete(q.policies, ino)
		q.removing[ino], q.noQuota[ino] = q.noQuota[ino], false
		return fs.CodeOK
	}
	q.policies[ino] = c.Policy.Over(q.policies[ino])
	if !exists {
		q.trees[ino], q.noQuota[ino] = fs.Limits{}, true
	}
	m.addTree(ino, exists)
	return fs.CodeOK
}

// quotaScan charges every inode to the right tree after quotas have changed.
func (m *Model) quotaScan() {
	for ino, yes := range m.quotas.removing {
		if yes {
			m.removeTree(ino)
		}
	}
	clear(m.quotas.removing)
	found := map[fs.Ino]bool{}
	for _, ino := range m.dirsFromRoot() {
		d := m.inodes[ino]
		was := d.tree
		enclosing := fs.Ino(0)
		if ino != fs.RootIno {
			enclosing = m.inodes[d.attr.Parent].tree
		}
		if _, ok := m.quotas.trees[ino]; ok {
			d.tree, d.outer = ino, enclosing
		} else {
			d.tree = enclosing
		}
		found[ino] = d.tree != was
	}
	m.joinFiles(found)
	m.updateExtras()
}

func (m *Model) removeTree(root fs.Ino) {
	outer := m.inodes[root].outer
	m.inodes[root].outer = 0
	delete(m.quotas.trees, root)
	turned := map[fs.Ino]bool{}
	for ino, f := range m.inodes {
		if f.tree == root {
			turned[ino] = f.isDir()
			f.tree = outer
		} else if f.outer == root {
			f.outer = outer
		}
	}
	m.joinFiles(turned)
}

// joinFiles calls joinTree for all entries of the given directories.
func (m *Model) joinFiles(dirs map[fs.Ino]bool) {
	for dir, yes := range dirs {
		if !yes {
			continue
		}
		for _, child := range m.inodes[dir].children {
			m.joinTree(m.inodes[child], m.inodes[dir])
		}
	}
}

// dirsFromRoot lists the directories, each after its parent.
func (m *Model) dirsFromRoot() []fs.Ino {
	list := []fs.Ino{fs.RootIno}
	for n := 0; n < len(list); n++ {
		for _, child := range m.inodes[list[n]].children {
			if m.inodes[child].isDir() {
				list = append(list, child)
			}
		}
	}
	return list
}

// compareQuotas compares limits and usage, unless a quota scan is in progress.
func (m *Model) compareQuotas(v state.View) error {
	if busy, err := v.QuotaScanning(); err != nil || busy {
		return err
	}
	list, err := v.Quotas(fs.QuotaID{}, fs.QuotasMax, true)
	if err != nil {
		return err
	}
	used := m.used()
	for id, limits := range m.quotas.owners {
		if _, ok := used[id]; !ok && limits != (fs.Limits{}) {
			used[id] = fs.Usage{}
		}
	}
	if len(list) != len(used) {
		return fmt.Errorf("quotas %+v, in the model %v", list, used)
	}
	for _, q := range list {
		limits := m.quotas.limits(q.ID)
		if u, ok := used[q.ID]; !ok || q.Used != u || q.Limits != limits ||
			q.ID.IsTree() && q.Policy != m.quotas.policies[fs.Ino(q.ID.Number)] || q.State != fs.QuotaCounted {
			return fmt.Errorf("quota %+v, in the model %+v of %+v", q, u, limits)
		}
	}
	return m.comparePayers(v)
}

func (m *Model) comparePayers(v state.View) error {
	used := m.used()
	for _, ino := range slices.Sorted(maps.Keys(m.inodes)) {
		f := m.inodes[ino]
		var want []state.Payer
		add := func(id fs.QuotaID) {
			if l := m.quotas.limits(id); l != (fs.Limits{}) {
				want = append(want, state.Payer{ID: id, Limits: l, Used: used[id]})
			}
		}
		add(fs.QuotaID{User: true, Number: uint64(f.attr.UID)})
		add(fs.QuotaID{Group: true, Number: uint64(f.attr.GID)})
		for _, tree := range m.payingTrees(f) {
			add(fs.QuotaID{Number: uint64(tree)})
		}
		if got, err := v.Payers(ino); err != nil || !slices.Equal(got, want) {
			return fmt.Errorf("inode %d is paid for by %+v (%w), in the model by %+v", ino, got, err, want)
		}
	}
	return nil
}
