package record

import (
	"fmt"
	"math"

	"dfs/fs"
	"dfs/fs/wire"
	"dfs/raftmeta/command"
)

// The frozen forms are those of the feature levels below LevelTags. They have no tags: a decoder
// recognizes a later field by the bytes that are left. Disks, backups and older programs have these
// forms, so this file must not change. A new field gets a tag instead.

// recordVersion is the first byte of a value in a frozen form, except in records that implement
// versioned.
const recordVersion = 1

// versioned is a record with several frozen forms.
type versioned interface{ version() byte }

// version2If returns the format version of a record with two formats. The record stays in the first
// format unless it needs the second, so that older versions of dfs can read it.
func version2If(needed bool) byte {
	if needed {
		return 2
	}
	return recordVersion
}

// newestVersion returns the version of the newest frozen form of a record.
func newestVersion(r Value) byte {
	// partial: the other records have one version
	switch r.(type) {
	case *SessionRecord, *Inode:
		return 5
	case *Counters, *Accounting:
		return 4
	case *BlobRecord, *Node, *Account:
		return 3
	case versioned:
		return 2
	}
	return recordVersion
}

// frozenTailed is a record whose frozen forms have more than its fixed fields.
type frozenTailed interface{ frozenTail(c *wire.Coder) }

// EncodeFrozen returns a record in a frozen form. It leaves out the fields that are newer than LevelTags.
func EncodeFrozen(r Value) []byte {
	return encodeFrozen(wire.Encoder(make([]byte, 0, typicalBytes)), r)
}

func encodeFrozen(c *wire.Coder, r Value) []byte {
	version := byte(recordVersion)
	if v, ok := r.(versioned); ok {
		version = v.version()
	}
	wire.Uint(c, &version)
	wireFrozen(c, r)
	return c.Bytes()
}

func decodeFrozen(c *wire.Coder, version byte, r Value) {
	wireFrozen(c, r)
	if v, ok := r.(versioned); ok && c.Err() == nil && v.version() != version {
		c.Fail(fmt.Errorf("the format version is %d, and the fields need version %d", version, v.version()))
	}
}

func wireFrozen(c *wire.Coder, r Value) {
	r.wire(c)
	if t, ok := r.(frozenTailed); ok {
		t.frozenTail(c)
	}
}

// These three look only at the fields that the frozen forms have. The types may get more.

func hasFrozenPolicy(p *fs.Policy) bool {
	return p.Replicas != 0 || p.Code != "" || p.Placement != "" || p.Compress != ""
}

func hasFrozenUsage(u *fs.Usage) bool { return u.Bytes != 0 || u.Inodes != 0 }

func hasFrozenDeleter(d *fs.Deleter) bool {
	return d.Known || d.UID != 0 || d.Account != "" || d.Host != ""
}

func (r *Inode) frozenTail(c *wire.Coder) {
	if c.Decoding() {
		r.Counted = c.Left() > 0
	}
	if r.version() >= 2 {
		wire.Uint(c, &r.Tree)
	}
	if c.Decoding() && c.Left() > 0 || r.version() >= 3 {
		c.Bool(&r.Counted)
		wire.Uint(c, &r.NameCookie)
	}
	if c.Decoding() && c.Left() > 0 || r.version() >= 4 {
		wireTail(c, &r.Tail)
	}
	if c.Decoding() && c.Left() > 0 || r.version() >= 5 {
		r.ChangedAfter.wire(c)
	}
}

func (i *Inode) version() byte {
	if i.ChangedAfter != 0 {
		return 5
	}
	if i.Tail.Exists {
		return 4
	}
	if i.NameCookie != 0 {
		return 3
	}
	return version2If(i.Counted)
}

func (r *ParentCount) frozenTail(c *wire.Coder) {
	if len(r.Cookies) > 0 || c.Decoding() && c.Left() > 0 {
		wire.Slice(c, &r.Cookies, wire.Uint[fs.Cookie])
		if len(r.Cookies) == 0 {
			c.Fail(wire.ErrMalformed)
		}
	}
}

func (r *ParentCount) version() byte { return version2If(len(r.Cookies) > 0) }

func (r *BlobRecord) frozenTail(c *wire.Coder) {
	// Records of version 2 also have the stripe, and those of version 3 the policy.
	if c.Decoding() && c.Left() > 0 || r.version() > recordVersion {
		command.WireBlobID(c, &r.Stripe)
		if c.Decoding() && c.Left() > 0 || r.version() > 2 {
			command.WirePolicy(c, &r.Policy)
			c.Uint64(&r.Mapped)
			c.Bool(&r.Misplaced)
		}
	}
}

