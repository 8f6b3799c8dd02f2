package cache

import (
	"container/list"
	"slices"

	"dfs/fs"
)

// rm -r, chmod -R and mv * change one inode after the other, about in the order in which they have
// listed them. If other mounts have leases, too, each change would wait for a revocation. So the
// mount asks for many exclusive leases at once. See DESIGN.md, "Guesses".

const (
	// upgradeAdvance is how many inodes the second request in a directory may guess.
	upgradeAdvance = 16
	// upgradeScanMax is at how many leases a guess looks, in each direction.
	upgradeScanMax = 4 * fs.GuessMax
)

// upgrades is the state of the guesses for exclusive leases.
type upgrades struct {
	credit
	recent []child // the last requests of the streak
}

// child is an inode and its directory.
type child struct{ ino, dir fs.Ino }

// recentMax is how many requests a streak remembers. Between those for two subdirectories there may
// be some for their files.
const recentMax = 4

// GuessUpgrades is called before the leader is asked for the exclusive lease on an inode. It returns
// fs.LeaseCall.Upgrade for that call.
func (c *Cache) GuessUpgrades(ino fs.Ino) []fs.Ino {
	c.mu.Lock()
	defer c.mu.Unlock()
	u, needed := &c.upgrades, child{ino, c.records.Parent(ino)}
	if needed.dir == 0 {
		return nil
	}
	if !u.touch(c.cfg.Boottime()) {
		u.recent = nil
	}
	if slices.Contains(u.recent, needed) { // mounts take turns with this inode, which predicts nothing
		return nil
	}
	if slices.ContainsFunc(u.recent, func(other child) bool { return other.dir == needed.dir }) {
		u.advance(upgradeAdvance)
	}
	u.recent = append(u.recent[max(0, len(u.recent)+1-recentMax):], needed)
	return c.sharedNear(needed, u.spend())
}

// sharedNear returns at most limit inodes with shared leases that came at about the same time as the
// lease on one. Later ones come first, and may also be in other directories that the mount changes.
func (c *Cache) sharedNear(needed child, limit int) (inos []fs.Ino) {
	e := c.entries[needed.ino]
	if e == nil || limit == 0 {
		return nil
	}
	chosen := map[fs.Ino]bool{}
	scan := func(step func(*list.Element) *list.Element, fits func(dir fs.Ino) bool) {
		at := step(e.arrival)
		for n := 0; at != nil && n < upgradeScanMax && len(inos) < limit; n, at = n+1, step(at) {
			ino := at.Value.(*entry).ino
			if dir := c.records.Parent(ino); dir != ino && fits(dir) && !c.isExclusive(ino) && !c.isLeaving(ino) {
				inos, chosen[ino] = append(inos, ino), true
			}
		}
	}
	scan((*list.Element).Next, func(dir fs.Ino) bool { return dir == needed.dir || chosen[dir] || c.isExclusive(dir) })
	scan((*list.Element).Prev, func(dir fs.Ino) bool { return dir == needed.dir })
	return inos
}

// LearnUpgrades notes which of the guessed leases have come with the reply.
func (re Reply) LearnUpgrades(guessed []fs.Ino) {
	for _, ino := range guessed {
		if re.granted[ino] {
			re.c.entries[ino].upgraded = true
		}
	}
}

// noteChanging is called when a program changes an inode under its exclusive lease.
func (t *table) noteChanging(ino fs.Ino) {
	if e := t.entries[ino]; e != nil && e.upgraded {
		e.upgraded = false
		t.upgrades.touch(t.cfg.Boottime())
		t.upgrades.earn(1)
	}
}
