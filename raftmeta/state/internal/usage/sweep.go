package usage

import (
	"slices"
	"sort"

	"dfs/fs"
	"dfs/raftmeta/state/internal/record"
)

// source is where a sweep reads.
type source struct {
	record.Reader
	prefix  []byte // before each key
	skipMax int
}

// history returns the values that were replaced while s was the newest snapshot.
func (c *counter) history(s fs.SnapshotID) source {
	return source{c.Now, record.HistoryKey(s, nil), c.skipMax}
}

func (s source) key(kind byte, ino fs.Ino) []byte {
	return slices.Concat(s.prefix, record.Key1(kind, uint64(ino)))
}

// numbers is a list of inode numbers that rise strictly.
type numbers struct {
	len int
	at  func(n int) fs.Ino
}

// sortedNumbers sorts a list in place, and removes its duplicates.
func sortedNumbers(list []fs.Ino) numbers {
	slices.Sort(list)
	list = slices.Compact(list)
	return numbers{len(list), func(n int) fs.Ino { return list[n] }}
}

// search returns the first index from n on whose number is at least ino.
func (l numbers) search(n int, ino fs.Ino) int {
	for ; n < l.len; n++ {
		if l.at(n) >= ino {
			break
		}
		if far := n + 2; far < l.len && l.at(far) < ino {
			return far + sort.Search(l.len-far, func(k int) bool { return l.at(far+k) >= ino })
		}
	}
	return n
}

// runEnd returns the index after the last number that can be reached from n without a large gap.
func (l numbers) runEnd(n int, gapMax fs.Ino) int {
	for n++; n < l.len && l.at(n)-l.at(n-1) <= gapMax; {
		n++
	}
	return n
}

// sweep calls fn for all records of one kind that belong to the wanted inodes, in the order of their
// keys. fn gets the index of the inode, and the key without the source's prefix. Where the wanted
// records are close together, one scan reads many of them. Elsewhere it seeks. between, if not nil, is
// called between scans, and may sweep too.
func (c *counter) sweep(s source, kind byte, wanted numbers, between func() error,
	fn func(n int, key, value []byte) error) error {
	var from []byte // nil: the first key of wanted.at(n)
	for n, end := 0, 0; n < wanted.len; {
		if n >= end {
			end = wanted.runEnd(n, c.gapMax)
		}
		if from == nil {
			from = s.key(kind, wanted.at(n))
		}
		var resume []byte
		read, skipped, next := 0, 0, end
		err := record.Scan(s, from, s.key(kind, wanted.at(end-1)+1), func(key, value []byte) (bool, error) {
			ino, err := record.KeyNumber(key, len(s.prefix)+1)
			if err != nil {
				return false, err
			}
			read++
			if n = wanted.search(n, fs.Ino(ino)); wanted.at(n) != fs.Ino(ino) {
				if skipped++; skipped > s.skipMax {
					next = n
				}
				return skipped <= s.skipMax, nil
			}
			if skipped = 0; read > c.scanMax {
				next, resume = n, slices.Clone(key)
				return false, nil
			}
			return true, fn(n, key[len(s.prefix):], value)
		})
		n, from = next, resume
		if c.records += 1 + read; err == nil {
			err = c.Step(c.records)
		}
		if err == nil && between != nil {
			err = between()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// sweepInodes calls fn for inodes of the tree that must exist. The inode is valid during the call.
func (c *counter) sweepInodes(wanted numbers, fn func(n int, i *record.Inode) error) error {
	found := 0
	err := c.sweepInodesIn(c.tree, wanted, func(n int, i *record.Inode) error {
		found++
		return fn(n, i)
	})
	if err == nil && found != wanted.len {
		err = record.Corrupt("%d inodes are missing, but other records refer to them", wanted.len-found)
	}
	return err
}

// sweepInodesIn calls fn for the wanted inodes that exist. The inode is valid during the call.
func (c *counter) sweepInodesIn(s source, wanted numbers, fn func(n int, i *record.Inode) error) error {
	i := &record.Inode{}
	return c.sweep(s, record.KeyInode, wanted, nil, func(n int, _, value []byte) error {
		*i = record.Inode{}
		if err := record.Decode(value, i); err != nil {
			return err
		}
		return fn(n, i)
	})
}
