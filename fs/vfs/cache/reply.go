package cache

import (
	"time"

	"dfs/fs"
	"dfs/fs/lease"
	"dfs/fs/metacall"
)

// Call is a call to the leader whose reply may bring leases.
type Call struct {
	mark lease.Mark
	sent Stamp
}

// Reply adds the rest of a reply to the cache, after its leases and records. It is valid only in
// the function that EndCallWith calls. That function must not use the Cache itself.
type Reply struct {
	c        *Cache
	granted  map[fs.Ino]bool // the leases that came with the reply
	listings []fs.DirListing
	sent     Stamp
}

// Answer is the old name of Reply.
//
// Deprecated: Use Reply.
type Answer = Reply

// BeginCall is called before a call is sent. EndCallWith must follow.
func (c *Cache) BeginCall() Call {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls.begin(c.now)
	return Call{c.holder.Leave(), c.now}
}

// EndCall is EndCallWith for the results in an fs.LeaseCall.
//
// Deprecated: Use EndCallWith.
func (c *Cache) EndCall(call Call, got *fs.LeaseCall, learn func(Reply)) error {
	return c.EndCallWith(call, metacall.GrantIn(got), learn)
}

// EndCallWith takes in the leases and records that came with a reply. learn takes in the rest, in the
// same step. After an error, some records could not be decoded, and the others were learned.
func (c *Cache) EndCallWith(call Call, got metacall.Grant, learn func(Reply)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	re := Reply{c, make(map[fs.Ino]bool, len(got.Leases)), got.Listings, call.sent}
	now := c.cfg.Boottime()
	for _, grant := range got.Leases {
		if c.holder.MayUpgrade(grant, now) && c.holder.Granted(call.mark, got.Term, grant) {
			re.granted[grant.Ino] = true
			c.addEntry(grant.Ino)
		}
	}
	err := c.records.Learn(got.Records, func(ino fs.Ino, isName bool) bool {
		if isName {
			return re.areNamesCurrent(ino, call.sent)
		}
		return re.isCurrent(ino, call.sent) && c.pending[ino] == nil
	})
	learn(re)
	c.holder.Back()
	c.calls.end(call.sent)
	c.ageRevocations()
	c.evict()
	return err
}

// isCurrent reports whether the reply to a call that was sent at a stamp may be added to the
// records of an inode: the mount has had the lease since then, or got it with this reply, and has
// not changed the inode meanwhile.
func (re Reply) isCurrent(ino fs.Ino, at Stamp) bool {
	return re.areNamesCurrent(ino, at) && re.c.entries[ino].changed <= at
}

// areNamesCurrent is isCurrent for the names in a directory. Names that this mount has changed are
// in the cache as long as the directory's record is, so they do not matter.
func (re Reply) areNamesCurrent(dir fs.Ino, at Stamp) bool {
	e := re.c.entries[dir]
	return e != nil && !e.stale && e.cleared <= at && (e.since <= at || re.granted[dir])
}

// Attr returns the attributes to use for those in the reply. It prefers the cached ones: this
// mount may have changed some that the leader does not know yet.
func (re Reply) Attr(replied fs.Attr) fs.Attr { return re.c.cachedOr(replied) }

// AttrFor is Attr that also returns for how long the front end may use the attributes.
func (re Reply) AttrFor(replied fs.Attr) (fs.Attr, time.Duration) {
	if cached, valid, ok := re.c.attr(replied.Ino); ok {
		return cached, valid
	}
	return replied, 0
}

// MayLackChanges reports whether the result of Attr may lack changes that this mount had not committed
// when it sent the call.
func (re Reply) MayLackChanges(ino fs.Ino) bool {
	if _, ok := re.c.cached(ino); ok {
		return false
	}
	changed := re.c.calls.changed[ino]
	if e := re.c.entries[ino]; e != nil {
		changed = max(changed, e.changed)
	}
	return changed > re.sent || re.c.pending[ino] != nil
}

// NameCall is a lookup of a name at the leader.
type NameCall struct {
	// NeedsJournal says that the journal must be committed before the call, because it may have
	// removed the name. Without the directory's record, it may have changed any name.
	NeedsJournal bool
	// Uncommitted is the inode of the name if the journal has changed it, perhaps by giving it this
	// name. These changes must be committed before the call, too.
	Uncommitted fs.Ino

	dir   fs.Ino
	name  string
	at    Stamp
	known bool // the name exists, and only the lease on its inode is missing
}

// BeginLookup is called before the leader is asked for a name.
func (c *Cache) BeginLookup(dir fs.Ino, name string) NameCall {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, _, ok := c.attr(dir)
	ino, cached := c.records.Name(dir, name)
	call := NameCall{NeedsJournal: !ok || cached && ino == 0, dir: dir, name: name, at: c.now, known: ok && ino != 0}
	if c.pending[ino] != nil {
		call.Uncommitted = ino
	}
	return call
}

// LearnName takes in the reply to a lookup. ino is 0 if the name does not exist. It returns for
// how long the front end may use that reply.
func (re Reply) LearnName(call NameCall, ino fs.Ino) (valid time.Duration) {
	c := re.c
	if _, exists := c.records.Attr(call.dir); ino == 0 && exists && re.areNamesCurrent(call.dir, call.at) {
		c.records.LearnAbsent(call.dir, call.name)
	}
	d := c.usable(call.dir)
	if d == nil {
		return 0
	}
	if d.lookups.follow(c.records.Cookie(call.dir, call.name)); !call.known {
		d.lookups.count(ino != 0)
	}
	if cached, ok := c.records.Name(call.dir, call.name); !ok || cached != ino {
		return 0
	}
	return c.validity(d)
}

// LearnListing caches a complete listing of a directory, whose first part was requested at a stamp.
func (c *Cache) LearnListing(dir fs.Ino, at Stamp, all []fs.Dirent) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if (Reply{c: c}).isCurrent(dir, at) && c.pending[dir] == nil && len(all) <= c.listingLimit() {
		c.records.LearnEntries(dir, all)
		c.evict()
	}
}
