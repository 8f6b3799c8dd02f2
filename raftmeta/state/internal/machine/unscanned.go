package machine

import (
	"bytes"

	"dfs/fs"
	"dfs/raftmeta/command"
	"dfs/raftmeta/state/internal/record"
)

// The list of the inodes that the next policy scan must visit. See DESIGN.md, "Tree scans".

// unlistedMax bounds how many inodes one command removes from the list.
const unlistedMax = 4096

// raisePolicies records that an inode, or the files below it, may now want more than their blobs'
// policies say.
func (c *env) raisePolicies(ino fs.Ino) error {
	c.policies.Raised, c.policiesChanged = c.index, true
	return c.listUnscanned(ino)
}

// lowerPolicies records that the blobs of a file may now have more than it wants.
func (c *env) lowerPolicies(ino fs.Ino) error {
	c.policiesChanged = true
	if c.n.Level < record.LevelTreeScans {
		c.policies.Lowered = c.index
		return nil
	}
	c.policies.Moved = c.index
	return c.listUnscanned(ino)
}

// keepListed is called when an inode gets a name in another directory. It may be leaving a listed
// directory, where the scan would miss it.
func (c *env) keepListed(ino fs.Ino) error {
	if c.policies.Scanned >= c.policies.Raised {
		return nil
	}
	return c.listUnscanned(ino)
}

func (c *env) listUnscanned(ino fs.Ino) error {
	if c.n.Level < record.LevelTreeScans {
		return nil
	}
	return c.Put(record.UnscannedKey(c.index, ino), &record.Empty{})
}

// endPolicyScan records a complete scan, and removes from the list what that has visited.
func (c *env) endPolicyScan(m *command.SetBlobPolicies) error {
	p := &c.policies
	p.Scanned, c.policiesChanged = max(p.Scanned, m.Began), true
	if m.Again {
		p.Lowered = c.index
	}
	end := record.UnscannedKey(p.Scanned+1, 0)
	if p.Moved <= p.Scanned { // the later keys come from keepListed, and the scan has seen the old names
		end = record.PrefixEnd([]byte(record.KeyUnscanned))
	}
	n := 0
	err := c.KV.Scan([]byte(record.KeyUnscanned), end, func(key, _ []byte) bool {
		n++
		if n > unlistedMax { // the next scan removes more
			end, p.Moved = bytes.Clone(key), c.index
		}
		return n <= unlistedMax
	})
	if err != nil {
		return err
	}
	return c.deleteRange([]byte(record.KeyUnscanned), end)
}