// version returns the record version that r needs. Versions of dfs that have no stripes know only
// version 1, and those that have no policies only version 2.
func (r *BlobRecord) version() byte {
	if hasFrozenPolicy(&r.Policy) || r.Mapped > 0 || r.Misplaced {
		return 3
	}
	if r.InStripe() {
		return 2
	}
	return recordVersion
}

func (r *Counters) frozenTail(c *wire.Coder) {
	s := &r.Stats
	// Records of version 2 also have the level, those of version 3 the snapshots, and those of
	// version 4 the coded bytes.
	if c.Decoding() && c.Left() > 0 || r.Level > 0 {
		if c.Uint64(&r.Level); r.Level == 0 {
			c.Fail(wire.ErrMalformed)
		}
	}
	if c.Decoding() && c.Left() > 0 || r.LastSnapshot > 0 || s.CodedBytes > 0 {
		wire.Uint(c, &r.LastSnapshot)
		wire.Uint(c, &r.Newest)
		c.Uint64(&r.HistoryBytes)
		if c.Decoding() && c.Left() > 0 || s.CodedBytes > 0 {
			if c.Uint64(&s.CodedBytes); s.CodedBytes == 0 {
				c.Fail(wire.ErrMalformed)
			}
		} else if r.LastSnapshot == 0 {
			c.Fail(wire.ErrMalformed)
		}
	}
}

// version returns the record version that r needs. Versions of dfs from before feature levels know
// only version 1, and stop.
func (r *Counters) version() byte {
	if r.Stats.CodedBytes > 0 {
		return 4
	}
	if r.LastSnapshot > 0 {
		return 3
	}
	if r.Level > 0 {
		return 2
	}
	return recordVersion
}

func (r *Node) frozenTail(c *wire.Coder) {
	// Records of version 1 end here. Decode checks that the fields fit the version.
	if c.Decoding() && c.Left() == 0 || !c.Decoding() && r.version() == recordVersion {
		return
	}
	c.Bool(&r.Draining)
	if r.Listed() {
		command.WireBlobID(c, &r.Past)
	}
	lastIsSet := r.Draining
	if c.Decoding() && c.Left() > 0 || r.VoidedAt != 0 {
		c.Uint64(&r.VoidedAt)
		lastIsSet = r.VoidedAt != 0
	}
	if !lastIsSet {
		c.Fail(wire.ErrMalformed)
	}
}

// version returns the record version that r needs. Versions of dfs that cannot drain nodes know only
// version 1.
func (r *Node) version() byte {
	if r.VoidedAt != 0 {
		return 3
	}
	return version2If(r.Draining)
}

func (r *Login) frozenTail(c *wire.Coder) {
	if c.Decoding() && c.Left() > 0 || r.CertificatesFrom != 0 {
		if wire.Int(c, &r.CertificatesFrom); r.CertificatesFrom == 0 {
			c.Fail(wire.ErrMalformed)
		}
	}
}

func (r *Login) version() byte { return version2If(r.CertificatesFrom != 0) }

func (a *Account) frozenTail(c *wire.Coder) {
	// Records of version 2 also have a policy, and those of version 3 the extra usage.
	hasExtra := hasFrozenUsage(&a.Extra)
	if c.Decoding() && c.Left() > 0 || hasFrozenPolicy(&a.Policy) || hasExtra {
		command.WirePolicy(c, &a.Policy)
		c.Bool(&a.NoQuota)
		if c.Decoding() && c.Left() > 0 || hasExtra {
			wireCharged(c, &a.Extra)
		} else if !hasFrozenPolicy(&a.Policy) {
			c.Fail(wire.ErrMalformed)
		}
	}
}

// version returns the record version that a needs. Versions of dfs that have no policies know only
// version 1.
func (a *Account) version() byte {
	if hasFrozenUsage(&a.Extra) {
		return 3
	}
	return version2If(hasFrozenPolicy(&a.Policy))
}

func (r *Accounting) frozenTail(c *wire.Coder) {
	if c.Decoding() {
		r.Groups = c.Left() > 0
	}
	if r.version() >= 2 {
		wire.Uint(c, &r.NextUngrouped)
	}
	newest := byte(0) // the version that the last fields belong to
	if c.Decoding() && c.Left() > 0 || r.version() >= 3 {
		c.Bool(&r.Groups)
		c.Uint64(&r.ExtraCharges)
		newest = 3
	}
	if c.Decoding() && c.Left() > 0 || r.version() >= 4 {
		wire.Uint(c, &r.NextTree)
		wire.Uint(c, &r.NextOrphan)
		newest = 4
	}
	if r.version() < newest {
		c.Fail(wire.ErrMalformed)
	}
}

