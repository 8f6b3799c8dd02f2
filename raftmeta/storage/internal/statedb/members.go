package statedb

import (
	"encoding/binary"
	"fmt"

	badger "github.com/dgraph-io/badger/v4"

	"dfs/fs"
	"dfs/raftmeta/storage/internal/ondisk"
)

// Members says who takes part in Raft. The state stores it, so that Raft can begin at the last entry
// that the state has applied. Otherwise Raft would have to read all of the log after the newest
// snapshot at each start, because any entry may have changed the members.
type Members struct {
	Index         uint64 // of the log entry that has set them
	Configuration []byte // as in that entry; see raft.EncodeConfiguration
}

// keyMembers is the key of the database's Members.
const keyMembers = "!members"

// mark returns the user meta byte of keyApplied if m is right at that position. It is 0 if the members
// are unknown. Older versions of dfs do not set it, and do not update keyMembers.
//
// If the block with the newest value of keyMembers is damaged, Badger may return an older one. The mark
// depends on the index of the members, so in 254 of 255 cases it shows that.
func (m *Members) mark() byte {
	if m == nil {
		return 0
	}
	return byte(1 + m.Index%255)
}

func (m *Members) encode() []byte {
	return ondisk.EncodeValue([]byte(keyMembers), append(ondisk.BE64(m.Index), m.Configuration...))
}

// readMembers returns nil if the database does not know the members. It has applied something.
func readMembers(check *readCheck, txn *badger.Txn) (*Members, error) {
	item, err := txn.Get([]byte(keyApplied))
	if err != nil || item.UserMeta() == 0 {
		return nil, err
	}
	b, err := getValue(check, txn, []byte(keyMembers))
	if err != nil {
		return nil, err
	}
	if len(b) > 8 {
		if m := (&Members{binary.BigEndian.Uint64(b), b[8:]}); m.mark() == item.UserMeta() {
			return m, nil
		}
	}
	return nil, fmt.Errorf("the state has lost the members of the cluster: %w", fs.ErrCorrupt)
}

// appliedEntry returns what is stored at keyApplied: a position in the log, the size of the state then,
// and whether keyMembers is right.
func appliedEntry(at Checkpoint, size int64, members *Members) *badger.Entry {
	value := ondisk.EncodeValue([]byte(keyApplied), append(at.Encode(), ondisk.BE64(uint64(size))...))
	return badger.NewEntry([]byte(keyApplied), value).WithMeta(members.mark())
}
