package command

import (
	"fmt"

	"dfs/fs"
	"dfs/fs/wire"
)

// Codecs of the types that commands, stored records and RPC share. Each function both encodes and
// decodes, depending on the Coder. A type that calls EndTags can get tagged fields before that call.

// WireAttr codes an Attr. A zero Attr, recognized by its zero Ino, takes one byte.
func WireAttr(c *wire.Coder, a *fs.Attr) {
	wire.Uint(c, &a.Ino)
	if a.Ino == 0 {
		return
	}
	wire.Uint(c, &a.Type)
	wire.Uint(c, &a.Mode)
	wire.Uint(c, &a.Nlink)
	wire.Uint(c, &a.UID)
	wire.Uint(c, &a.GID)
	wire.Uint(c, &a.Rdev)
	c.Uint64(&a.Size)
	c.Uint64(&a.Used)
	wire.Int(c, &a.Atime)
	wire.Int(c, &a.Mtime)
	wire.Int(c, &a.Ctime)
	wire.Int(c, &a.Btime)
	c.Uint64(&a.Version)
	wire.Uint(c, &a.Parent)
	c.EndTags()
}

// WireBlobID codes a BlobID.
func WireBlobID(c *wire.Coder, b *fs.BlobID) {
	wire.Uint(c, &b.Session)
	c.Uint64(&b.Counter)
}

// WireNodeID codes a NodeID.
func WireNodeID(c *wire.Coder, n *fs.NodeID) { c.String((*string)(n)) }

// WireBlobInfo codes a BlobInfo.
func WireBlobInfo(c *wire.Coder, b *fs.BlobInfo) {
	WireBlobID(c, &b.ID)
	wire.Uint(c, &b.Length)
	c.Fixed32(&b.Sum)
	wire.Slice(c, &b.Replicas, WireNodeID)
	c.EndTags()
}

// WireExtent codes an Extent.
func WireExtent(c *wire.Coder, e *fs.Extent) {
	c.Uint64(&e.Off)
	c.Uint64(&e.Len)
	WireBlobID(c, &e.Blob)
	if e.Inline() {
		c.Blob(&e.Data)
		return
	}
	c.Uint64(&e.BlobOff)
}

// WireTokenHash codes a TokenHash.
func WireTokenHash(c *wire.Coder, h *fs.TokenHash) {
	b := h[:]
	c.Blob(&b)
	if c.Decoding() && c.Err() == nil && len(b) != len(h) {
		c.Fail(fmt.Errorf("a hash of %d bytes: %w", len(b), wire.ErrMalformed))
		return
	}
	copy(h[:], b)
}

// WireMount codes a Mount.
func WireMount(c *wire.Coder, m *fs.Mount) {
	c.String(&m.Host)
	wire.Int(c, &m.PID)
	c.String(&m.Path)
	c.String(&m.Version)
	wire.Int(c, &m.Opened)
	c.String(&m.Subtree)
	c.Bool(&m.ReadOnly)
	c.EndTags()
}

// WireOwner codes an Owner. Only the tagged form has its Squash; see WireSquash.
func WireOwner(c *wire.Coder, o *fs.Owner) {
	c.String(&o.Name)
	c.String(&o.Role)
	c.String(&o.Scope.Subtree)
	c.Bool(&o.Scope.ReadOnly)
	wire.Required(c, 1, &o.Scope.Squash, wireSquash)
	c.EndTags()
}

func wireSquash(c *wire.Coder, s *fs.Squash) {
	c.Bool(&s.All)
	wire.Uint(c, &s.UID)
	wire.Uint(c, &s.GID)
}

// WireInoRange codes an InoRange.
func WireInoRange(c *wire.Coder, r *fs.InoRange) {
	wire.Uint(c, &r.From)
	wire.Int(c, &r.N)
}

func wireTxID(c *wire.Coder, t *fs.TxID) {
	wire.Uint(c, &t.Session)
	c.Uint64(&t.Seq)
}

// WirePolicy codes a Policy.
func WirePolicy(c *wire.Coder, p *fs.Policy) {
	wire.Int(c, &p.Replicas)
	c.String(&p.Code)
	c.String(&p.Placement)
	c.String(&p.Compress)
	wire.Required(c, 1, &p.Class, (*wire.Coder).String)
	wire.Required(c, 2, &p.OldAfter, wire.Int)
	wire.Required(c, 3, &p.OldClass, (*wire.Coder).String)
	c.EndTags()
}

