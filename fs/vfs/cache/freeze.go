package cache

import (
	"slices"

	"dfs/fs"
)

// Freeze delays the release of a lease of any mode until Thaw, so that no other mount changes the inode. It
// returns false if there is no such lease, or if it has to be released already.
func (rl *releaser) Freeze(ino fs.Ino) bool {
	rl.mu.Lock()
	defer rl.mu.Unlock()
	if rl.isLeaving(ino) || rl.remaining(ino) <= 0 {
		return false
	}
	rl.frozen = append(rl.frozen, ino)
	return true
}

// Thaw is called once for each Freeze that has returned true.
func (rl *releaser) Thaw(ino fs.Ino) {
	rl.mu.Lock()
	defer rl.mu.Unlock()
	i := slices.Index(rl.frozen, ino)
	rl.frozen = slices.Delete(rl.frozen, i, i+1)
	rl.changed.Announce()
}

// isClosable reports whether nothing uses a lease that has to be released; mu is held.
func (rl *releaser) isClosable(ino fs.Ino) bool {
	return rl.holder.Closable(ino) && !slices.Contains(rl.frozen, ino)
}