func (r *Accounting) version() byte {
	if r.NextTree != 0 || r.NextOrphan != 0 {
		return 4
	}
	if r.ExtraCharges > 0 {
		return 3
	}
	return version2If(r.Groups)
}

func (r *Policies) frozenTail(c *wire.Coder) {
	if r.Moved != 0 || c.Decoding() && c.Left() > 0 {
		c.Uint64(&r.Moved)
		if r.Moved == 0 {
			c.Fail(wire.ErrMalformed)
		}
	}
}

func (r *Policies) version() byte { return version2If(r.Moved != 0) }

func (r *SessionRecord) frozenTail(c *wire.Coder) {
	if c.Decoding() && c.Left() > 0 || r.version() > 1 {
		r.wireAbsence(c)
		if command.WireSquash(c, &r.Owner.Scope.Squash); r.version() == 1 {
			c.Fail(wire.ErrMalformed)
		}
	}
	if c.Decoding() {
		r.Squash = r.Owner.Scope.Squash
	}
}

// In the record of a suspended session, one of these values precedes the Absence. The Squash must
// stay the last field.
const (
	suspendedMark command.AbsenceMark = math.MaxUint64
	numberedMark                      = suspendedMark - 1 // the Suspension follows
)

func (r *SessionRecord) wireAbsence(c *wire.Coder) {
	first := r.Absence
	if r.Suspension != 0 {
		first = numberedMark
	} else if r.Suspended {
		first = suspendedMark
	}
	if wire.Uint(c, &first); c.Decoding() {
		r.Absence, r.Suspended, r.Suspension = first, first >= numberedMark, 0
	}
	if first == numberedMark {
		if r.Suspension.wire(c); r.Suspension == 0 {
			c.Fail(wire.ErrMalformed)
		}
	}
	if r.Suspended {
		wire.Uint(c, &r.Absence)
		wireLocked(c, &r.LockedByOthers)
	}
}

// version 2 adds the Absence, version 3 the Squash, version 4 the suspension, and version 5 its number.
func (r *SessionRecord) version() byte {
	if r.Suspension != 0 {
		return 5
	}
	if r.Suspended {
		return 4
	}
	if r.Owner.Scope.Squash.On() {
		return 3
	}
	return version2If(r.Absence > 0)
}

func (r *Snapshot) frozenTail(c *wire.Coder) {
	// Only records of version 2 have these fields.
	if c.Decoding() && c.Left() > 0 || r.Origin != "" {
		c.String((*string)(&r.Origin))
		c.String(&r.By)
	}
}

func (r *Snapshot) version() byte { return version2If(r.Origin != "") }

func (r *Trash) frozenTail(c *wire.Coder) {
	if c.Decoding() && c.Left() > 0 || r.SortedFrom != 0 {
		wire.Uint(c, &r.SortedFrom)
	}
}

func (r *Trash) version() byte { return version2If(r.SortedFrom != 0) }

func (r *Deleted) frozenTail(c *wire.Coder) {
	frozenDeleter(c, &r.By)
}

func (r *Deleted) version() byte { return version2If(hasFrozenDeleter(&r.By)) }

func (r *Orphan) frozenTail(c *wire.Coder) {
	if c.Decoding() && c.Left() > 0 || r.Cookie != 0 {
		wire.Uint(c, &r.Cookie)
	}
}

func (r *Orphan) version() byte { return version2If(r.Cookie != 0) }

func (r *Removal) frozenTail(c *wire.Coder) {
	if r.Whole != 0 || hasFrozenDeleter(&r.By) || c.Decoding() && c.Left() > 0 {
		wire.Uint(c, &r.Whole)
	}
	frozenDeleter(c, &r.By)
}

func (r *Removal) version() byte { return version2If(hasFrozenDeleter(&r.By)) }

// frozenDeleter must come last in a record, because nothing is written for an unknown deleter.
func frozenDeleter(c *wire.Coder, d *fs.Deleter) {
	if hasFrozenDeleter(d) || c.Decoding() && c.Left() > 0 {
		wireDeleter(c, d)
	}
}

func (r *Deletions) frozenTail(c *wire.Coder) {
	for n := 0; c.Err() == nil && (n < len(r.Older) || c.Decoding() && c.Left() > 0); n++ {
		if n == len(r.Older) {
			r.Older = append(r.Older, 0)
		}
		wire.Uint(c, &r.Older[n])
	}
}

func (r *Kept) frozenTail(c *wire.Coder) {
	inode := []byte(nil) // with its own format version
	if !c.Decoding() {
		inode = EncodeFrozen(&r.Inode)
	}
	if c.Blob(&inode); c.Decoding() && c.Err() == nil {
		if err := Decode(inode, &r.Inode); err != nil {
			c.Fail(err)
		}
	}
}
