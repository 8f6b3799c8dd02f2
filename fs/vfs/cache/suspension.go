package cache

import "dfs/fs"

// formerDirectory is what the cache keeps of a directory after InvalidateDirectories, until its lease
// is released. A rescue needs the permissions, to tell whether the directory admits more users now.
type formerDirectory struct {
	rules    uint64 // see fs.Base.Rules
	attr     fs.Attr
	acl      []byte
	knowsACL bool
}

// InvalidateDirectories is Invalidate for directories whose other names may have changed while the
// session was suspended. LastKnown, LastACL and LastVersion return the same as before.
func (c *Cache) InvalidateDirectories(dirs []fs.Ino) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, dir := range dirs {
		if e, rules := c.entries[dir], c.records.RulesOf(dir); rules != 0 && e != nil && !e.stale {
			former := &formerDirectory{rules: rules}
			former.attr, _ = c.records.Attr(dir)
			former.acl, former.knowsACL = c.accessACL(dir)
			e.former = former
			c.invalidate([]fs.Ino{dir})
		}
	}
}

// RulesBefore returns fs.Base.Rules of a directory. It is 0 unless InvalidateDirectories has dropped
// the directory's records.
func (t *table) RulesBefore(dir fs.Ino) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if former := t.former(dir); former != nil {
		return former.rules
	}
	return 0
}

// former may return nil; mu is held.
func (t *table) former(dir fs.Ino) *formerDirectory {
	if e := t.entries[dir]; e != nil {
		return e.former
	}
	return nil
}