// WireMirror encodes or decodes the record of a mirror.
func WireMirror(c *wire.Coder, m *fs.Mirror) {
	c.Uint64(&m.Version)
	c.String((*string)(&m.Role))
	c.String(&m.Writer)
	c.String(&m.Source)
	c.String(&m.Path)
	wire.Int(c, &m.Since)
	wire.Int(c, &m.Every)
	wire.Int(c, &m.Moment)
	wire.Int(c, &m.Next)
	c.Bool(&m.Applying)
	if !c.Tagged() {
		wireLongMirror(c, m)
		return
	}
	damaged, policies := m.DamagedFiles(), m.SourcePolicies()
	wire.Required(c, 1, &m.Checked, wire.Int)
	wire.Required(c, 2, &m.BackupMark, wire.Int)
	wire.Required(c, 3, &damaged, wireUncopiedFiles)
	wire.Required(c, 4, &policies, wireSourcePolicies)
	if c.EndTags(); c.Decoding() {
		m.SetDamagedFiles(damaged)
		m.SetSourcePolicies(policies)
	}
}

func wireSourcePolicies(c *wire.Coder, list *[]fs.SourcePolicy) {
	wire.Slice(c, list, func(c *wire.Coder, p *fs.SourcePolicy) {
		c.String(&p.Path)
		WirePolicy(c, &p.Policy)
		WirePolicy(c, &p.Adopted)
	})
}

func wireUncopiedFiles(c *wire.Coder, files *[]fs.UncopiedFile) {
	wire.Slice(c, files, func(c *wire.Coder, f *fs.UncopiedFile) {
		c.String(&f.Path)
		wire.Uint(c, &f.Ino)
		WireBlobID(c, &f.Blob)
		wire.Int(c, &f.Before)
	})
}

// IsLongMirror reports whether a record has fields that nodes below feature level 15 cannot decode.
func IsLongMirror(m *fs.Mirror) bool {
	return m.Checked != 0 || m.BackupMark != 0 || len(m.DamagedFiles()) > 0
}

// WireSnapshotSchedule encodes or decodes a schedule.
func WireSnapshotSchedule(c *wire.Coder, s *fs.SnapshotSchedule) {
	wire.Int(c, &s.Hourly)
	wire.Int(c, &s.Daily)
	c.EndTags()
}

// WireExpiredSnapshot encodes or decodes the removal of an automatic snapshot.
func WireExpiredSnapshot(c *wire.Coder, e *fs.ExpiredSnapshot) {
	c.String(&e.Name)
	wire.Int(c, &e.Time)
	c.String(&e.Reason)
	c.Bool(&e.Early)
	c.EndTags()
}

// WireAccount encodes or decodes an account without its name.
func WireAccount(c *wire.Coder, a *fs.Account) {
	c.String((*string)(&a.Secret))
	c.String(&a.Directory)
	c.Bool(&a.ReadOnly)
	c.Bool(&a.Root)
	wire.Uint(c, &a.UID)
	wire.Uint(c, &a.GID)
	wire.Slice(c, &a.Groups, wire.Uint[uint32])
	wire.Int(c, &a.Expires)
	wire.Required(c, 1, &a.User, (*wire.Coder).String)
	c.EndTags()
}

// WireBackup encodes or decodes b.
func WireBackup(c *wire.Coder, b *fs.BackupStatus) {
	c.String(&b.Place)
	wire.Int(c, &b.Every)
	c.Bool(&b.Complete)
	wire.Int(c, &b.Time)
	wire.Skippable(c, 1, &b.CheckBackups, wire.Uint)
	c.EndTags()
}

// WireHistoryEntry codes an entry of the history.
func WireHistoryEntry(c *wire.Coder, e *fs.HistoryEntry) {
	wire.Int(c, &e.Time)
	c.String((*string)(&e.Kind))
	c.String(&e.Name)
	c.String(&e.Subject)
	c.String(&e.Text)
	wire.Int(c, &e.Until)
	wire.Required(c, 1, &e.Seen, wireGravity)
	c.EndTags()
}

func wireGravity(c *wire.Coder, g *fs.Gravity) {
	c.String(&g.Severity)
	c.String(&g.Variant)
	c.Uint64(&g.Size)
}

// WireRateLimit codes a rate limit.
func WireRateLimit(c *wire.Coder, l *fs.RateLimit) {
	c.String(&l.Account)
	c.String(&l.Host)
	c.String(&l.Path)
	c.Uint64(&l.Bytes)
	c.Uint64(&l.Calls)
	c.EndTags()
}

// WireLockNote encodes or decodes a note, for commands and for the state.
func WireLockNote(c *wire.Coder, n *LockNote) {
	c.Uint64(&n.Number)
	wire.Uint(c, &n.Slots)
}
