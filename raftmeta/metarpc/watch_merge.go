package metarpc

import "dfs/fs"

// merge combines the change streams of several nodes, which all report the same log, into one. Each
// message says which range of positions it covers completely. So a message that starts at last or
// earlier, and ends later, leaves no gap.
type merge struct {
	last fs.Position // all changes up to this position have been returned
}

// next returns the next message from the streams' pending ones, or false if it has to wait for one.
// lost means that no other node can supply older changes. If it is set, and every stream begins after
// the last delivered change, the changes in between are missing.
func (m *merge) next(lines []**fs.Changes, lost bool) (fs.Changes, bool) {
	var best **fs.Changes
	all := true
	for _, line := range lines {
		if *line == nil {
			all = false
			continue
		}
		if best == nil || (*line).From.Less((*best).From) {
			best = line
		}
	}
	if best == nil {
		return fs.Changes{}, false
	}
	gap := m.last.Less((*best).From)
	if gap && !(all && lost) {
		return fs.Changes{}, false
	}
	c := **best
	*best = nil
	c.Missing = gap
	for len(c.List) > 0 && !m.last.Less(c.List[0].Position) {
		c.List = c.List[1:]
	}
	if c.Upto.Less(m.last) {
		c.Upto = m.last
	}
	if !gap {
		c.From = m.last
	}
	m.last = c.Upto
	return c, true
}
