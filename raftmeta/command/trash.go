package command

import (
	"dfs/fs"
	"dfs/fs/wire"
)

// TendTrash does the leader's work on the trash. The first one starts the trash: before it, nothing
// is kept. It may be repeated, and needs feature level 10.
type TendTrash struct {
	// Clock advances the clock of the trash to this many seconds, unless it is there already.
	Clock uint64
	// Purge deletes names, and the files that are kept for them. A file with very many extents needs
	// several commands.
	Purge []TrashedName
	Early bool // the names of Purge have not expired
	// Emptied ends a request to empty the trash, unless it has been repeated since. Zero: none.
	Emptied Emptying
	// Reason and Time describe an early purge for the history of the cluster. Reason is a clause that can
	// follow "because". Below feature level 16 they are left out.
	Reason string
	Time   fs.Time
}

// TrashedName identifies a name in the trash. Cookies count the deletions of the whole cluster.
type TrashedName struct {
	Dir    fs.Ino
	Cookie fs.Cookie
}

// Emptying is a request to purge the names below a directory whose cookies are less than End.
type Emptying struct {
	Dir fs.Ino
	End fs.Cookie
}

// PruneTree removes names, in order, below a directory that fs.RemoveTree has removed. It skips
// those that do not exist, lie elsewhere, or belong to a directory that is not empty. The leader must
// hold the leases as for a transaction. It needs feature level 10.
type PruneTree struct {
	Top   fs.Ino
	Names []fs.Name // at most fs.TxOpsMax
}

func (*TendTrash) isCommand() {}
func (*PruneTree) isCommand() {}

func (m *TendTrash) wire(c *wire.Coder) {
	c.Uint64(&m.Clock)
	wire.Slice(c, &m.Purge, func(c *wire.Coder, n *TrashedName) {
		wire.Uint(c, &n.Dir)
		wire.Uint(c, &n.Cookie)
	})
	c.Bool(&m.Early)
	wire.Uint(c, &m.Emptied.Dir)
	wire.Uint(c, &m.Emptied.End)
	wire.Required(c, 1, &m.Reason, (*wire.Coder).String)
	wire.Required(c, 2, &m.Time, wire.Int)
}

func (m *PruneTree) wire(c *wire.Coder) {
	wire.Uint(c, &m.Top)
	wire.Slice(c, &m.Names, func(c *wire.Coder, n *fs.Name) { wireName(c, &n.Dir, &n.Name) })
}

func wireRemoveTree(c *wire.Coder, o *fs.RemoveTree) {
	wireName(c, &o.Parent, &o.Name)
	c.Bool(&o.By.Root)
	wire.Uint(c, &o.By.UID)
	wire.Slice(c, &o.By.Groups, wire.Uint[uint32])
	wire.Int(c, &o.Time)
}
