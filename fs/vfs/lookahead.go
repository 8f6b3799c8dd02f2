package vfs

import (
	"context"

	"dfs/fs"
)

// Many programs look up one name after the other without listing the directory first: git status,
// make, tar. The mount would ask the leader for each name. So it counts these lookups, and after some
// of them it lists the directory instead. See DESIGN.md, "Lookups".

const (
	// lookupsFound is after how many lookups of existing names the mount lists a small directory.
	lookupsFound = 2
	// entriesPerLookup is how many entries of a listing cost about as much as one lookup. A larger
	// directory is listed when the lookups so far have cost as much as the listing will.
	entriesPerLookup = 16
	// lookupsMissing is after how many lookups of names that do not exist the mount asks for all names.
	lookupsMissing = 8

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
}

// count counts a lookup of a name that the mount did not know.
func (k *lookups) count(exists bool) {
	if exists {
		k.found++
	} else {
		k.missing++
	}
}

// follow checks whether a lookup follows the order of the directory. at is the cookie of the name, 0
// if that is unknown.
func (k *lookups) follow(at fs.Cookie) {
	if k.inOrder++; at <= k.last || at > k.last+lookupGap {
		k.inOrder = 0
	}
	k.last = at
}

// lookAhead is a listing that the mount makes in the place of lookups.
type lookAhead struct {
	after fs.Cookie
	limit int
	call  fs.LeaseCall
	at    uint64 // the value of leases.changes when it was begun
}

// due returns the look-ahead that pays off now, if there is one. entries is the number of entries in
// the directory, and misses is usually lookupsMissing. want is the lease that the program will
// probably need on the entries.
func (k *lookups) due(entries, misses int, want fs.LeaseMode) (lookAhead, bool) {
	switch small := entries < listMax; {
	case k.listing:
	case small && k.found >= max(lookupsFound, entries/entriesPerLookup):
		return lookAhead{limit: listMax, call: fs.LeaseCall{Want: want, Speculative: true}}, true
	case k.inOrder >= lookupsInOrder:
		return lookAhead{after: k.last, limit: lookAheadMax, call: fs.LeaseCall{Want: fs.LeaseShared}}, true
	case small && k.missing >= misses:
		return lookAhead{limit: listMax, call: fs.LeaseCall{Want: fs.LeaseNone}}, true
	}
	return lookAhead{}, false
}

// beginLookAhead returns the look-ahead that is due in a directory. If there is one, the caller must
// call end.
func (l *leases) beginLookAhead(dir fs.Ino) (a lookAhead, end func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	d := l.usable(dir)
	entries, known := l.cache.EntryCount(dir)
	if d == nil || !known {
		return a, nil
	}
	k, want := &d.lookups, fs.LeaseShared
	if l.journal.pending[dir] != nil { // the program changes the directory, as tar does when it replaces files
		want = fs.LeaseExclusive
	}
	a, due := k.due(int(entries), l.misses, want)
	if !due {
		return a, nil
	}
	a.at = l.changes
	k.found, k.missing, k.listing = 0, 0, true
	k.inOrder = min(k.inOrder, lookupsInOrder-1) // the next part needs another lookup in order
	return a, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		k.listing = false
	}
}

// lookAhead is called before the leader is asked for a name. It lists the directory if that is due, and
// reports whether it has. An error is ignored: the caller then asks for its name alone.
//
// The journal need not be committed first. The mount has the directory's record, and with it the names
// that the journal has changed. It ignores records of inodes that the journal has changed.
func (f *FS) lookAhead(ctx context.Context, dir fs.Ino) bool {
	l := f.leases
	a, end := l.beginLookAhead(dir)
	if end == nil {
		return false
	}
	defer end()
	_, err := leasedCallFor(ctx, f, a.call, func(ctx context.Context) (fs.Listing, error) { return f.meta.Readdir(ctx, dir, a.after, a.limit) },
		func(list fs.Listing, err error) {
			if err == nil {
				l.learnListing(dir, a, list.Entries)
			}
		})
	return err == nil
}

// learnListing adds the names that a look-ahead has listed to the cache. mu is held.
func (l *leases) learnListing(dir fs.Ino, a lookAhead, entries []fs.Dirent) {
	d := l.entries[dir]
	if !l.isNameCurrent(d, a.at) {
		return
	}
	if a.after == 0 && len(entries) < a.limit {
		// Without their order, so readdir(3) still asks the leader, and gets exclusive leases for rm -r.
		l.cache.LearnNames(dir, entries)
	} else {
		for n := range entries {
			l.cache.LearnEntry(dir, &entries[n])
		}
	}
	if len(entries) < a.limit {
		d.lookups.inOrder = 0 // nothing follows
	} else {
		d.lookups.last = entries[len(entries)-1].Cookie
	}
}
