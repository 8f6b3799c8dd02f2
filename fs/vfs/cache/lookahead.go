package cache

import (
	"dfs/fs"
	"dfs/fs/metacall"
)

// Many programs look up one name after the other without listing the directory first: git status,
// make, tar. The mount would ask the leader for each name. So it counts these lookups, and after
// some of them it lists the directory instead. See DESIGN.md, "Lookups".

const (
	// lookupsFound is after how many lookups of existing names the mount lists a small directory.
	lookupsFound = 2
	// entriesPerLookup is how many entries of a listing cost about as much as one lookup. A larger
	// directory is listed when the lookups so far have cost as much as the listing will.
	entriesPerLookup = 16
	// lookupsMissing is after how many lookups of names that do not exist the mount asks for all
	// names.
	lookupsMissing = 8

	// smallDir is the number of entries below which a directory is listed as a whole.
	smallDir = 1024
	// pagedDirMax is up to how many entries a larger directory is listed in parts of that size. The
	// leases on more entries would push too many others out of the cache.
	pagedDirMax = 16 * smallDir

	// lookupsInOrder is after how many lookups in the order of a directory the mount asks for the
	// next lookAheadMax entries. It works for directories of any size.
	lookupsInOrder = 4
	lookAheadMax   = 512
	// lookupGap is how many entries a program may skip from one such lookup to the next.
	lookupGap = 64
)

// lookups counts the names in a directory that the leader was asked for.
type lookups struct {
	found   int       // existing names, since the last look-ahead
	missing int       // the same for names that do not exist
	inOrder int       // how many of the last ones followed the order of the directory
	last    fs.Cookie // of the last entry that the leader has returned
	listing bool      // a look-ahead is in progress
	paged   fs.Cookie // up to which the directory was listed in parts
	atEnd   bool      // … and nothing follows
}

// count counts a lookup of a name that the mount did not know.
func (k *lookups) count(exists bool) {
	if exists {
		k.found++
	} else {
		k.missing++
	}
}

// follow checks whether a lookup follows the order of the directory. at is the cookie of the name,
// 0 if that is unknown.
func (k *lookups) follow(at fs.Cookie) {
	if k.inOrder++; at <= k.last || at > k.last+lookupGap {
		k.inOrder = 0
	}
	k.last = at
}

// LookAhead is a listing that the mount makes in the place of lookups.
type LookAhead struct {
	Request metacall.Readdir
	// After, Limit and Call are Request for a caller of fs.Meta.
	After fs.Cookie
	Limit int
	Call  fs.LeaseCall

	at Stamp // when it was begun
}

// due returns the look-ahead that pays off now, if there is one. entries is the number of entries
// in the directory, and misses is usually lookupsMissing. want is the lease that the program will
// probably need on the entries.
func (k *lookups) due(entries, misses int, want fs.LeaseMode) (metacall.Readdir, bool) {
	switch small := entries < smallDir; {
	case k.listing:
	case small && k.found >= max(lookupsFound, entries/entriesPerLookup):
		return metacall.Readdir{Limit: smallDir, Want: want, Speculative: true}, true
	case k.inOrder >= lookupsInOrder:
		return metacall.Readdir{After: k.last, Limit: lookAheadMax, Want: fs.LeaseShared}, true
	case !small && entries <= pagedDirMax && !k.atEnd && k.found >= smallDir/entriesPerLookup:
		return metacall.Readdir{After: k.paged, Limit: smallDir, Want: want, Speculative: true}, true
	case small && k.missing >= misses:
		return metacall.Readdir{Limit: smallDir, Want: fs.LeaseNone}, true
	}
	return metacall.Readdir{}, false
}

// BeginLookAhead is called before the leader is asked for a name. It returns the look-ahead that is
// due in the directory. If there is none, end is nil. Otherwise the caller must call end.
//
// The journal need not be committed first. The mount has the directory's record, and with it the
// names that the journal has changed. It ignores records of inodes that the journal has changed.
func (c *Cache) BeginLookAhead(dir fs.Ino) (_ LookAhead, end func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	d := c.usable(dir)
	entries, known := c.records.EntryCount(dir)
	if d == nil || !known {
		return LookAhead{}, nil
	}
	k, want := &d.lookups, fs.LeaseShared
	if c.pending[dir] != nil { // the program changes the directory, as tar does when it replaces files
		want = fs.LeaseExclusive
	}
	r, due := k.due(int(entries), c.cfg.LookupsMissing, want)
	if !due {
		return LookAhead{}, nil
	}
	r.Dir = dir
	ahead := LookAhead{r, r.After, r.Limit, fs.LeaseCall{Want: r.Want, Speculative: r.Speculative}, c.now}
	k.found, k.missing, k.listing = 0, 0, true
	k.inOrder = min(k.inOrder, lookupsInOrder-1) // the next part needs another lookup in order
	return ahead, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		k.listing = false
	}
}

// LearnLookAhead takes in the names that a look-ahead has listed.
func (re Reply) LearnLookAhead(ahead LookAhead, entries []fs.Dirent) {
	if !re.areNamesCurrent(ahead.Request.Dir, ahead.at) {
		return
	}
	if ahead.After == 0 && len(entries) < ahead.Limit {
		// Without their order, so readdir(3) still asks the leader, and gets exclusive leases for
		// rm -r.
		re.c.records.LearnNames(ahead.Request.Dir, entries)
	} else {
		for n := range entries {
			re.c.records.LearnEntry(ahead.Request.Dir, &entries[n])
		}
	}
	k, atEnd := &re.c.entries[ahead.Request.Dir].lookups, len(entries) < ahead.Limit
	if atEnd {
		k.inOrder = 0
	} else {
		k.last = entries[len(entries)-1].Cookie
	}
	if ahead.Request.Speculative {
		k.paged, k.atEnd = k.last, atEnd
	}
}
