package torture

import "slices"

// This file has the part of the model of names in which unsynced changes arrive late.

// nowhere is the place of an inode before it gets a name, or after it has lost one.
const nowhere = -1

// move is a change of names, with what its mount has seen. The places are indexes of a tree.
type move struct {
	kind     Kind
	from, to int
	moved    node
	replaced int64 // the key of the inode that was at to; 0: none
}

// moveOf returns the change that r has made to a tree.
func moveOf(r *Record, before, after *tree) move {
	m := move{kind: r.Kind, from: nowhere, to: r.Name.index()}
	switch r.Kind {
	case Unlink, Rmdir, Take:
		return move{kind: r.Kind, from: r.Name.index(), to: nowhere, moved: before[r.Name.index()]}
	case Rename, NoReplace, Exchange:
		m.from, m.to = r.Name.index(), r.To.index()
	case Link:
		m.to = r.To.index()
	}
	m.moved, m.replaced = after[m.to], before[m.to].key
	return m
}

// delivery is the changes that have yet to arrive.
type delivery struct {
	backlog []move
	// places has, for each name, the place of the conflict name that stands for it in the backlog;
	// 0: none.
	places [plainNames]int
}

func (d *delivery) placeOf(name int) int {
	if name != nowhere && d.places[name] != 0 {
		return d.places[name]
	}
	return name
}

// endSession returns the possible states after the end of the session. The cluster may have any of
// the versions.
func (m namesModel) endSession(s namesState) (all []any) {
	var moves []move
	for _, v := range s.versions[1:] {
		moves = append(moves, v.move)
	}
	for i, v := range s.versions {
		next := namesState{versions: []version{{names: v.names}}, isEnded: true}
		if m.isLate {
			next.backlog = moves[i:]
		}
		all = append(all, next)
	}
	return all
}

// arrivals returns the states that late changes can lead to before r.
func (m namesModel) arrivals(s namesState, r *Record) (all []namesState) {
	if len(s.backlog) == 0 {
		return []namesState{s}
	}
	if !m.arrivesBefore(r) && r.Kind != collected {
		all = append(all, s)
		if !m.mayArriveBefore(r) {
			return all
		}
	}
	first, names, d := s.backlog[0], s.now(), s.delivery
	d.backlog = d.backlog[1:]
	if slices.Contains(m.mayLeaveOut, first.kind) {
		all = append(all, m.arrivals(ended(names, d), r)...)
	}
	d.deliver(&names, first)
	return append(all, m.arrivals(ended(names, d), r)...)
}

// ended returns a state after the end of the session.
func ended(names tree, d delivery) namesState {
	if len(d.backlog) == 0 {
		d = delivery{}
		for i := range names {
			names[i].isForeign = false
		}
	}
	return namesState{versions: []version{{names: names}}, isEnded: true, delivery: d}
}

// deliver applies a late change. It never moves, removes or replaces another inode than its mount
// has seen, and never removes or replaces a file that another mount has changed.
func (d *delivery) deliver(t *tree, m move) {
	from, to, moved := d.placeOf(m.from), d.placeOf(m.to), m.moved
	switch {
	case from != nowhere:
		moved = t[from]
	case m.kind == Link:
		i := t.find(moved.key)
		if i < 0 || t[to].key == moved.key {
			return
		}
		moved = t[i]
	}
	switch {
	case moved.key != m.moved.key, to == nowhere && moved.isForeign:
		return
	case m.kind == Exchange:
		if t[to].key == m.replaced {
			t[from], t[to] = t[to], moved
		}
		return
	case to == nowhere:
	case t[to].id == 0 || t[to].key == m.replaced && !t[to].isForeign:
		t[to] = moved
	default:
		d.places[m.to] = plainNames + slices.Index(t[plainNames:], node{})
		t[d.places[m.to]] = moved
	}
	if from != nowhere {
		t[from], d.places[m.from] = node{}, 0
	}
}

// markForeign marks the files whose names another mount has changed since an earlier tree.
func (t *tree) markForeign(before *tree) {
	for i := range t {
		if t[i].key != before[i].key {
			t.markFile(t[i].key)
			t.markFile(before[i].key)
		}
	}
}

func (t *tree) markFile(key int64) {
	for i := range t {
		if t[i].key == key && key != 0 && !t[i].dir {
			t[i].isForeign = true
		}
	}
}

// hasConflictNames reports whether the inodes with conflict names are those that were found.
func (t *tree) hasConflictNames(found []Copy) bool {
	left, unknown := slices.Clone(found), 0
	for _, n := range t[plainNames:] {
		switch i := slices.IndexFunc(left, func(c Copy) bool { return int64(c.Ino) == n.id }); {
		case n.id == 0:
		case n.id < 0:
			unknown++
		case i < 0:
			return false
		default:
			left = slices.Delete(left, i, i+1)
		}
	}
	return len(left) == unknown
}
