package command

import (
	"dfs/fs"
	"dfs/fs/wire"
)

// The frozen forms are those of the feature levels below 16. They have no tags: a decoder recognizes a
// later field by the bytes that are left. Logs and older programs have these forms, so this file must
// not change. A new field gets a tag instead.

// wireFrozenTail handles the fields that follow the fixed ones in the frozen form of a command.
func wireFrozenTail(c *wire.Coder, cmd Command) {
	// partial: the other commands have only fixed fields
	switch m := cmd.(type) {
	case *Tx:
		wireTxOptions(c, m)
	case *OpenSession:
		WireSquash(c, &m.Owner.Scope.Squash)
	case *SetReplicas:
		wireCheckedAfter(c, &m.CheckedAfter)
	case *MakeStripe:
		wireCheckedAfter(c, &m.CheckedAfter)
	case *DissolveStripe:
		wireCheckedAfter(c, &m.CheckedAfter)
	case *SetBlobPolicies:
		wireLastFlag(c, &m.Again)
	case *SetQuota:
		if m.Of.Group || c.Decoding() && c.Left() > 0 { // from feature level 11 on
			c.Bool(&m.Of.Group)
			if wire.Uint(c, &m.Of.GID); !m.Of.Group {
				c.Fail(wire.ErrMalformed)
			}
		}
	}
}

// wireLastFlag handles a last field that older versions lack. It is left out if it is false.
func wireLastFlag(c *wire.Coder, flag *bool) {
	if *flag || c.Decoding() && c.Left() > 0 {
		c.Bool(flag)
		if !*flag {
			c.Fail(wire.ErrMalformed)
		}
	}
}

// wireCheckedAfter handles a last field that older versions lack. It is left out if it is 0.
func wireCheckedAfter(c *wire.Coder, index *uint64) {
	if *index != 0 || c.Decoding() && c.Left() > 0 {
		c.Uint64(index)
		if *index == 0 {
			c.Fail(wire.ErrMalformed)
		}
	}
}

// wireTxOptions handles the fields that older versions lack. The encoding ends with the last one that is set.
func wireTxOptions(c *wire.Coder, m *Tx) {
	hasActors := func() bool { return len(m.Actors) > 0 || c.Decoding() && c.Left() > 0 }
	hasMore := func() bool { return m.StagedAfter != 0 || hasActors() }
	if !m.Acknowledged && !hasMore() {
		return
	}
	c.Bool(&m.Acknowledged)
	lastIsSet := m.Acknowledged
	if hasMore() {
		c.Uint64(&m.StagedAfter)
		lastIsSet = m.StagedAfter != 0
	}
	if hasActors() {
		wireActorRuns(c, (*[]fs.ActorRun)(&m.Actors))
		lastIsSet = len(m.Actors) > 0
	}
	if !lastIsSet {
		c.Fail(wire.ErrMalformed)
	}
}

// WireSquash codes a Squash at the end of a frozen form. The zero value takes no bytes, so that
// versions of dfs before feature level 11 can read the result.
func WireSquash(c *wire.Coder, s *fs.Squash) {
	if !s.On() && (!c.Decoding() || c.Left() == 0) {
		return
	}
	if wireSquash(c, s); !s.On() {
		c.Fail(wire.ErrMalformed)
	}
}

// wireLongMirror handles the fields for which IsLongMirror is true.
func wireLongMirror(c *wire.Coder, m *fs.Mirror) {
	if more := c.Decoding() && c.Left() > 0; !more && !IsLongMirror(m) {
		return
	}
	wire.Int(c, &m.Checked)
	wire.Int(c, &m.BackupMark)
	damaged := m.DamagedFiles()
	if wireUncopiedFiles(c, &damaged); c.Decoding() {
		m.SetDamagedFiles(damaged)
	}
	if !IsLongMirror(m) {
		c.Fail(wire.ErrMalformed)
	}
}
